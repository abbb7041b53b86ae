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
