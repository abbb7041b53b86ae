package dtt

import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.emitAll
import kotlinx.coroutines.flow.flow
import kotlinx.coroutines.flow.toList
import kotlin.contracts.ExperimentalContracts
import kotlin.contracts.InvocationKind
import kotlin.contracts.contract
import kotlin.time.Duration
import kotlin.time.Duration.Companion.days
import kotlin.time.Duration.Companion.seconds

/**
 * A topic that has been joined.
 *
 * Protocol version 1 promises neither delivery nor order: a message without a neighbor goes nowhere, and an identical
 * payload within about 90 s is dropped. It has no message ids, logs, values, requests, presence or tickets, and their
 * calls fail with `INVALID_ARGUMENT`. For [Node.syncReport], such a topic is complete when it has a neighbor.
 */
public class Topic internal constructor(
    private val raw: RawTopic,
    /**
     * Null once the topic is closed. Android's network changes reach only a [Node] that something refers to. So each subscriber and
     * listener refers to this object.
     */
    @Volatile private var node: Node?,
) : TopicForJava(), AutoCloseable {
    /** The topic's id. On a version 2 topic it follows from the secret, and nobody can get in with it. */
    public val id: TopicId = raw.id()

    /** The version of the protocol that the topic speaks: `V2` by default. */
    public val protocol: ProtocolVersion = raw.protocol()

    /**
     * The most bytes that [broadcast] takes: `maxPayload` of [DeliveryConfig], which is 1,048,576 by default. On a topic of
     * protocol version 1 it is what one gossip message carries, 4,057 by default.
     */
    public val maxMessageSize: Int = raw.maxMessageSize().toInt()

    /** The state of the topic; null when it is closed. */
    public val state: TopicState? get() = raw.state()

    /** Whether there is a neighbor now. */
    public val isJoined: Boolean get() = state == TopicState.JOINED

    /** The direct neighbors now. */
    public val neighbors: Set<NodeId> get() = raw.neighbors().toSet()

    /** The topic's statistics, or those at the time when it was closed. */
    public val stats: TopicStats get() = raw.stats()

    /**
     * Waits until there is a neighbor, but no longer than [limit] if there is one. After that, the topic goes on
     * looking.
     *
     * @throws DttException `TIMEOUT` (its message says how far joining came), `CLOSED`
     */
    public suspend fun joined(limit: Duration? = null): Unit = native { raw.joined(limit, null) }

    /**
     * Publishes a message to all other members.
     *
     * It returns once the message is queued and, with a log, stored. It waits while the neighbors or the disk cannot
     * keep up. To learn that the message has arrived, publish it with [post] instead, and call [confirm].
     *
     * It also succeeds without a neighbor. Other members can fetch the message later, as long as a responding member
     * holds it. One that joins afterward gets it if it reads its log from a cursor, asks for a history, or joins within
     * `delivery.recent` (3 s).
     *
     * Subscribers get an author's messages once and in order. A stored message survives a crash of the process, and
     * after [flush] a loss of power. Without a log, closing the topic waits until a member has the newest message.
     *
     * @throws DttException
     * - `TOO_LARGE`: the content exceeds [maxMessageSize].
     * - `TIMEOUT`: the message was not queued within `timeouts.broadcastTimeout` (5 s). The neighbors or the disk are
     *   too slow, or the node is suspended.
     * - `SYSTEM`: the log cannot be written, or unconfirmed messages fill it. Nothing was sent.
     * - `CLOSED`: the topic is closed.
     * @throws RequestException
     * - `REFUSED`: the topic is managed, and this node may not write.
     */
    public suspend fun broadcast(content: ByteArray): Unit = native { raw.broadcast(content, null) }

    /** Like [broadcast], and returns the message's id. Throws `INVALID_ARGUMENT` on a topic of protocol version 1. */
    public suspend fun post(content: ByteArray): MessageId = native { raw.post(content, null) }

    /**
     * The members that have a message, or whose programs were told of it, as far as they answer within some seconds.
     *
     * @throws DttException `CLOSED`, and `INVALID_ARGUMENT` on a topic of protocol version 1
     */
    public suspend fun holders(message: MessageId): List<Member> = native { raw.holders(message, null) }

    /**
     * Waits until other members have a message that this node has published. [post] gives its id.
     *
     * The argument [stores] counts keepers, which are other members with a log. The call returns once that many are
     * connected and have stored the message. For 1, an earlier confirmation suffices while no keeper is connected or
     * being dialed. If the topic may have no keeper, pass 0: the call then waits for one keeper or, if no responding
     * keeper would accept the message, for a member without a log to deliver it. By default, such a member gets no
     * message from more than 3 s before its join. Leaves confirm nothing.
     * Such a member counts only if a subscriber has got the message, and never if the ticket marks a keeper.
     *
     * To wait for all of this node's new messages, use [Node.syncReport].
     *
     * @throws DttException
     * - `TIMEOUT`: too few confirmations came within [limit]. The message may still arrive, and the call can be
     *   repeated. The error names each keeper that has declined the message, and why.
     * - `INVALID_ARGUMENT`: [stores] exceeds 8, or this node has not published the message.
     * - `CLOSED`: the topic is closed.
     */
    public suspend fun confirm(message: MessageId, stores: Int = 1, limit: Duration = 30.seconds): Unit =
        native { raw.confirm(message, stores.toLong(), limit, null) }

    /** Sends a text, as UTF-8: see [broadcast]. */
    public suspend fun broadcast(text: String): Unit = broadcast(utf8("text", text))

    /**
     * Sends a message to the direct neighbors only. It has to fit into one gossip message: 3,935 bytes by default, and 4,057
     * on a topic of protocol version 1. Otherwise like [broadcast].
     */
    public suspend fun broadcastNeighbors(content: ByteArray): Unit = native { raw.broadcastNeighbors(content, null) }

    /**
     * Sends a request to one member, and waits for its response. Nobody else can read either.
     *
     * The member answers with a handler ([onRequest]), and need not be a neighbor. If any member with a handler will
     * do, use [requestAny].
     *
     * A request is sent at most once. After `TIMEOUT`, `LOST` or `CLOSED`, the handler may have acted. After
     * `NOT_A_MEMBER`, `UNSUPPORTED` or `BUSY`, it has not.
     *
     * @throws DttException
     * - `TIMEOUT`: no response came within [limit].
     * - `TOO_LARGE`: the request, or the response of a member with a higher limit, exceeds [maxMessageSize].
     * - `INVALID_ARGUMENT`: the id is invalid, or is this node's own.
     * - `CLOSED`: the topic is closed, or closes meanwhile.
     * @throws RequestException
     * - `REFUSED`: the handler has refused or failed, or the request or response exceeds the member's limit.
     * - `NOT_A_MEMBER`: the member has left, or cannot be reached.
     * - `UNSUPPORTED`: the member has no handler, or is closing the topic.
     * - `BUSY`: the handler has declined, or too many requests are open.
     * - `LOST`: the connection or the member's topic closed before the response.
     */
    public suspend fun request(member: NodeId, content: ByteArray, limit: Duration = 30.seconds): ByteArray =
        native { raw.request(member, content, limit, null) }

    /** Asks with a text, as UTF-8. Otherwise like [request] with bytes. */
    public suspend fun request(member: NodeId, text: String, limit: Duration = 30.seconds): ByteArray =
        request(member, utf8("text", text), limit)

    /**
     * Like [request], to any other member that has a handler. Calls are spread over the members, and at most one handler acts on each: a
     * call moves on only from a member that is busy (see [HandlerBusyException]), has no handler or cannot be reached.
     *
     * It waits for a member that accepts the request. If [limit] ends during that wait, no handler has acted, and the failure is `BUSY`,
     * `NOT_A_MEMBER` or `UNSUPPORTED`.
     *
     * @param nick only members with this nick are asked; any member can take any nick
     * @param wait limits the search for a member separately: each member that is asked then gets all of [limit]
     */
    public suspend fun requestAny(content: ByteArray, limit: Duration = 30.seconds, nick: String? = null, wait: Duration? = null): MemberResponse {
        val response = native { raw.requestAny(content, limit, nick?.let { wellFormed("nick", it) }, wait, null) }
        return MemberResponse(response.member, response.content)
    }

    /** Asks any member with a text, as UTF-8. */
    public suspend fun requestAny(text: String, limit: Duration = 30.seconds, nick: String? = null, wait: Duration? = null): MemberResponse =
        requestAny(utf8("text", text), limit, nick, wait)

    /**
     * Answers the requests of other members with a function, from now on. Each request has a coroutine of its own, so a slow answer
     * holds up no other. To refuse with a text, the function throws `RequestException(RequestFailure.REFUSED, text)`. Any other
     * exception gives the member `REFUSED` too, but goes only to this node's [Log], or to standard error while that is off.
     *
     * Another call replaces this function. Closing the result ends it: from then on, members that ask get `UNSUPPORTED`, and answers
     * that have begun go on. At most 64 requests of one member and 512 in all are open at once, and at most 256 and 1,024 calls run,
     * abandoned or not. A member that asks for more gets `BUSY`. Until the function is ended, it keeps the topic and its node open.
     *
     * @throws DttException `CLOSED`, and `INVALID_ARGUMENT` on a topic of protocol version 1
     */
    public fun onRequest(answer: suspend (Request) -> ByteArray): AutoCloseable = onRequest(false, answer)

    /**
     * With [cancelAbandoned], the function's coroutine is canceled when nobody waits for its answer anymore: the member has timed out,
     * canceled or gone, or the topic is closed. Otherwise it runs to its end, as with the other [onRequest].
     */
    public fun onRequest(cancelAbandoned: Boolean, answer: suspend (Request) -> ByteArray): AutoCloseable =
        TopicUse(this, native { answerAll(raw, node?.running, cancelAbandoned, answer) })

    /**
     * The members that are there now, neighbors or not, without this node. The first call takes 2 s at most.
     *
     * @throws DttException `CLOSED`, and `INVALID_ARGUMENT` on a topic of protocol version 1
     */
    public suspend fun members(): List<Member> = native { raw.members(null) }

    /**
     * Who comes, changes and goes. Each collection begins with those who are there, and ends when the topic is closed. Who leaves is
     * told at once, and who is killed or cut off within 15 s. It keeps the topic open while it is collected.
     *
     * @throws DttException `CLOSED`, and `INVALID_ARGUMENT` on a topic of protocol version 1
     */
    public fun memberChanges(): Flow<MemberChange> = flow {
        native { raw.memberChanges(null) }.use { changes ->
            while (true) emit(native { changes.next(null) } ?: break)
        }
    }

    /**
     * Sets a key's retained value, which replaces the earlier one on every member.
     *
     * It returns once the write is in this node's table. With a log, that works offline unless the node is suspended,
     * and the write survives a crash of the process. Without a log, the first write waits until the node has caught up
     * with another member. With [stores], the call also waits for keepers, as [confirm] does. Members read the value
     * with [watch] or [values].
     *
     * A key has 1 to 255 bytes of UTF-8 without NUL, `+` or `#`, and a slash separates its levels. A write wins over
     * every value of its key that this node has seen. Of concurrent writes, the same one wins everywhere: the later, if
     * the writers' clocks are right.
     *
     * @throws DttException
     * - `INVALID_ARGUMENT`: the key is invalid, or [stores] exceeds 8.
     * - `TOO_LARGE`: the content exceeds 64 KiB.
     * - `TIMEOUT`: [limit] has passed. `isWritten` says whether the write has happened.
     * - `SYSTEM`: the log cannot be written, as on a full disk.
     * - `CLOSED`: the topic is closed.
     * @throws RequestException
     * - `REFUSED`: the table would exceed `values.size`, or the topic is managed and this node may not write.
     */
    public suspend fun set(key: String, content: ByteArray, stores: Int? = null, limit: Duration = 30.seconds): Unit =
        native { raw.writeValue(wellFormed("key", key), content, stores?.toLong(), limit, null) }

    /** Sets a text, as UTF-8. */
    public suspend fun set(key: String, text: String, stores: Int? = null, limit: Duration = 30.seconds): Unit =
        set(key, utf8("text", text), stores, limit)

    /** Deletes a key's value on every member. It is a write like [set]. */
    public suspend fun delete(key: String, stores: Int? = null, limit: Duration = 30.seconds): Unit =
        native { raw.writeValue(wellFormed("key", key), null, stores?.toLong(), limit, null) }

    /** The value that this node has for a key now. It asks no other member. */
    @Throws(DttException::class)
    public operator fun get(key: String): Value? = native { raw.value(wellFormed("key", key)) }

    /**
     * Catches up with the neighbors and the responding keepers, and returns the values whose keys match a filter. In a filter, `+` matches
     * one level, and a final `#` zero or more.
     *
     * @throws RequestException `REFUSED` if those members have more values than this node has room for
     * @throws DttException `TIMEOUT`, also if no other member is there, `INVALID_ARGUMENT`, `CLOSED`
     */
    public suspend fun values(filter: String = "#", limit: Duration = 30.seconds): Map<String, Value> =
        native { raw.values(wellFormed("filter", filter), limit, null) }.associateBy { it.key }

    /** Like [values], with what this node has now. It asks no other member, so it works offline. */
    @JvmOverloads
    @Throws(DttException::class)
    public fun localValues(filter: String = "#"): Map<String, Value> =
        native { raw.localValues(wellFormed("filter", filter)) }.associateBy { it.key }

    /**
     * Follows the retained values whose keys match a filter.
     *
     * In a filter, `+` matches one level of a key, and a final `#` zero or more.
     *
     * The call returns at once. Each collection yields the values that this node has now, and then each change, this
     * node's own too, until the topic closes. Errors are thrown when the flow is collected.
     *
     * [Value.replayed] tells present values from changes. A deleted key has no content. A slow reader skips
     * intermediate values of a key, and always gets the latest. To wait until the node has the other members' values,
     * use [values].
     *
     * @throws DttException
     * - `INVALID_ARGUMENT`: the filter is invalid, or `values.keys` excludes every key that it could match.
     * - `CLOSED`: the topic is closed.
     * @throws RequestException
     * - `REFUSED`: this node was removed from the managed topic.
     */
    public fun watch(filter: String = "#"): Flow<Value> = flow { follow(openWatch(filter)) { emit(it) } }

    internal fun openWatch(filter: String): RawWatch = native { raw.watch(wellFormed("filter", filter)) }

    /**
     * Sets this node's name for people, which the other members see: at most 64 bytes. Several members may have the same.
     *
     * @throws DttException `INVALID_ARGUMENT`, `CLOSED`
     */
    @Throws(DttException::class)
    public fun setNick(nick: String): Unit = native { raw.setNick(wellFormed("nick", nick)) }

    /**
     * Sets what this node says of itself to the other members: at most 1,024 bytes.
     *
     * @throws DttException `INVALID_ARGUMENT`, `CLOSED`
     */
    @Throws(DttException::class)
    public fun setStatus(status: ByteArray): Unit = native { raw.setStatus(status) }

    /**
     * A ticket for the topic, which lets others in without its name and secret. It is as secret as the secret.
     *
     * @param addresses whether it also says where this node and up to 7 of its neighbors can be reached now; a newcomer
     *   dials them at once, and also looks in the DHT
     * @throws DttException `CLOSED`, and `INVALID_ARGUMENT` on a topic of protocol version 1
     */
    @JvmOverloads
    @Throws(DttException::class)
    public fun ticket(addresses: Boolean = false): Ticket = native { raw.ticket(addresses) }

    /**
     * Creates an invitation: a ticket that admits one key to a managed topic, with a role.
     *
     * It returns once the owner has stored the invitation. Send it to the guest privately, since it contains the
     * topic's secret. The guest passes it to [Node.join] while the owner is online. [cancelInvitation] revokes an
     * unused invitation.
     *
     * The owner's clock decides when the invitation expires. The guest gets the `name` in the access list: at most 64
     * bytes of UTF-8, without control characters. Only the owner and admins may invite, manage invitations, grant,
     * remove others or collect, and those calls fail in the same ways.
     *
     * @throws DttException
     * - `INVALID_ARGUMENT`: the topic is not managed, the name is invalid, or `expires` is not between 1 s and 365
     *   days.
     * - `SYSTEM`: the owner's disk is full.
     * - `CLOSED`: the topic is closed.
     * @throws RequestException
     * - `REFUSED`: this node is neither the owner nor an admin, or the owner denies it, as when 1,024 invitations are
     *   open.
     * - `NOT_A_MEMBER`: the owner cannot be reached.
     * - `LOST`: the owner's answer did not arrive. Repeating the call is safe.
     */
    public suspend fun invite(role: AccessRole, expires: Duration = 1.days, name: String? = null): Ticket =
        native { raw.invite(role, expires, name?.let { wellFormed("name", it) }, null) }

    /** Asks the owner for the invitations that can still be used, the oldest first. */
    public suspend fun invitations(): List<OpenInvitation> = native { raw.invitations(null) }

    /** Like [cancelInvitation], by [OpenInvitation.handle]. */
    public suspend fun cancelInvitationByHandle(handle: String): Unit = native { raw.cancelInvitationByHandle(wellFormed("handle", handle), null) }

    /** Revokes an invitation. Fails if it has been used. */
    public suspend fun cancelInvitation(invitation: Ticket): Unit = native { raw.cancelInvitation(invitation, null) }

    /** Admits up to 256 keys, which then join by the topic's ticket, or raises their role. Each gets the [name]; an empty one deletes it. */
    public suspend fun grant(keys: List<NodeId>, role: AccessRole, name: String? = null): Unit =
        native { raw.grant(keys, role, name?.let { wellFormed("name", it) }, null) }

    /** Removes a key for good. Nothing that this node publishes afterward reaches it. */
    public suspend fun remove(key: NodeId): Unit = native { raw.remove(key, null) }

    /** Removes a key whose holder may be hostile. Of its messages, only those in the owner's log stay valid. */
    public suspend fun removeStolen(key: NodeId) {
        removeWith(key, KeptHistory.OWNER_ONLY, Duration.ZERO)
    }

    /**
     * Removes another key as [remove] does, and waits up to [limit] until the owner has collected its messages. If the key was removed
     * before, the call starts no collection.
     */
    public suspend fun removeWith(key: NodeId, history: KeptHistory = KeptHistory.REACHABLE, limit: Duration = 30.seconds): Removal =
        native { raw.removeWith(key, history, limit, null) }

    /**
     * Has the owner collect a removed key's messages again, from up to 8 [keepers]. Without any, it asks the advertised ones. Whatever these
     * keepers hold of that key becomes valid. It takes up to 30 s.
     */
    public suspend fun collectHistory(key: NodeId, keepers: List<NodeId> = emptyList()): Removal = native { raw.collectHistory(key, keepers, null) }

    /** The access list of a managed topic. When this node learns that it was removed, the topic closes, and this throws a [RequestException]. */
    @Throws(DttException::class)
    public fun access(): AccessList = native { raw.access() }

    /** Waits for an access list with a higher version. Fails when this node is removed, or the topic closes. */
    public suspend fun accessAfter(version: ULong): AccessList = native { raw.accessAfter(version, null) }

    /**
     * Joins peers that the application knows. Each join may make the peer drop a neighbor, so do not repeat it in a
     * loop.
     */
    public suspend fun joinPeers(peers: List<NodeAddress>): Unit = native { raw.joinPeers(peers, null) }

    /**
     * The events as a flow. Each collection has a queue of its own, as from [subscribe]. The queue ends with the
     * collection, so events between two collections are missed, unless the topic has a `log.reader`. With a log and without
     * `log.reader`, only the topic's first subscriber resumes, so collect the flow once. On a closed topic, the flow is empty.
     */
    public fun events(): Flow<Event> = flow {
        val queue = try {
            subscribe()
        } catch (error: DttException) {
            if (error.kind == ErrorKind.CLOSED) return@flow else throw error
        }
        queue.use { emitAll(it) }
    }

    /**
     * Creates a subscriber with its own event queue.
     *
     * It returns at once. Collect the result as a flow, or call its `next`. Close it afterward: until then, or until it
     * is garbage collected, it keeps the topic and its node open. When the topic closes, the queue ends after the
     * events in it.
     *
     * The first subscriber of a handle gets the events since the join, with at most the last 4 MiB of messages. Each
     * further one begins with the present state and neighbors. This node's own broadcasts do not come back.
     *
     * A subscriber that falls behind by more than `eventCapacity` events loses the oldest ones, and gets
     * [Event.Lagged].
     *
     * With a log, the topic's first subscriber resumes where the last run has stopped, and gets the messages since then with the flag
     * [Message.replayed]. An event counts as handled when the program asks for the next one, so the last message may come again.
     *
     * With the option `log.reader`, each subscriber is instead like one of [subscribeAfter], and begins after the cursor
     * of the last [commit].
     *
     * @throws DttException
     * - `CLOSED`: the topic is closed.
     */
    @Throws(DttException::class)
    public fun subscribe(): Events = Events(native { raw.subscribe() }, this)

    /**
     * Creates a subscriber that reads the topic's log after a cursor, and then follows new messages.
     *
     * It returns at once. Pass the [Message.cursor] of the last message that the program has handled, or 0 for the
     * whole log.
     *
     * Each message comes once, and an author's messages come in order. They include this node's own, and those
     * published while it was away, if a member still holds them. [Event.HistoryEnd] says that the node has caught up,
     * and never comes while it is alone. Messages that the log has trimmed unread are reported as [Event.Missed] or
     * [Event.Lagged]. A cursor that the log does not know gives [Event.Lagged], and then the whole log.
     *
     * Save the cursor after handling each message. A program that ends in between gets that message again. To stop at
     * the end of the log, use [storedAfter].
     *
     * @throws DttException
     * - `INVALID_ARGUMENT`: the topic has no log (`log.path`).
     * - `CLOSED`: the topic is closed.
     */
    public fun subscribeAfter(cursor: ULong): Events = Events(native { raw.subscribeAfter(cursor) }, this)

    /**
     * Like [subscribeAfter], but the queue ends behind what the log has now. It waits for no other member. Its events are
     * [Event.Received], [Event.Missed], and [Event.Lagged] if the cursor is not one of this log or a part of the log cannot be read.
     */
    public fun storedAfter(cursor: ULong = 0uL): Events = Events(native { raw.storedAfter(cursor) }, this)

    /**
     * A page of the topic's log: its last [count] entries before a cursor, the oldest first. Null gives the last page. The cursor of a
     * page's first message gives the page before it, which has no message at the beginning of the log. Otherwise like [storedAfter].
     */
    public suspend fun storedBefore(cursor: ULong? = null, count: ULong = 100uL): List<Event> =
        Events(native { raw.storedBefore(cursor, count) }, this).use { it.toList() }

    /**
     * Saves a cursor in the log, as the position of the reader that the option `log.reader` names.
     *
     * It returns when the position is on disk. Call it with [Message.cursor] after handling that message. Each later
     * subscriber begins after the position, also after a crash or a loss of power. A commit covers all earlier messages,
     * so a fast reader can commit once for many.
     *
     * A lower cursor rewinds later subscribers, and 0 rewinds them to the start of the log. Null saves nothing: a
     * message to the neighbors has no cursor. Commits are saved in the order of their calls. While the node is suspended, the
     * call waits until the node resumes, or until the subscriber, the topic or the node closes.
     *
     * @throws DttException
     * - `INVALID_ARGUMENT`: the topic has no `log.reader`, or the cursor is not one of this log.
     * - `SYSTEM`: the log cannot be written, as on a full disk.
     * - `CLOSED`: the topic is closed, or closing has ended the wait.
     */
    public suspend fun commit(cursor: ULong?): Unit = native { raw.commit(cursor, null) }

    /**
     * Publishes a file as a run of messages, with a note of up to 1,024 bytes, such as its name. Readers pass those
     * messages to [savePiece].
     *
     * It returns once the whole file is flushed to this node's log, which works offline. While members are connected, it
     * goes at their pace. [unconfirmed] shows the progress. Afterward, [Node.sync] waits until a keeper has the file.
     *
     * After a kill or a cancellation, call it again with the same file and note. If the node has kept its id, the call
     * continues behind the last piece in the log.
     *
     * @throws DttException
     * - `INVALID_ARGUMENT`: the topic has no log, the file cannot be opened or changes while it is read, or the note is
     *   too long.
     * - `SYSTEM`: `log.size` is too small for the file, on this node or on every connected keeper, or the disk has failed.
     * - `REFUSED`: the topic is managed, and this node may not write.
     * - `CLOSED`: the topic is closed.
     */
    public suspend fun sendFile(path: String, note: ByteArray = ByteArray(0)): Unit =
        native { raw.sendFile(wellFormed("path", path), note, null) }

    /**
     * The same for the descriptor of a regular file, such as `fd` of Android's `ParcelFileDescriptor`. The descriptor stays
     * the caller's, and its position does not move. A pipe is refused with `INVALID_ARGUMENT`, since the file is read twice.
     */
    public suspend fun sendFile(descriptor: Int, note: ByteArray = ByteArray(0)): Unit =
        native { raw.sendDescriptor(descriptor, note, null) }

    /**
     * This node's messages and files that no keeper has stored yet: at most [limit], the oldest first.
     *
     * It asks no other member, so it works offline. With a log, it includes earlier runs. A row also leaves the list when
     * this node's own log trims it, so an empty list is no proof of delivery. For that, call [Node.sync].
     */
    public suspend fun unconfirmed(limit: Int = 100): List<Upload> = native { raw.unconfirmed(limit.toLong(), null) }

    /**
     * Saves a received piece of a file in a folder, and tells how far that file has come. The result is null if the message
     * is no piece.
     *
     * It returns when the piece is on disk. Pieces may come in any order, and more than once. With the last piece, the file
     * is verified, and the result has its `path`. The folder is made if need be, and only one process may save into it.
     *
     * @throws DttException
     * - `INVALID_ARGUMENT`: the topic has no log.
     * - `SYSTEM`: the folder cannot be written, as on a full disk. The call can be repeated.
     * - `CLOSED`: the topic is closed.
     */
    public suspend fun savePiece(message: Message, folder: String): SavedFile? =
        native { raw.savePiece(message, wellFormed("folder", folder), null) }

    /**
     * Waits until all that is in the topic's log survives a loss of power.
     *
     * @throws DttException `SYSTEM` if the disk does not take it, `CLOSED`, and `INVALID_ARGUMENT` if the topic has no log
     */
    public suspend fun flush(): Unit = native { raw.flush(null) }

    /**
     * Writes a consistent copy of the log's file while the topic runs. The copy is a closed log, and replaces the file at [path].
     *
     * @throws DttException `SYSTEM` if the copy cannot be written, `CLOSED`, and `INVALID_ARGUMENT` if the topic has no log or [path] is a log in use
     */
    public suspend fun backup(path: String): Unit = native { raw.backup(wellFormed("path", path), null) }

    /**
     * Closes the topic, and deletes its messages and its values from the log's file. Other topics in the file stay, and so does what other
     * members have: a later join fetches it again.
     *
     * @throws DttException `SYSTEM` if the disk fails, `CLOSED`, and `INVALID_ARGUMENT` if the topic has no log
     */
    public suspend fun deleteLog() {
        native { raw.deleteLog(null) }
        closeAndWait()
    }

    /** The cursor that precedes the last [count] messages of the topic's log, for [subscribeAfter]. */
    public fun cursorBefore(count: ULong): ULong = native { raw.cursorBefore(count) }

    /**
     * Sends each event to a listener, from a queue of its own, until the topic or the result is closed. This keeps the
     * topic and its node open. Errors that the listener throws go to the [Log], or to standard error while it is off. With
     * `log.reader`, such an error also ends the listening, since the next [commit] would cover the event.
     *
     * A listener counts as a subscriber: see [subscribe]. An event counts as handled when its call has ended.
     *
     * @throws DttException `CLOSED`
     */
    @Throws(DttException::class)
    public fun listen(listener: EventListener): AutoCloseable {
        val listening = native { raw.listen(GuardedListener(listener, this)) }
        return AutoCloseable { listening.stop() }
    }

    /** Like [listen], with a function for the events. */
    public fun listen(onEvent: (Event) -> Unit): AutoCloseable = listen(
        object : EventListener {
            override fun onEvent(event: Event) = onEvent.invoke(event)

            override fun onEnd() = Unit
        },
    )

    /** The statistics of the DHT client. The call may take a moment, since it asks the client. */
    public suspend fun dhtHealth(): DhtHealth = native { raw.dhtHealth(null) }

    /**
     * Closes the topic with all its handles, and tells the neighbors. Its queues end after the events in them.
     *
     * Without a log, the call first waits until another member has acknowledged the newest message and write. That wait ends 30 s
     * after the [broadcast] or [set], or later while bytes move. A given `closeTimeout` replaces the 30 s, and the option
     * `delivery.confirmOnClose = false` turns the wait and its error off. Canceling the call or joining the topic again ends the wait.
     *
     * The rest takes 2 s at most, unless a slow disk needs longer to close the log, and goes on if the call is canceled. The topic is
     * closed even if the call fails. A second call repeats no error.
     *
     * @throws DttException
     * - `TIMEOUT`: no member has acknowledged the newest message or write, which may be lost.
     * - `SYSTEM`: the disk has refused the rest of the log.
     */
    public suspend fun closeAndWait() {
        releaseNode()
        native { raw.close(null) }
    }

    /**
     * Begins [closeAndWait] and returns at once. The JVM does not exit before closing has ended, and a failure is printed to
     * `System.err`.
     *
     * There are two functions, because `use` calls [AutoCloseable.close], which cannot suspend.
     */
    override fun close() {
        releaseNode()
        BackgroundClosing.begin { native { raw.close(null) } }
    }

    /** Like Kotlin's own `use`. If [block] throws or is canceled, closing does not wait for an acknowledgment. */
    @JvmSynthetic
    @OptIn(ExperimentalContracts::class)
    public inline fun <R> use(block: (Topic) -> R): R {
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

    private fun releaseNode() {
        node?.forget(raw)
        node = null
    }
}
