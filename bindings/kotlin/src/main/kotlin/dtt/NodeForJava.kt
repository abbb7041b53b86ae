@file:Suppress("NEWER_VERSION_IN_SINCE_KOTLIN")

package dtt

import java.time.Duration
import java.util.concurrent.CompletableFuture
import kotlin.time.toKotlinDuration

/**
 * What a [Node] has for Java: each call that waits returns a future, and cancelling the future ends the call. Kotlin does not see
 * these functions, since no Kotlin is as new as they say.
 */
public sealed class NodeForJava {
    private val node get() = this as Node

    /**
     * Joins a topic by its name and a secret that its members share, both as UTF-8.
     *
     * The future completes once the topic is open, and the node looks for other members in the background. With a
     * `timeout`, it also waits for a first neighbor, and gives the topic up if none comes, as may happen to a topic's
     * first member. Next, call [Topic.subscribe] to receive, [Topic.broadcast] to publish, or [Topic.joined] to wait
     * for a neighbor. See [Node.join] for the details.
     *
     * The future fails with a [DttException] for:
     * - `INVALID_ARGUMENT`: an option is invalid, the topic is open with another rotation, or the log cannot be opened,
     *   as when another process has it (`isLogLocked`).
     * - `TIMEOUT`: no neighbor came within the timeout.
     * - `SYSTEM`: no thread can be started, or the stored access list of a managed topic is unusable.
     * - `CLOSED`: the node is closed.
     */
    @SinceKotlin("99.0") @JvmName("join") @JvmOverloads
    public fun joinForJava(
        name: String,
        secret: String,
        config: TopicConfig? = null,
        rotation: SecretRotation? = null,
        timeout: Duration? = null,
    ): CompletableFuture<Topic> = future { node.join(name, secret, timeout?.toKotlinDuration(), config, rotation) }

    /** Like [join], with a name and a secret of any bytes. */
    @SinceKotlin("99.0") @JvmName("join") @JvmOverloads
    public fun joinForJava(
        name: ByteArray,
        secret: ByteArray,
        config: TopicConfig? = null,
        rotation: SecretRotation? = null,
        timeout: Duration? = null,
    ): CompletableFuture<Topic> = future { node.join(name, secret, timeout?.toKotlinDuration(), config, rotation) }

    /** Joins a version 2 topic by a ticket. */
    @SinceKotlin("99.0") @JvmName("join") @JvmOverloads
    public fun joinForJava(
        ticket: Ticket,
        config: TopicConfig? = null,
        rotation: SecretRotation? = null,
        timeout: Duration? = null,
    ): CompletableFuture<Topic> = future { node.join(ticket, timeout?.toKotlinDuration(), config, rotation) }

    /** Joins a topic of protocol version 1 by its id. */
    @SinceKotlin("99.0") @JvmName("join") @JvmOverloads
    public fun joinForJava(
        topic: TopicId,
        secret: ByteArray,
        config: TopicConfig? = null,
        rotation: SecretRotation? = null,
        timeout: Duration? = null,
    ): CompletableFuture<Topic> = future { node.join(topic, secret, timeout?.toKotlinDuration(), config, rotation) }

    /** Like `join`, also with a nick, a status or a handler of requests. */
    @SinceKotlin("99.0") @JvmName("joinWith")
    public fun joinWithForJava(name: String, secret: String, options: JoinOptions): CompletableFuture<Topic> = future {
        with(options) { node.join(name, secret, timeout?.toKotlinDuration(), config, rotation, nick, status, cancelAbandoned, handler?.suspending()) }
    }

    /** Like `joinWith`, by a ticket. */
    @SinceKotlin("99.0") @JvmName("joinWith")
    public fun joinWithForJava(ticket: Ticket, options: JoinOptions): CompletableFuture<Topic> = future {
        with(options) { node.join(ticket, access, timeout?.toKotlinDuration(), config, rotation, nick, status, cancelAbandoned, handler?.suspending()) }
    }

    /** The node's statistics. */
    @SinceKotlin("99.0") @JvmName("stats")
    public fun statsForJava(): CompletableFuture<NodeStats> = future { node.stats() }

    /** Tells the node that the network may have changed. Most systems notice by themselves, and the AAR calls this. */
    @SinceKotlin("99.0") @JvmName("networkChanged")
    public fun networkChangedForJava(): CompletableFuture<Void?> = done { node.networkChanged() }

    /** Pauses the node: it looks for nobody, and its connections stay. */
    @SinceKotlin("99.0") @JvmName("pause")
    public fun pauseForJava(): CompletableFuture<Void?> = done { node.pause() }

    /** Suspends the node, for an application that goes to the background: it has no socket, sets no timer and locks no file. */
    @SinceKotlin("99.0") @JvmName("suspend")
    public fun suspendForJava(): CompletableFuture<Void?> = done { node.suspend() }

    /**
     * Sends what is pending and fetches what is missing. The result is false only if calling again can help, as after [timeout].
     *
     * Otherwise the future fails with a [DttFailure], such as `LOST` for a message that may be lost. See [Node.sync].
     */
    @SinceKotlin("99.0") @JvmName("sync")
    public fun syncForJava(timeout: Duration): CompletableFuture<Boolean> = future { node.sync(timeout.toKotlinDuration()) }

    /**
     * Sends what is pending and fetches what is missing, on all topics, and reports the outcome.
     *
     * The future completes with the outcome "complete" once the node has caught up with the responding members, and its
     * new messages and values are confirmed. Otherwise it ends after [timeout], or earlier if it cannot finish. A topic
     * without another member is never complete.
     *
     * Call it again after "timed_out", "interrupted" or "keeper_lost". Do not repeat it blindly: only one call reports
     * "messages_lost", and the next can be complete without those messages. See [Node.syncReport] for the details.
     *
     * The future fails with a [DttException] for:
     * - `CLOSED`: the node is closed. An incomplete outcome is no error.
     */
    @SinceKotlin("99.0") @JvmName("syncReport")
    public fun syncReportForJava(timeout: Duration): CompletableFuture<SyncReport> = future { node.syncReport(timeout.toKotlinDuration()) }

    /** Ends a pause or a suspension. */
    @SinceKotlin("99.0") @JvmName("resume")
    public fun resumeForJava(): CompletableFuture<Void?> = done { node.resume() }

    /** Closes the node and all its topics. The future waits and fails as that of a topic's `closeAndWait` does. */
    @SinceKotlin("99.0") @JvmName("closeAndWait")
    public fun closeAndWaitForJava(): CompletableFuture<Void?> = done { node.closeAndWait() }
}
