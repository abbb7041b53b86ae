package dtt

/** The supertype of [DttException] and [RequestException]. Catching it catches every failed call of this library. */
public abstract class DttFailure internal constructor(message: String) : Exception(message) {
    /** The number of the error's kind, the same in every language. */
    public abstract val code: Int

    /** Whether a write of a value has happened although it has timed out. Only the confirmation of its `stores` is missing then. */
    public open val isWritten: Boolean get() = false

    /**
     * Whether a join has failed because another process has the topic's log open, or a start because another node runs on the `dir`.
     * The option `log.lock_wait` lets both wait for that.
     */
    public open val isLogLocked: Boolean get() = false

    /** Why the call was refused, as a fixed name such as `removed` or `invitation_expired`. Later versions may have more names. */
    public open val refusal: String? get() = null
}

/**
 * A call of this library failed, for a reason that is no [RequestFailure].
 *
 * @property kind the kind of the error
 */
public class DttException @JvmOverloads constructor(
    public val kind: ErrorKind,
    message: String,
    override val isWritten: Boolean = false,
    override val isLogLocked: Boolean = false,
) : DttFailure(message) {
    override val code: Int get() = kind.value.toInt()

    override fun toString(): String = "DttException(${kind.name}): $message"
}

/** Runs a call of the native library, and turns its errors into those of applications. */
internal inline fun <T> native(call: () -> T): T =
    try {
        call()
    } catch (error: RawException) {
        throw readable(error)
    } catch (error: InternalException) {
        throw DttException(ErrorKind.INTERNAL, "the library panicked: ${error.message}")
    } catch (error: java.nio.charset.CharacterCodingException) {
        throw loneSurrogate("an argument")
    }

/** Refuses a text that cannot cross the boundary, such as one that is cut inside an emoji. */
internal fun wellFormed(argument: String, text: String): String {
    if (Charsets.UTF_8.newEncoder().canEncode(text)) return text
    throw loneSurrogate(argument)
}

/** A text in UTF-8. `encodeToByteArray` alone would replace a lone surrogate, and so send or use another text. */
internal fun utf8(argument: String, text: String): ByteArray =
    try {
        text.encodeToByteArray(throwOnInvalidSequence = true)
    } catch (error: CharacterCodingException) {
        throw loneSurrogate(argument)
    }

internal fun loneSurrogate(argument: String): DttException =
    DttException(ErrorKind.INVALID_ARGUMENT, "$argument: the text has a lone surrogate, so it has no form in UTF-8")

internal fun readable(error: RawException): Exception = when (error) {
    is RawException.Failed -> DttException(error.kind, error.reason, error.isWritten, error.isLogLocked)
    is RawException.NotAnswered -> RequestException(error.failure, error.reason, error.refusal)
    is RawException.Cancelled -> java.util.concurrent.CancellationException("the call was cancelled")
}
