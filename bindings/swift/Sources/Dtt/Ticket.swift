import DttGenerated
import Foundation

extension Ticket {
    /// Reads a ticket from a text. Upper case and spaces around it are fine.
    ///
    /// - Throws: ``DttError`` of the kind `invalidArgument`, which says what is wrong and does not show the text.
    public init(_ text: String) throws {
        self = try native { try ticketOfText(text: text) }
    }

    /// The ticket of the topic that `Node.join` joins by this name and secret.
    /// It takes some tens of milliseconds, since the secret is stretched.
    ///
    /// - Throws: ``DttError`` of the kind `invalidArgument` if the secret is empty, or the name has control characters or more than
    ///   255 bytes in UTF-8.
    public init(name: String, secret: String) async throws {
        self = try await native { try await ticketOfSecret(name: name, secret: Data(secret.utf8), cancel: $0) }
    }

    /// The ticket of the public topic with this name. A public topic has no secret, so whoever knows or guesses its name can read and
    /// publish. It takes some tens of milliseconds.
    public static func publicTopic(_ name: String) async throws -> Ticket {
        try await publicTopic(Data(name.utf8))
    }

    /// The ticket of a public topic whose name has any bytes.
    public static func publicTopic(_ name: Data) async throws -> Ticket {
        try await native { try await ticketOfPublicTopic(name: name, cancel: $0) }
    }

    /// The ticket of a new topic, which nobody can guess.
    ///
    /// - Parameter name: For people to see: at most 255 bytes in UTF-8, without control characters. It has no other
    ///   effect.
    /// - Throws: ``DttError`` of the kind `invalidArgument`.
    public static func create(name: String? = nil) throws -> Ticket {
        try native { try createTicket(name: name) }
    }

    /// The ticket of a new managed topic, which only its owner and the keys that it admits can join.
    public static func managed(owner: NodeId) throws -> Ticket {
        try native { try managedTicket(owner: owner) }
    }

    /// The name for people to see, or nil. Whoever passes the ticket on can change it, so do not trust it.
    public var name: String? { (try? ticketName(ticket: self)) ?? nil }

    /// The owner, if the topic is managed.
    public var owner: NodeId? { (try? ticketOwner(ticket: self)) ?? nil }

    /// Whether it comes from `Topic.invite`. Only the owner knows whether it can still be used.
    public var isInvitation: Bool { (try? ticketIsInvitation(ticket: self)) ?? false }
}
