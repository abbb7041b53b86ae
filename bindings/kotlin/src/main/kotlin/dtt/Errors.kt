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
 * @property code the number of [kind], or 109 if [isSystem]
 */
public class DttException internal constructor(
    public val kind: ErrorKind,
    message: String,
    override val code: Int,
    override val isWritten: Boolean,
    override val isLogLocked: Boolean,
) : DttFailure(message) {
    public constructor(kind: ErrorKind, message: String) : this(kind, message, kind.value.toInt(), false, false)

    /** Makes an error with details, for an app's tests. With [isSystem], pass the kind `BIND`, as the library does. */
    public constructor(
        kind: ErrorKind,
        message: String,
        isSystem: Boolean = false,
        isWritten: Boolean = false,
        isLogLocked: Boolean = false,
    ) : this(kind, message, if (isSystem) SYSTEM else kind.value.toInt(), isWritten, isLogLocked)

    /** Whether the disk has refused a read or a write, or the system has no thread left. The [kind] is `BIND` then, as for a socket. */
    public val isSystem: Boolean get() = code == SYSTEM

    override fun toString(): String = "DttException(${if (isSystem) "SYSTEM" else kind.name}): $message"
}

private const val SYSTEM = 109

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
    is RawException.Failed -> DttException(error.kind, error.reason, error.number.toInt(), error.isWritten, error.isLogLocked)
    is RawException.NotAnswered -> RequestException(error.failure, error.reason, error.refusal)
    is RawException.Cancelled -> java.util.concurrent.CancellationException("the call was cancelled")
}
