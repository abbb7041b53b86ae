package org.example.team

import dtt.Testnet
import java.io.File
import javax.crypto.SecretKey
import kotlin.time.Duration.Companion.minutes
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withTimeout
import org.junit.Assert.assertEquals
import org.junit.Rule
import org.junit.Test
import org.junit.rules.TemporaryFolder

/** The smoke test of the AAR and the Keystore on an emulator. Robolectric runs it too, with another wrapping key. */
open class SmokeTest {
    @get:Rule val folders = TemporaryFolder()

    protected open fun wrappingKey(): SecretKey = keystoreKey()

    @Test
    fun twoPhonesTalkAndOneRestartsWithItsKeyAndLog() = runBlocking {
        withTimeout(4.minutes) {
            Testnet.start().use { testnet ->
                fun phone(name: String) =
                    Team(File(folders.root, name), KeystoreVault(File(folders.root, "$name.identity"), ::wrappingKey), testnet.nodeConfig())
                val ada = phone("ada")
                val bob = phone("bob")
                ada.create("Ada")
                bob.accept(ada.invite("Bob"))
                ada.send("hello")
                val before = bob.state.first { it.lines.isNotEmpty() }
                ada.close()
                bob.close()

                val again = phone("bob")
                again.open()
                val after = again.state.value
                assertEquals(before.me, after.me)
                assertEquals(listOf("Ada: hello"), after.lines.map { "${after.nameOf(it.author)}: ${it.text}" })
                again.close()
            }
        }
    }
}
