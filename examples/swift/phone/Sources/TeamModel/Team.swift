import Dtt
import Foundation

/// The user has asked for something that does not fit the phase.
public struct TeamError: LocalizedError {
    public let errorDescription: String?
}

/// This phone's membership in one team, which is a managed topic. It has all of the app's logic, and nothing of iOS.
@MainActor public final class Team {
    /// The invitation is the link's fragment, which a browser would not send to a server.
    public nonisolated static let linkPrefix = "dttteam://join#"
    nonisolated static let pageSize = 50
    private static let titleKey = "settings/title"

    private struct Session {
        let node: Node
        let topic: Topic
        let observers: [Task<Void, Never>]
        var followsLifecycle = false
    }

    public private(set) var state = TeamState(.opening) {
        didSet { onChange() }
    }
    public var onChange: @MainActor () -> Void = {}
    /// Whether the app is on the screen. The user is notified only of messages that come while it is not.
    public var isVisible = false

    private let folder: URL
    private let vault: any Vault
    private let config: NodeConfig
    private let followLifecycle: @MainActor (Node) -> Void
    private var session: Session?
    /// The last change of the session that was asked for.
    private var change: Task<Void, any Error>?

    /// - Parameters:
    ///   - folder: For the log. It is excluded from backups: a restored log would be older than what this key has published.
    ///   - followLifecycle: Called once for each node that a screen uses.
    public init(folder: URL, vault: any Vault, config: NodeConfig, followLifecycle: @escaping @MainActor (Node) -> Void = { _ in }) {
        self.folder = folder
        self.vault = vault
        self.config = config
        self.followLifecycle = followLifecycle
    }

    /// Opens the stored team, if there is one, for the screen.
    public func open() async throws {
        try await inTurn { [self] in
            try await restore()
            // A refresh may have left the node suspended.
            if isVisible { try await session?.node.resume() }
            follow()
        }
    }

    /// Creates a team that this phone owns.
    public func create(myName: String) async throws {
        try await enter(
            ticket: { node in try Ticket.managed(owner: node.id) },
            prepare: { node, topic in try await topic.grant([node.id], role: .admin, name: myName) })
    }

    /// Joins with a link from ``invite(name:)``, or with a bare invitation. The team's owner has to be online.
    public func accept(link: String) async throws {
        let text = link.trimmingCharacters(in: .whitespacesAndNewlines).trimmingPrefix(Self.linkPrefix)
        let invitation = try Ticket(String(text))
        try await enter(ticket: { _ in invitation }, prepare: { _, _ in })
    }

    /// A link that admits one person under this name. It is a secret until it is used.
    public func invite(name: String) async throws -> String {
        try await Self.linkPrefix + topic.invite(.writer, name: name).text
    }

    public func remove(_ member: NodeId) async throws {
        try await topic.remove(member)
    }

    /// It works offline, too: the log keeps the message until another member has it.
    public func send(_ text: String) async throws {
        try await topic.broadcast(text)
    }

    public func setTitle(_ title: String) async throws {
        try await topic.set(Self.titleKey, title)
    }

    /// Puts the page before the first line in front of the lines.
    public func loadOlder() async throws {
        guard let first = state.lines.first else { return }
        let page = try await topic.stored(before: first.id, count: UInt64(Self.pageSize))
        if state.lines.first == first { state.prepend(page) }
    }

    /// Notes that the user has seen the present lines. Call it when the screen is hidden.
    public func markSeen() throws {
        if let last = state.lines.last { try saveSeen(last.id) }
    }

    /// For a background task: sends and fetches messages, and returns those that the user has neither seen nor been notified of.
    public func refresh(within limit: Duration = .seconds(20)) async throws -> News? {
        try await inTurn { [self] in try await restore() }
        guard let session, !isVisible else { return nil }
        let fetched: Result<News?, any Error>
        do {
            _ = try await session.node.sync(within: limit)
            // A suspended node has released its log, and `sync` leaves the node as it found it.
            try await session.node.resume()
            fetched = .success(isVisible || state.phase != .member ? nil : try await takeNews(session))
        } catch {
            fetched = .failure(error)
        }
        // This runs in a task of its own, so it is done even if iOS has canceled the refresh.
        try await inTurn { [self] in
            if !isVisible { try await session.node.suspend() }
            // The app may have come to the screen meanwhile.
            if isVisible { try await session.node.resume() }
        }
        return try fetched.get()
    }

    /// After a removal: deletes the messages. The next team gets a new key, since a removed key can never be admitted again.
    public func startOver() async throws {
        try await inTurn { [self] in
            guard state.phase == .removed else { throw TeamError(errorDescription: "This phone is still a member.") }
            try await endSession()
            try FileManager.default.removeItem(at: folder)
            state = TeamState(.noTeam)
        }
    }

    public func close() async throws {
        try await inTurn { [self] in try await endSession() }
    }

    private var topic: Topic {
        get throws {
            guard let session else { throw TeamError(errorDescription: "This phone is in no team.") }
            return session.topic
        }
    }

    /// Runs one change of the session at a time: the screen and the background refresh must not both open the log.
    private func inTurn(_ work: @escaping @MainActor @Sendable () async throws -> Void) async throws {
        let earlier = change
        let task = Task {
            _ = await earlier?.result
            try await work()
        }
        change = task
        try await task.value
    }

    private func endSession() async throws {
        guard let ending = session else { return }
        session = nil
        for observer in ending.observers {
            observer.cancel()
            await observer.value
        }
        try await ending.node.close()
    }

    /// An identity is of use only with its log, so one that has outlived the folder is ignored. The keychain outlives a deleted app.
    private func storedIdentity() throws -> Identity? {
        guard FileManager.default.fileExists(atPath: folder.path) else { return nil }
        return try vault.read().map(Identity.init(decoding:))
    }

    private func restore() async throws {
        guard session == nil else { return }
        guard let identity = try storedIdentity(), let ticket = identity.ticket else {
            state = TeamState(.noTeam)
            return
        }
        do {
            try await connect(key: identity.key, ticket: { _ in ticket }, prepare: { _, _ in })
        } catch where error.meansRemoved {
            state = TeamState(.removed)
        }
    }

    private typealias MakeTicket = @MainActor @Sendable (Node) throws -> Ticket
    private typealias Prepare = @MainActor @Sendable (Node, Topic) async throws -> Void

    private func enter(ticket: @escaping MakeTicket, prepare: @escaping Prepare) async throws {
        try await inTurn { [self] in
            let stored = try storedIdentity()
            guard stored?.ticket == nil else { throw TeamError(errorDescription: "This phone is already in a team.") }
            // The key is stored first. If the app is killed after the owner has admitted it, the same link then works again.
            let key = stored?.key ?? SecretKey.generate()
            try vault.write(Identity(key: key, ticket: nil).encoded)
            try makeFolder()
            try await connect(key: key, ticket: ticket) { [vault] node, topic in
                try await prepare(node, topic)
                try vault.write(Identity(key: key, ticket: topic.ticket()).encoded)
            }
            follow()
        }
    }

    private func makeFolder() throws {
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        #if canImport(Darwin)
            var excluded = folder
            var values = URLResourceValues()
            values.isExcludedFromBackup = true
            try excluded.setResourceValues(values)
        #endif
    }

    private func connect(key: SecretKey, ticket: MakeTicket, prepare: Prepare) async throws {
        var config = config
        config.secretKey = key
        config.stateDir = folder.appendingPathComponent("state").path
        let node = try await Node(config)
        do {
            let log = LogConfig(path: folder.appendingPathComponent("team.log").path)
            let topic = try await node.join(ticket(node), config: TopicConfig(log: log))
            var opened = TeamState(.member)
            opened.me = node.id
            // This fails for the ticket of a topic that is not managed, before the ticket is stored.
            _ = try topic.access()
            try await prepare(node, topic)
            opened.prepend(try await topic.stored(before: nil, count: UInt64(Self.pageSize)))
            opened.access = try topic.access()
            session = Session(node: node, topic: topic, observers: observe(topic, after: opened.lines.last?.id ?? 0))
            state = opened
        } catch {
            try? await node.close()
            throw error
        }
    }

    private func follow() {
        guard let session, !session.followsLifecycle else { return }
        followLifecycle(session.node)
        self.session?.followsLifecycle = true
    }

    /// Keeps the state up to date until the session ends.
    private func observe(_ topic: Topic, after cursor: UInt64) -> [Task<Void, Never>] {
        let messages = observer { [self] in
            let events = try topic.events(after: cursor)
            while let event = try await events.next() {
                if let line = Line(event) { state.append(line) }
            }
        }
        let title = observer { [self] in
            for try await value in try topic.watch(Self.titleKey) {
                state.title = value.content.map { String(decoding: $0, as: UTF8.self) }
            }
        }
        let members = observer { [self] in
            var access = try topic.access()
            while true {
                state.access = access
                access = try await topic.access(after: access.version)
            }
        }
        return [messages, title, members]
    }

    private func observer(_ work: @escaping @MainActor @Sendable () async throws -> Void) -> Task<Void, Never> {
        Task {
            do {
                try await work()
            } catch where error.meansRemoved {
                state.phase = .removed
            } catch {
                if !Task.isCancelled { state.problem = error.localizedDescription }
            }
        }
    }

    private func takeNews(_ session: Session) async throws -> News? {
        var count = 0
        var last: Line?
        let events = try session.topic.stored(after: loadSeen())
        while let event = try await events.next() {
            guard let line = Line(event), line.author != session.node.id else { continue }
            count += 1
            last = line
        }
        guard let last else { return nil }
        let author = try session.topic.access().name(of: last.author)
        try saveSeen(last.id)
        return News(count: count, author: author, text: last.text)
    }

    private var seenFile: URL { folder.appendingPathComponent("seen") }

    /// A missing or damaged file only causes a notification too many.
    private func loadSeen() -> UInt64 {
        (try? String(contentsOf: seenFile, encoding: .utf8)).flatMap { UInt64($0) } ?? 0
    }

    private func saveSeen(_ cursor: UInt64) throws {
        try Data(String(cursor).utf8).write(to: seenFile)
    }
}

extension Error {
    fileprivate var meansRemoved: Bool { (self as? RequestError)?.failure == .refused }
}
