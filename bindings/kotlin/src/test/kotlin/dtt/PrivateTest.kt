package dtt

import kotlinx.coroutines.flow.first
import org.junit.jupiter.api.Assertions.assertArrayEquals
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertNotEquals
import org.junit.jupiter.api.Assertions.assertNull
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import java.time.Duration
import java.time.Instant
import kotlin.time.Duration.Companion.seconds

/** Private topics: who speaks, who gets in, and what came before. */
class PrivateTest {
    private suspend fun Events.message(): Message {
        while (true) {
            val event = checkNotNull(next()) { "the topic is closed" }
            if (event is Event.Received) return event.message
        }
    }

    @Test
    fun `a message has its author, its number and its time`(): Unit = live {
        pair("author") { pair ->
            assertEquals(ProtocolVersion.V2, pair.hers.protocol)
            val events = pair.his.subscribe()
            repeat(2) { pair.hers.broadcast("same") }
            for (number in 0uL..1uL) {
                val message = events.message()
                assertEquals(Triple("same", pair.alice.id, number), Triple(message.text, message.author, message.number))
                assertTrue(Duration.between(message.sentAt, Instant.now()).abs() < Duration.ofMinutes(1)) { "${message.sentAt}" }
                assertEquals(Triple(false, true, true), Triple(message.replayed, message.signed, message.session != null))
            }
            assertEquals(0uL, pair.his.stats.messagesRefusedRepeated)
        }
    }

    @Test
    fun `a topic of version 1 has neither authors nor tickets`(): Unit = live {
        pair("version 1", config = V1) { pair ->
            assertEquals(ProtocolVersion.V1, pair.hers.protocol)
            assertEquals(TopicId.ofName("version 1"), pair.hers.id)
            assertEquals(4057, pair.hers.maxMessageSize)
            val events = pair.his.subscribe()
            pair.hers.broadcast("hello")
            val message = events.message()
            val expected = Message("hello".encodeToByteArray(), null, null, null, null, false, false, pair.alice.id, MessageScope.SWARM)
            assertEquals(expected, message)
            failsWith(ErrorKind.INVALID_ARGUMENT, "protocol: v1, but only topics of v2 have tickets") { pair.hers.ticket() }
        }
    }

    @Test
    fun `a ticket lets a third one in`(): Unit = live {
        pair("Book club") { pair ->
            val ticket = Ticket.of(pair.hers.ticket(addresses = true).text)
            assertEquals("Book club", ticket.name)
            assertEquals(Ticket.ofSecret("Book club", "secret"), pair.hers.ticket())
            assertTrue(ticket.text.length > pair.hers.ticket().text.length)
            val carol = node()
            val topic = carol.join(ticket)
            topic.joined(120.seconds)
            assertEquals(pair.hers.id, topic.id)
            val events = pair.hers.subscribe()
            topic.broadcast("by ticket")
            val message = events.message()
            assertEquals("by ticket" to carol.id, message.text to message.author)
            carol.closeAndWait()
        }
    }

    @Test
    fun `a ticket is read, compared and not printed`() {
        val ticket = Ticket.create("Book club")
        assertEquals(ticket, Ticket.of(" ${ticket.text.uppercase()}\n"))
        assertEquals(ticket.hashCode(), Ticket.of(ticket.text).hashCode())
        assertNotEquals(ticket, Ticket.create("Book club"))
        assertNull(Ticket.create().name)
        assertEquals("Ticket(..) [Ticket(..)] (Ticket(..), 1)", "$ticket ${listOf(ticket)} ${ticket to 1}")
        val long = "name: 256 bytes, the limit is 255 bytes"
        failsWith(ErrorKind.INVALID_ARGUMENT, long) { Ticket.create("x".repeat(256)) }
        failsWith(ErrorKind.INVALID_ARGUMENT, "ticket: it does not begin with \"dtt\"") { Ticket.of("our secret") }
        val wrong = failsWith(ErrorKind.INVALID_ARGUMENT, "ticket: ") { Ticket.of(ticket.text.dropLast(8)) }
        assertFalse(ticket.text.substring(10, 20) in wrong.stackTraceToString())
    }

    @Test
    fun `a newcomer gets the history that it asks for`(): Unit = live {
        pair("history") { pair ->
            repeat(5) { pair.hers.broadcast("message $it") }
            until("the other member has all of them") { pair.his.stats.received == 5uL }
            val carol = node()
            val topic = carol.join("history", "secret", config = TopicConfig(delivery = DeliveryConfig(history = 2u)))
            val events = topic.subscribe()
            // If the answer is late, the end comes before the messages.
            val told = List(3) { events.first { it is Event.Received || it == Event.HistoryEnd } }
            assertTrue(Event.HistoryEnd in told)
            for ((message, number) in told.filterIsInstance<Event.Received>().map { it.message }.zip(listOf(3uL, 4uL))) {
                assertEquals(Triple("message $number", number, true), Triple(message.text, message.number, message.replayed))
                assertEquals(pair.alice.id, message.author)
            }
            assertEquals(2uL, topic.stats.replayed)
            carol.closeAndWait()
        }
    }

    @Test
    fun `a large payload arrives, and one that is refused is missed`(): Unit = live {
        pair("large") { pair ->
            val carol = node()
            val small = carol.join("large", "secret", config = TopicConfig(delivery = DeliveryConfig(maxPayload = 5000u)))
            assertEquals(5000, small.maxMessageSize)
            small.joined(120.seconds)
            val events = pair.his.subscribe()
            val missing = small.subscribe()
            // Until the first message has come, she does not know the author.
            pair.hers.broadcast("first")
            missing.hear("first")
            events.hear("first")
            val content = ByteArray(pair.hers.maxMessageSize) { (it % 251).toByte() }
            assertEquals(1 shl 20, content.size)
            pair.hers.broadcast(content)
            val large = events.message()
            assertArrayEquals(content, large.content)
            assertEquals(1uL, pair.his.stats.payloadsFetched)
            while (true) {
                val event = checkNotNull(missing.next())
                assertFalse(event is Event.Received) { "$event" }
                if (event is Event.Missed) {
                    assertEquals(Event.Missed(pair.alice.id, 1uL, 1uL, checkNotNull(large.session)), event)
                    break
                }
            }
            assertEquals(1uL, small.stats.missed)
            carol.closeAndWait()
        }
    }
}
