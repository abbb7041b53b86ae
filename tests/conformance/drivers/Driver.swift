// The Swift driver: see ../README.md.
import Dtt
import Foundation

/// Values by their names, for any thread.
final class Named<Value: Sendable>: @unchecked Sendable {
    private let lock = NSLock()
    private var values: [String: Value] = [:]

    subscript(name: String) -> Value {
        get { lock.withLock { values[name]! } }
        set { lock.withLock { values[name] = newValue } }
    }
}

struct Failure: LocalizedError {
    let errorDescription: String?
}

let nodes = Named<Node>()
let topics = Named<Topic>()
let queues = Named<Events>()
let verdicts = Named<AsyncStream<Result<Data, any Error>>.Continuation>()
let output = NSLock()
let digits = Array("0123456789abcdef".utf8)

func say(_ line: String) {
    output.withLock { FileHandle.standardOutput.write(Data("\(line)\n".utf8)) }
}

func hex(_ data: Data) -> String {
    var text = [UInt8](repeating: 0, count: 2 * data.count)
    for (place, byte) in [UInt8](data).enumerated() {
        text[2 * place] = digits[Int(byte >> 4)]
        text[2 * place + 1] = digits[Int(byte & 15)]
    }
    return String(decoding: text, as: UTF8.self)
}

func bytes(_ hex: String) -> Data {
    let text = Array(hex.utf8)
    func value(_ digit: UInt8) -> UInt8 { digit < 97 ? digit - 48 : digit - 87 }
    return Data((0..<text.count / 2).map { value(text[2 * $0]) << 4 | value(text[2 * $0 + 1]) })
}

@Sendable func handler(_ request: Request) async throws -> Data {
    let call = UUID().uuidString
    let (waiting, resume) = AsyncStream<Result<Data, any Error>>.makeStream()
    verdicts[call] = resume
    say("0 asked \(call) \(request.author.hex) \(hex(request.content))")
    for await verdict in waiting {
        say("0 resumed \(call)")
        return try verdict.get()
    }
    say("0 canceled \(call)")
    throw CancellationError()
}

func unixMilliseconds(_ time: Date?) -> Int64 { Int64((time?.timeIntervalSince1970 ?? 0) * 1000) }

func tell(_ id: String, _ event: Event) {
    switch event {
    case .received(let message):
        let sent = "\(message.session!) \(unixMilliseconds(message.sentAt)) \(message.deliveredFrom.hex)"
        let flags = "\(message.signed) \(message.replayed) \(message.late) \(message.direct) \(message.scope == .neighbors)"
        say("\(id) item message \(message.author!.hex) \(message.number!) \(message.cursor ?? 0) \(hex(message.content)) \(sent) \(flags)")
    case .lagged(let missed): say("\(id) item lagged \(missed ?? 0)")
    case .missed(let author, let first, let count, let session): say("\(id) item missed \(count) \(author.hex) \(first) \(session)")
    default: break
    }
}

func tellState(_ id: String, _ event: Event) {
    switch event {
    case .neighborUp(let peer): say("\(id) item up \(peer.hex)")
    case .neighborDown(let peer): say("\(id) item down \(peer.hex)")
    case .stateChanged(let state): say("\(id) item state \(state == .joined)")
    case .historyEnd: say("\(id) item history_end")
    case .keyInUse: say("\(id) item key_in_use")
    default: break
    }
}

func tell(_ id: String, _ kind: String, _ member: Member) {
    say("\(id) item \(kind) \(member.id.hex) \(member.nick) \(String(decoding: member.status, as: UTF8.self)) \(unixMilliseconds(member.since))")
}

func text(_ word: String) -> String { String(decoding: bytes(word), as: UTF8.self) }

func tell(_ id: String, _ value: Value) {
    let sentAt = unixMilliseconds(value.sentAt)
    say("\(id) item \(hex(Data(value.key.utf8))) \(value.content.map(hex) ?? "deleted") \(value.author.hex) \(sentAt) \(value.replayed)")
}

func save(_ id: String, _ events: Events, _ topic: Topic, folder: String, count: Int) async throws {
    var left = count
    while left > 0, let event = try await events.next() {
        guard case .received(let message) = event else { continue }
        if let file = try await topic.savePiece(message, folder: URL(fileURLWithPath: folder)) {
            say("\(id) item piece \(hex(file.note)) \(file.size) \(file.saved) \(file.path ?? "")")
        } else {
            say("\(id) item none")
        }
        left -= 1
    }
}

func report(_ removal: Removal) -> String {
    (["\(removal.kept)", "\(removal.isPending)"] + removal.unanswered.map(\.hex)).joined(separator: ",")
}

struct HandlerFailure: Error {}

/// The handler of the command `consume`, for a loop and as a listener.
final class Consumer: EventListener {
    private let id: String
    private let topic: Topic
    private let failing: Data
    private let end = AsyncStream<Void>.makeStream()

    init(_ id: String, _ topic: Topic, failing: Data) {
        (self.id, self.topic, self.failing) = (id, topic, failing)
    }

    func loop() async throws {
        do {
            for try await event in topic.events {
                if let cursor = cursorToCommit(event) { try await topic.commit(cursor) }
                try finish(event)
            }
        } catch is HandlerFailure {}
    }

    func listen() async throws {
        try topic.listen(self)
        for await _ in end.stream {}
    }

    func onEvent(event: Event) throws {
        if let cursor = cursorToCommit(event) {
            let committed = DispatchSemaphore(value: 0)
            Task.detached { [id, topic] in
                do { try await topic.commit(cursor) } catch { say("\(id) item error \(error)") }
                committed.signal()
            }
            committed.wait()
        }
        try finish(event)
    }

    func onEnd() {
        end.continuation.finish()
    }

    private func cursorToCommit(_ event: Event) -> UInt64? {
        guard case .received(let message) = event, message.content != failing else { return nil }
        return message.cursor
    }

    private func finish(_ event: Event) throws {
        guard case .received(let message) = event else { return }
        tell(id, event)
        if message.content == failing { throw HandlerFailure() }
    }
}

func execute(_ testnet: Testnet, _ id: String, _ verb: String, _ words: [String]) async throws -> String {
    var topic: Topic { topics[words[0]] }
    let roles: [AccessRole] = [.reader, .writer, .admin]
    func time(_ place: Int) -> Duration { .milliseconds(Int(words[place])!) }
    switch verb {
    case "node", "keyed":
        let base = verb == "keyed" ? Testnet.nodeConfig(bootstrap: testnet.bootstrap) : testnet.nodeConfig
        var config = try base.withOptions(words[1])
        if verb == "keyed" { config.secretKey = words[2].isEmpty ? SecretKey.generate() : try SecretKey(bytes: bytes(words[2])) }
        let node = try await Node(config)
        nodes[words[0]] = node
        return node.id.hex
    case "path": return try nodes[words[0]].path(to: NodeId(hex: words[1])).map { "\($0.relayed),\($0.roundTrip / Duration.milliseconds(1))" } ?? "none"
    case "stop": try await nodes[words[0]].close()
    case "close": try await topic.close()
    case "managed": return try Ticket.managed(owner: NodeId(hex: words[0])).text
    case "invite": return try await topic.invite(roles[Int(words[1])!], expires: .milliseconds(Int(words[2])!)).text
    case "revoke": try await topic.cancelInvitation(Ticket(words[1]))
    case "grant": try await topic.grant([NodeId(hex: words[2]), NodeId(hex: words[3])], role: roles[Int(words[1])!])
    case "invite_named": return try await topic.invite(roles[Int(words[1])!], expires: time(2), name: words[3]).text
    case "grant_named": try await topic.grant([NodeId(hex: words[2])], role: roles[Int(words[1])!], name: words[3])
    case "names": for (key, name) in try topic.access().names { say("\(id) item \(key.hex) \(name)") }
    case "invitations":
        for it in try await topic.invitations() {
            let expiresIn = Int64(it.expiresIn / Duration.milliseconds(1))
            say("\(id) item \(it.handle) \(roles.firstIndex(of: it.role)!) \(it.name ?? "") \(it.issuer.hex) \(expiresIn)")
        }
    case "revoke_handle": try await topic.cancelInvitation(handle: words[1])
    case "remove_with":
        return report(try await topic.removeWith(NodeId(hex: words[1]), history: words[2] == "0" ? .reachable : .ownerOnly, within: time(3)))
    case "collect": return report(try await topic.collectHistory(NodeId(hex: words[1]), keepers: words[2].isEmpty ? [] : [NodeId(hex: words[2])]))
    case "join_access":
        let access = AccessSources(dir: words[3].isEmpty ? nil : words[3], member: words[4].isEmpty ? nil : NodeId(hex: words[4]))
        topics[words[0]] = try await nodes[words[1]].join(Ticket(words[2]), access: access)
    case "join_name": topics[words[0]] = try await nodes[words[1]].join(words[2], secret: words[3])
    case "join_with":
        let schedule = SecretSchedule()
        let begins = try schedule.change(from: Date(timeIntervalSince1970: Double(words[5])! / 1000), secret: Data(words[6].utf8))
        let config = TopicConfig(delivery: DeliveryConfig(maxPayload: UInt32(words[3])))
        let timeout = words[4].isEmpty ? nil : time(4)
        topics[words[0]] = try await nodes[words[1]].join(Ticket(words[2]), timeout: timeout, config: config, rotation: schedule)
        return "\(unixMilliseconds(begins))"
    case "join_id": topics[words[0]] = try await nodes[words[1]].join(topicId: TopicId(hex: words[2]), secret: Data(words[3].utf8))
    case "create_topic": topics[words[0]] = try await nodes[words[1]].join(Ticket.managed(owner: nodes[words[1]].id))
    case "derive": return try await Ticket(name: words[0], secret: words[1]).text
    case "public": return try await Ticket.publicTopic(words[0]).text
    case "dial": try await topic.joinPeers([nodes[words[1]].address()])
    case "is_closed": return "\(nodes[words[0]].isClosed)"
    case "testnet", "serve": return "impossible"
    case "observe": while let event = try await queues[words[0]].next() { tellState(id, event) }
    case "drain": while let event = queues[words[0]].tryNext() { tellState(id, event) }
    case "unsubscribe": queues[words[0]].close()
    case "first":
        for try await value in try topic.watch(text(words[1])) {
            tell(id, value)
            break
        }
    case "any_with":
        let response = try await topic.requestAny(bytes(words[1]), within: time(2), nick: words[3], wait: words[4].isEmpty ? nil : time(4))
        return "\(response.member.hex),\(hex(response.content))"
    case "to_neighbors": try await topic.broadcastNeighbors(bytes(words[1]))
    case "holders":
        let sent = try await topic.post(bytes(words[1]))
        try await topic.confirm(sent, stores: 0, within: .seconds(1200))
        for member in try await topic.holders(of: sent) { tell(id, "joined", member) }
    case "flush": try await topic.flush()
    case "delete_log": try await topic.deleteLog()
    case "cursor": return "\(try topic.cursor(beforeLast: UInt64(words[1])!))"
    case "about":
        let lookups = try await topic.dhtHealth().lookups
        let what = "\(topic.id.hex),\(topic.protocol == .v2 ? 2 : 1),\(topic.maxMessageSize),\(topic.state == .joined)"
        return ([what, "\(topic.stats.sent)", "\(lookups)"] + topic.neighbors.map(\.hex)).joined(separator: ",")
    case "mode":
        let node = nodes[words[0]]
        switch words[1] {
        case "network": try await node.networkChanged()
        case "pause": try await node.pause()
        case "suspend": try await node.suspend()
        default: try await node.resume()
        }
        return "\(node.isPaused),\(node.isSuspended),\(try await node.stats().topics)"
    case "sync": return "\(try await nodes[words[0]].sync(within: time(1)))"
    case "sync_report":
        let report = try await nodes[words[0]].syncReport(within: time(1))
        return "\(report.outcome),\(report.keeperAnswered)"
    case "stolen": try await topic.removeStolen(NodeId(hex: words[1]))
    case "set":
        if Data(text(words[1]).utf8) != bytes(words[1]) { return "impossible" }
        for content in words.dropFirst(4) {
            try await topic.set(text(words[1]), bytes(content), stores: Int(words[2]), within: .milliseconds(Int(words[3])!))
        }
    case "delete": try await topic.delete(text(words[1]), stores: Int(words[2]), within: .milliseconds(Int(words[3])!))
    case "get": if let value = try topic.get(text(words[1])) { tell(id, value) }
    case "values":
        if let limit = Int(words[2]) {
            for value in try await topic.values(text(words[1]), within: .milliseconds(limit)) { tell(id, value) }
        } else {
            for value in try topic.localValues(text(words[1])) { tell(id, value) }
        }
    case "follow": for try await value in try topic.watch(text(words[1])) { tell(id, value) }
    case "commit": try await topic.commit(UInt64(words[1]))
    case "unconfirmed":
        for it in try await topic.unconfirmed(limit: Int(words[1])!) {
            say("\(id) item \(it.id.author.hex) \(it.id.session) \(it.id.number) \(hex(it.note)) \(it.size) \(it.published) \(it.stored)")
        }
    case "send_file": try await topic.sendFile(URL(fileURLWithPath: words[1]), note: bytes(words[2]))
    case "save": try await save(id, queues[words[0]], topics[words[1]], folder: words[2], count: Int(words[3])!)
    case "backup": try await topic.backup(to: words[1])
    case "remove": try await topic.remove(NodeId(hex: words[1]))
    case "access":
        var list = try topic.access()
        if let version = UInt64(words[1]) { list = try await topic.access(after: version) }
        let entries: [String] = list.members.map { "\($0.id.hex)=\(roles.firstIndex(of: $0.role)!)" }
        return (["\(list.version)", list.owner.hex, "\(list.hasConflict)"] + entries + list.removed.map(\.hex)).joined(separator: ",")
    case "inspect":
        let ticket = try Ticket(words[0])
        return "\(ticket.name ?? ""),\(ticket.owner?.hex ?? ""),\(ticket.isInvitation)"
    case "create": return try Ticket.create().text
    case "ticket": return try topic.ticket(addresses: true).text
    case "join":
        var answer: (@Sendable (Request) async throws -> Data)?
        if !words[5].isEmpty { answer = handler }
        topics[words[0]] = try await nodes[words[1]].join(
            Ticket(words[2]), nick: words[3].isEmpty ? nil : words[3], status: words[4].isEmpty ? nil : Data(words[4].utf8),
            cancelAbandoned: words[5] == "cancelable", onRequest: answer)
    case "joined": try await topic.joined()
    case "describe":
        try topic.setNick(words[1])
        try topic.setStatus(Data(words[2].utf8))
    case "handle":
        if words[1] == "plain" { try topic.onRequest(handler) } else { try topic.onRequest(cancelAbandoned: true, handler) }
    case "members": for member in try await topic.members() { tell(id, "joined", member) }
    case "watch":
        for try await change in topic.memberChanges {
            switch change {
            case .joined(let member): tell(id, "joined", member)
            case .changed(let member): tell(id, "changed", member)
            case .left(let member): tell(id, "left", member)
            }
        }
    // Tasks do not begin in any order.
    case "broadcast": for content in words.dropFirst() { try await topic.broadcast(bytes(content)) }
    case "confirm":
        let sent = try await topic.post(bytes(words[1]))
        let limit = Duration.milliseconds(Int(words[3])!)
        if let stores = Int(words[2]) {
            try await topic.confirm(sent, stores: stores, within: limit)
        } else {
            try await topic.confirm(sent, within: limit)
        }
    case "subscribe":
        let topic = topics[words[1]]
        queues[words[0]] = try UInt64(words[2]).map { try topic.events(after: $0) } ?? topic.events
    case "stored": queues[words[0]] = try topics[words[1]].stored(after: UInt64(words[2])!)
    case "read":
        var left = Int(words[1])!
        let events = queues[words[0]]
        while left > 0, let event = try await events.next() {
            tell(id, event)
            if case .received = event { left -= 1 }
        }
        try Task.checkCancellation()
    case "consume":
        let consumer = Consumer(id, topic, failing: bytes(words[2]))
        if words[1] == "loop" { try await consumer.loop() } else { try await consumer.listen() }
    case "page": for entry in try await topic.stored(before: UInt64(words[1]), count: UInt64(words[2])!) { tell(id, entry) }
    case "request":
        return hex(try await topic.request(NodeId(hex: words[1]), bytes(words[2]), within: .milliseconds(Int(words[3])!)))
    case "any":
        let response = try await topic.requestAny(bytes(words[1]), within: .milliseconds(Int(words[2])!))
        return "\(response.member.hex),\(hex(response.content))"
    case "busy": verdicts[words[0]].yield(.failure(HandlerBusyError()))
    case "answer": verdicts[words[0]].yield(.success(bytes(words[1])))
    case "refuse": verdicts[words[0]].yield(.failure(RequestError(failure: .refused, message: words[1])))
    case "fail": verdicts[words[0]].yield(.failure(Failure(errorDescription: words[1])))
    default: throw Failure(errorDescription: "unknown command \(verb)")
    }
    return ""
}

/// Returns if main should return.
func endProcess(_ id: String, _ how: String) async {
    let (signals, caught) = AsyncStream<Void>.makeStream()
    signal(SIGTERM, SIG_IGN)
    let source = DispatchSource.makeSignalSource(signal: SIGTERM)
    source.setEventHandler { caught.finish() }
    await withCheckedContinuation { registered in
        source.setRegistrationHandler { registered.resume() }
        source.resume()
    }
    say("\(id) ok")
    if how == "exit" { exit(0) }
    if how == "signal" {
        for await _ in signals {}
    }
    source.cancel()
}

@main struct Driver {
    static func main() async throws {
        let testnet = try await Testnet(nodes: 2)
        let lines = AsyncStream<String> { stream in
            Thread.detachNewThread {
                while let line = readLine() {
                    stream.yield(line)
                    // A thread in readLine holds the lock of stdin, for which glibc's exit waits.
                    if line.split(separator: " ").dropFirst().first == "end" { break }
                }
                stream.finish()
            }
        }
        var tasks: [String: Task<Void, Never>] = [:]
        for await line in lines {
            let words = line.utf8.split(separator: 32, omittingEmptySubsequences: false).map { String($0)! }
            let (id, verb) = (words[0], words[1])
            if verb == "cancel" {
                tasks[id]!.cancel()
                continue
            }
            if verb == "end" { return await endProcess(id, words[2]) }
            tasks[id] = Task.detached {
                do {
                    say("\(id) ok \(try await execute(testnet, id, verb, Array(words.dropFirst(2))))")
                } catch is CancellationError {
                    say("\(id) canceled")
                } catch let error as any DttFailure {
                    say("\(id) error \(error.code) \(error.isWritten) \(error.isLogLocked) \(error.refusal ?? "") \(error.message)")
                } catch {
                    say("\(id) error 0 false false  \(error)")
                }
            }
        }
        testnet.close()
    }
}
