@file:Suppress("NEWER_VERSION_IN_SINCE_KOTLIN")

package dtt

import java.util.concurrent.CompletableFuture
import java.util.concurrent.ConcurrentHashMap
import kotlin.contracts.ExperimentalContracts
import kotlin.contracts.InvocationKind
import kotlin.contracts.contract
import kotlin.time.Duration

/**
 * A node has what topics need: an endpoint, the gossip layer and the DHT.
 *
 * ```kotlin
 * Node.spawn().use { node ->
 *     val topic = node.join("my-topic", secret)
 *     val events = topic.subscribe()
 *     topic.joined()
 *     topic.broadcast("hello")
 *     events.collect { event ->
 *         if (event is Event.Received) println("${event.message.author?.short} ${event.message.text}")
 *     }
 * }
 * ```
 *
 * Any thread may call every function, and every `suspend` function may be cancelled. A topic stays open as long as its
 * node, even if the application has forgotten the topic. If it forgets the node, too, both close when the garbage
 * collector finds them, unless the application still has a topic, a queue, a listener or a request handler. A process
 * can end without closing its nodes. Peers then notice it within about half a minute. If the nodes are closed, peers
 * notice it at once.
 */
public class Node private constructor(
    private val raw: RawNode,
    /** Its collection tells the native library that the app no longer refers to the node. Null in [running]. */
    private val appReference: RawAppReference?,
) : NodeForJava(), AutoCloseable {
    /**
     * A second object for the same node, which lives for as long as the node runs, and gets Android's network changes. A request handler
     * keeps only that object, so that the app can still release its own.
     */
    @get:JvmSynthetic
    internal val running: Node = if (appReference == null) this else Node(raw, null)

    /** Kept for topics that only stand: to the garbage collector, a topic that is never asked again is forgotten. */
    private val topics = ConcurrentHashMap<TopicId, RawTopic>()

    /** The node's id: its public key. */
    public val id: NodeId = raw.id()

    /** Whether the node has been closed. */
    public val isClosed: Boolean get() = raw.isClosed()

    /** Whether the node is suspended: [suspend]. */
    public val isSuspended: Boolean get() = raw.isSuspended()

    /** Whether the node is paused or suspended. */
    public val isPaused: Boolean get() = raw.isPaused()

    /** The node's id with the addresses at which it can be reached, as far as it knows them now. */
    @Throws(DttException::class)
    public fun address(): NodeAddress = native { raw.address() }

    /**
     * Joins a topic by its name and a secret that its members share, both as UTF-8.
     *
     * It returns once the topic is open, and the node looks for other members in the background. With a `timeout`, it
     * also waits for a first neighbor, and gives the topic up if none comes, as may happen to a topic's first member.
     * Next, call [Topic.subscribe] to receive, [Topic.broadcast] to publish, or [Topic.joined] to wait for a neighbor.
     *
     * Without the secret, nobody can find the topic or take part, unless the option `protocol` selects version 1. A
     * wrong secret is no error: the node just finds nobody. Stretching the secret takes some tens of milliseconds,
     * which joining by a ticket avoids. Version 2 refuses an empty secret: see [Ticket.publicTopic].
     *
     * Joining an open topic again, with the same secret and rotation, gives another handle to it, with the options of
     * the first call. Closing one handle closes them all.
     *
     * @param config options of this topic; those that are not set have the node's values
     * @param rotation a secret rotation of your own, which all members must use
     * @param nick see [Topic.setNick]
     * @param status see [Topic.setStatus]
     * @param cancelAbandoned see [Topic.onRequest]
     * @param onRequest answers requests once the join has succeeded: see [Topic.onRequest]
     * @throws DttException
     * - `INVALID_ARGUMENT`: an option is invalid, the topic is open with another rotation, or the log cannot be opened,
     *   as when another process has it (`isLogLocked`).
     * - `TIMEOUT`: no neighbor came within the timeout.
     * - `SYSTEM`: no thread can be started, or the stored access list of a managed topic is unusable.
     * - `CLOSED`: the node is closed.
     */
    public suspend fun join(
        name: String,
        secret: String,
        timeout: Duration? = null,
        config: TopicConfig? = null,
        rotation: SecretRotation? = null,
        nick: String? = null,
        status: ByteArray? = null,
        cancelAbandoned: Boolean = false,
        onRequest: (suspend (Request) -> ByteArray)? = null,
    ): Topic =
        join(utf8("name", name), utf8("secret", secret), timeout, config, rotation, nick, status, cancelAbandoned, onRequest)

    /** Like [join], with a name and a secret of any bytes. */
    public suspend fun join(
        name: ByteArray,
        secret: ByteArray,
        timeout: Duration? = null,
        config: TopicConfig? = null,
        rotation: SecretRotation? = null,
        nick: String? = null,
        status: ByteArray? = null,
        cancelAbandoned: Boolean = false,
        onRequest: (suspend (Request) -> ByteArray)? = null,
    ): Topic = native {
        opened(raw.join(name, secret, options(timeout, config, rotation, nick, status), null), cancelAbandoned, onRequest)
    }

    /**
     * Joins a version 2 topic by a ticket, whatever the option `protocol` says. The topic dials the nodes in the ticket
     * at once, and also looks in the DHT. Otherwise like [join] by name.
     *
     * With an invitation, the call waits until the owner has admitted this node. It fails with `REFUSED` if the
     * invitation is not valid or the node was removed, and with `NOT_A_MEMBER` if the owner cannot be reached. Such a
     * join needs a log or the option `state_dir`.
     */
    public suspend fun join(
        ticket: Ticket,
        timeout: Duration? = null,
        config: TopicConfig? = null,
        rotation: SecretRotation? = null,
        nick: String? = null,
        status: ByteArray? = null,
        cancelAbandoned: Boolean = false,
        onRequest: (suspend (Request) -> ByteArray)? = null,
    ): Topic = join(ticket, AccessSources(), timeout, config, rotation, nick, status, cancelAbandoned, onRequest)

    /** Joins a managed topic by a ticket, with further sources of its access list: a shared folder, or a member that restores a lost list. */
    public suspend fun join(
        ticket: Ticket,
        access: AccessSources,
        timeout: Duration? = null,
        config: TopicConfig? = null,
        rotation: SecretRotation? = null,
        nick: String? = null,
        status: ByteArray? = null,
        cancelAbandoned: Boolean = false,
        onRequest: (suspend (Request) -> ByteArray)? = null,
    ): Topic = native {
        opened(raw.joinTicket(ticket, options(timeout, config, rotation, nick, status).copy(access = access), null), cancelAbandoned, onRequest)
    }

    /** Joins a topic of protocol version 1 by its id, whatever the option `protocol` says. */
    public suspend fun join(
        topic: TopicId,
        secret: ByteArray,
        timeout: Duration? = null,
        config: TopicConfig? = null,
        rotation: SecretRotation? = null,
    ): Topic = native { opened(raw.joinId(topic, secret, options(timeout, config, rotation, null, null), null), false, null) }

    /** How the node reaches a peer now, such as a neighbor. Null if it has no connection to it. */
    @Throws(DttException::class)
    public fun path(peer: NodeId): PeerPath? = native { raw.path(peer) }

    /** The node's statistics. */
    public suspend fun stats(): NodeStats = native { raw.stats(null) }

    /** Tells the node that the network may have changed. Most systems notice by themselves, and the AAR calls this. */
    public suspend fun networkChanged(): Unit = native { raw.networkChanged(null) }

    /**
     * Pauses the node. Its topics look nothing up, publish nothing and
     * dial nobody by themselves until [resume]. Neighbors stay as long as the system lets packets through. Cancelling
     * the call does not stop this.
     */
    public suspend fun pause(): Unit = native { raw.pause(null) }

    /**
     * Suspends the node, for an application that goes to the background. Until [resume] it has no socket, sets no timer and locks no
     * file. Topics and their events stay valid. Broadcasts and requests wait for it to resume, or time out. Cancelling the call does
     * not stop this.
     */
    public suspend fun suspend(): Unit = native { raw.suspend(null) }

    /**
     * Sends what is pending and fetches what is missing, on all topics. A topic without another member is never done. A paused or
     * suspended node is active meanwhile, and is paused or suspended again before the call returns.
     *
     * @return true when that is done. It is false only if calling again can help: after [timeout], after a pause, or if the only
     * keeper has gone away meanwhile. [syncReport] has the details.
     * @throws RequestException
     * - `LOST`: a message or a value of this node may be lost. Only one call reports that, so publish the data again.
     * - `REFUSED`: a table of values is full, on this node or on all responding members.
     * @throws DttException
     * - `SYSTEM`: a log cannot be written.
     * - `CLOSED`: the node or one of its topics is closed.
     */
    public suspend fun sync(timeout: Duration): Boolean = native { raw.sync(timeout, null) }

    /**
     * Sends what is pending and fetches what is missing, on all topics, and reports the outcome.
     *
     * It returns with the outcome "complete" once the node has caught up with the responding members, and its new
     * messages and values are confirmed. That covers the broadcasts and writes that were begun before the call.
     * Otherwise it ends after [timeout], or earlier if it cannot finish. A topic without another member is never
     * complete.
     *
     * Call it again after "timed_out", "interrupted" or "keeper_lost". Do not repeat it blindly: only one call reports
     * "messages_lost", and the next can be complete without those messages. The other outcomes are "table_full",
     * "values_unconfirmed", "topic_closed" and "log_failed", and later versions may add more.
     *
     * A member that has a message only in memory can complete the call too. `keeperAnswered` says whether a keeper has
     * answered on every topic, and is true even if that keeper has declined the message. So delete your own copy only
     * after the topic's `confirm` has succeeded for one or more stores, or after a complete call with
     * `delivery.keepers` set to keepers other than this node.
     * That call covers only the messages published since the last call that was complete or reported a loss. It
     * covers messages of earlier runs only if the node has an intact log.
     *
     * A paused or suspended node is active meanwhile, and is paused or suspended again within the time limit. The call
     * reserves the last 0.5 s for that.
     *
     * @throws DttException
     * - `CLOSED`: the node is closed. An incomplete outcome is no error.
     */
    public suspend fun syncReport(timeout: Duration): SyncReport = native { raw.syncReport(timeout, null) }

    /** The sync of a hidden app. It leaves the report of a loss to the program's next sync. */
    @JvmSynthetic
    internal suspend fun syncUnattended(timeout: Duration): Unit = native { raw.syncUnattended(timeout, null) }

    /**
     * Ends a pause or a suspension: topics without neighbors look for one at once, and records are published again. Cancelling the
     * call does not stop this.
     */
    public suspend fun resume(): Unit = native { raw.resume(null) }

    /**
     * Closes all topics as [Topic.closeAndWait] does, tells the peers, and closes all connections. So the call first waits until a
     * member has acknowledged the newest message and write of each topic without a log. It may be called twice.
     *
     * Canceling the call ends the wait for an acknowledgment, and the rest of closing goes on. A new node that needs this node's key,
     * port or folder ends that wait too.
     *
     * @throws DttException `TIMEOUT` or `SYSTEM`, as [Topic.closeAndWait] does; the node is closed all the same
     */
    public suspend fun closeAndWait() {
        topics.clear()
        native { raw.close(null) }
    }

    /**
     * Begins [closeAndWait] and returns at once. The JVM does not exit before closing has ended, and a failure is printed to
     * `System.err`.
     *
     * There are two functions, because `use` calls [AutoCloseable.close], which cannot suspend.
     */
    override fun close() {
        topics.clear()
        BackgroundClosing.begin { native { raw.close(null) } }
    }

    /** Like Kotlin's own `use`. If [block] throws or is canceled, closing does not wait for an acknowledgment. */
    @JvmSynthetic
    @OptIn(ExperimentalContracts::class)
    public inline fun <R> use(block: (Node) -> R): R {
        contract { callsInPlace(block, InvocationKind.EXACTLY_ONCE) }
        try {
            return block(this)
        } catch (thrown: Throwable) {
            endCloseWait()
            throw thrown
        } finally {
            close()
        }
    }

    @JvmSynthetic
    @PublishedApi
    internal fun endCloseWait(): Unit = raw.endCloseWait()

    private fun options(timeout: Duration?, config: TopicConfig?, rotation: SecretRotation?, nick: String?, status: ByteArray?) =
        RawJoinOptions(timeout, config, rotation?.let(::GuardedRotation), rotation?.let(RotationNumbers::of) ?: 0uL, nick?.let { wellFormed("nick", it) }, status)

    private fun opened(topic: RawTopic, cancelAbandoned: Boolean, onRequest: (suspend (Request) -> ByteArray)?): Topic {
        try {
            if (onRequest != null) answerAll(topic, running, cancelAbandoned, onRequest)
        } catch (error: RawException) {
            // Only this handle is released: the program may have others.
            topic.destroy()
            throw error
        }
        topics[topic.id()] = topic
        return Topic(topic, this)
    }

    /** Stops keeping a topic open. A later join of the same topic is not affected. */
    @JvmSynthetic
    internal fun forget(topic: RawTopic) {
        topics.remove(topic.id(), topic)
    }

    public companion object {
        /**
         * Starts a node. It returns when the sockets are bound; the DHT client and the relay connection open in the
         * background.
         *
         * @throws DttException `INVALID_ARGUMENT`, `BIND`
         */
        public suspend fun spawn(config: NodeConfig = NodeConfig()): Node {
            prepare()
            val raw = native { RawNode.spawn(config, null) }
            val node = Node(raw, raw.appReference())
            Android.watch(node.running)
            return node
        }

        /** For Java: starts a node. */
        @SinceKotlin("99.0") @JvmStatic @JvmName("spawn") @JvmOverloads
        public fun spawnForJava(config: NodeConfig = NodeConfig()): CompletableFuture<Node> = future { spawn(config) }
    }
}
