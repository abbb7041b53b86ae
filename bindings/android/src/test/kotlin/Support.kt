package org.example.team

import dtt.Node
import dtt.NodeConfig
import dtt.Testnet
import dtt.Ticket
import javax.crypto.KeyGenerator
import javax.crypto.SecretKey
import kotlin.time.Duration.Companion.minutes
import kotlinx.coroutines.runBlocking

val PATIENCE = 2.minutes

/** Robolectric has no Android Keystore. */
val softwareKey: SecretKey = KeyGenerator.getInstance("AES").generateKey()

val testConfig: NodeConfig get() = Testnet.nodeConfig(System.getenv("DTT_BOOTSTRAP").split(","))

/** The member in Python: see tests/apps/member.py. */
object Pia {
    private val control = runBlocking { Node.spawn(testConfig).join(Ticket.of(System.getenv("DTT_PEER"))) }

    fun does(command: String): String = runBlocking { control.requestAny(command, PATIENCE).text }
}

val TeamState.shown: List<String> get() = lines.map { "${nameOf(it.author)}: ${it.text}" }
