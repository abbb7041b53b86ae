package org.example.team

import dtt.DttFailure
import dtt.Event
import dtt.Node
import dtt.Ticket
import java.io.File
import java.security.GeneralSecurityException
import javax.crypto.SecretKey
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.async
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withTimeout
import org.junit.Assert.assertArrayEquals
import org.junit.Assert.assertEquals
import org.junit.Assert.assertFalse
import org.junit.Assert.assertNotEquals
import org.junit.Assert.assertNull
import org.junit.Assert.assertTrue
import org.junit.Test
import org.junit.runner.RunWith
import org.robolectric.RobolectricTestRunner
import org.robolectric.annotation.Config

/** The model of examples/android, against a member in Python. */
@RunWith(RobolectricTestRunner::class)
@Config(sdk = [35], manifest = Config.NONE)
class TeamTest : SmokeTest() {
    private val identity get() = File(folders.root, "identity")
    private val vault get() = KeystoreVault(identity, ::wrappingKey)
    private val followed = mutableListOf<Node>()
    private var running: Team? = null

    override fun wrappingKey(): SecretKey = softwareKey

    /** Ends the app, and starts it again. */
    private suspend fun launchApp(): Team {
        running?.close()
        return Team(File(folders.root, "team"), vault, testConfig, followed::add).also { running = it }
    }

    private fun scenario(steps: suspend CoroutineScope.() -> Unit) = runBlocking {
        try {
            withTimeout(PATIENCE * 2, steps)
        } finally {
            running?.close()
        }
    }

    private inline fun <reified T> assertFails(action: () -> Unit) {
        val failure = runCatching(action).exceptionOrNull()
        assertTrue("$failure", failure is T)
    }

    @Test
    fun anOwnerInvitesTalksSharesASettingAndRemoves() = scenario {
        val team = launchApp()
        team.open()
        assertEquals(Phase.NO_TEAM, team.state.value.phase)
        team.create("Ada")
        team.send("before Pia came 🎉")
        Pia.does("accept ${team.invite("Pia")}")
        assertEquals("Ada", Pia.does("await_message before Pia came 🎉"))
        val members = team.state.first { it.members.size == 2 }.members
        assertEquals(listOf("Ada" to false, "Pia" to true), members.map { it.name to it.isRemovable })

        team.setTitle("Garden")
        Pia.does("await_title Garden")
        Pia.does("title Kitchen")
        Pia.does("say hello")
        team.state.first { it.title == "Kitchen" && it.lines.size == 2 }

        team.remove(members[1].id)
        Pia.does("await_removal")
        assertEquals(listOf("Ada: before Pia came 🎉", "Pia: hello"), team.state.first { it.members.size == 1 }.shown)
    }

    @Test
    fun aGuestPagesThroughTheHistoryAlsoAfterARestart() = scenario {
        Pia.does("create 120")
        var team = launchApp()
        team.accept(" ${Pia.does("invite Ada")}\n")
        val state = team.state.first { it.lines.lastOrNull()?.text == "old 120" }
        assertFalse(state.isAdmin || state.members.any { it.isRemovable })
        repeat(2) {
            for (first in listOf(71, 21)) {
                assertEquals((first..120).map { "Pia: old $it" }, team.state.value.shown)
                assertTrue(team.state.value.hasOlder)
                team.loadOlder()
            }
            assertEquals((1..120).map { "Pia: old $it" }, team.state.value.shown)
            assertFalse(team.state.value.hasOlder)
            team = launchApp()
            team.open()
        }
    }

    @Test
    fun aRemovedPhoneStaysRemovedAndCanBeInvitedAgainWithANewKey() = scenario {
        Pia.does("create 0")
        var team = launchApp()
        team.accept(Pia.does("invite Ada"))
        assertFails<IllegalStateException> { team.startOver() }
        Pia.does("remove Ada")
        val removed = team.state.first { it.phase == Phase.REMOVED }
        team = launchApp()
        team.open()
        assertEquals(Phase.REMOVED, team.state.value.phase)
        assertNull(team.refresh())
        team.startOver()
        team.accept(Pia.does("invite Ada again"))
        assertNotEquals(removed.me, team.state.value.me)
        team.send("back")
        assertEquals("Ada again", Pia.does("await_message back"))
    }

    @Test
    fun aGuestKeepsItsInvitationUntilTheOwnerIsBack() = scenario {
        var ownersNode: Node? = null
        val ownersVault = KeystoreVault(File(folders.root, "owner.identity"), ::wrappingKey)
        val owner = Team(File(folders.root, "owner"), ownersVault, testConfig) { ownersNode = it }
        owner.create("Ada")
        val withdrawn = owner.invite("Eve")
        owner.cancel(owner.invitations().single())
        var guest = launchApp()
        guest.accept(withdrawn)
        assertEquals(Phase.NO_TEAM to "This invitation was canceled", guest.state.value.run { phase to status })

        val link = owner.invite("Bob")
        ownersNode!!.suspend()
        guest.isVisible = true
        val givenUp = async { guest.accept(link) }
        guest.state.first { it.phase == Phase.JOINING }
        guest.startOver()
        givenUp.await()
        // A hidden app tries only once.
        guest.isVisible = false
        guest.accept(link)
        assertEquals(Phase.JOINING to owner.state.value.me, guest.state.value.run { phase to awaitedOwner })

        guest = launchApp()
        guest.isVisible = true
        val opening = async { guest.open() }
        guest.state.first { it.phase == Phase.JOINING }
        owner.isVisible = true
        owner.open()
        opening.await()
        assertEquals(Phase.MEMBER, guest.state.value.phase)
        owner.close()
        guest.state.first { !it.isConnected }
        guest.leave(tellsOwner = false)
        assertEquals(Phase.NO_TEAM, guest.state.value.phase)
    }

    @Test
    fun aMessageOfAnEarlierRunIsConfirmedWhenAMemberHasIt() = scenario {
        var team = launchApp()
        team.create("Ada")
        team.send("anybody there?")
        team = launchApp()
        team.open()
        val alone = team.state.value
        assertTrue(alone.isUnconfirmed(alone.lines.single()) && !alone.isConnected)
        Pia.does("accept ${team.invite("Pia")}")
        val state = team.state.first { it.isConnected && !it.isUnconfirmed(it.lines.single()) }
        assertFalse(state.hasGaps)
        assertTrue(state.withNewer(Event.Lagged(null)).hasGaps)
        assertTrue(state.withOlder(listOf(Event.Missed(state.me!!, 1uL, 1uL, 1uL))).hasGaps)
    }

    @Test
    fun aMemberLeavesAndAnUnreadableLogCanBeGivenUp() = scenario {
        Pia.does("create 0")
        val team = launchApp()
        team.accept(Pia.does("invite Ada"))
        team.leave()
        Pia.does("await_alone")
        team.create("Ada")
        team.close()
        File(folders.root, "team/team.log").writeText("no log".repeat(1000))
        assertFails<DttFailure> { team.open() }
        assertEquals(Phase.FAILED, team.state.value.phase)
        team.startOver()
        team.create("Ada")
        assertEquals(Phase.MEMBER, team.state.value.phase)
    }

    @Test
    fun aBadLinkChangesNothing() = scenario {
        Pia.does("create 0")
        val team = launchApp()
        for (link in listOf("", "https://example.org", Team.LINK_PREFIX + "dtt")) {
            assertFails<DttFailure> { team.accept(link) }
            team.open()
            assertEquals(Phase.NO_TEAM, team.state.value.phase)
        }
        for (ticket in listOf(Ticket.create().text, Pia.does("ticket"))) assertFails<IllegalArgumentException> { team.accept(ticket) }
        team.accept(Pia.does("invite Ada"))
        val stored = vault.read()
        assertFails<IllegalStateException> { team.accept(Pia.does("invite Eve")) }
        assertArrayEquals(stored, vault.read())
    }

    @Test
    fun aRefreshCountsTheUnreadMessagesOfOthersIfOneIsNew() = scenario {
        Pia.does("create 1")
        var team = launchApp()
        team.accept(Pia.does("invite Ada"))
        team.state.first { it.lines.size == 1 }
        team.markSeen()
        team.send("my own")
        team.close()
        Pia.does("say one")
        Pia.does("say two")

        team = launchApp()
        assertEquals(News(2, "Pia", "two"), team.refresh(PATIENCE))
        assertNull(team.refresh(PATIENCE))
        team.open()
        assertTrue(followed.last().isSuspended)
        Pia.does("say three")
        assertEquals(News(3, "Pia", "three"), team.refresh(PATIENCE))
        assertTrue(followed.last().isSuspended)
    }

    @Test
    fun theScreenAndTheRefreshShareOneNode() = scenario {
        launchApp().create("Ada")
        followed.clear()
        val team = launchApp()
        team.isVisible = true
        val refresh = async { team.refresh() }
        val opening = async { team.open() }
        team.open()
        opening.await()
        assertNull(refresh.await())
        assertFalse(followed.single().isSuspended)
    }

    @Test
    fun theSecretsAreEncryptedAndAnUnreadableVaultIsNotReplaced() = scenario {
        launchApp().create("Ada")
        val secrets = Identity.decode(vault.read()!!)
        val stored = identity.readBytes()
        for (secret in listOf(secrets.key.bytes, secrets.ticket!!.text.encodeToByteArray())) {
            assertFalse(String(secret, Charsets.ISO_8859_1) in String(stored, Charsets.ISO_8859_1))
        }
        stored[20]++
        identity.writeBytes(stored)
        assertFails<GeneralSecurityException> { launchApp().open() }
        assertFails<GeneralSecurityException> { launchApp().create("Ada") }
        assertArrayEquals(stored, identity.readBytes())
    }
}
