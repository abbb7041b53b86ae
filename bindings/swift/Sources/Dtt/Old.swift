import DttGenerated

// Names of earlier versions, for programs that were written then. Nothing new belongs here.
//
// A pattern cannot bind the value of an old case: `case .state(let state)` is `case .stateChanged(let state)` now. A `switch`
// over all events needs a `default`, since there are more of them.

extension Node {
    /// Old: see `close()`.
    public func shutdown() async throws { try await close() }
    /// Old: see ``closeInBackground()``.
    ///
    /// It does not wait, so a log may still be locked afterward. In top-level code, as in `main.swift`, the compiler picks this overload
    /// even after `try await`. To wait, call `close()` inside an `async` function, such as the `main` of a `@main` type.
    public func close() { closeInBackground() }
}

extension Topic {
    /// Old: see `close()`.
    public func leave() async throws { try await close() }
    /// Old: see ``closeInBackground()``.
    ///
    /// It does not wait, so a log may still be locked afterward. In top-level code, as in `main.swift`, the compiler picks this overload
    /// even after `try await`. To wait, call `close()` inside an `async` function, such as the `main` of a `@main` type.
    public func close() { closeInBackground() }
}

extension Event {
    /// Old: see ``stateChanged(state:)``.
    public static func state(_ state: TopicState) -> Event { .stateChanged(state: state) }
}

/// Old: the options of either merge.
public typealias MergeOptions = BubbleMergeConfig

// The initializers had these arguments in this order.
extension TopicConfig {
    /// Old: the merges had one type, and the least number of neighbors stood beside them.
    @_disfavoredOverload
    public init(
        maxJoinPeerCount: UInt32? = nil, addressHints: AddressHints? = nil, eventCapacity: UInt32? = nil,
        dht: DhtConfig? = nil, bootstrap: BootstrapConfig? = nil, publisher: PublisherConfig? = nil,
        bubbleMerge: MergeOptions? = nil, bubbleMinNeighbors: UInt32? = nil, messageOverlapMerge: MergeOptions? = nil,
        timeouts: TimeoutConfig? = nil
    ) {
        let overlap = messageOverlapMerge.map {
            MessageOverlapMergeConfig(
                enabled: $0.enabled, initialInterval: $0.initialInterval, baseInterval: $0.baseInterval,
                maxJitter: $0.maxJitter, maxJoinPeers: $0.maxJoinPeers)
        }
        self.init(
            maxJoinPeerCount: maxJoinPeerCount, addressHints: addressHints, eventCapacity: eventCapacity, dht: dht,
            bootstrap: bootstrap, publisher: publisher, bubbleMerge: bubbleMerge, messageOverlapMerge: overlap,
            timeouts: timeouts)
        if bubbleMinNeighbors != nil { self.bubbleMinNeighbors = bubbleMinNeighbors }
    }

    /// Old: see ``BubbleMergeConfig/minNeighbors``.
    public var bubbleMinNeighbors: UInt32? {
        get { bubbleMerge?.minNeighbors }
        set {
            var merge = bubbleMerge ?? BubbleMergeConfig()
            merge.minNeighbors = newValue
            bubbleMerge = merge
        }
    }
}

extension NodeConfig {
    /// Old: see ``closeTimeout``.
    @_disfavoredOverload
    public init(
        secretKey: SecretKey? = nil, relays: Relays? = nil, addressLookups: AddressLookups? = nil,
        bindAddresses: [String]? = nil, portMapping: Bool? = nil, maxMessageSize: UInt32? = nil,
        shutdownTimeout: Duration? = nil, topics: TopicConfig? = nil
    ) {
        self.init(
            secretKey: secretKey, relays: relays, bindAddresses: bindAddresses, addressLookups: addressLookups,
            portMapping: portMapping, maxMessageSize: maxMessageSize, closeTimeout: shutdownTimeout, topics: topics)
    }

    /// Old: see ``closeTimeout``.
    public var shutdownTimeout: Duration? {
        get { closeTimeout }
        set { closeTimeout = newValue }
    }
}

extension DhtConfig {
    /// Old: another order.
    @_disfavoredOverload
    public init(
        bootstrap: [String]? = nil, port: UInt16? = nil, bindAddress: String? = nil, serverMode: Bool? = nil,
        retries: UInt32? = nil, baseRetryInterval: Duration? = nil, maxRetryJitter: Duration? = nil,
        putTimeout: Duration? = nil, getTimeout: Duration? = nil, requestTimeout: Duration? = nil
    ) {
        self.init(
            bootstrap: bootstrap, retries: retries, baseRetryInterval: baseRetryInterval, maxRetryJitter: maxRetryJitter,
            putTimeout: putTimeout, getTimeout: getTimeout, requestTimeout: requestTimeout, port: port,
            bindAddress: bindAddress, serverMode: serverMode)
    }
}
