import Dtt
import Foundation

/// A safe place for one secret.
public protocol Vault: Sendable {
    /// Returns nil only if nothing is stored. It throws if the secret cannot be read now, or the app would replace its key.
    func read() throws -> Data?

    func write(_ secret: Data) throws
}

/// The app's secrets. They are stored as one, so that the key and the ticket always belong together. A guest has an invitation.
struct Identity {
    let key: SecretKey
    let ticket: Ticket?

    var encoded: Data { key.bytes + Data((ticket?.text ?? "").utf8) }
}

extension Identity {
    private static let keySize = 32

    init(decoding bytes: Data) throws {
        let text = String(decoding: bytes.dropFirst(Self.keySize), as: UTF8.self)
        key = try SecretKey(bytes: bytes.prefix(Self.keySize))
        ticket = text.isEmpty ? nil : try Ticket(text)
    }
}
