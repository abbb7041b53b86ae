// The Kotlin driver: see ../README.md.
package conformance

import dtt.*
import kotlinx.coroutines.*
import kotlinx.coroutines.flow.first
import java.io.PrintStream
import java.time.Instant
import java.util.HexFormat
import java.util.concurrent.ConcurrentHashMap
import java.util.concurrent.atomic.AtomicInteger
import kotlin.system.exitProcess
import kotlin.time.Duration.Companion.milliseconds

private val nodes = ConcurrentHashMap<String, Node>()
private val topics = ConcurrentHashMap<String, Topic>()
private val queues = ConcurrentHashMap<String, Events>()
private val verdicts = ConcurrentHashMap<String, CompletableDeferred<Result<ByteArray>>>()
private val calls = AtomicInteger()
private val hex = HexFormat.of()
private val out = PrintStream(System.out, true, Charsets.UTF_8)

private fun say(vararg words: Any?) = out.println(words.joinToString(" ") { "${it ?: ""}" })

private suspend fun handler(request: Request): ByteArray {
    val call = "${calls.incrementAndGet()}"
    val waiting = CompletableDeferred<Result<ByteArray>>().also { verdicts[call] = it }
    say(0, "asked", call, request.author.hex, hex.formatHex(request.content))
    val verdict = try {
        waiting.await()
    } catch (canceled: CancellationException) {
        say(0, "canceled", call)
        throw canceled
    }
    say(0, "resumed", call)
    return verdict.getOrThrow()
}

private fun tell(id: String, event: Event) {
    when (event) {
        is Event.Received -> with(event.message) {
            val sent = "$session ${sentAt?.toEpochMilli()} ${deliveredFrom.hex}"
            val flags = "$signed $replayed $late $direct ${scope == MessageScope.NEIGHBORS}"
            say(id, "item message", author?.hex, number, cursor, hex.formatHex(content), sent, flags)
        }
        is Event.Lagged -> say(id, "item lagged", event.missed)
        is Event.Missed -> say(id, "item missed", event.count, event.author.hex, event.first, event.session)
        else -> Unit
    }
}

private fun tell(id: String, kind: String, member: Member) =
    say(id, "item", kind, member.id.hex, member.nick, member.status.decodeToString(), member.since?.toEpochMilli())

private fun tellState(id: String, event: Event) {
    when (event) {
        is Event.NeighborUp -> say(id, "item up", event.peer.hex)
        is Event.NeighborDown -> say(id, "item down", event.peer.hex)
        is Event.StateChanged -> say(id, "item state", event.state == TopicState.JOINED)
        is Event.HistoryEnd -> say(id, "item history_end")
        is Event.KeyInUse -> say(id, "item key_in_use")
        else -> Unit
    }
}

private fun text(word: String) = hex.parseHex(word).decodeToString().replace('\ufffd', '\ud800')

private fun tell(id: String, value: Value) = with(value) {
    say(id, "item", hex.formatHex(key.encodeToByteArray()), content?.let { hex.formatHex(it) } ?: "deleted", author.hex, sentAt.toEpochMilli(), replayed)
}

private fun report(removal: Removal) = (listOf(removal.kept, removal.isPending) + removal.unanswered.map { it.hex }).joinToString(",")

private suspend fun save(id: String, events: Events, topic: Topic, folder: String, count: Int) {
    var left = count
    while (left > 0) {
        val event = events.next() ?: break
        if (event !is Event.Received) continue
        val file = topic.savePiece(event.message, folder)
        if (file == null) say(id, "item none") else say(id, "item piece", hex.formatHex(file.note), file.size, file.saved, file.path)
        left--
    }
}

private class HandlerFailure : Exception("the handler fails on purpose")

private suspend fun consume(id: String, topic: Topic, style: String, failing: ByteArray) {
    suspend fun handle(event: Event) {
        if (event !is Event.Received) return
        val fails = event.message.content.contentEquals(failing)
        if (!fails && event.message.cursor != null) topic.commit(event.message.cursor)
        tell(id, event)
        if (fails) throw HandlerFailure()
    }

    if (style == "loop") {
        try {
            topic.events().collect { handle(it) }
        } catch (expected: HandlerFailure) {
            // The scenario has seen the failing message.
        }
        return
    }

    val ended = CompletableDeferred<Unit>()
    topic.listen(
        object : EventListener {
            override fun onEvent(event: Event) = runBlocking { handle(event) }

            override fun onEnd() {
                ended.complete(Unit)
            }
        },
    )
    ended.await()
}

private suspend fun execute(testnet: Testnet, id: String, verb: String, words: List<String>): String {
    fun topic(place: Int = 0) = topics.getValue(words[place])
    fun time(place: Int) = words[place].toLong().milliseconds
    when (verb) {
        "node" -> return Node.spawn(testnet.nodeConfig().withOptions(words[1])).also { nodes[words[0]] = it }.id.hex
        "keyed" -> {
            val key = if (words[2].isEmpty()) SecretKey.generate() else SecretKey.of(hex.parseHex(words[2]))
            val config = Testnet.nodeConfig(testnet.bootstrap).withOptions(words[1]).copy(secretKey = key)
            return Node.spawn(config).also { nodes[words[0]] = it }.id.hex
        }
        "managed" -> return Ticket.managed(NodeId(words[0])).text
        "invite" -> return topic().invite(AccessRole.entries[words[1].toInt()], words[2].toLong().milliseconds).text
        "revoke" -> topic().cancelInvitation(Ticket.of(words[1]))
        "grant" -> topic().grant(words.drop(2).map { NodeId(it) }, AccessRole.entries[words[1].toInt()])
        "invite_named" -> return topic().invite(AccessRole.entries[words[1].toInt()], time(2), name = words[3]).text
        "grant_named" -> topic().grant(listOf(NodeId(words[2])), AccessRole.entries[words[1].toInt()], name = words[3])
        "names" -> for ((key, name) in topic().access().names) say(id, "item", key.hex, name)
        "invitations" -> for (it in topic().invitations()) say(id, "item", it.handle, it.role.ordinal, it.name, it.issuer.hex, it.expiresIn.inWholeMilliseconds)
        "revoke_handle" -> topic().cancelInvitationByHandle(words[1])
        "remove_with" -> return report(topic().removeWith(NodeId(words[1]), KeptHistory.entries[words[2].toInt()], time(3)))
        "collect" -> return report(topic().collectHistory(NodeId(words[1]), words.drop(2).filter { it.isNotEmpty() }.map { NodeId(it) }))
        "join_access" -> {
            val access = AccessSources(dir = words[3].ifEmpty { null }, member = words[4].ifEmpty { null }?.let { NodeId(it) })
            topics[words[0]] = nodes.getValue(words[1]).join(Ticket.of(words[2]), access)
        }
        "join_name" -> topics[words[0]] = nodes.getValue(words[1]).join(words[2], words[3])
        "join_with" -> {
            val schedule = SecretSchedule()
            val begins = schedule.change(Instant.ofEpochMilli(words[5].toLong()), words[6].encodeToByteArray())
            val config = TopicConfig(delivery = DeliveryConfig(maxPayload = words[3].toUInt()))
            topics[words[0]] = nodes.getValue(words[1]).join(Ticket.of(words[2]), words[4].toLongOrNull()?.milliseconds, config, schedule)
            return "${begins.toEpochMilli()}"
        }
        "join_id" -> topics[words[0]] = nodes.getValue(words[1]).join(TopicId(words[2]), words[3].encodeToByteArray())
        "create_topic" -> {
            val node = nodes.getValue(words[1])
            topics[words[0]] = node.join(Ticket.managed(node.id))
        }
        "derive" -> return Ticket.ofSecret(words[0], words[1]).text
        "public" -> return Ticket.publicTopic(words[0]).text
        "dial" -> topic().joinPeers(listOf(nodes.getValue(words[1]).address()))
        "is_closed" -> return "${nodes.getValue(words[0]).isClosed}"
        "testnet", "serve" -> return "impossible"
        "observe" -> queues.getValue(words[0]).collect { tellState(id, it) }
        "drain" -> while (true) tellState(id, queues.getValue(words[0]).tryNext() ?: break)
        "unsubscribe" -> queues.getValue(words[0]).close()
        "first" -> tell(id, topic().watch(text(words[1])).first())
        "any_with" -> {
            val response = topic().requestAny(hex.parseHex(words[1]), time(2), nick = words[3], wait = words[4].toLongOrNull()?.milliseconds)
            return "${response.member.hex},${hex.formatHex(response.content)}"
        }
        "to_neighbors" -> topic().broadcastNeighbors(hex.parseHex(words[1]))
        "holders" -> {
            val sent = topic().post(hex.parseHex(words[1]))
            topic().confirm(sent, 0, 1_200_000.milliseconds)
            for (member in topic().holders(sent)) tell(id, "joined", member)
        }
        "flush" -> topic().flush()
        "delete_log" -> topic().deleteLog()
        "cursor" -> return "${topic().cursorBefore(words[1].toULong())}"
        "about" -> return with(topic()) {
            val parts = listOf(this.id.hex, protocol.ordinal + 1, maxMessageSize, state == TopicState.JOINED, stats.sent, dhtHealth().lookups)
            (parts + neighbors.map { it.hex }).joinToString(",")
        }
        "mode" -> {
            val node = nodes.getValue(words[0])
            when (words[1]) {
                "network" -> node.networkChanged()
                "pause" -> node.pause()
                "suspend" -> node.suspend()
                else -> node.resume()
            }
            return "${node.isPaused},${node.isSuspended},${node.stats().topics}"
        }
        "sync" -> return "${nodes.getValue(words[0]).sync(time(1))}"
        "sync_report" -> return nodes.getValue(words[0]).syncReport(time(1)).let { "${it.outcome},${it.keeperAnswered}" }
        "stolen" -> topic().removeStolen(NodeId(words[1]))
        "set" -> coroutineScope {
            for (content in words.drop(4)) launch(start = CoroutineStart.UNDISPATCHED) {
                topic().set(text(words[1]), hex.parseHex(content), words[2].toIntOrNull(), words[3].toLong().milliseconds)
            }
        }
        "delete" -> topic().delete(text(words[1]), words[2].toIntOrNull(), words[3].toLong().milliseconds)
        "get" -> topic()[text(words[1])]?.let { tell(id, it) }
        "values" -> {
            val table = if (words[2].isEmpty()) topic().localValues(text(words[1])) else topic().values(text(words[1]), words[2].toLong().milliseconds)
            table.values.forEach { tell(id, it) }
        }
        "follow" -> topic().watch(text(words[1])).collect { tell(id, it) }
        "commit" -> topic().commit(words[1].toULong())
        "unconfirmed" -> for (it in topic().unconfirmed(words[1].toInt())) {
            say(id, "item", it.id.author.hex, it.id.session, it.id.number, hex.formatHex(it.note), it.size, it.published, it.stored)
        }
        "send_file" -> topic().sendFile(words[1], hex.parseHex(words[2]))
        "save" -> save(id, queues.getValue(words[0]), topics.getValue(words[1]), words[2], words[3].toInt())
        "backup" -> topic().backup(words[1])
        "remove" -> topic().remove(NodeId(words[1]))
        "access" -> {
            val list = if (words[1].isEmpty()) topic().access() else topic().accessAfter(words[1].toULong())
            val keys = list.members.map { "${it.id.hex}=${it.role.ordinal}" } + list.removed.map { it.hex }
            return "${list.version},${list.owner.hex},${list.hasConflict},${keys.joinToString(",")}"
        }
        "path" -> return nodes.getValue(words[0]).path(NodeId(words[1]))?.run { "$relayed,${roundTrip.inWholeMilliseconds}" } ?: "none"
        "stop" -> nodes.getValue(words[0]).closeAndWait()
        "close" -> topic().closeAndWait()
        "inspect" -> return with(Ticket.of(words[0])) { "${name ?: ""},${owner?.hex ?: ""},$isInvitation" }
        "create" -> return Ticket.create().text
        "ticket" -> return topic().ticket(addresses = true).text
        "join" -> topics[words[0]] = nodes.getValue(words[1]).join(
            Ticket.of(words[2]),
            nick = words[3].ifEmpty { null },
            status = words[4].ifEmpty { null }?.encodeToByteArray(),
            cancelAbandoned = words[5] == "cancelable",
            onRequest = if (words[5].isEmpty()) null else ::handler,
        )
        "joined" -> topic().joined()
        "describe" -> {
            topic().setNick(words[1])
            topic().setStatus(words[2].encodeToByteArray())
        }
        "handle" -> if (words[1] == "plain") topic().onRequest(::handler) else topic().onRequest(cancelAbandoned = true, ::handler)
        "members" -> topic().members().forEach { tell(id, "joined", it) }
        "watch" -> topic().memberChanges().collect { change ->
            when (change) {
                is MemberChange.Joined -> tell(id, "joined", change.member)
                is MemberChange.Changed -> tell(id, "changed", change.member)
                is MemberChange.Left -> tell(id, "left", change.member)
            }
        }
        "broadcast" -> coroutineScope {
            for (content in words.drop(1)) launch(start = CoroutineStart.UNDISPATCHED) { topic().broadcast(hex.parseHex(content)) }
        }
        "confirm" -> {
            val sent = topic().post(hex.parseHex(words[1]))
            val limit = words[3].toLong().milliseconds
            if (words[2].isEmpty()) topic().confirm(sent, limit = limit) else topic().confirm(sent, words[2].toInt(), limit)
        }
        "subscribe" -> queues[words[0]] = if (words[2].isEmpty()) topic(1).subscribe() else topic(1).subscribeAfter(words[2].toULong())
        "stored" -> queues[words[0]] = topic(1).storedAfter(words[2].toULong())
        "read" -> {
            var left = words[1].toInt()
            while (left > 0) {
                val event = queues.getValue(words[0]).next() ?: break
                tell(id, event)
                if (event is Event.Received) left--
            }
        }
        "consume" -> consume(id, topic(), words[1], hex.parseHex(words[2]))
        "page" -> topic().storedBefore(words[1].toULongOrNull(), words[2].toULong()).forEach { tell(id, it) }
        "request" -> return hex.formatHex(topic().request(NodeId(words[1]), hex.parseHex(words[2]), words[3].toLong().milliseconds))
        "any" -> {
            val response = topic().requestAny(hex.parseHex(words[1]), words[2].toLong().milliseconds)
            return "${response.member.hex},${hex.formatHex(response.content)}"
        }
        "busy" -> verdicts.getValue(words[0]).complete(Result.failure(HandlerBusyException()))
        "answer" -> verdicts.getValue(words[0]).complete(Result.success(hex.parseHex(words[1])))
        "refuse" -> verdicts.getValue(words[0]).complete(Result.failure(RequestException(RequestFailure.REFUSED, words[1])))
        "fail" -> verdicts.getValue(words[0]).complete(Result.failure(IllegalStateException(words[1])))
        else -> error("unknown command $verb")
    }
    return ""
}

fun main() {
    val scope = CoroutineScope(SupervisorJob() + Dispatchers.Default)
    val jobs = HashMap<String, Job>()
    runBlocking { Testnet.start(2) }.use { testnet ->
        for (line in System.`in`.bufferedReader().lineSequence()) {
            val words = line.split(" ")
            val (id, verb) = words
            if (verb == "cancel") {
                jobs.getValue(id).cancel()
                continue
            }
            if (verb == "end") {
                say(id, "ok")
                when (words[2]) {
                    "return" -> return
                    "exit" -> exitProcess(0)
                    // The JVM handles SIGTERM.
                    else -> continue
                }
            }
            val job = scope.async { say(id, "ok", execute(testnet, id, verb, words.drop(2))) }
            jobs[id] = job
            job.invokeOnCompletion { error ->
                when (error) {
                    null -> Unit
                    is CancellationException -> say(id, "canceled")
                    is DttFailure -> say(id, "error", error.code, error.isWritten, error.isLogLocked, error.refusal, error)
                    else -> say(id, "error", 0, false, false, "", error)
                }
            }
        }
    }
}
