package dtt

import kotlinx.coroutines.runInterruptible

// What Java programs give to the library, where Kotlin programs give functions. The functions for Java are in `NodeForJava`,
// `TopicForJava` and `EventsForJava`, and in the generated records: see bindings/kotlin/for_java.py.

/** Answers requests of other members: [Topic.onRequest]. */
public fun interface RequestHandler {
    /**
     * Returns the answer. It may block. To refuse with a text, it throws `new RequestException(RequestFailure.REFUSED, text)`. Any other
     * exception gives the member `REFUSED` too, but goes only to this node's [Log], or to standard error while that is off.
     */
    @Throws(Exception::class)
    public fun answer(request: Request): ByteArray
}

/** Runs the handler on a thread of its own, which cancellation interrupts. */
internal fun RequestHandler.suspending(): suspend (Request) -> ByteArray = { request -> runInterruptible(javaThreads) { answer(request) } }

/** A [SecretRotation] of a Java program. */
public fun interface Rotation : SecretRotation {
    /** See [SecretRotation.derive]. */
    @Throws(Exception::class)
    public fun derive(topic: TopicId, unixMinute: Long, secretHash: ByteArray): ByteArray

    override fun derive(topic: TopicId, unixMinute: ULong, secretHash: ByteArray): ByteArray = derive(topic, unixMinute.toLong(), secretHash)
}

internal fun Long.toUInt(name: String): UInt = within(name, UInt.MAX_VALUE.toLong()).toUInt()

internal fun Int.toUShort(name: String): UShort = toLong().within(name, UShort.MAX_VALUE.toLong()).toUShort()

/** Java has no unsigned numbers, so a negative one would become a large one. */
private fun Long.within(name: String, most: Long): Long {
    require(this in 0..most) { "$name: $this is given, 0 to $most are allowed" }
    return this
}
