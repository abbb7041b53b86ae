package dtt

import kotlinx.coroutines.flow.toList
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertNotEquals
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.io.TempDir
import java.nio.file.Path
import java.time.Instant

/** A topic with a log, and a schedule of secrets. */
class RememberingTest {
    @TempDir
    lateinit var folder: Path

    private suspend fun Events.message(): Message {
        while (true) (checkNotNull(next()) as? Event.Received)?.let { return it.message }
    }

    @Test
    fun `a program goes on where it stopped`(): Unit = live {
        node().use { node ->
            val config = TopicConfig(log = LogConfig(path = folder.resolve("log").toString()))
            val hers = node.join("remembers", "secret", config = config)
            val id = hers.post("one".encodeToByteArray())
            assertEquals(node.id, id.author)
            hers.broadcast("two")
            hers.closeAndWait()
            val again = node.join("remembers", "secret", config = config)
            val first = again.subscribeAfter(0uL).use { it.message() }
            assertEquals("one", first.text)
            assertEquals(id, MessageId(first.author!!, first.session!!, first.number!!))
            again.subscribeAfter(first.cursor!!).use { assertEquals("two", it.message().text) }
            assertEquals(emptyList<Member>(), again.holders(id))
            // `use` does not wait, and the log must be closed before its folder is deleted.
            again.closeAndWait()
            node.join("no log", "secret").use { topic ->
                failsWith(ErrorKind.INVALID_ARGUMENT, "log.path: ") { topic.subscribeAfter(0uL) }
            }
        }
    }

    @Test
    fun `a trimmed log is read in both directions and deleted`(): Unit = live {
        node().use { node ->
            val config = TopicConfig(log = LogConfig(path = folder.resolve("trimmed").toString(), size = 20_000u))
            val first = node.join("trimmed", "secret", config = config)
            val last = List(40) { first.post(ByteArray(1000)) }.last()
            first.flush()
            assertTrue(first.stats.storedBytes > 0uL)
            first.closeAndWait()

            val topic = node.join("trimmed", "secret", config = config)
            val entries = topic.storedAfter().use { it.toList() }
            val missed = entries.first() as Event.Missed
            assertEquals(Event.Missed(node.id, 0uL, missed.count, last.session), missed)
            val messages = entries.filterIsInstance<Event.Received>()
            assertTrue(messages.size > 4 && messages.last().message.number == last.number && messages.none { it.message.late })
            val paged = mutableListOf<Event.Received>()
            do {
                val page = topic.storedBefore(paged.firstOrNull()?.message?.cursor, 4uL).filterIsInstance<Event.Received>()
            } while (paged.addAll(0, page))
            assertEquals(messages, paged)
            topic.deleteLog()
            assertEquals(null, topic.state)
            assertEquals(emptyList<Event>(), node.join("trimmed", "secret", config = config).storedBefore())
            node.closeAndWait()
        }
    }

    @Test
    fun `a schedule changes the secret`(): Unit = live {
        val schedule = SecretSchedule()
        val begins = schedule.change(Instant.now().minusSeconds(86_400), "new".encodeToByteArray())
        assertTrue(begins < Instant.now())
        pair("schedule", rotation = schedule) { pair -> assertTrue(pair.hers.isJoined) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "from: ") { schedule.change(Instant.now().minusSeconds(3600), ByteArray(3)) }
        assertNotEquals(Instant.now(), schedule.change(Instant.now().plusSeconds(86_400), ByteArray(3)))
    }
}
