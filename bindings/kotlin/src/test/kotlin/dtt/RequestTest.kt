package dtt

import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.async
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.onEach
import kotlinx.coroutines.flow.toList
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.assertThrows
import kotlin.time.Duration.Companion.minutes

/** Requests to one member, and the list of members. */
class RequestTest {
    private suspend fun refused(failure: RequestFailure, text: String, call: suspend () -> Unit) {
        val error = assertThrows<RequestException> { call() }
        assertEquals(failure, error.failure) { "$error" }
        assertTrue(text in error.message!!) { "$error" }
    }

    private suspend fun Topic.ask(member: Node, text: String) = request(member.id, text, 3.minutes).decodeToString()

    @Test
    fun `a handler may throw an error, be removed, or close its topic`(): Unit = live {
        pair("no answer") { pair ->
            val answering = pair.his.onRequest { TODO("not yet") }
            refused(RequestFailure.REFUSED, "the handler has failed") { pair.hers.ask(pair.bob, "todo") }
            answering.close()
            refused(RequestFailure.UNSUPPORTED, "takes no requests") { pair.hers.ask(pair.bob, "too late") }
            pair.his.onRequest {
                pair.his.closeAndWait()
                error("it is over")
            }
            val error = assertThrows<RequestException> { pair.hers.ask(pair.bob, "close") }
            assertTrue(error.failure == RequestFailure.REFUSED || error.failure == RequestFailure.LOST) { "$error" }
            refused(RequestFailure.NOT_A_MEMBER, "no member") { pair.hers.ask(pair.bob, "gone") }
            failsWith(ErrorKind.CLOSED, "the topic is closed") { pair.his.onRequest { it.content } }
        }
    }

    @Test
    fun `members have names and come and go`(): Unit = live {
        pair("members") { pair ->
            pair.his.setNick("Bob")
            pair.his.setStatus("idle".encodeToByteArray())
            until("Bob is listed", limit = 4.minutes) { pair.hers.members().map { it.nick } == listOf("Bob") }
            val bob = pair.hers.members().single()
            assertEquals(pair.bob.id to "idle", bob.id to bob.status.decodeToString())
            val begun = CompletableDeferred<Unit>()
            val told = async { pair.hers.memberChanges().onEach { begun.complete(Unit) }.toList() }
            begun.await()
            assertEquals(MemberChange.Joined(bob), pair.hers.memberChanges().first())
            pair.his.setStatus("away".encodeToByteArray())
            until("it is told", limit = 4.minutes) { pair.hers.members().single().status.decodeToString() == "away" }
            pair.bob.closeAndWait()
            until("he is gone", limit = 4.minutes) { pair.hers.members().isEmpty() }
            // The first queue is still the program's own.
            assertTrue(pair.hers.subscribe().first { it is Event.NeighborUp } == Event.NeighborUp(pair.bob.id))
            pair.hers.closeAndWait()
            val changes = told.await()
            assertEquals(listOf("idle", "away"), changes.filter { it !is MemberChange.Left }.map { it.status() }.distinct())
            assertEquals("away", (changes.last() as MemberChange.Left).member.status.decodeToString())
            failsWith(ErrorKind.INVALID_ARGUMENT, "nick: 65 bytes, at most 64 are allowed") {
                pair.alice.join("members", "secret").setNick("x".repeat(65))
            }
        }
    }

    private fun MemberChange.status() = when (this) {
        is MemberChange.Joined -> member
        is MemberChange.Changed -> member
        is MemberChange.Left -> member
    }.status.decodeToString()
}
