import DttGenerated

extension NodeConfig {
    /// Returns these options with some changed by a text: `key=value` with commas between them.
    ///
    /// A part without a key and `=` belongs to the list before it, as in
    /// `"dht.bootstrap=192.0.2.1:6881,192.0.2.2:6881,relays=disabled"`. docs/options.md has the keys. The library
    /// itself does not read `DTT_CONFIG`. The examples pass it on.
    ///
    /// - Throws: ``DttError`` of the kind `invalidArgument`, which names the key, the value and the limits.
    public func withOptions(_ text: String) throws -> NodeConfig {
        try native { try rawNodeConfigWithOptions(config: self, text: text) }
    }
}

extension TopicConfig {
    /// Returns these options with some changed by a text: `key=value` with commas between them, as in `"delivery.history=20,log.keep=1h"`.
    ///
    /// - Throws: ``DttError`` of the kind `invalidArgument`, also for an option that only a node has.
    public func withOptions(_ text: String) throws -> TopicConfig {
        let changed = try NodeConfig(topics: self).withOptions(text)
        for case (let name?, let value) in Mirror(reflecting: changed).children where name != "topics" {
            // Every option is an `Optional`, whose mirror has a child unless it is nil.
            if Mirror(reflecting: value).children.isEmpty { continue }
            throw DttError(kind: .invalidArgument, message: "\(name): it is an option of a node, so set it in NodeConfig")
        }
        return changed.topics ?? TopicConfig()
    }
}
