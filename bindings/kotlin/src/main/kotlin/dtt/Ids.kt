package dtt

import kotlin.time.Duration

/** The 32 bytes of the id. */
public val NodeId.bytes: ByteArray get() = native { nodeIdBytes(this) }

/** The first ten digits, for logs and lists. */
public val NodeId.short: String get() = hex.take(SHORT)

/** Makes an id of its 32 bytes, which must be a valid Ed25519 public key. */
public fun NodeId.Companion.of(bytes: ByteArray): NodeId = native { nodeIdOfBytes(bytes) }

/** The id of the node with this secret key. */
public fun NodeId.Companion.ofSecretKey(key: SecretKey): NodeId = native { nodeIdOfSecretKey(key) }

/** The 32 bytes of the id. */
public val TopicId.bytes: ByteArray get() = native { topicIdBytes(this) }

/**
 * The id of the topic of protocol version 1 with this name. The id of a version 2 topic follows from its secret:
 * [Topic.id].
 */
public fun TopicId.Companion.ofName(name: String): TopicId = topicIdOfName(utf8("name", name))

/** The id of the topic of protocol version 1 with this name, which may have any bytes. */
public fun TopicId.Companion.ofName(name: ByteArray): TopicId = topicIdOfName(name)

/** Makes an id of its 32 bytes. */
public fun TopicId.Companion.of(bytes: ByteArray): TopicId = native { topicIdOfBytes(bytes) }

/** Where the DHT has the records of a topic of protocol version 1 for one minute (unix time / 60). */
public fun TopicId.slot(unixMinute: ULong = unixMinute()): TopicSlot = native { topicSlot(this, unixMinute) }

/** The message as text. */
public val Message.text: String get() = content.decodeToString()

private const val SHORT = 10

/** Converts a time for the native library. A negative time becomes 0. */
internal fun Duration.wireMillis(): ULong = inWholeMilliseconds.coerceAtLeast(0).toULong()
