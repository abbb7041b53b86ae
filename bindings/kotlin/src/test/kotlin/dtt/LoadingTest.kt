package dtt

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.IO_PARALLELISM_PROPERTY_NAME
import kotlinx.coroutines.async
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withTimeout
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertNotEquals
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.assertThrows
import java.nio.file.Path
import java.time.Instant
import java.util.Properties
import java.util.concurrent.ConcurrentLinkedQueue
import kotlin.time.Duration.Companion.minutes

/** The generated code reads this property when it loads the native library. */
private const val LIBRARY_NAME = "uniffi.component.dtt.libraryOverride"

/** When the native library is loaded, and on which thread. A process loads it once, so each case has a process of its own. */
class LoadingTest {
    private fun succeeds(program: Class<*>, vararg arguments: String) {
        val java = Path.of(System.getProperty("java.home"), "bin", "java").toString()
        val command = listOf(java, "-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path"), program.name, *arguments)
        val process = ProcessBuilder(command).redirectErrorStream(true).start()
        val output = process.inputStream.readBytes().decodeToString()
        assertEquals(0, process.waitFor(), output)
    }

    @Test
    fun `no suspending call loads the library on the calling thread`() {
        for (call in listOf("spawn", "spawn from Java", "start", "ofSecret")) succeeds(FirstCall::class.java, call)
    }

    @Test
    fun `records and errors need no native library`() {
        succeeds(WithoutLibrary::class.java)
    }

    @Test
    fun `a node starts while the program blocks all threads of the IO dispatcher`() {
        succeeds(BlockedDispatcher::class.java)
    }

    @Test
    fun `a node starts outside Android although it has a context, as on Robolectric`() {
        succeeds(WithContext::class.java)
    }
}

private fun startAndClose() = runBlocking {
    Testnet.start(2).use { Node.spawn(it.nodeConfig()).closeAndWait() }
}

internal object BlockedDispatcher {
    @JvmStatic
    fun main(arguments: Array<String>) {
        System.setProperty(IO_PARALLELISM_PROPERTY_NAME, "1")
        val worker = CoroutineScope(Dispatchers.IO).async { startAndClose() }
        runBlocking { withTimeout(2.minutes) { worker.await() } }
    }
}

internal object WithContext {
    @JvmStatic
    fun main(arguments: Array<String>) {
        Android.use(Any())
        startAndClose()
    }
}

internal object FirstCall {
    @JvmStatic
    fun main(arguments: Array<String>) {
        val loaders = ConcurrentLinkedQueue<Thread>()
        val observed = object : Properties() {
            override fun getProperty(key: String): String? {
                if (key == LIBRARY_NAME) loaders.add(Thread.currentThread())
                return super.getProperty(key)
            }
        }
        observed.putAll(System.getProperties())
        System.setProperties(observed)

        // `Testnet.nodeConfig` would load the library.
        val offline = NodeConfig(
            relays = Relays.Disabled,
            bindAddresses = listOf("127.0.0.1:0"),
            addressLookups = AddressLookups.DISABLED,
            portMapping = false,
            topics = TopicConfig(dht = DhtConfig(bootstrap = emptyList(), serverMode = true, bindAddress = "127.0.0.1")),
        )
        runBlocking {
            when (arguments[0]) {
                "spawn" -> Node.spawn(offline).closeAndWait()
                "spawn from Java" -> future { Node.spawn(offline) }.join().closeAndWait()
                "start" -> Testnet.start(2).close()
                else -> Ticket.ofSecret("name", "secret")
            }
        }
        check(loaders.isNotEmpty()) { "the loading was not observed" }
        check(Thread.currentThread() !in loaders) { "${arguments[0]} has loaded the library on its caller's thread" }
    }
}

internal object WithoutLibrary {
    private val ada = NodeId("ab".repeat(32))
    private val bob = NodeId("cd".repeat(32))

    private fun compare(record: Any, same: Any, vararg different: Any) {
        assertEquals(record, same)
        assertEquals(record.hashCode(), same.hashCode())
        for (other in different) assertNotEquals(record, other)
        check(ada.hex in record.toString())
    }

    private fun comparisons() {
        val member = Member(ada, "Ada", byteArrayOf(1), null)
        compare(member, member.copy(status = byteArrayOf(1)), member.copy(status = byteArrayOf(2)), member.copy(since = Instant.EPOCH))
        val value = Value("key", byteArrayOf(), ada, Instant.EPOCH)
        compare(value, value.copy(content = byteArrayOf(), replayed = true), value.copy(content = null), value.copy(author = bob))
        val message = Message(byteArrayOf(1), ada, 1uL, 2uL, Instant.EPOCH, true, false, bob, MessageScope.SWARM)
        val same = message.copy(content = byteArrayOf(1), direct = true)
        compare(message, same, message.copy(content = byteArrayOf(2)), message.copy(replayed = true), message.copy(late = true))
        compare(Event.Received(message), Event.Received(same), Event.NeighborUp(ada))
        compare(MessageId(ada, 1uL, 2uL), MessageId(ada, 1uL, 2uL), MessageId(ada, 2uL, 1uL))
    }

    private fun texts() {
        assertEquals("${ada.hex} ${bob.hex}", "$ada ${TopicId(bob.hex)}")
        assertEquals("Public Disabled", "${Relays.Public} ${Relays.Disabled}")
        val urls = listOf("https://a.example/?token=sé'same&b=1", "https://b.example/?token=token=x")
        val shown = """["https://a.example/?token=***&b=1", "https://b.example/?token=***"]"""
        assertEquals("Custom { urls: $shown }", "${Relays.Custom(urls)}")
        assertEquals("NodeAddress(node=$ada, relays=$shown, addresses=[])", "${NodeAddress(ada, urls)}")
    }

    private fun requestsAndErrors() {
        assertEquals("ping", Request(ada, "ping".encodeToByteArray()).text)
        assertEquals("pong", MemberResponse(bob, "pong".encodeToByteArray()).text)
        assertEquals("DttException(TOO_LARGE): large", "${DttException(ErrorKind.TOO_LARGE, "large")}")
        assertEquals("DttException(SYSTEM): full", "${DttException(ErrorKind.SYSTEM, "full")}")
        check(DttException(ErrorKind.TIMEOUT, "late", isWritten = true).isWritten)
        assertEquals("removed", RequestException(RequestFailure.REFUSED, "gone", "removed").refusal)
    }

    @JvmStatic
    fun main(arguments: Array<String>) {
        System.setProperty(LIBRARY_NAME, "no-such-library")
        comparisons()
        texts()
        requestsAndErrors()
        assertThrows<LinkageError> { Ticket.create() }
    }
}
