package dtt

import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.flow.filterIsInstance
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertNull
import org.junit.jupiter.api.Assertions.assertSame
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import org.junit.jupiter.api.assertThrows
import org.junit.jupiter.api.io.TempDir
import java.nio.file.Path
import kotlin.system.exitProcess

/** The wait for an acknowledgment outlasts each test, so a test ends only if something ends that wait. */
private const val PATIENT = "close_timeout=20min"

private suspend fun nodeWith(options: String): Node = Node.spawn(testnet.nodeConfig().withOptions(options))

private suspend fun Node.publishAlone(): Topic = join(Ticket.create()).also { it.broadcast("unheard") }

/** Kotlin's own ways to close and to leave a loop. The conformance suite has those that all languages share. */
@Timeout(400)
class LossTest {
    @TempDir
    lateinit var folder: Path

    @Test
    fun `use delivers in the background`(): Unit = live {
        val reader = node()
        val heard = reader.join(Ticket.create())
        val events = heard.subscribe()
        nodeWith(PATIENT).use { it.join(heard.ticket(addresses = true)).broadcast("last words") }
        events.hear("last words")
        reader.closeAndWait()
    }

    @Test
    fun `a cancellation ends the wait for an acknowledgment`(): Unit = live {
        for (closesNode in listOf(false, true)) {
            val node = nodeWith(PATIENT)
            val topic = node.publishAlone()
            val closing = launch(start = CoroutineStart.UNDISPATCHED) { if (closesNode) node.closeAndWait() else topic.closeAndWait() }
            closing.cancelAndJoin()
            until("the topic is closed") { topic.state == null }
            node.close()
        }
    }

    @Test
    fun `an exception in use ends the wait and is not masked`(): Unit = live {
        for (closesNode in listOf(false, true)) {
            val node = nodeWith(PATIENT)
            val topic = node.publishAlone()
            val failure = IllegalStateException("on purpose")
            val thrown = assertThrows<IllegalStateException> { if (closesNode) node.use { throw failure } else topic.use { throw failure } }
            assertSame(failure, thrown)
            until("the topic is closed") { topic.state == null }
            node.close()
        }
    }

    @Test
    fun `a closing node makes way for one that needs its folder`(): Unit = live {
        val first = nodeWith("$PATIENT,dir=$folder")
        val topic = first.publishAlone()
        first.close()

        val second = nodeWith("dir=$folder")
        assertEquals(first.id, second.id)
        assertNull(topic.state)
        second.closeAndWait()
    }

    @Test
    fun `the exit waits for close and prints its failure`() {
        for (ending in listOf("return", "exit")) {
            val process = startJob("close_timeout=3s", ending)
            val output = process.inputStream.readBytes().decodeToString()
            assertEquals(0, process.waitFor(), output)
            assertTrue("confirm_on_close" in output, output)
        }
    }

    @Test
    fun `Ctrl-C ends the wait of the exit`() {
        for (ending in listOf("return", "sleep")) {
            val process = startJob(PATIENT, ending)
            try {
                val lines = process.inputStream.bufferedReader().lineSequence().iterator()
                while (lines.next() != "published") continue
                assertEquals(0, ProcessBuilder("sh", "-c", "kill -INT ${process.pid()}").start().waitFor())
                assertTrue(process.waitFor() in listOf(0, ENDED_BY_SIGINT))
            } finally {
                process.destroyForcibly()
            }
        }
    }

    @Test
    fun `a second collector of a named reader begins after the last commit`(): Unit = live {
        val node = nodeWith("log.path=$folder/log,log.reader=printer")
        val topic = node.join(Ticket.create())
        for (text in listOf("committed", "handled", "fails", "behind")) topic.broadcast(text)

        val messages = topic.subscribe().filterIsInstance<Event.Received>()
        assertThrows<IllegalStateException> {
            messages.collect {
                check(it.message.text != "fails")
                if (it.message.text == "committed") topic.commit(it.message.cursor)
            }
        }
        assertEquals("handled", messages.first().message.text)
        node.closeAndWait()
    }

    @Test
    fun `a second collector goes on if the last message is committed`(): Unit = live {
        val node = nodeWith("log.path=$folder/log,log.reader=printer")
        val topic = node.join(Ticket.create())
        for (text in listOf("committed", "behind")) topic.broadcast(text)

        val events = topic.subscribe()
        topic.commit(events.filterIsInstance<Event.Received>().first().message.cursor)
        // A new subscriber would begin with the topic's state.
        assertEquals("behind", (events.first() as Event.Received).message.text)
        node.closeAndWait()
    }

    @Test
    fun `a loop of broadcasts lets the other coroutines of its thread run`(): Unit = live {
        val node = node()
        val topic = node.join(Ticket.create())
        runBlocking {
            val other = launch { }
            repeat(1000) { topic.broadcast("$it") }
            assertTrue(other.isCompleted)
        }
        node.closeAndWait()
    }

    @Test
    fun `overlapping commits are saved in the order of their calls`(): Unit = live {
        val node = nodeWith("log.path=$folder/log,log.reader=printer")
        val topic = node.join(Ticket.create())
        repeat(200) { topic.broadcast("$it") }

        val cursors = topic.storedBefore(count = 200uL).map { (it as Event.Received).message.cursor }
        val commits = cursors.dropLast(1).map { launch(start = CoroutineStart.UNDISPATCHED) { topic.commit(it) } }
        commits.forEach { it.join() }
        assertEquals("199", topic.events().filterIsInstance<Event.Received>().first().message.text)
        node.closeAndWait()
    }

    @Test
    fun `closing the subscriber ends a commit on a suspended node`(): Unit = live {
        val node = nodeWith("log.path=$folder/log,log.reader=printer")
        val topic = node.join(Ticket.create())
        topic.broadcast("one")
        val events = topic.subscribe()
        val cursor = events.filterIsInstance<Event.Received>().first().message.cursor

        node.suspend()
        val commit = launch(start = CoroutineStart.UNDISPATCHED) { failsWith(ErrorKind.CLOSED, "is closed") { topic.commit(cursor) } }
        events.close()
        commit.join()
        node.closeAndWait()
    }

    /** A shell starts its background jobs with SIGINT ignored, and the JVM would keep that. */
    private fun startJob(options: String, ending: String): Process {
        val java = Path.of(System.getProperty("java.home"), "bin", "java").toString()
        val job = listOf(java, "-cp", System.getProperty("java.class.path"), LonelyJob::class.java.name, options, ending)
        return ProcessBuilder(listOf("env", "--default-signal=INT") + job).redirectErrorStream(true).start()
    }

    private companion object {
        const val ENDED_BY_SIGINT = 130
    }
}

/** Publishes while it is alone, and ends as its second argument says. */
internal object LonelyJob {
    @JvmStatic
    fun main(arguments: Array<String>): Unit = live {
        val (options, ending) = arguments
        nodeWith(options).use { node ->
            node.publishAlone()
            println("published")
            if (ending == "sleep") Thread.sleep(Long.MAX_VALUE)
        }
        if (ending == "exit") exitProcess(0)
    }
}
