package org.example.team

import dtt.AccessList
import dtt.AccessRole
import dtt.DttException
import dtt.DttFailure
import dtt.ErrorKind
import dtt.Event
import dtt.LogConfig
import dtt.MessageId
import dtt.Node
import dtt.NodeConfig
import dtt.NodeId
import dtt.OpenInvitation
import dtt.RequestException
import dtt.RequestFailure
import dtt.SecretKey
import dtt.Ticket
import dtt.Topic
import dtt.TopicConfig
import dtt.ofSecretKey
import java.io.File
import java.util.concurrent.ConcurrentHashMap
import kotlin.time.Duration
import kotlin.time.Duration.Companion.seconds
import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.Job
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.delay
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
    private val seen = CursorFile(File(folder, "seen"))
    private val notified = CursorFile(File(folder, "notified"))
    private val confirmed = CursorFile(File(folder, "confirmed"))

    /** The running calls of [open]. */
    private val openings = ConcurrentHashMap.newKeySet<Job>()

    /** Opens the stored team, if there is one, for the screen. A guest goes on asking the team's owner while the app is visible. */
    suspend fun open(): Unit = coroutineScope {
        stopWaiting()
        val opening = launch {
            openOnce()
            while (state.value.phase == Phase.JOINING && isVisible) {
                delay(RETRY_DELAY)
                openOnce()
            }
        }
        openings.add(opening)
        opening.invokeOnCompletion { openings.remove(opening) }
    }

    /** Creates a team that this phone owns. */
    suspend fun create(myName: String): Unit = changing.withLock {
        val key = newIdentity(invitation = null)
        val me = NodeId.ofSecretKey(key)
        val created = connect(key, Ticket.managed(me)) { topic ->
            topic.grant(listOf(me), AccessRole.ADMIN, myName)
            vault.write(Identity(key, topic.ticket()).encode())
        }
        follow(created)
    }

    /**
     * Joins with a link from [invite], or with a bare invitation. Sending the link has probably hidden the owner's app. So this phone keeps
     * the invitation, and [open] and [refresh] try it until the owner answers.
     */
    suspend fun accept(link: String) {
        val invitation = Ticket.of(link.trim().removePrefix(LINK_PREFIX))
        require(invitation.isInvitation) { "this is a ticket, which admits nobody; ask for an invitation" }
        changing.withLock { newIdentity(invitation) }
        open()
    }

    /** A link that admits one person under this name. It is a secret until it is used. */
    suspend fun invite(name: String): String = LINK_PREFIX + topic.invite(AccessRole.WRITER, name = name).text

    suspend fun invitations(): List<OpenInvitation> = topic.invitations()

    suspend fun cancel(invitation: OpenInvitation) = topic.cancelInvitationByHandle(invitation.handle)

    suspend fun remove(member: NodeId) = topic.remove(member)

    /** It works offline, too: the log keeps the message until another member has it. */
    suspend fun send(text: String) = topic.broadcast(text)

    suspend fun setTitle(title: String) = topic.set(TITLE_KEY, title)

    /** Puts the page before the first line in front of the lines. */
    suspend fun loadOlder() {
        val first = state.value.lines.firstOrNull() ?: return
        val page = topic.storedBefore(first.cursor, PAGE.toULong())
        mutableState.update { if (it.lines.firstOrNull() == first) it.withOlder(page) else it }
    }

    /** Notes that the user has seen the present lines. Call it when the screen is hidden. */
    suspend fun markSeen(): Unit = changing.withLock { state.value.lines.lastOrNull()?.let { seen.save(it.cursor) } }

    /** For a background job: sends and fetches messages. Returns the unread ones, unless the user was notified of them all. */
    suspend fun refresh(limit: Duration = 20.seconds): News? {
        val session = changing.withLock { restore() } ?: return null
        if (isVisible) return null
        try {
            // After a timeout, the next refresh goes on. A loss is reported only once.
            if (session.node.syncReport(limit).outcome == "messages_lost") {
                mutableState.update { it.copy(problem = "Some messages could not be sent") }
            }
            return if (isVisible || state.value.phase != Phase.MEMBER) null else takeNews(session)
        } finally {
            withContext(NonCancellable) {
                if (!isVisible) session.node.suspend()
                // The app may have come to the screen meanwhile.
                if (isVisible) session.node.resume()
            }
        }
    }

    /**
     * Leaves the team for good, and deletes its messages. This fails if the owner cannot be told. Without [tellsOwner] it works offline,
     * and the others still list this phone. If the owner leaves, nobody can change the members anymore.
     */
    suspend fun leave(tellsOwner: Boolean = true): Unit = changing.withLock {
        if (tellsOwner && !state.value.isOwner) topic.remove(checkNotNull(state.value.me))
        erase()
    }

    /** Gives up an invitation, or a team that has removed this phone or cannot be opened. */
    suspend fun startOver() {
        stopWaiting()
        changing.withLock {
            check(state.value.phase in setOf(Phase.JOINING, Phase.REMOVED, Phase.FAILED)) { "there is nothing to give up" }
            erase()
        }
    }

    suspend fun close() {
        stopWaiting()
        changing.withLock { endSession() }
    }

    private fun stopWaiting() {
        if (state.value.phase == Phase.JOINING) openings.forEach { it.cancel() }
    }

    private suspend fun openOnce(): Unit = changing.withLock {
        val opened = restore() ?: return@withLock
        // A refresh may have left the node suspended.
        if (isVisible) opened.node.resume()
        follow(opened)
    }

    /** The next team gets a new key, since a removed key can never be admitted again. */
    private suspend fun erase() {
        try {
            endSession()
        } finally {
            check(folder.deleteRecursively()) { "$folder cannot be deleted" }
            mutableState.value = TeamState(Phase.NO_TEAM)
        }
    }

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
        try {
            val identity = storedIdentity()
            when {
                identity?.ticket == null -> mutableState.update { if (it.phase == Phase.NO_TEAM) it else TeamState(Phase.NO_TEAM) }
                identity.ticket.isInvitation -> askOwner(identity.key, identity.ticket)
                else -> connect(identity.key, identity.ticket)
            }
        } catch (stopped: CancellationException) {
            throw stopped
        } catch (failure: Exception) {
            mutableState.value = TeamState(if (failure.meansRemoved) Phase.REMOVED else Phase.FAILED, problem = failure.message)
            if (!failure.meansRemoved) throw failure
        }
        return session
    }

    /** Tries an invitation once. If the app is killed after the owner has admitted its key, the next try succeeds. */
    private suspend fun askOwner(key: SecretKey, invitation: Ticket) {
        mutableState.value = TeamState(Phase.JOINING, awaitedOwner = invitation.owner)
        try {
            connect(key, invitation) { topic -> vault.write(Identity(key, topic.ticket()).encode()) }
        } catch (failure: DttFailure) {
            if (failure.meansOwnerIsAway) return
            val problem = INVITATION_PROBLEMS[failure.refusal] ?: throw failure
            erase()
            mutableState.update { it.copy(problem = problem) }
        }
    }

    private fun newIdentity(invitation: Ticket?): SecretKey {
        val stored = storedIdentity()
        check(stored?.ticket == null) { "this phone is already in a team, or waits for one" }
        val key = stored?.key ?: SecretKey.generate()
        vault.write(Identity(key, invitation).encode())
        folder.mkdirs()
        return key
    }

    private suspend fun connect(key: SecretKey, ticket: Ticket, prepare: suspend (Topic) -> Unit = {}): Session {
        val node = Node.spawn(config.copy(secretKey = key, dir = folder.path))
        try {
            val topic = node.join(ticket, config = TopicConfig(log = LogConfig(path = "team.log")))
            prepare(topic)
            val page = topic.storedBefore(null, PAGE.toULong())
            val opened = TeamState(Phase.MEMBER, node.id, topic.access(), confirmed = confirmed.load()).withOlder(page)
            mutableState.value = opened
            val started = Session(node, topic)
            observe(started, after = opened.lines.lastOrNull()?.cursor ?: 0uL)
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
                events.collect { event -> mutableState.update { it.withNewer(event) } }
            }
        }
        session.launch {
            topic.events().collect { _ -> mutableState.update { it.copy(isConnected = topic.neighbors.isNotEmpty()) } }
        }
        session.launch { confirmOwnMessages(session) }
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

    /** Follows the log, and waits at each own message until another member has it. That includes the messages of earlier runs. */
    private suspend fun confirmOwnMessages(session: Session) = session.topic.subscribeAfter(confirmed.load()).use { events ->
        var count = 0
        events.collect { event ->
            val message = (event as? Event.Received)?.message ?: return@collect
            val cursor = message.cursor ?: return@collect
            val isOwn = message.author == session.node.id
            if (isOwn) {
                val id = MessageId(session.node.id, checkNotNull(message.session), checkNotNull(message.number))
                session.topic.confirm(id, stores = 0, limit = Duration.INFINITE)
                mutableState.update { it.copy(confirmed = cursor) }
            }
            count++
            // A phone that never writes should not read its whole log at each start.
            if (isOwn || count % PAGE == 0) confirmed.save(cursor)
        }
    }

    private fun Session.launch(observer: suspend () -> Unit) = CoroutineScope(observers + Dispatchers.IO).launch {
        try {
            observer()
        } catch (stopped: CancellationException) {
            throw stopped
        } catch (failure: Exception) {
            mutableState.update { if (failure.meansRemoved) it.copy(phase = Phase.REMOVED) else it.copy(problem = failure.message) }
        }
    }

    private suspend fun takeNews(session: Session): News? {
        var count = 0
        var last: Line? = null
        session.topic.storedAfter(seen.load()).use { events ->
            events.collect { event ->
                val line = lineOf(event)
                if (line != null && line.author != session.node.id) {
                    count++
                    last = line
                }
            }
        }
        val line = last ?: return null
        if (line.cursor == notified.load()) return null
        val author = session.topic.access().nameOf(line.author)
        notified.save(line.cursor)
        return News(count, author, line.text)
    }

    companion object {
        /** The invitation is the link's fragment, which a browser would not send to a server. */
        const val LINK_PREFIX = "dttteam://join#"
        const val PAGE = 50
        private const val TITLE_KEY = "settings/title"
        private val RETRY_DELAY = 2.seconds
        private val INVITATION_PROBLEMS = mapOf(
            "invitation_used" to "Somebody else has used this invitation",
            "invitation_canceled" to "This invitation was canceled",
            "invitation_expired" to "This invitation has expired",
            "invitation_unknown" to "The team's owner does not know this invitation",
        )
    }
}

private val Exception.meansRemoved: Boolean get() = this is DttFailure && refusal == "removed"

private val DttFailure.meansOwnerIsAway: Boolean
    get() = when (this) {
        is RequestException -> failure == RequestFailure.NOT_A_MEMBER || failure == RequestFailure.LOST
        else -> this is DttException && kind == ErrorKind.TIMEOUT
    }
