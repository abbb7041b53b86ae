package dtt

import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Test
import kotlin.time.Duration
import kotlin.time.Duration.Companion.days
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds

/** Every kind of error, with its number and its message. */
class ErrorTest {
    @Test
    fun `each kind comes through with its number and its words`() {
        val words = listOf(
            "argument: on purpose", "message: 5000 bytes, the limit is 4057 bytes", "the topic is closed",
            "broadcast did not finish within 5000 ms", "cannot bind the endpoint: on purpose", "dht store failed: on purpose",
            "gossip: on purpose", "record: its signature is not valid", "internal error: on purpose", "on purpose",
        )
        assertEquals(words.size, ErrorKind.entries.size)
        ErrorKind.entries.forEachIndexed { n, kind ->
            val error = failsWith(kind, words[n]) { native { rawFailOnPurpose(kind) } }
            assertEquals(words[n], error.message)
            assertEquals(if (kind == ErrorKind.SYSTEM) 109 else n + 1, error.code)
            assertEquals("DttException(${errorKindName(kind)}): ${words[n]}", error.toString())
        }
    }

    @Test
    fun `a panic is an error`() {
        failsWith(ErrorKind.INTERNAL, "on purpose") { native { rawFailOnPurpose(null) } }
    }

    @Test
    fun `printed options show no token`() {
        val urls = listOf("https://a.example/?token=sesame")
        for (text in listOf(NodeConfig(relays = Relays.Custom(urls)).toString(), NodeAddress(NodeId("00"), urls).toString())) {
            assertEquals(false to true, ("sesame" in text) to ("a.example" in text), text)
        }
    }

    @Test
    fun `bad arguments are named with their limit and value`(): Unit = live {
        fun badNode(config: NodeConfig, text: String) = failsWith(ErrorKind.INVALID_ARGUMENT, text) {
            kotlinx.coroutines.runBlocking { Node.spawn(config) }
        }
        val config = testnet.nodeConfig()
        badNode(config.copy(maxMessageSize = 1u), "maxMessageSize: 1 is given, 512 to 1MiB are possible")
        badNode(config.copy(bindAddresses = listOf("here")), "bindAddresses: \"here\" is given, an IP address with a port is needed")
        badNode(config.copy(relays = Relays.Custom(listOf())), "relays: the list is empty")
        badNode(config.copy(topics = TopicConfig(eventCapacity = 0u)), "eventCapacity: 0 is given")
        badNode(config.copy(topics = TopicConfig(dht = DhtConfig(bootstrap = listOf("router")))), "bootstrap: \"router\" is not host:port")
        badNode(config.copy(topics = TopicConfig(timeouts = TimeoutConfig(broadcastTimeout = 400.days))), "400d is given, 1ms to 365d are possible")
        badNode(config.copy(topics = TopicConfig(timeouts = TimeoutConfig(broadcastTimeout = Duration.INFINITE))), "1ms to 365d are possible")
        badNode(config.copy(topics = TopicConfig(timeouts = TimeoutConfig(broadcastTimeout = (-1).seconds))), "timeouts.broadcastTimeout: 0s is given, 1ms to 365d")
        failsWith(ErrorKind.INVALID_ARGUMENT, "secretKey: 31 bytes are given, 32 bytes are needed") { SecretKey.of(ByteArray(31)) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "nodes: 1 is given, 2 to 256 are possible") { Testnet.start(1) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "nodes: 0 is given") { Testnet.start(-5) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "64 hexadecimal digits") { TopicId("xyz").bytes }
        failsWith(ErrorKind.INVALID_ARGUMENT, "peer: 3 bytes are given") { NodeId.of(ByteArray(3)) }
    }

    @Test
    fun `one type catches every error, and neither of the two catches the other`() {
        val failed = RawException.Failed(ErrorKind.SYSTEM, "disk", isWritten = false, isLogLocked = false)
        val errors = listOf(failed, RawException.NotAnswered(RequestFailure.REFUSED, "no", null))
        val (disk, refused) = errors.map { readable(it) as DttFailure }
        assertEquals(listOf(109, 10), listOf(disk.code, refused.code))
        assertEquals(false to false, (disk is RequestException) to (refused is DttException))
        assertEquals(ErrorKind.SYSTEM, (disk as DttException).kind)
    }

    @Test
    fun `a text that is cut inside an emoji is a wrong argument`(): Unit = live {
        val cut = "Ada \uD83D\uDE00".take(5)
        val node = node()
        val topic = node.join("emoji", "secret")
        failsWith(ErrorKind.INVALID_ARGUMENT, "nick: the text has a lone surrogate") { topic.setNick(cut) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "nick: the text has a lone surrogate") { node.join("emoji", "secret", nick = cut) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "name: the text has a lone surrogate") { topic.invite(AccessRole.READER, name = cut) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "text: the text has a lone surrogate") { topic.broadcast(cut) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "text: the text has a lone surrogate") { topic.set("key", cut) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "text: the text has a lone surrogate") { topic.request(node.id, cut) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "text: the text has a lone surrogate") { topic.requestAny(cut) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "name: the text has a lone surrogate") { node.join(cut, "secret") }
        failsWith(ErrorKind.INVALID_ARGUMENT, "secret: the text has a lone surrogate") { node.join("emoji", cut) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "secret: the text has a lone surrogate") { Ticket.ofSecret("emoji", cut) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "name: the text has a lone surrogate") { TopicId.ofName(cut) }
        topic.broadcast("Ada \uD83D\uDE00")
        failsWith(ErrorKind.INVALID_ARGUMENT, "lone surrogate") { Ticket.create(cut) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "lone surrogate") { Node.spawn(testnet.nodeConfig().copy(stateDir = cut)) }
        node.closeAndWait()
    }

    @Test
    fun `a port that is taken`(): Unit = live {
        val first = node()
        val address = first.address().addresses.single()
        val config = testnet.nodeConfig().copy(bindAddresses = listOf(address))
        failsWith(ErrorKind.BIND, "cannot bind the endpoint") { Node.spawn(config) }
        first.closeAndWait()
    }

    @Test
    fun `too large, not in time, closed`(): Unit = live {
        val node = node()
        val topic = node.join("errors", "secret")
        failsWith(ErrorKind.TOO_LARGE, "message: 1048577 bytes, the limit is 1048576 bytes") { topic.broadcast(ByteArray(1_048_577)) }
        failsWith(ErrorKind.TOO_LARGE, "message: 3936 bytes, the limit is 3935 bytes") { topic.broadcastNeighbors(ByteArray(3936)) }
        topic.broadcast(ByteArray(1_048_576))
        topic.broadcastNeighbors(ByteArray(3935))
        failsWith(ErrorKind.TIMEOUT, "join did not finish within 200 ms") { topic.joined(200.milliseconds) }
        failsWith(ErrorKind.TIMEOUT, "join did not finish within 200 ms") { node.join("nobody", "here", timeout = 200.milliseconds) }
        topic.closeAndWait()
        failsWith(ErrorKind.CLOSED, "the topic is closed") { topic.broadcast("late") }
        failsWith(ErrorKind.CLOSED, "the topic is closed") { topic.joined() }
        failsWith(ErrorKind.CLOSED, "the topic is closed") { topic.subscribe() }
        failsWith(ErrorKind.CLOSED, "the topic is closed") { topic.listen { } }
        failsWith(ErrorKind.CLOSED, "the topic is closed") { topic.dhtHealth() }
        failsWith(ErrorKind.CLOSED, "the topic is closed") { topic.joinPeers(listOf()) }
        node.closeAndWait()
        failsWith(ErrorKind.CLOSED, "the node is closed") { node.join("late", "secret") }
        failsWith(ErrorKind.CLOSED, "the node is closed") { node.stats() }
        failsWith(ErrorKind.CLOSED, "the node is closed") { node.address() }
        failsWith(ErrorKind.CLOSED, "the node is closed") { node.networkChanged() }
        failsWith(ErrorKind.CLOSED, "the node is closed") { node.pause() }
        failsWith(ErrorKind.CLOSED, "the node is closed") { node.resume() }
    }
}
