import Dtt

public enum Phase: Sendable {
    case opening, noTeam, member, removed
    /// This phone has an invitation, and waits for the team's owner.
    case joining
    /// The stored team cannot be opened.
    case failed
}

/// A message. Its id is its cursor: its place in this phone's log.
public struct Line: Identifiable, Equatable, Sendable {
    public let id: UInt64
    public let author: NodeId
    public let text: String

    init?(_ event: Event) {
        guard case .received(let message) = event, let cursor = message.cursor, let author = message.author else { return nil }
        id = cursor
        self.author = author
        text = message.text
    }
}

public struct Teammate: Identifiable, Sendable {
    public let id: NodeId
    public let name: String
    public let isRemovable: Bool
}

/// What a notification says: the number of unread messages, and the last of them.
public struct News: Equatable, Sendable {
    public let count: Int
    public let author: String
    public let text: String
}

/// All that the screen shows.
public struct TeamState: Sendable {
    public internal(set) var phase = Phase.opening
    /// The setting that all members share.
    public internal(set) var title: String?
    /// The last messages of the log, the oldest first.
    public private(set) var lines: [Line] = []
    public private(set) var hasOlder = false
    /// Whether another member is connected.
    public internal(set) var isConnected = false
    /// Whether dtt has reported lost messages.
    public private(set) var hasGaps = false
    /// Why the team cannot be joined or opened, or the state is no longer updated.
    public internal(set) var problem: String?
    var awaitedOwner: NodeId?
    /// Another member has this phone's messages up to this cursor.
    var confirmed: UInt64 = 0
    var me: NodeId?
    var access: AccessList?
    /// The most lines that are kept in memory. It grows with each page that the user asks for.
    private var capacity = 0

    init(_ phase: Phase) {
        self.phase = phase
    }

    public var isOwner: Bool { me != nil && access?.owner == me }

    public var isAdmin: Bool { access?.members.contains { $0.id == me && $0.role == .admin } ?? false }

    public var members: [Teammate] {
        guard let access else { return [] }
        let mayRemove = isAdmin
        return access.members.map { Teammate(id: $0.id, name: name(of: $0.id), isRemovable: mayRemove && $0.id != me && $0.id != access.owner) }
    }

    public func name(of member: NodeId) -> String { access?.name(of: member) ?? member.short }

    public func isUnconfirmed(_ line: Line) -> Bool { line.author == me && line.id > confirmed }

    /// One line for the top of the screen.
    public var status: String {
        switch phase {
        case .opening: "Opening"
        case .noTeam: problem ?? "This phone is in no team"
        case .joining: "Waiting for the team's owner (\(awaitedOwner?.short ?? "")). Ask the owner to open the app."
        case .member: problem ?? (isConnected ? "Connected" : "No other member is connected")
        case .removed: "You were removed from the team"
        case .failed: "The team cannot be opened: \(problem ?? "")"
        }
    }

    mutating func prepend(_ page: [Event]) {
        lines = page.compactMap(Line.init) + lines
        hasOlder = page.count >= Team.pageSize
        if page.contains(where: isGap) { hasGaps = true }
        capacity += Team.pageSize
    }

    mutating func append(_ event: Event) {
        if isGap(event) { hasGaps = true }
        guard let line = Line(event) else { return }
        lines.append(line)
        if lines.count > capacity {
            lines.removeFirst()
            hasOlder = true
        }
    }
}

private func isGap(_ event: Event) -> Bool {
    switch event {
    case .missed, .lagged: true
    default: false
    }
}

extension AccessList {
    /// The owner signs the names, so a member cannot choose another member's name, as it could with a nick.
    func name(of member: NodeId) -> String { names[member] ?? member.short }
}
