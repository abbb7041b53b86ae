package org.example.team

import dtt.Testnet
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withTimeout
import org.junit.Assert.assertEquals
import org.junit.Rule
import org.junit.Test
import org.junit.rules.TemporaryFolder
import java.io.File
import kotlin.time.Duration.Companion.minutes

/** A local unit test: two real nodes run on the developer's computer, without a device, an emulator or a network. */
class LocalTest {
    @get:Rule val folders = TemporaryFolder()

    private class MemoryVault : Vault {
        private var stored: ByteArray? = null

        override fun read() = stored

        override fun write(secret: ByteArray) {
            stored = secret
        }
    }

    @Test
    fun aGuestGetsTheOwnersMessage() = runBlocking {
        withTimeout(4.minutes) {
            Testnet.start().use { testnet ->
                val ada = Team(File(folders.root, "ada"), MemoryVault(), testnet.nodeConfig())
                val bob = Team(File(folders.root, "bob"), MemoryVault(), testnet.nodeConfig())
                ada.create("Ada")
                bob.accept(ada.invite("Bob"))
                ada.send("hello")

                val shown = bob.state.first { it.lines.isNotEmpty() }
                assertEquals(listOf("hello"), shown.lines.map { it.text })
                ada.close()
                bob.close()
            }
        }
    }
}
