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
    private static let retryDelay = Duration.seconds(2)
    private static let invitationProblems = [
        "invitation_used": "Somebody else has used this invitation",
        "invitation_canceled": "This invitation was canceled",
        "invitation_expired": "This invitation has expired",
        "invitation_unknown": "The team's owner does not know this invitation",
    ]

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
    /// The last try of an invitation.
    private var admission: Task<Void, any Error>?
    /// Counts the waits for the team's owner that were stopped.
    private var stoppedWaits = 0

    /// - Parameters:
    ///   - folder: For the log. It is excluded from backups: a restored log would be older than what this key has published.
    ///   - followLifecycle: Called once for each node that a screen uses.
    public init(folder: URL, vault: any Vault, config: NodeConfig, followLifecycle: @escaping @MainActor (Node) -> Void = { _ in }) {
        self.folder = folder
        self.vault = vault
        self.config = config
        self.followLifecycle = followLifecycle
    }

    /// Opens the stored team, if there is one, for the screen. A guest goes on asking the team's owner while the app is visible.
    public func open() async throws {
        stopWaiting()
        let stoppedBefore = stoppedWaits
        while true {
            try await inTurn { [self] in
                guard stoppedWaits == stoppedBefore else { return }
                try await restore()
                // A refresh may have left the node suspended.
                if isVisible { try await session?.node.resume() }
                follow()
            }
            guard state.phase == .joining, isVisible, stoppedWaits == stoppedBefore else { return }
            try await Task.sleep(for: Self.retryDelay)
        }
    }

    /// Creates a team that this phone owns.
    public func create(myName: String) async throws {
        try await inTurn { [self] in
            let key = try newIdentity(invitation: nil)
            let me = try NodeId(secretKey: key)
            try await connect(key: key, ticket: Ticket.managed(owner: me)) { [vault] topic in
                try await topic.grant([me], role: .admin, name: myName)
                try vault.write(Identity(key: key, ticket: topic.ticket()).encoded)
            }
            follow()
        }
    }

    /// Joins with a link from ``invite(name:)``, or with a bare invitation. Sending the link has probably hidden the owner's app. So this
    /// phone keeps the invitation, and ``open()`` and ``refresh(within:)`` try it until the owner answers.
    public func accept(link: String) async throws {
        let text = link.trimmingCharacters(in: .whitespacesAndNewlines).trimmingPrefix(Self.linkPrefix)
        let invitation = try Ticket(String(text))
        guard invitation.isInvitation else { throw TeamError(errorDescription: "This is a ticket, which admits nobody. Ask for an invitation.") }
        try await inTurn { [self] in _ = try newIdentity(invitation: invitation) }
        try await open()
    }

    /// A link that admits one person under this name. It is a secret until it is used.
    public func invite(name: String) async throws -> String {
        try await Self.linkPrefix + topic.invite(.writer, name: name).text
    }

    public func invitations() async throws -> [OpenInvitation] {
        try await topic.invitations()
    }

    public func cancel(_ invitation: OpenInvitation) async throws {
        try await topic.cancelInvitation(handle: invitation.handle)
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
        if let last = state.lines.last { try seen.save(last.id) }
    }

    /// For a background task: sends and fetches messages. Returns the unread ones, unless the user was notified of them all.
    public func refresh(within limit: Duration = .seconds(20)) async throws -> News? {
        try await inTurn { [self] in try await restore() }
        guard let session, !isVisible else { return nil }
        let fetched: Result<News?, any Error>
        do {
            // After a timeout, the next refresh goes on. A loss is reported only once.
            let report = try await session.node.syncReport(within: limit)
            if report.outcome == "messages_lost" { state.problem = "Some messages could not be sent" }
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

    /// Leaves the team for good, and deletes its messages. This fails if the owner cannot be told. Without `tellsOwner` it works offline,
    /// and the others still list this phone. If the owner leaves, nobody can change the members anymore.
    public func leave(tellsOwner: Bool = true) async throws {
        try await inTurn { [self] in
            if tellsOwner, !state.isOwner, let me = state.me { try await topic.remove(me) }
            try await erase()
        }
    }

    /// Gives up an invitation, or a team that has removed this phone or cannot be opened.
    public func startOver() async throws {
        stopWaiting()
        try await inTurn { [self] in
            guard [.joining, .removed, .failed].contains(state.phase) else { throw TeamError(errorDescription: "There is nothing to give up.") }
            try await erase()
        }
    }

    public func close() async throws {
        stopWaiting()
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

    private func stopWaiting() {
        guard state.phase == .joining else { return }
        stoppedWaits += 1
        admission?.cancel()
    }

    /// The next team gets a new key, since a removed key can never be admitted again.
    private func erase() async throws {
        // It no longer matters whether the log closes well.
        try? await endSession()
        try FileManager.default.removeItem(at: folder)
        state = TeamState(.noTeam)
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
        do {
            guard let identity = try storedIdentity(), let ticket = identity.ticket else {
                if state.phase != .noTeam { state = TeamState(.noTeam) }
                return
            }
            if ticket.isInvitation {
                try await askOwner(key: identity.key, invitation: ticket)
            } else {
                try await connect(key: identity.key, ticket: ticket) { _ in }
            }
        } catch where error.meansRemoved {
            state = TeamState(.removed)
        } catch {
            state = TeamState(.failed)
            state.problem = error.localizedDescription
            throw error
        }
    }

    /// Tries an invitation once. If the app is killed after the owner has admitted its key, the next try succeeds.
    private func askOwner(key: SecretKey, invitation: Ticket) async throws {
        state = TeamState(.joining)
        state.awaitedOwner = invitation.owner
        let asking = Task {
            try await connect(key: key, ticket: invitation) { [vault] topic in
                try vault.write(Identity(key: key, ticket: topic.ticket()).encoded)
            }
        }
        admission = asking
        do {
            try await asking.value
        } catch {
            if error.meansOwnerIsAway || error is CancellationError { return }
            guard let refusal = (error as? RequestError)?.refusal, let problem = Self.invitationProblems[refusal] else { throw error }
            try await erase()
            state.problem = problem
        }
    }

    private func newIdentity(invitation: Ticket?) throws -> SecretKey {
        let stored = try storedIdentity()
        guard stored?.ticket == nil else { throw TeamError(errorDescription: "This phone is already in a team, or waits for one.") }
        let key = stored?.key ?? SecretKey.generate()
        try vault.write(Identity(key: key, ticket: invitation).encoded)
        try makeFolder()
        return key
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

    private func connect(key: SecretKey, ticket: Ticket, prepare: @MainActor @Sendable (Topic) async throws -> Void) async throws {
        var config = config
        config.secretKey = key
        config = try config.withPaths(dir: folder)
        let node = try await Node(config)
        do {
            let topic = try await node.join(ticket, config: TopicConfig(log: LogConfig(path: "team.log")))
            var opened = TeamState(.member)
            opened.me = node.id
            opened.confirmed = confirmed.load()
            try await prepare(topic)
            opened.prepend(try await topic.stored(before: nil, count: UInt64(Self.pageSize)))
            opened.access = try topic.access()
            session = Session(node: node, topic: topic, observers: observe(topic, after: opened.lines.last?.id ?? 0))
            state = opened
        } catch {
            // A canceled task would not wait until the log is closed.
            _ = await Task { try await node.close() }.result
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
                state.append(event)
            }
        }
        let title = observer { [self] in
            for try await value in try topic.watch(Self.titleKey) {
                state.title = value.text
            }
        }
        let members = observer { [self] in
            var access = try topic.access()
            while true {
                state.access = access
                access = try await topic.access(after: access.version)
            }
        }
        let connection = observer { [self] in
            let events = topic.events
            while try await events.next() != nil {
                state.isConnected = !topic.neighbors.isEmpty
            }
        }
        let confirmations = observer { [self] in try await confirmOwnMessages(topic) }
        return [messages, title, members, connection, confirmations]
    }

    /// Follows the log, and waits at each own message until another member has it. That includes the messages of earlier runs.
    private func confirmOwnMessages(_ topic: Topic) async throws {
        let events = try topic.events(after: confirmed.load())
        var count = 0
        while let event = try await events.next() {
            guard case .received(let message) = event, let line = Line(event) else { continue }
            let isOwn = line.author == state.me
            if isOwn, let session = message.session, let number = message.number {
                let id = MessageId(author: line.author, session: session, number: number)
                try await topic.confirm(id, stores: 0, within: .seconds(Int32.max))
                state.confirmed = line.id
            }
            count += 1
            // A phone that never writes should not read its whole log at each start.
            if isOwn || count.isMultiple(of: Self.pageSize) { try confirmed.save(line.id) }
        }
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
        let events = try session.topic.stored(after: seen.load())
        while let event = try await events.next() {
            guard let line = Line(event), line.author != session.node.id else { continue }
            count += 1
            last = line
        }
        guard let last, last.id != notified.load() else { return nil }
        let author = try session.topic.access().name(of: last.author)
        try notified.save(last.id)
        return News(count: count, author: author, text: last.text)
    }

    private var seen: CursorFile { CursorFile(file: folder.appendingPathComponent("seen")) }
    private var notified: CursorFile { CursorFile(file: folder.appendingPathComponent("notified")) }
    private var confirmed: CursorFile { CursorFile(file: folder.appendingPathComponent("confirmed")) }
}

extension Error {
    fileprivate var meansRemoved: Bool { (self as? RequestError)?.refusal == "removed" }

    fileprivate var meansOwnerIsAway: Bool {
        if let error = self as? RequestError { return error.failure == .notAMember || error.failure == .lost }
        return (self as? DttError)?.kind == .timeout
    }
}
