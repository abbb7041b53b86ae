import Dtt
import Foundation

/// A member of one topic, which keeps its identity and the messages in a folder.
public final class Chat: Sendable {
    public let node: Node
    public let topic: Topic

    public init(folder: URL, config: NodeConfig = NodeConfig(), name: String, secret: String) async throws {
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        #if canImport(Darwin)
            // A backup would give a second phone the same key.
            var excluded = folder, values = URLResourceValues()
            values.isExcludedFromBackup = true
            try excluded.setResourceValues(values)
        #endif
        let key = folder.appendingPathComponent("key")
        if !FileManager.default.fileExists(atPath: key.path) { try SecretKey.generate().bytes.write(to: key, options: .atomic) }
        var config = config
        config.secretKey = try SecretKey(bytes: Data(contentsOf: key))
        config.stateDir = folder.appendingPathComponent("state").path
        node = try await Node(config)
        let log = LogConfig(path: folder.appendingPathComponent("chat.log").path)
        topic = try await node.join(name, secret: secret, config: TopicConfig(log: log))
    }

    /// For a background refresh: fetches what was said while the app was suspended. True means that nothing is missing.
    public func refresh(within limit: Duration = .seconds(20)) async throws -> Bool {
        let deadline = ContinuousClock.now + limit
        if try await node.sync(within: limit) { return true }
        // After a launch in the background, `followLifecycle` suspends the node once, which ends a sync early. So the rest of the time is
        // used for fetching. The answer stays false, since `sync` reports a message that nobody takes only once.
        let left = ContinuousClock.now.duration(to: deadline)
        if left > .zero { _ = try await node.sync(within: left) }
        return false
    }

    /// The last 100 messages and then each new one, this member's too.
    public func lines() throws -> AsyncThrowingCompactMapSequence<Events, String> {
        try topic.events(after: topic.cursor(beforeLast: 100)).compactMap { event throws in
            guard case .received(let message) = event else { return nil }
            return "\(message.author?.short ?? "somebody"): \(message.text)"
        }
    }
}
