package dtt

import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.emitAll
import kotlinx.coroutines.flow.flow
import kotlinx.coroutines.flow.toList
import kotlin.time.Duration
import kotlin.time.Duration.Companion.days
import kotlin.time.Duration.Companion.seconds

/**
 * A topic that has been joined.
 *
 * Members receive the messages of an author in order, each once. If gossip loses a message, or cannot carry it, they
 * fetch it from each other. On a topic of protocol version 1 there is none of that: without neighbors a message goes
 * nowhere, and an identical payload within about 90 s is dropped.
 */
public class Topic internal constructor(
    private val raw: RawTopic,
    /** The open topics of the node. */
    private val open: MutableMap<TopicId, RawTopic>,
) : TopicForJava(), AutoCloseable {
    /** The topic's id. On a version 2 topic it follows from the secret, and nobody can get in with it. */
    public val id: TopicId = raw.id()

    init {
        open[id] = raw
    }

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
     * Sends a message to the whole swarm. Without a neighbor it succeeds, and nobody hears the message: wait for [joined] first.
     *
     * @throws DttException `TOO_LARGE` (see [maxMessageSize]), `CLOSED`, `TIMEOUT`, `GOSSIP`
     */
    public suspend fun broadcast(content: ByteArray): Unit = native { raw.broadcast(content, null) }

    /** Like [broadcast], and returns the message's id. Throws `INVALID_ARGUMENT` on a topic of protocol version 1. */
    public suspend fun post(content: ByteArray): MessageId = native { raw.post(content, null) }

    /**
     * The members that have a message, or whose programs were told of it, as far as they answer within some seconds. Members with an
     * older version of the library are left out.
     *
     * @throws DttException `CLOSED`, and `INVALID_ARGUMENT` on a topic of protocol version 1
     */
    public suspend fun holders(message: MessageId): List<Member> = native { raw.holders(message, null) }

    /**
     * Waits until [stores] other members, at most 8, have a message of this node on their disks. With 0, it waits until one has or, if no
     * member with a log can be reached, until a member has delivered it.
     *
     * @throws DttException `TIMEOUT` after [limit], `CLOSED`, and `INVALID_ARGUMENT` if this node has not published the message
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
     * Asks one member, neighbor or not, and returns what its program answers: see [onRequest]. Nobody else can read either. Both have
     * at most [maxMessageSize] bytes. A request goes out once: after a `TIMEOUT` or `LOST`, the other program may have got it.
     *
     * @throws RequestException the member does not answer, and its `failure` says why
     * @throws DttException `TIMEOUT` after [limit], `TOO_LARGE`, `CLOSED`, and `INVALID_ARGUMENT` on a topic of protocol version 1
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
     * holds up no other. If the function throws, the member that asks gets `REFUSED` with the exception's message.
     *
     * Another call replaces this function. Closing the result ends it: from then on, members that ask get `UNSUPPORTED`, and answers
     * that have begun go on. At most 64 requests of one member and 512 in all are open at once, and at most 256 and 1,024 calls run,
     * abandoned or not. A member that asks for more gets `BUSY`.
     *
     * @throws DttException `CLOSED`, and `INVALID_ARGUMENT` on a topic of protocol version 1
     */
    public fun onRequest(answer: suspend (Request) -> ByteArray): AutoCloseable = onRequest(false, answer)

    /**
     * With [cancelAbandoned], the function's coroutine is canceled when nobody waits for its answer anymore: the member has timed out,
     * canceled or gone, or the topic is closed. Otherwise it runs to its end, as with the other [onRequest].
     */
    public fun onRequest(cancelAbandoned: Boolean, answer: suspend (Request) -> ByteArray): AutoCloseable =
        answerAll(native { raw.requests() }, cancelAbandoned, answer)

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
     * Gives a key a new value on every member: at most 64 KiB. A key has 1 to 255 bytes in UTF-8 without NUL, `+` or `#`, and a slash
     * separates its levels. Of concurrent writes on several members, the same one wins everywhere.
     *
     * With a log, it works offline. Without a log, the first write waits until the node has caught up with another member. With [stores],
     * it also waits until so many keepers have the write, as [confirm] does.
     *
     * @throws RequestException `REFUSED` if the table would exceed `size` of [ValuesConfig], or if this node may not write
     * @throws DttException `TIMEOUT`, whose `isWritten` says whether the write has happened, `TOO_LARGE`, `INVALID_ARGUMENT`, `CLOSED`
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
     * Catches up with the neighbors and the reachable keepers, and returns the values whose keys match a filter. In a filter, `+` matches
     * one level, and a final `#` zero or more.
     *
     * @throws RequestException `UNSUPPORTED` if all those members are of releases without values, and `REFUSED` if they have more values
     *   than this node has room for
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
     * The values that match a filter. Each collection begins with those that this node has now, goes on with each change, and ends when
     * the topic is closed. A deleted key has no content. A slow collector skips intermediate values of a key, and always gets the last one.
     * [Value.replayed] tells the present values from the changes.
     *
     * @throws DttException `INVALID_ARGUMENT`, `CLOSED`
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
     * A ticket that admits one key to a managed topic, for 1 s to 365 days. The guest gets the [name], which has at most 64 bytes and no
     * control characters: see [AccessList.names].
     *
     * This call and the others that invite, grant, remove or collect are for the owner, and for admins that can reach it.
     *
     * @throws RequestException `REFUSED` if the owner denies it, `NOT_A_MEMBER` if it cannot be reached, `LOST` if its answer does not come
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
     * collection, so events between two collections are missed. On a closed topic, the flow is empty.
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
     * A subscriber's own queue of events. It collects events until it is closed, even if nobody reads it, so reading
     * can pause without losing anything. Close it when you no longer need it. Otherwise it stays until the garbage
     * collector finds it.
     *
     * The first queue of a topic from [Node.join], taken here or by [events], has collected events since joining. Until
     * it is taken, it keeps the last 4 MiB of messages. Each further queue begins with the present state and neighbors.
     * A queue keeps the topic and its node open.
     *
     * @throws DttException `CLOSED`
     */
    @Throws(DttException::class)
    public fun subscribe(): Events = Events(native { raw.subscribe() })

    /**
     * A queue that goes on where the program stopped, on a topic with a log ([LogConfig]). First it has every message after a cursor,
     * which is [Message.cursor] of the last message that the program has dealt with, or 0 for all. Then it has what comes.
     *
     * Each message comes once, and those of an author come in their order. What was said while this node was away comes too, as far as
     * a member still has it, and so do this node's own messages. A reader that is slow misses only what the log
     * trims before it is read, which is reported. If the program ends between
     * dealing with a message and saving its cursor, it gets that message again. [Event.HistoryEnd] comes when everything has come that
     * was said before this node joined.
     *
     * @throws DttException `CLOSED`, and `INVALID_ARGUMENT` if the topic has no log
     */
    public fun subscribeAfter(cursor: ULong): Events = Events(native { raw.subscribeAfter(cursor) })

    /**
     * Like [subscribeAfter], but the queue ends behind what the log has now. It waits for no other member. Its events are
     * [Event.Received], [Event.Missed], and [Event.Lagged] if the cursor is not one of this log or a part of the log cannot be read.
     */
    public fun storedAfter(cursor: ULong = 0uL): Events = Events(native { raw.storedAfter(cursor) })

    /**
     * A page of the topic's log: its last [count] entries before a cursor, the oldest first. Null gives the last page. The cursor of a
     * page's first message gives the page before it, which has no message at the beginning of the log. Otherwise like [storedAfter].
     */
    public suspend fun storedBefore(cursor: ULong? = null, count: ULong = 100uL): List<Event> =
        Events(native { raw.storedBefore(cursor, count) }).use { it.toList() }

    /**
     * Waits until all that is in the topic's log survives a loss of power.
     *
     * @throws DttException with `isSystem` if the disk does not take it, `CLOSED`, and `INVALID_ARGUMENT` if the topic has no log
     */
    public suspend fun flush(): Unit = native { raw.flush(null) }

    /**
     * Writes a consistent copy of the log's file while the topic runs. The copy is a closed log, and replaces the file at [path].
     *
     * @throws DttException with `isSystem` if the copy cannot be written, `CLOSED`, and `INVALID_ARGUMENT` if the topic has no log or [path] is a log in use
     */
    public suspend fun backup(path: String): Unit = native { raw.backup(wellFormed("path", path), null) }

    /**
     * Closes the topic, and deletes its messages and its values from the log's file. Other topics in the file stay, and so does what other
     * members have: a later join fetches it again.
     *
     * @throws DttException with `isSystem` if the disk fails, `CLOSED`, and `INVALID_ARGUMENT` if the topic has no log
     */
    public suspend fun deleteLog() {
        native { raw.deleteLog(null) }
        closeAndWait()
    }

    /** The cursor behind which the last messages of the topic's log stand: for [subscribeAfter]. */
    public fun cursorBefore(count: ULong): ULong = native { raw.cursorBefore(count) }

    /**
     * Sends each event to a listener, from a queue of its own, until the topic or the result is closed. This keeps the
     * topic and its node open. Errors that the listener throws go to the [Log], which is off until somebody listens.
     *
     * @throws DttException `CLOSED`
     */
    @Throws(DttException::class)
    public fun listen(listener: EventListener): AutoCloseable {
        val listening = native { raw.listen(GuardedListener(listener)) }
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
     * Closes the topic with all its handles, and tells the neighbors. Its queues end after the events in them. This
     * takes 2 s at most, unless a slow disk needs longer to close the log. It may be called twice.
     *
     * @throws DttException if the disk has refused the rest of the log; the topic is closed all the same
     */
    public suspend fun closeAndWait() {
        open.remove(id, raw)
        native { raw.close(null) }
    }

    /** Old: see [closeAndWait]. */
    public suspend fun leave(): Unit = closeAndWait()

    /**
     * Begins to close the topic and returns at once. [closeAndWait] does the same and waits for the end.
     *
     * There are two functions, because `use` calls [AutoCloseable.close], which cannot suspend.
     */
    override fun close() {
        open.remove(id, raw)
        raw.beginClose()
    }
}
