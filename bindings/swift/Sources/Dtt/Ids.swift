import DttGenerated
import Foundation

extension NodeId {
    /// Makes an id of its 32 bytes, which must be a valid Ed25519 public key.
    public init(bytes: Data) throws {
        self = try native { try nodeIdOfBytes(bytes: bytes) }
    }

    /// The id of the node with this secret key.
    public init(secretKey: SecretKey) throws {
        self = try native { try nodeIdOfSecretKey(key: secretKey) }
    }

    /// The 32 bytes of the id.
    public func bytes() throws -> Data {
        try native { try nodeIdBytes(id: self) }
    }

    /// The first ten digits, for logs and lists.
    public var short: String { String(hex.prefix(10)) }
}

extension SecretKey {
    /// Makes a key of its 32 bytes.
    ///
    /// - Throws: ``DttError`` of the kind `invalidArgument`.
    public init(bytes: Data) throws {
        self = try native { try secretKeyOfBytes(bytes: bytes) }
    }

    /// A new key: 32 random bytes.
    public static func generate() -> SecretKey {
        generateSecretKey()
    }
}

extension TopicId {
    /// The id of the topic of protocol version 1 with this name. The id of a version 2 topic follows from its secret:
    /// ``Topic/id``.
    public init(name: String) {
        self.init(name: Data(name.utf8))
    }

    /// The id of the topic of protocol version 1 with this name, which may have any bytes.
    public init(name: Data) {
        self = topicIdOfName(name: name)
    }

    /// Makes an id of its 32 bytes.
    public init(bytes: Data) throws {
        self = try native { try topicIdOfBytes(bytes: bytes) }
    }

    /// The 32 bytes of the id.
    public func bytes() throws -> Data {
        try native { try topicIdBytes(id: self) }
    }

    /// Where the DHT has the records of a topic of protocol version 1 for one minute (unix time / 60).
    public func slot(minute: UInt64 = DttLibrary.unixMinute) throws -> TopicSlot {
        try native { try topicSlot(topic: self, unixMinute: minute) }
    }
}

extension Value {
    /// The value as text; nil if the key was deleted.
    public var text: String? { content.map { String(decoding: $0, as: UTF8.self) } }
}

extension Message {
    /// The message as text.
    public var text: String { String(decoding: content, as: UTF8.self) }
}
