@file:Suppress("NEWER_VERSION_IN_SINCE_KOTLIN")

package dtt

import java.util.concurrent.CompletableFuture

/**
 * A ticket for a version 2 topic. It lets a program in without the topic's name and secret.
 *
 * It is as secret as the secret. So printing it, or something that contains it, does not show it. To invite a member,
 * send its [text].
 *
 * @property text the ticket as text, which begins with `dtt`; it is a secret
 */
public class Ticket internal constructor(public val text: String) {
    /** The name for people to see, or null. Whoever passes the ticket on can change it, so do not trust it. */
    public val name: String? get() = native { ticketName(this) }

    /** The owner, if the topic is managed. */
    public val owner: NodeId? get() = native { ticketOwner(this) }

    /** Whether it comes from [Topic.invite]. Only the owner knows whether it can still be used. */
    public val isInvitation: Boolean get() = native { ticketIsInvitation(this) }

    override fun equals(other: Any?): Boolean = other is Ticket && text == other.text

    override fun hashCode(): Int = text.hashCode()

    override fun toString(): String = "Ticket(..)"

    public companion object {
        /**
         * Reads a ticket from a text. Upper case and spaces around it are fine.
         *
         * @throws DttException `INVALID_ARGUMENT`, which says what is wrong and does not show the text
         */
        @JvmStatic
        @Throws(DttException::class)
        public fun of(text: String): Ticket = native { ticketOfText(text) }

        /**
         * The ticket of the topic that [Node.join] joins by this name and secret. It takes some tens of milliseconds, since
         * the secret is stretched.
         *
         * @throws DttException `INVALID_ARGUMENT` if the secret is empty, or the name has control characters or more than 255 bytes in UTF-8
         */
        public suspend fun ofSecret(name: String, secret: String): Ticket {
            prepare()
            return native { ticketOfSecret(wellFormed("name", name), utf8("secret", secret), null) }
        }

        /** For Java: the ticket of the topic with this name and secret. */
        @SinceKotlin("99.0") @JvmStatic @JvmName("ofSecret")
        public fun ofSecretForJava(name: String, secret: String): CompletableFuture<Ticket> = future { ofSecret(name, secret) }

        /**
         * The ticket of the public topic with this name. A public topic has no secret, so whoever knows or guesses its name can read
         * and publish. It takes some tens of milliseconds.
         */
        public suspend fun publicTopic(name: String): Ticket = publicTopic(utf8("name", name))

        /** The ticket of a public topic whose name has any bytes. */
        public suspend fun publicTopic(name: ByteArray): Ticket {
            prepare()
            return native { ticketOfPublicTopic(name, null) }
        }

        /** For Java: the ticket of the public topic with this name. Whoever knows or guesses the name can read and publish. */
        @SinceKotlin("99.0") @JvmStatic @JvmName("publicTopic")
        public fun publicTopicForJava(name: String): CompletableFuture<Ticket> = future { publicTopic(name) }

        /** For Java: the ticket of a public topic whose name has any bytes. */
        @SinceKotlin("99.0") @JvmStatic @JvmName("publicTopic")
        public fun publicTopicForJava(name: ByteArray): CompletableFuture<Ticket> = future { publicTopic(name) }

        /**
         * The ticket of a new topic, which nobody can guess.
         *
         * @param name for people to see: at most 255 bytes in UTF-8, without control characters; it has no other effect
         * @throws DttException `INVALID_ARGUMENT`
         */
        @JvmStatic
        @JvmOverloads
        @Throws(DttException::class)
        public fun create(name: String? = null): Ticket = native { createTicket(name) }

        /** The ticket of a new managed topic, which only its owner and the keys that it admits can join. */
        @JvmStatic
        @Throws(DttException::class)
        public fun managed(owner: NodeId): Ticket = native { managedTicket(owner) }
    }
}
