import DttGenerated
import Foundation

/// A node has what topics need: an endpoint, the gossip layer and the DHT.
///
/// ```swift
/// let node = try await Node()
/// let topic = try await node.join("my-topic", secret: secret)
/// let events = topic.events
/// try await topic.joined()
/// try await topic.broadcast("hello")
/// for try await event in events {
///     if case .received(let message) = event { print(message.author?.short ?? "", message.text) }
/// }
/// ```
///
/// Any task or thread may call everything, and a call that waits ends when its task is cancelled. A node closes in the
/// background when the last reference to it, its topics and their queues of events is gone, and no listener or
/// request handler runs. A node keeps its topics with a log open, but no other topic. A node that only its handlers
/// keep running makes way for a new node that needs its key, its fixed port or a topic's log.
///
/// A process can end without closing its nodes. Peers then notice it within about half a minute. If the nodes are closed,
/// peers notice it at once.
public final class Node: Sendable {
    private let raw: RawNode
    let references: NodeReferences
    /// A topic with a log serves other members even if the app never uses it again, so it stays open as long as its node.
    private let topicsWithLogs = Locked<[TopicId: RawTopic]>([:])
    private let logsByDefault: Bool
    /// The node's id: its public key.
    public let id: NodeId

    /// Starts a node. It returns when the sockets are bound; the DHT client and the relay connection open in the background.
    ///
    /// - Throws: ``DttError`` of the kinds `invalidArgument` and `bind`.
    public init(_ config: NodeConfig = NodeConfig()) async throws {
        let reporting = NodeReferences.reportAbandoned()
        defer { reporting.cancel() }

        raw = try await native { try await RawNode.spawn(config: config, cancel: $0) }
        references = NodeReferences(raw.appReference())
        id = raw.id()
        logsByDefault = config.topics?.log?.path != nil
    }

    /// Whether the node has been closed.
    public var isClosed: Bool { raw.isClosed() }

    /// Whether the node is suspended: ``suspend()``.
    public var isSuspended: Bool { raw.isSuspended() }

    /// Whether the node is paused or suspended.
    public var isPaused: Bool { raw.isPaused() }

    /// The node's id with the addresses at which it can be reached, as far as it knows them now.
    ///
    /// - Throws: ``DttError`` of the kind `closed`.
    public func address() throws -> NodeAddress {
        try native { try raw.address() }
    }

    /// Joins a topic by its name and a secret that its members share, both as UTF-8.
    ///
    /// It returns once the topic is open, and the node looks for other members in the background. With a `timeout`, it
    /// also waits for a first neighbor, and gives the topic up if none comes, as may happen to a topic's first member.
    /// Next, call ``Topic/events`` to receive, `broadcast(_:)` to publish, or ``Topic/joined(within:)`` to wait for a
    /// neighbor.
    ///
    /// Without the secret, nobody can find the topic or take part, unless the option `protocol` selects version 1. A
    /// wrong secret is no error: the node just finds nobody. Stretching the secret takes some tens of milliseconds,
    /// which joining by a ticket avoids. Version 2 refuses an empty secret: see `Ticket.publicTopic`.
    ///
    /// Joining an open topic again, with the same secret and rotation, gives another handle to it, with the options of
    /// the first call. Closing one handle closes them all.
    ///
    /// - Parameters:
    ///   - name: The topic's name.
    ///   - secret: What its members share.
    ///   - timeout: How long to wait for a first neighbor. Without it, the call does not wait.
    ///   - config: Options of this topic. Those that are not set have the node's values.
    ///   - rotation: A secret rotation of your own, which all members must use.
    ///   - nick: See ``Topic/setNick(_:)``.
    ///   - status: See ``Topic/setStatus(_:)``.
    ///   - cancelAbandoned: See ``Topic/onRequest(cancelAbandoned:_:)``.
    ///   - onRequest: Answers requests once the join has succeeded.
    /// - Throws: ``DttError``:
    ///   - `invalidArgument`: an option is invalid, the topic is open with another rotation, or the log cannot be
    ///     opened, as when another process has it (`isLogLocked`).
    ///   - `timeout`: no neighbor came within the timeout.
    ///   - `system`: no thread can be started, or the stored access list of a managed topic is unusable.
    ///   - `closed`: the node is closed.
    public func join(
        _ name: String,
        secret: String,
        timeout: Duration? = nil,
        config: TopicConfig? = nil,
        rotation: (any SecretRotation)? = nil,
        nick: String? = nil,
        status: Data? = nil,
        cancelAbandoned: Bool = false,
        onRequest: (@Sendable (Request) async throws -> Data)? = nil
    ) async throws -> Topic {
        try await join(
            Data(name.utf8), secret: Data(secret.utf8), timeout: timeout, config: config, rotation: rotation, nick: nick, status: status,
            cancelAbandoned: cancelAbandoned, onRequest: onRequest)
    }

    /// Joins a topic by a name and a secret of any bytes.
    public func join(
        _ name: Data,
        secret: Data,
        timeout: Duration? = nil,
        config: TopicConfig? = nil,
        rotation: (any SecretRotation)? = nil,
        nick: String? = nil,
        status: Data? = nil,
        cancelAbandoned: Bool = false,
        onRequest: (@Sendable (Request) async throws -> Data)? = nil
    ) async throws -> Topic {
        let topic = try await open(timeout, config, rotation, nick, status) { [raw] options, cancel in
            try await raw.join(name: name, secret: secret, options: options, cancel: cancel)
        }
        if let onRequest { try topic.onRequest(cancelAbandoned: cancelAbandoned, onRequest) }
        return topic
    }

    /// Joins a version 2 topic by a ticket, whatever the option `protocol` says. The topic dials the nodes in the ticket
    /// at once, and also looks in the DHT. Otherwise like `join` by name.
    ///
    /// With an invitation, the call waits until the owner has admitted this node. It fails with `refused` if the
    /// invitation is not valid or the node was removed, and with `notAMember` if the owner cannot be reached. Such a
    /// join needs a log or the option `state_dir`.
    ///
    /// For a managed topic, `access` names further sources of the access list: a shared folder, or a member that restores a lost list.
    public func join(
        _ ticket: Ticket,
        access: AccessSources? = nil,
        timeout: Duration? = nil,
        config: TopicConfig? = nil,
        rotation: (any SecretRotation)? = nil,
        nick: String? = nil,
        status: Data? = nil,
        cancelAbandoned: Bool = false,
        onRequest: (@Sendable (Request) async throws -> Data)? = nil
    ) async throws -> Topic {
        let topic = try await open(timeout, config, rotation, nick, status) { [raw] options, cancel in
            var options = options
            options.access = access
            return try await raw.joinTicket(ticket: ticket, options: options, cancel: cancel)
        }
        if let onRequest { try topic.onRequest(cancelAbandoned: cancelAbandoned, onRequest) }
        return topic
    }

    /// Joins a topic of protocol version 1 by its id, whatever the option `protocol` says.
    public func join(
        topicId: TopicId,
        secret: Data,
        timeout: Duration? = nil,
        config: TopicConfig? = nil,
        rotation: (any SecretRotation)? = nil
    ) async throws -> Topic {
        try await open(timeout, config, rotation, nil, nil) { [raw] options, cancel in
            try await raw.joinId(topic: topicId, secret: secret, options: options, cancel: cancel)
        }
    }

    private func open(
        _ timeout: Duration?, _ config: TopicConfig?, _ rotation: (any SecretRotation)?, _ nick: String?, _ status: Data?,
        _ join: @Sendable (RawJoinOptions, RawCancel) async throws -> RawTopic
    ) async throws -> Topic {
        let reporting = NodeReferences.reportAbandoned()
        defer { reporting.cancel() }

        let topic = try await native {
            // A rotation keeps its address as long as a topic uses it.
            let number = rotation.map { UInt64(UInt(bitPattern: ObjectIdentifier($0))) }
            let options = RawJoinOptions(
                timeout: timeout, config: config, rotation: rotation.map(GuardedRotation.init), rotationNumber: number ?? 0,
                nick: nick, status: status)
            return try await join(options, $0)
        }
        let hasLog = logsByDefault || config?.log?.path != nil
        if hasLog { topicsWithLogs.update { $0[topic.id()] = topic } }
        return Topic(topic, of: self)
    }

    /// Releases a topic that is being closed.
    func forget(_ topic: RawTopic) {
        let id = topic.id()
        topicsWithLogs.update { topics in
            if topics[id] === topic { topics[id] = nil }
        }
    }

    /// How the node reaches a peer now, such as a neighbor. Nil if it has no connection to it.
    public func path(to peer: NodeId) throws -> PeerPath? {
        try native { try raw.path(peer: peer) }
    }

    /// The node's statistics.
    public func stats() async throws -> NodeStats {
        try await native { [raw] in try await raw.stats(cancel: $0) }
    }

    /// Tells the node that the network may have changed. Most systems notice by themselves.
    public func networkChanged() async throws {
        try await native { [raw] in try await raw.networkChanged(cancel: $0) }
    }

    /// Pauses the node. Its topics look nothing up, publish nothing and
    /// dial nobody by themselves until ``resume()``. Neighbors stay as long as the system lets packets through.
    /// Cancelling the task does not stop this.
    public func pause() async throws {
        try await native { [raw] in try await raw.pause(cancel: $0) }
    }

    /// Suspends the node, for an application that goes to the background. Until ``resume()`` it has no socket, sets no timer and locks
    /// no file. Topics and their events stay valid. Broadcasts and requests wait for it to resume, or time out. Cancelling the task does
    /// not stop this.
    public func suspend() async throws {
        try await native { [raw] in try await raw.suspend(cancel: $0) }
    }

    /// Sends what is pending and fetches what is missing, on all topics. A topic without another member is never done. A paused or
    /// suspended node is active meanwhile, and is paused or suspended again before the call returns.
    ///
    /// - Returns: True when that is done. It is false only if calling again can help: after the limit, after a pause, or if the
    ///   only keeper has gone away meanwhile. ``syncReport(within:)`` has the details.
    /// - Throws: ``RequestError`` or ``DttError``:
    ///   - `lost`: a message or a value of this node may be lost. Only one call reports that, so publish the data again.
    ///   - `refused`: a table of values is full, on this node or on all responding members.
    ///   - `system`: a log cannot be written.
    ///   - `closed`: the node or one of its topics is closed.
    @discardableResult
    public func sync(within limit: Duration) async throws -> Bool {
        try await native { [raw] in try await raw.sync(limit: limit, cancel: $0) }
    }

    /// Sends what is pending and fetches what is missing, on all topics, and reports the outcome.
    ///
    /// It returns with the outcome "complete" once the node has caught up with the responding members, and its new
    /// messages and values are confirmed. That covers the broadcasts and writes that were begun before the call.
    /// Otherwise it ends after `limit`, or earlier if it cannot finish. A topic without another member is never
    /// complete.
    ///
    /// Call it again after "timed_out", "interrupted" or "keeper_lost". Do not repeat it blindly: only one call reports
    /// "messages_lost", and the next can be complete without those messages. The other outcomes are "table_full",
    /// "values_unconfirmed", "topic_closed" and "log_failed", and later versions may add more.
    ///
    /// A member that has a message only in memory can complete the call too. `keeperAnswered` says whether a keeper has
    /// answered on every topic, and is true even if that keeper has declined the message. So delete your own copy only
    /// after the topic's `confirm` has succeeded for one or more stores, or after a complete call with
    /// `delivery.keepers` set to keepers other than this node.
    /// That call covers only the messages published since the last call that was complete or reported a loss. It
    /// covers messages of earlier runs only if the node has an intact log.
    ///
    /// A paused or suspended node is active meanwhile, and is paused or suspended again within the time limit. The call
    /// reserves the last 0.5 s for that.
    ///
    /// - Throws: ``DttError``:
    ///   - `closed`: the node is closed. An incomplete outcome is no error.
    public func syncReport(within limit: Duration) async throws -> SyncReport {
        try await native { [raw] in try await raw.syncReport(limit: limit, cancel: $0) }
    }

    /// The sync of a hidden app. It leaves the report of a loss to the program's next sync.
    func syncUnattended(within limit: Duration) async throws {
        try await native { [raw] in try await raw.syncUnattended(limit: limit, cancel: $0) }
    }

    /// Ends a pause or a suspension: topics without neighbors look for one at once, and records are published again. Cancelling the
    /// task does not stop this.
    public func resume() async throws {
        try await native { [raw] in try await raw.resume(cancel: $0) }
    }

    /// Closes all topics as ``Topic/close()`` does, tells the peers, and closes all connections. So the call first waits until a member
    /// has acknowledged the newest message and write of each topic without a log. It may be called twice.
    ///
    /// Canceling the task ends the wait for an acknowledgment, and the rest of closing goes on. A new node that needs this node's key,
    /// port or folder ends that wait too.
    ///
    /// - Throws: ``DttError`` of the kinds `timeout` and `system`, as ``Topic/close()`` does. The node is closed all the same.
    public func close() async throws {
        try await native { [raw] in try await raw.close(cancel: $0) }
    }

    /// Begins `close()` and returns at once. A process that exits waits until closing has ended. A failure goes to the log, or to
    /// standard error while the log is off.
    public func closeInBackground() {
        raw.beginClose()
    }
}

/// Shows only the type of an undeclared error: its text may contain anything, even the seed.
private final class GuardedRotation: SecretRotation {
    private let rotation: any SecretRotation

    init(_ rotation: any SecretRotation) {
        self.rotation = rotation
    }

    func derive(topic: TopicId, unixMinute: UInt64, secretHash: Data) throws -> Data {
        do {
            return try rotation.derive(topic: topic, unixMinute: unixMinute, secretHash: secretHash)
        } catch let declared as RotationError {
            throw declared
        } catch {
            throw RotationError.Failed(reason: "it threw \(String(reflecting: type(of: error)))")
        }
    }
}
