@file:Suppress("NEWER_VERSION_IN_SINCE_KOTLIN")

package dtt

import java.time.Duration
import java.util.concurrent.CompletableFuture
import java.util.function.Consumer
import kotlin.time.toKotlinDuration

/** What a [Topic] has for Java: see [NodeForJava]. */
public sealed class TopicForJava {
    private val topic get() = this as Topic

    /** Waits until there is a neighbor, but no longer than [limit] if there is one. */
    @SinceKotlin("99.0") @JvmName("joined") @JvmOverloads
    public fun joinedForJava(limit: Duration? = null): CompletableFuture<Void?> = done { topic.joined(limit?.toKotlinDuration()) }

    /**
     * Publishes a message to all other members.
     *
     * The future completes once the message is queued and, with a log, stored. It waits while the neighbors or the disk
     * cannot keep up. To learn that the message has arrived, publish it with `post` instead, and call `confirm`.
     *
     * It also succeeds without a neighbor. Other members can fetch the message later, as long as a responding member
     * holds it. See [Topic.broadcast] for the details.
     *
     * The future fails with a [DttException] for:
     * - `TOO_LARGE`: the content exceeds `maxMessageSize`.
     * - `TIMEOUT`: the message was not queued within `timeouts.broadcastTimeout` (5 s). The neighbors or the disk are
     *   too slow, or the node is suspended.
     * - `SYSTEM`: the log cannot be written, or unconfirmed messages fill it. Nothing was sent.
     * - `CLOSED`: the topic is closed.
     *
     * The future fails with a [RequestException] for:
     * - `REFUSED`: the topic is managed, and this node may not write.
     */
    @SinceKotlin("99.0") @JvmName("broadcast")
    public fun broadcastForJava(content: ByteArray): CompletableFuture<Void?> = done { topic.broadcast(content) }

    /** Sends a text, as UTF-8. */
    @SinceKotlin("99.0") @JvmName("broadcast")
    public fun broadcastForJava(text: String): CompletableFuture<Void?> = done { topic.broadcast(text) }

    /** Sends a message to the direct neighbors only. */
    @SinceKotlin("99.0") @JvmName("broadcastNeighbors")
    public fun broadcastNeighborsForJava(content: ByteArray): CompletableFuture<Void?> = done { topic.broadcastNeighbors(content) }

    /** Like `broadcast`, and returns the message's id. */
    @SinceKotlin("99.0") @JvmName("post")
    public fun postForJava(content: ByteArray): CompletableFuture<MessageId> = future { topic.post(content) }

    /** The members that have a message, or whose programs were told of it. */
    @SinceKotlin("99.0") @JvmName("holders")
    public fun holdersForJava(message: MessageId): CompletableFuture<List<Member>> = future { topic.holders(message) }

    /**
     * Waits until other members have a message that this node has published. `post` gives its id.
     *
     * The argument [stores], 1 by default, counts keepers, which are other members with a log. The future completes
     * once that many are connected and have stored the message. If the topic may have no keeper, pass 0: the call then
     * waits for one keeper or, if no responding keeper would accept the message, for a member without a log to deliver
     * it. By default, such a member gets no message from more than 3 s before its join.
     * Such a member counts only if a subscriber has got the message, and never if the ticket marks a keeper.
     *
     * The default [limit] is 30 s. To wait for all of this node's new messages, use [Node.syncReport]. See
     * [Topic.confirm] for the details.
     *
     * The future fails with a [DttException] for:
     * - `TIMEOUT`: too few confirmations came within [limit]. The message may still arrive, and the call can be
     *   repeated. The error names each keeper that has declined the message, and why.
     * - `INVALID_ARGUMENT`: [stores] exceeds 8, or this node has not published the message.
     * - `CLOSED`: the topic is closed.
     */
    @SinceKotlin("99.0") @JvmName("confirm") @JvmOverloads
    public fun confirmForJava(message: MessageId, stores: Int = 1, limit: Duration = Duration.ofSeconds(30)): CompletableFuture<Void?> =
        done { topic.confirm(message, stores, limit.toKotlinDuration()) }

    /**
     * Creates an invitation: a ticket that admits one key to a managed topic, with a role.
     *
     * The future completes once the owner has stored the invitation. Send it to the guest privately, since it contains
     * the topic's secret. The guest passes it to [Node.join] while the owner is online. `cancelInvitation` revokes an
     * unused invitation. The default of `expires` is one day. See [Topic.invite] for the details.
     *
     * The future fails with a [DttException] for:
     * - `INVALID_ARGUMENT`: the topic is not managed, the name is invalid, or `expires` is not between 1 s and 365
     *   days.
     * - `SYSTEM`: the owner's disk is full.
     * - `CLOSED`: the topic is closed.
     *
     * The future fails with a [RequestException] for:
     * - `REFUSED`: this node is neither the owner nor an admin, or the owner denies it, as when 1,024 invitations are
     *   open.
     * - `NOT_A_MEMBER`: the owner cannot be reached.
     * - `LOST`: the owner's answer did not arrive. Repeating the call is safe.
     */
    @SinceKotlin("99.0") @JvmName("invite") @JvmOverloads
    public fun inviteForJava(role: AccessRole, expires: Duration = Duration.ofDays(1), name: String? = null): CompletableFuture<Ticket> =
        future { topic.invite(role, expires.toKotlinDuration(), name) }

    /** Asks the owner for the invitations that can still be used, the oldest first. */
    @SinceKotlin("99.0") @JvmName("invitations")
    public fun invitationsForJava(): CompletableFuture<List<OpenInvitation>> = future { topic.invitations() }

    /** Like `cancelInvitation`, by [OpenInvitation.handle]. */
    @SinceKotlin("99.0") @JvmName("cancelInvitationByHandle")
    public fun cancelInvitationByHandleForJava(handle: String): CompletableFuture<Void?> = done { topic.cancelInvitationByHandle(handle) }

    /** Revokes an invitation. Fails if it has been used. */
    @SinceKotlin("99.0") @JvmName("cancelInvitation")
    public fun cancelInvitationForJava(invitation: Ticket): CompletableFuture<Void?> = done { topic.cancelInvitation(invitation) }

    /** Admits up to 256 keys, which then join by the topic's ticket, or raises their role. Each gets the [name]; an empty one deletes it. */
    @SinceKotlin("99.0") @JvmName("grant") @JvmOverloads
    public fun grantForJava(keys: List<NodeId>, role: AccessRole, name: String? = null): CompletableFuture<Void?> = done { topic.grant(keys, role, name) }

    /** Removes a key for good. Nothing that this node publishes afterward reaches it. */
    @SinceKotlin("99.0") @JvmName("remove")
    public fun removeForJava(key: NodeId): CompletableFuture<Void?> = done { topic.remove(key) }

    /** Removes a key whose holder may be hostile. Of its messages, only those in the owner's log stay valid. */
    @SinceKotlin("99.0") @JvmName("removeStolen")
    public fun removeStolenForJava(key: NodeId): CompletableFuture<Void?> = done { topic.removeStolen(key) }

    /** Removes another key, and waits until the owner has collected its messages, by default for 30 s at most: see [Topic.removeWith]. */
    @SinceKotlin("99.0") @JvmName("removeWith") @JvmOverloads
    public fun removeWithForJava(key: NodeId, history: KeptHistory = KeptHistory.REACHABLE, limit: Duration = REQUEST): CompletableFuture<Removal> =
        future { topic.removeWith(key, history, limit.toKotlinDuration()) }

    /** Has the owner collect a removed key's messages again: see [Topic.collectHistory]. */
    @SinceKotlin("99.0") @JvmName("collectHistory") @JvmOverloads
    public fun collectHistoryForJava(key: NodeId, keepers: List<NodeId> = emptyList()): CompletableFuture<Removal> =
        future { topic.collectHistory(key, keepers) }

    /** Waits for an access list with a higher version. Fails when this node is removed, or the topic closes. */
    @SinceKotlin("99.0") @JvmName("accessAfter")
    public fun accessAfterForJava(version: Long): CompletableFuture<AccessList> = future { topic.accessAfter(version.toULong()) }

    /**
     * Sends a request to one member, and waits for its response. Nobody else can read either.
     *
     * The member answers with a handler (`onRequest`), and need not be a neighbor. If any member with a handler will
     * do, use `requestAny`. The default [limit] is 30 s.
     *
     * A request is sent at most once. After `TIMEOUT`, `LOST` or `CLOSED`, the handler may have acted. After
     * `NOT_A_MEMBER`, `UNSUPPORTED` or `BUSY`, it has not. See [Topic.request] for the details.
     *
     * The future fails with a [DttException] for:
     * - `TIMEOUT`: no response came within [limit].
     * - `TOO_LARGE`: the request, or the response of a member with a higher limit, exceeds `maxMessageSize`.
     * - `INVALID_ARGUMENT`: the id is invalid, or is this node's own.
     * - `CLOSED`: the topic is closed, or closes meanwhile.
     *
     * The future fails with a [RequestException] for:
     * - `REFUSED`: the handler has refused or failed, or the request or response exceeds the member's limit.
     * - `NOT_A_MEMBER`: the member has left, or cannot be reached.
     * - `UNSUPPORTED`: the member has no handler, or is closing the topic.
     * - `BUSY`: the handler has declined, or too many requests are open.
     * - `LOST`: the connection or the member's topic closed before the response.
     */
    @SinceKotlin("99.0") @JvmName("request") @JvmOverloads
    public fun requestForJava(member: NodeId, content: ByteArray, limit: Duration = REQUEST): CompletableFuture<ByteArray> =
        future { topic.request(member, content, limit.toKotlinDuration()) }

    /** Asks with a text, as UTF-8. */
    @SinceKotlin("99.0") @JvmName("request") @JvmOverloads
    public fun requestForJava(member: NodeId, text: String, limit: Duration = REQUEST): CompletableFuture<ByteArray> =
        future { topic.request(member, text, limit.toKotlinDuration()) }

    /** Asks any other member that has a handler and is not busy, by default for 30 s at most: see [Topic.requestAny]. */
    @SinceKotlin("99.0") @JvmName("requestAny") @JvmOverloads
    public fun requestAnyForJava(
        content: ByteArray,
        limit: Duration = REQUEST,
        nick: String? = null,
        wait: Duration? = null,
    ): CompletableFuture<MemberResponse> = future { topic.requestAny(content, limit.toKotlinDuration(), nick, wait?.toKotlinDuration()) }

    /** Asks any member with a text, as UTF-8. */
    @SinceKotlin("99.0") @JvmName("requestAny") @JvmOverloads
    public fun requestAnyForJava(
        text: String,
        limit: Duration = REQUEST,
        nick: String? = null,
        wait: Duration? = null,
    ): CompletableFuture<MemberResponse> = future { topic.requestAny(text, limit.toKotlinDuration(), nick, wait?.toKotlinDuration()) }

    /**
     * Answers the requests of other members, from now on and until the result is closed. Each request has a thread of its own, so a
     * slow answer holds up no other.
     */
    @SinceKotlin("99.0") @JvmName("onRequest") @Throws(DttException::class)
    public fun onRequestForJava(handler: RequestHandler): AutoCloseable = topic.onRequest(handler.suspending())

    /**
     * Like `onRequest`, and the handler's thread is interrupted when nobody waits for its answer anymore: the member has timed out,
     * canceled or gone, or the topic is closed.
     */
    @SinceKotlin("99.0") @JvmName("onCancelableRequest") @Throws(DttException::class)
    public fun onCancelableRequestForJava(handler: RequestHandler): AutoCloseable = topic.onRequest(true, handler.suspending())

    /** The members that are there now, neighbors or not, without this node. */
    @SinceKotlin("99.0") @JvmName("members")
    public fun membersForJava(): CompletableFuture<List<Member>> = future { topic.members() }

    /**
     * Tells who comes, changes and goes, beginning with those who are there, until the topic or the result is closed. One call comes
     * at a time. It is no error if the topic is closed already, or this node was removed.
     *
     * If the consumer throws, the next change comes all the same. An exception that a [DttFailure] has caused is printed to
     * `System.err`, and any other goes to the thread's handler of uncaught exceptions.
     *
     * On a topic of protocol version 1, the call throws a [DttException] with `INVALID_ARGUMENT`, which it does not declare.
     */
    @SinceKotlin("99.0") @JvmName("onMemberChange")
    public fun onMemberChangeForJava(consumer: Consumer<MemberChange>): AutoCloseable {
        if (topic.protocol == ProtocolVersion.V1) {
            throw DttException(ErrorKind.INVALID_ARGUMENT, "protocol: v1 is given, and presence needs v2")
        }
        val telling = launchListener(consumer) { deliver -> topic.memberChanges().collect { deliver(it) } }
        return AutoCloseable { telling.cancel() }
    }

    /**
     * Sets a key's retained value, which replaces the earlier one on every member.
     *
     * The future completes once the write is in this node's table. With a log, that works offline unless the node is
     * suspended, and the write survives a crash of the process. Without a log, the first write waits until the node has
     * caught up with another member. With [stores], the call also waits for keepers, as `confirm` does. The default
     * [limit] is 30 s. Members read the value with `watch` or `values`. See [Topic.set] for the details.
     *
     * The future fails with a [DttException] for:
     * - `INVALID_ARGUMENT`: the key is invalid, or [stores] exceeds 8.
     * - `TOO_LARGE`: the content exceeds 64 KiB.
     * - `TIMEOUT`: [limit] has passed. `isWritten` says whether the write has happened.
     * - `SYSTEM`: the log cannot be written, as on a full disk.
     * - `CLOSED`: the topic is closed.
     *
     * The future fails with a [RequestException] for:
     * - `REFUSED`: the table would exceed `values.size`, or the topic is managed and this node may not write.
     */
    @SinceKotlin("99.0") @JvmName("set") @JvmOverloads
    public fun setForJava(key: String, content: ByteArray, stores: Int? = null, limit: Duration = REQUEST): CompletableFuture<Void?> =
        done { topic.set(key, content, stores, limit.toKotlinDuration()) }

    /** Sets a text, as UTF-8. */
    @SinceKotlin("99.0") @JvmName("set") @JvmOverloads
    public fun setForJava(key: String, text: String, stores: Int? = null, limit: Duration = REQUEST): CompletableFuture<Void?> =
        done { topic.set(key, text, stores, limit.toKotlinDuration()) }

    /** Deletes a key's value on every member. It is a write like `set`. */
    @SinceKotlin("99.0") @JvmName("delete") @JvmOverloads
    public fun deleteForJava(key: String, stores: Int? = null, limit: Duration = REQUEST): CompletableFuture<Void?> =
        done { topic.delete(key, stores, limit.toKotlinDuration()) }

    /** Catches up, by default for 30 s at most, and gives the values whose keys match a filter: see [Topic.values]. */
    @SinceKotlin("99.0") @JvmName("values") @JvmOverloads
    public fun valuesForJava(filter: String = "#", limit: Duration = REQUEST): CompletableFuture<Map<String, Value>> =
        future { topic.values(filter, limit.toKotlinDuration()) }

    /**
     * Follows the retained values whose keys match a filter.
     *
     * In a filter, `+` matches one level of a key, and a final `#` zero or more.
     *
     * The call returns at once. The consumer gets the values that this node has now, and then each change, this node's
     * own too, until the topic or the result is closed. One call comes at a time, and it may block. What it throws is
     * handled as in `onMemberChange`.
     *
     * A slow reader skips intermediate values of a key, and always gets the latest. To wait until the node has the
     * other members' values, use `values`. See [Topic.watch] for the details.
     *
     * It throws a [DttException] for:
     * - `INVALID_ARGUMENT`: the filter is invalid, or `values.keys` excludes every key that it could match.
     * - `CLOSED`: the topic is closed.
     *
     * It throws an undeclared [RequestException], which `catch (DttFailure failure)` catches, for:
     * - `REFUSED`: this node was removed from the managed topic.
     */
    @SinceKotlin("99.0") @JvmName("watch") @Throws(DttException::class)
    public fun watchForJava(filter: String, consumer: Consumer<Value>): AutoCloseable {
        val watch = topic.openWatch(filter)
        val topicUse = TopicUse(topic, watch)
        val telling = launchListener(consumer) { deliver -> follow(watch) { deliver(it) } }
        // A job that is canceled before it has begun releases nothing.
        telling.invokeOnCompletion { topicUse.close() }
        return AutoCloseable { telling.cancel() }
    }

    /**
     * Hands over each event, until the topic or the result is closed. One call comes at a time, and it may block: events wait in a
     * queue of `eventCapacity`. What it throws goes to the [Log]. With `log.reader`, that also ends the calls.
     */
    @SinceKotlin("99.0") @JvmName("onEvent") @Throws(DttException::class)
    public fun onEventForJava(consumer: Consumer<Event>): AutoCloseable = topic.listen { event -> consumer.accept(event) }

    /**
     * Creates a subscriber that reads the topic's log after a cursor, and then follows new messages.
     *
     * It returns at once. Pass the [Message.cursor] of the last message that the program has handled, or 0 for the
     * whole log.
     *
     * Save the cursor after handling each message. A program that ends in between gets that message again. To stop at
     * the end of the log, use `storedAfter`. See [Topic.subscribeAfter] for the details.
     *
     * It throws a [DttException] for:
     * - `INVALID_ARGUMENT`: the topic has no log (`log.path`).
     * - `CLOSED`: the topic is closed.
     */
    @SinceKotlin("99.0") @JvmName("subscribeAfter") @Throws(DttException::class)
    public fun subscribeAfterForJava(cursor: Long): Events = topic.subscribeAfter(cursor.toULong())

    /** Like `subscribeAfter`, but the queue ends behind what the log has now. It waits for no other member. */
    @SinceKotlin("99.0") @JvmName("storedAfter") @JvmOverloads @Throws(DttException::class)
    public fun storedAfterForJava(cursor: Long = 0): Events = topic.storedAfter(cursor.toULong())

    /** A page of the topic's log: its last [count] entries before a cursor, the oldest first. Null gives the last page. */
    @SinceKotlin("99.0") @JvmName("storedBefore") @JvmOverloads
    public fun storedBeforeForJava(cursor: Long? = null, count: Long = 100): CompletableFuture<List<Event>> =
        future { topic.storedBefore(cursor?.toULong(), count.toULong()) }

    /**
     * Saves a cursor in the log, as the position of the reader that the option `log.reader` names.
     *
     * The future completes when the position is on disk. Call it with [Message.cursor] after handling that message. Each
     * later subscriber begins after the position, also after a crash or a loss of power. See [Topic.commit] for the details.
     *
     * The future fails with a [DttException] for:
     * - `INVALID_ARGUMENT`: the topic has no `log.reader`, or the cursor is not one of this log.
     * - `SYSTEM`: the log cannot be written, as on a full disk.
     * - `CLOSED`: the topic is closed.
     */
    @SinceKotlin("99.0") @JvmName("commit")
    public fun commitForJava(cursor: Long?): CompletableFuture<Void?> = done { topic.commit(cursor?.toULong()) }

    /**
     * Publishes a file as a run of messages, with a note of up to 1,024 bytes. Readers pass those messages to `savePiece`.
     *
     * The future completes once the whole file is flushed to this node's log, which works offline. After a kill, call it
     * again with the same file and note, and it continues. See [Topic.sendFile] for the details and the errors.
     */
    @SinceKotlin("99.0") @JvmName("sendFile") @JvmOverloads
    public fun sendFileForJava(path: String, note: ByteArray = ByteArray(0)): CompletableFuture<Void?> = done { topic.sendFile(path, note) }

    /** The same for the descriptor of a regular file. Keep the descriptor open until the future is done. */
    @SinceKotlin("99.0") @JvmName("sendFile") @JvmOverloads
    public fun sendFileForJava(descriptor: Int, note: ByteArray = ByteArray(0)): CompletableFuture<Void?> =
        done { topic.sendFile(descriptor, note) }

    /** This node's messages and files that no keeper has stored yet, the oldest first: see [Topic.unconfirmed]. */
    @SinceKotlin("99.0") @JvmName("unconfirmed") @JvmOverloads
    public fun unconfirmedForJava(limit: Int = 100): CompletableFuture<List<Upload>> = future { topic.unconfirmed(limit) }

    /** Saves a received piece of a file in a folder. The result is null if the message is no piece: see [Topic.savePiece]. */
    @SinceKotlin("99.0") @JvmName("savePiece")
    public fun savePieceForJava(message: Message, folder: String): CompletableFuture<SavedFile?> =
        future { topic.savePiece(message, folder) }

    /** Waits until all that is in the topic's log survives a loss of power. */
    @SinceKotlin("99.0") @JvmName("flush")
    public fun flushForJava(): CompletableFuture<Void?> = done { topic.flush() }

    /** Writes a consistent copy of the log's file while the topic runs. The copy is a closed log, and replaces the file at [path]. */
    @SinceKotlin("99.0") @JvmName("backup")
    public fun backupForJava(path: String): CompletableFuture<Void?> = done { topic.backup(path) }

    /** Closes the topic, and deletes its messages and its values from the log's file. */
    @SinceKotlin("99.0") @JvmName("deleteLog")
    public fun deleteLogForJava(): CompletableFuture<Void?> = done { topic.deleteLog() }

    /** The cursor that precedes the last [count] messages of the topic's log. */
    @SinceKotlin("99.0") @JvmName("cursorBefore") @Throws(DttException::class)
    public fun cursorBeforeForJava(count: Long): Long = topic.cursorBefore(count.toULong()).toLong()

    /** Joins peers that the application knows. Do not repeat it in a loop: each join may make a peer drop a neighbor. */
    @SinceKotlin("99.0") @JvmName("joinPeers")
    public fun joinPeersForJava(peers: List<NodeAddress>): CompletableFuture<Void?> = done { topic.joinPeers(peers) }

    /** The statistics of the DHT client. */
    @SinceKotlin("99.0") @JvmName("dhtHealth")
    public fun dhtHealthForJava(): CompletableFuture<DhtHealth> = future { topic.dhtHealth() }

    /**
     * Closes the topic, and waits for its log. Without a log, it first waits until a member has acknowledged the newest
     * message and write. Canceling the future ends that wait. See [Topic.closeAndWait] for the details.
     *
     * The topic is closed even if the future fails with a [DttException] for:
     * - `TIMEOUT`: no member has acknowledged the newest message or write, which may be lost.
     * - `SYSTEM`: the disk has refused the rest of the log.
     */
    @SinceKotlin("99.0") @JvmName("closeAndWait")
    public fun closeAndWaitForJava(): CompletableFuture<Void?> = done { topic.closeAndWait() }

    private companion object {
        val REQUEST: Duration = Duration.ofSeconds(30)
    }
}
