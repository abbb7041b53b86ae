package org.example.team

import dtt.SecretKey
import dtt.Ticket

/** A safe place for one secret. */
interface Vault {
    /** Returns null only if nothing is stored. It throws if the secret cannot be read now, or the app would replace its key. */
    fun read(): ByteArray?

    fun write(secret: ByteArray)
}

/** The app's secrets. They are stored as one, so that the key and the ticket always belong together. A guest has an invitation. */
internal class Identity(val key: SecretKey, val ticket: Ticket?) {
    fun encode(): ByteArray = key.bytes + ticket?.text.orEmpty().encodeToByteArray()

    companion object {
        private const val KEY_SIZE = 32

        fun decode(bytes: ByteArray): Identity {
            val ticket = bytes.decodeToString(startIndex = KEY_SIZE)
            return Identity(SecretKey.of(bytes.copyOf(KEY_SIZE)), if (ticket.isEmpty()) null else Ticket.of(ticket))
        }
    }
}
