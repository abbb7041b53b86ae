package org.example.team

import dtt.AccessList
import dtt.AccessRole
import dtt.DttFailure
import dtt.Event
import dtt.LogConfig
import dtt.Node
import dtt.NodeConfig
import dtt.NodeId
import dtt.RequestException
import dtt.RequestFailure
import dtt.SecretKey
import dtt.Ticket
import dtt.Topic
import dtt.TopicConfig
import dtt.text
import java.io.File
import kotlin.time.Duration
import kotlin.time.Duration.Companion.seconds
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.Job
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.flow.StateFlow
import kotlinx.coroutines.flow.update
import kotlinx.coroutines.launch
import kotlinx.coroutines.sync.Mutex
import kotlinx.coroutines.sync.withLock
import kotlinx.coroutines.withContext

/**
 * This phone's membership in one team, which is a managed topic. It has all of the app's logic, and nothing of Android.
 * Its suspending functions use the disk, so call them off the main thread.
 *
 * @param folder for the log. Exclude it from backups: a restored log would be older than what this key has published.
 * @param followLifecycle called once for each node that a screen uses
 */
class Team(
    private val folder: File,
    private val vault: Vault,
    private val config: NodeConfig = NodeConfig(),
    private val followLifecycle: (Node) -> Unit = {},
) {
    private class Session(val node: Node, val topic: Topic) {
        val observers = Job()
        var followsLifecycle = false
    }

    private val mutableState = MutableStateFlow(TeamState())
    val state: StateFlow<TeamState> = mutableState

    /** Held while the session starts or ends: the screen and the background refresh must not both open the log. */
    private val changing = Mutex()

    @Volatile private var session: Session? = null

    /** Whether the app is on the screen. The user is notified only of messages that come while it is not. */
    @Volatile var isVisible = false

    private val topic: Topic get() = checkNotNull(session) { "this phone is in no team" }.topic
    private val seenFile = File(folder, "seen")

    /** Opens the stored team, if there is one, for the screen. */
    suspend fun open(): Unit = changing.withLock {
        val opened = restore() ?: return@withLock
        // A refresh may have left the node suspended.
        if (isVisible) opened.node.resume()
        follow(opened)
    }

    /** Creates a team that this phone owns. */
    suspend fun create(myName: String) = enter(
        ticketFor = { node -> Ticket.managed(node.id) },
        prepare = { node, topic -> topic.grant(listOf(node.id), AccessRole.ADMIN, myName) },
    )

    /** Joins with a link from [invite], or with a bare invitation. The team's owner has to be online. */
    suspend fun accept(link: String) {
        val invitation = Ticket.of(link.trim().removePrefix(LINK_PREFIX))
        enter(ticketFor = { invitation })
    }

    /** A link that admits one person under this name. It is a secret until it is used. */
    suspend fun invite(name: String): String = LINK_PREFIX + topic.invite(AccessRole.WRITER, name = name).text

    suspend fun remove(member: NodeId) = topic.remove(member)

    /** It works offline, too: the log keeps the message until another member has it. */
    suspend fun send(text: String) = topic.broadcast(text)

    suspend fun setTitle(title: String) = topic.set(TITLE_KEY, title)

    /** Puts the page before the first line in front of the lines. */
    suspend fun loadOlder() {
        val first = state.value.lines.firstOrNull() ?: return
        val page = topic.storedBefore(first.cursor, PAGE.toULong())
        mutableState.update { if (it.lines.firstOrNull() == first) it.withOlder(page.mapNotNull(::lineOf), page.size == PAGE) else it }
    }

    /** Notes that the user has seen the present lines. Call it when the screen is hidden. */
    suspend fun markSeen(): Unit = changing.withLock { state.value.lines.lastOrNull()?.let { saveSeen(it.cursor) } }

    /** For a background job: sends and fetches messages, and returns those that the user has neither seen nor been notified of. */
    suspend fun refresh(limit: Duration = 20.seconds): News? {
        val session = changing.withLock { restore() } ?: return null
        if (isVisible) return null
        try {
            session.node.sync(limit)
            // A suspended node has released its log, and `sync` leaves the node as it found it.
            session.node.resume()
            return if (isVisible || state.value.phase != Phase.MEMBER) null else takeNews(session)
        } finally {
            withContext(NonCancellable) {
                if (!isVisible) session.node.suspend()
                // The app may have come to the screen meanwhile.
                if (isVisible) session.node.resume()
            }
        }
    }

    /** After a removal: deletes the messages. The next team gets a new key, since a removed key can never be admitted again. */
    suspend fun startOver(): Unit = changing.withLock {
        check(state.value.phase == Phase.REMOVED) { "this phone is still a member" }
        endSession()
        check(folder.deleteRecursively()) { "$folder cannot be deleted" }
        mutableState.value = TeamState(Phase.NO_TEAM)
    }

    suspend fun close(): Unit = changing.withLock { endSession() }

    private suspend fun endSession() {
        val ending = session ?: return
        session = null
        ending.observers.cancelAndJoin()
        ending.node.closeAndWait()
    }

    /** An identity is of use only with its log, so one that has outlived the folder is ignored. */
    private fun storedIdentity(): Identity? = if (folder.exists()) vault.read()?.let(Identity::decode) else null

    private suspend fun restore(): Session? {
        if (session != null) return session
        val identity = storedIdentity()
        if (identity?.ticket == null) {
            mutableState.value = TeamState(Phase.NO_TEAM)
            return null
        }
        try {
            connect(identity.key, ticketFor = { identity.ticket })
        } catch (failure: RequestException) {
            if (!failure.meansRemoved) throw failure
            mutableState.value = TeamState(Phase.REMOVED)
        }
        return session
    }

    private suspend fun enter(ticketFor: (Node) -> Ticket, prepare: suspend (Node, Topic) -> Unit = { _, _ -> }): Unit = changing.withLock {
        val stored = storedIdentity()
        check(stored?.ticket == null) { "this phone is already in a team" }
        // The key is stored first. If the app is killed after the owner has admitted it, the same link then works again.
        val key = stored?.key ?: SecretKey.generate()
        vault.write(Identity(key, ticket = null).encode())
        folder.mkdirs()
        val entered = connect(key, ticketFor) { node, topic ->
            prepare(node, topic)
            vault.write(Identity(key, topic.ticket()).encode())
        }
        follow(entered)
    }

    private suspend fun connect(
        key: SecretKey,
        ticketFor: (Node) -> Ticket,
        prepare: suspend (Node, Topic) -> Unit = { _, _ -> },
    ): Session {
        val node = Node.spawn(config.copy(secretKey = key, stateDir = File(folder, "state").path))
        try {
            val topic = node.join(ticketFor(node), config = TopicConfig(log = LogConfig(path = File(folder, "team.log").path)))
            // This fails for the ticket of a topic that is not managed, before the ticket is stored.
            topic.access()
            prepare(node, topic)
            val page = topic.storedBefore(null, PAGE.toULong())
            val lines = page.mapNotNull(::lineOf)
            mutableState.value = TeamState(Phase.MEMBER, node.id, topic.access()).withOlder(lines, page.size == PAGE)
            val started = Session(node, topic)
            observe(started, after = lines.lastOrNull()?.cursor ?: 0uL)
            session = started
            return started
        } catch (failure: Exception) {
            withContext(NonCancellable) { node.closeAndWait() }
            throw failure
        }
    }

    private fun follow(session: Session) {
        if (!session.followsLifecycle) followLifecycle(session.node)
        session.followsLifecycle = true
    }

    /** Keeps the state up to date until the session ends. */
    private fun observe(session: Session, after: ULong) {
        val topic = session.topic
        session.launch {
            topic.subscribeAfter(after).use { events ->
                events.collect { event -> lineOf(event)?.let { line -> mutableState.update { it.withNewer(line) } } }
            }
        }
        session.launch {
            topic.watch(TITLE_KEY).collect { value -> mutableState.update { it.copy(title = value.content?.decodeToString()) } }
        }
        session.launch {
            var access: AccessList = topic.access()
            while (true) {
                mutableState.update { it.copy(access = access) }
                access = topic.accessAfter(access.version)
            }
        }
    }

    private fun Session.launch(observer: suspend () -> Unit) = CoroutineScope(observers + Dispatchers.IO).launch {
        try {
            observer()
        } catch (failure: DttFailure) {
            mutableState.update { if (failure.meansRemoved) it.copy(phase = Phase.REMOVED) else it.copy(problem = failure.message) }
        }
    }

    private suspend fun takeNews(session: Session): News? {
        var count = 0
        var last: Line? = null
        session.topic.storedAfter(changing.withLock { loadSeen() }).use { events ->
            events.collect { event ->
                val line = lineOf(event)
                if (line != null && line.author != session.node.id) {
                    count++
                    last = line
                }
            }
        }
        val line = last ?: return null
        val author = session.topic.access().nameOf(line.author)
        changing.withLock { saveSeen(line.cursor) }
        return News(count, author, line.text)
    }

    /** A missing or damaged file only causes a notification too many. */
    private fun loadSeen(): ULong = seenFile.takeIf(File::exists)?.readText()?.toULongOrNull() ?: 0uL

    private fun saveSeen(cursor: ULong) = seenFile.writeText(cursor.toString())

    companion object {
        /** The invitation is the link's fragment, which a browser would not send to a server. */
        const val LINK_PREFIX = "dttteam://join#"
        const val PAGE = 50
        private const val TITLE_KEY = "settings/title"
    }
}

private val DttFailure.meansRemoved: Boolean get() = this is RequestException && failure == RequestFailure.REFUSED

private fun lineOf(event: Event): Line? {
    val message = (event as? Event.Received)?.message ?: return null
    return Line(message.cursor ?: return null, message.author ?: return null, message.text)
}
