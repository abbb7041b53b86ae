package dtt

import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.GlobalScope
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.io.TempDir
import java.nio.file.Path
import kotlin.system.exitProcess

/** Closing without a wait, and not at all. */
class ClosingTest {
    @TempDir
    lateinit var folder: Path

    private fun logged() = TopicConfig(log = LogConfig(path = folder.resolve("log").toString()))

    @Test
    fun `a join right after close gets a topic that works`(): Unit = live {
        val ticket = Ticket.create()
        val node = node()
        repeat(20) { node.join(ticket, config = logged()).use { it.broadcast("x") } }
        node.close()
        val next = node()
        assertEquals(20, next.join(ticket, config = logged()).storedBefore(count = 100uL).size)
        next.closeAndWait()
    }

    @Test
    fun `a process that exits has closed its log`() {
        val java = Path.of(System.getProperty("java.home"), "bin", "java").toString()
        for (ending in listOf("return", "exit")) {
            val log = folder.resolve("log").toString()
            val command = listOf(java, "-cp", System.getProperty("java.class.path"), Exits::class.java.name, log, ending)
            val process = ProcessBuilder(command).redirectErrorStream(true).start()
            val output = process.inputStream.readBytes().decodeToString()
            assertEquals(0, process.waitFor(), output)
            assertEquals(listOf("log"), folder.toFile().list()!!.toList(), output)
        }
    }
}

/** Ends with an open node, and with calls that wait for it. */
internal object Exits {
    @JvmStatic
    @OptIn(kotlinx.coroutines.DelicateCoroutinesApi::class)
    fun main(arguments: Array<String>): Unit = runBlocking {
        val topic = node().join(Ticket.create(), config = TopicConfig(log = LogConfig(path = arguments[0])))
        repeat(8) { GlobalScope.launch(Dispatchers.Default, CoroutineStart.UNDISPATCHED) { topic.joined() } }
        topic.broadcast("last")
        if (arguments[1] == "exit") exitProcess(0)
    }
}
