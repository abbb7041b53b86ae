import DttGenerated
import Foundation

/// A topic that has been joined.
///
/// Protocol version 1 promises neither delivery nor order: a message without a neighbor goes nowhere, and an identical
/// payload within about 90 s is dropped. It has no message ids, logs, values, requests, presence or tickets, and their
/// calls fail with `invalidArgument`. For ``Node/syncReport(within:)``, such a topic is complete when it has a
/// neighbor.
public final class Topic: Sendable {
    private let raw: RawTopic
    /// An open topic keeps the native node running, so it also keeps the object that `followLifecycle` refers to weakly. For the same
    /// reason, whatever keeps the native topic open refers to this `Topic`. It is nil once the topic is closed.
    private let node: Locked<Locked<Node>?> = Locked(nil)
    private var references: NodeReferences? { node.value?.value.references }
    /// The topic's id. On a version 2 topic it follows from the secret, and nobody can get in with it.
    public let id: TopicId
    /// The version of the protocol that the topic speaks: `v2` by default.
    public let `protocol`: ProtocolVersion
    /// The most bytes that `broadcast(_:)` takes: `maxPayload` of ``DeliveryConfig``, which is 1,048,576 by
    /// default. On a topic of protocol version 1 it is what one gossip message carries, 4,057 by default.
    public let maxMessageSize: Int

    init(_ raw: RawTopic, of node: Node) {
        self.raw = raw
        id = raw.id()
        self.protocol = raw.protocol()
        maxMessageSize = Int(raw.maxMessageSize())

        let sharedNode = node.references.add(self, of: node)
        self.node.update { $0 = sharedNode }
    }

    deinit {
        references?.remove(ObjectIdentifier(self))
    }

    /// The state of the topic; nil when it is closed.
    public var state: TopicState? { raw.state() }

    /// Whether there is a neighbor now.
    public var isJoined: Bool { state == .joined }

    /// The direct neighbors now.
    public var neighbors: Set<NodeId> { Set(raw.neighbors()) }

    /// The topic's statistics, or those at the time when it was closed.
    public var stats: TopicStats { raw.stats() }

    /// Creates a subscriber with its own event queue. Each use of this property creates another one.
    ///
    /// It returns at once, and cannot fail. Iterate the result. Until it is closed or released, it keeps the topic and
    /// its node open. When the topic closes, the queue ends after the events in it. On a closed topic, it has ended
    /// already.
    ///
    /// The first subscriber of a handle gets the events since the join, with at most the last 4 MiB of messages. Each
    /// further one begins with the present state and neighbors. This node's own broadcasts do not come back.
    ///
    /// A subscriber that falls behind by more than `eventCapacity` events loses the oldest ones, and gets `lagged`.
    ///
    /// With a log, the topic's first subscriber resumes where the last run has stopped, and gets the messages since then with the flag
    /// `replayed`. An event counts as handled when the program asks for the next one, so the last message may come again.
    ///
    /// With the option `log.reader`, each subscriber is instead like one of ``events(after:)``, and begins after the
    /// cursor of the last ``commit(_:)``.
    public var events: Events { Events(try? raw.subscribe(), of: self) }

    /// Creates a subscriber that reads the topic's log after a cursor, and then follows new messages.
    ///
    /// It returns at once. Pass the `cursor` of the last message that the program has handled, or 0 for the whole log.
    ///
    /// Each message comes once, and an author's messages come in order. They include this node's own, and those
    /// published while it was away, if a member still holds them. `historyEnd` says that the node has caught up, and
    /// never comes while it is alone. Messages that the log has trimmed unread are reported as `missed` or `lagged`. A
    /// cursor that the log does not know gives `lagged`, and then the whole log.
    ///
    /// Save the cursor after handling each message. A program that ends in between gets that message again. To stop at
    /// the end of the log, use ``stored(after:)``.
    ///
    /// - Throws: ``DttError``:
    ///   - `invalidArgument`: the topic has no log (`log.path`).
    ///   - `closed`: the topic is closed.
    public func events(after cursor: UInt64) throws -> Events {
        Events(try native { try raw.subscribeAfter(cursor: cursor) }, of: self)
    }

    /// Like ``events(after:)``, but the iteration ends behind what the log has now. It waits for no other member. Its events are
    /// `received`, `missed`, and `lagged` if the cursor is not one of this log or a part of the log cannot be read.
    public func stored(after cursor: UInt64) throws -> Events {
        Events(try native { try raw.storedAfter(cursor: cursor) }, of: self)
    }

    /// A page of the topic's log: its last `count` entries before a cursor, the oldest first. nil gives the last page. The cursor of a
    /// page's first message gives the page before it, which has no message at the beginning of the log. Otherwise like
    /// ``stored(after:)``.
    public func stored(before cursor: UInt64?, count: UInt64 = 100) async throws -> [Event] {
        let entries = try queue(before: cursor, count: count)
        defer { entries.close() }
        var page: [Event] = []
        for try await entry in entries {
            page.append(entry)
        }
        // Cancellation ends the iteration early.
        try Task.checkCancellation()
        return page
    }

    private func queue(before cursor: UInt64?, count: UInt64) throws -> Events {
        Events(try native { try raw.storedBefore(cursor: cursor, count: count) }, of: self)
    }

    /// Saves a cursor in the log, as the position of the reader that the option `log.reader` names.
    ///
    /// It returns when the position is on disk. Call it with a message's `cursor` after handling that message. Each later
    /// subscriber begins after the position, also after a crash or a loss of power. A commit covers all earlier messages,
    /// so a fast reader can commit once for many.
    ///
    /// A lower cursor rewinds later subscribers, and 0 rewinds them to the start of the log. nil saves nothing: a message
    /// to the neighbors has no cursor. Commits are saved in the order in which they begin, which separate tasks do not
    /// guarantee. While the node is suspended, the call waits until the node resumes, or until the subscriber, the topic or the node closes.
    ///
    /// - Throws: ``DttError``:
    ///   - `invalidArgument`: the topic has no `log.reader`, or the cursor is not one of this log.
    ///   - `system`: the log cannot be written, as on a full disk.
    ///   - `closed`: the topic is closed, or closing has ended the wait.
    public func commit(_ cursor: UInt64?) async throws {
        try await native { [raw] in try await raw.commit(cursor: cursor, cancel: $0) }
    }

    /// Publishes a file as a run of messages, with a note of up to 1,024 bytes, such as its name. Readers pass those
    /// messages to `savePiece`.
    ///
    /// It returns once the whole file is flushed to this node's log, which works offline. While members are connected, it
    /// goes at their pace. `unconfirmed` shows the progress. Afterward, the node's `sync` waits until a keeper has the file.
    ///
    /// After a kill or a cancellation, call it again with the same file and note. If the node has kept its id, the call
    /// continues behind the last piece in the log.
    ///
    /// - Throws: ``DttError``:
    ///   - `invalidArgument`: the topic has no log, the file cannot be opened or changes while it is read, or the note is
    ///     too long.
    ///   - `system`: `log.size` is too small for the file, on this node or on every connected keeper, or the disk has failed.
    ///   - `refused`: the topic is managed, and this node may not write.
    ///   - `closed`: the topic is closed.
    public func sendFile(_ path: String, note: Data = Data()) async throws {
        try await native { [raw] in try await raw.sendFile(path: path, note: note, cancel: $0) }
    }

    /// This node's messages and files that no keeper has stored yet: at most `limit`, the oldest first.
    ///
    /// It asks no other member, so it works offline. With a log, it includes earlier runs. A row also leaves the list when
    /// this node's own log trims it, so an empty list is no proof of delivery. For that, call the node's `sync`.
    public func unconfirmed(limit: Int = 100) async throws -> [Upload] {
        try await native { [raw] in try await raw.unconfirmed(limit: Int64(limit), cancel: $0) }
    }

    /// Saves a received piece of a file in a folder, and tells how far that file has come. The result is nil if the message
    /// is no piece.
    ///
    /// It returns when the piece is on disk. Pieces may come in any order, and more than once. With the last piece, the file
    /// is verified, and the result has its `path`. The folder is made if need be, and only one process may save into it.
    ///
    /// - Throws: ``DttError``:
    ///   - `invalidArgument`: the topic has no log.
    ///   - `system`: the folder cannot be written, as on a full disk. The call can be repeated.
    ///   - `closed`: the topic is closed.
    public func savePiece(_ message: Message, folder: String) async throws -> SavedFile? {
        try await native { [raw] in try await raw.savePiece(message: message, folder: folder, cancel: $0) }
    }

    /// Waits until all that is in the topic's log survives a loss of power.
    ///
    /// - Throws: ``DttError`` of the kinds `system` if the disk does not take it, `closed`, and `invalidArgument` if the topic has no log.
    public func flush() async throws {
        try await native { [raw] in try await raw.flush(cancel: $0) }
    }

    /// Writes a consistent copy of the log's file while the topic runs. The copy is a closed log, and replaces the file at `path`.
    ///
    /// - Throws: ``DttError`` of the kinds `system` if the copy cannot be written, `closed`, and `invalidArgument` if the topic has no log
    ///   or `path` is a log in use.
    public func backup(to path: String) async throws {
        try await native { [raw] in try await raw.backup(path: path, cancel: $0) }
    }

    /// Closes the topic, and deletes its messages and its values from the log's file. Other topics in the file stay, and so does what other
    /// members have: a later join fetches it again.
    ///
    /// - Throws: ``DttError`` of the kinds `system` if the disk fails, `closed`, and `invalidArgument` if the topic has no log.
    public func deleteLog() async throws {
        try await native { [raw] in try await raw.deleteLog(cancel: $0) }
        try await close()
    }

    /// The cursor that precedes the last `count` messages of the topic's log, for ``events(after:)``.
    public func cursor(beforeLast count: UInt64) throws -> UInt64 {
        try native { try raw.cursorBefore(count: count) }
    }

    /// Waits until there is a neighbor, but no longer than the limit if there is one. After that, the topic goes on
    /// looking.
    ///
    /// - Throws: ``DttError`` of the kinds `timeout` (its message says how far joining came) and `closed`.
    public func joined(within limit: Duration? = nil) async throws {
        try await native { [raw] in try await raw.joined(limit: limit, cancel: $0) }
    }

    /// Publishes a message to all other members.
    ///
    /// It returns once the message is queued and, with a log, stored. It waits while the neighbors or the disk cannot
    /// keep up. To learn that the message has arrived, publish it with ``post(_:)`` instead, and call
    /// ``confirm(_:stores:within:)``.
    ///
    /// It also succeeds without a neighbor. Other members can fetch the message later, as long as a responding member
    /// holds it. One that joins afterward gets it if it reads its log from a cursor, asks for a history, or joins
    /// within `delivery.recent` (3 s).
    ///
    /// Subscribers get an author's messages once and in order. A stored message survives a crash of the process, and
    /// after ``flush()`` a loss of power. Without a log, closing the topic waits until a member has the newest message.
    ///
    /// - Throws: ``DttError``:
    ///   - `tooLarge`: the content exceeds ``maxMessageSize``.
    ///   - `timeout`: the message was not queued within `timeouts.broadcastTimeout` (5 s). The neighbors or the disk
    ///     are too slow, or the node is suspended.
    ///   - `system`: the log cannot be written, or unconfirmed messages fill it. Nothing was sent.
    ///   - `closed`: the topic is closed.
    ///
    ///   Or ``RequestError``:
    ///   - `refused`: the topic is managed, and this node may not write.
    public func broadcast(_ content: Data) async throws {
        try await native { [raw] in try await raw.broadcast(content: content, cancel: $0) }
    }

    /// Like `broadcast(_:)`, and returns the message's id. Throws `invalidArgument` on a topic of protocol version 1.
    public func post(_ content: Data) async throws -> MessageId {
        try await native { [raw] in try await raw.post(content: content, cancel: $0) }
    }

    /// Waits until other members have a message that this node has published. ``post(_:)`` gives its id.
    ///
    /// The argument `stores` counts keepers, which are other members with a log. The call returns once that many are
    /// connected and have stored the message. For 1, an earlier confirmation suffices while no keeper is connected or
    /// being dialed. If the topic may have no keeper, pass 0: the call then waits for one keeper or, if no responding
    /// keeper would accept the message, for a member without a log to deliver it. By default, such a member gets no
    /// message from more than 3 s before its join. Leaves confirm nothing.
    /// Such a member counts only if a subscriber has got the message, and never if the ticket marks a keeper.
    ///
    /// To wait for all of this node's new messages, use ``Node/syncReport(within:)``.
    ///
    /// - Throws: ``DttError``:
    ///   - `timeout`: too few confirmations came within `limit`. The message may still arrive, and the call can be
    ///     repeated. The error names each keeper that has declined the message, and why.
    ///   - `invalidArgument`: `stores` exceeds 8, or this node has not published the message.
    ///   - `closed`: the topic is closed.
    public func confirm(_ message: MessageId, stores: Int = 1, within limit: Duration = .seconds(30)) async throws {
        try await native { [raw] in try await raw.confirm(message: message, stores: Int64(stores), limit: limit, cancel: $0) }
    }

    /// The members that have a message, or whose programs were told of it, as far as they answer within some seconds.
    ///
    /// - Throws: ``DttError`` of the kinds `closed`, and `invalidArgument` on a topic of protocol version 1.
    public func holders(of message: MessageId) async throws -> [Member] {
        try await native { [raw] in try await raw.holders(message: message, cancel: $0) }
    }

    /// Sends a text to the whole swarm, as UTF-8.
    public func broadcast(_ text: String) async throws {
        try await broadcast(Data(text.utf8))
    }

    /// Sends a message to the direct neighbors only. It has to fit into one gossip message: 3,935 bytes by default, and
    /// 4,057 on a topic of protocol version 1. Otherwise like `broadcast(_:)`.
    public func broadcastNeighbors(_ content: Data) async throws {
        try await native { [raw] in try await raw.broadcastNeighbors(content: content, cancel: $0) }
    }

    /// Sends a request to one member, and waits for its response. Nobody else can read either.
    ///
    /// The member answers with a handler (``onRequest(cancelAbandoned:_:)``), and need not be a neighbor. If any member
    /// with a handler will do, use `requestAny`.
    ///
    /// A request is sent at most once. After `timeout`, `lost` or `closed`, the handler may have acted. After
    /// `notAMember`, `unsupported` or `busy`, it has not.
    ///
    /// - Throws: ``DttError``:
    ///   - `timeout`: no response came within `limit`.
    ///   - `tooLarge`: the request, or the response of a member with a higher limit, exceeds ``maxMessageSize``.
    ///   - `invalidArgument`: the id is invalid, or is this node's own.
    ///   - `closed`: the topic is closed, or closes meanwhile.
    ///
    ///   Or ``RequestError``:
    ///   - `refused`: the handler has refused or failed, or the request or response exceeds the member's limit.
    ///   - `notAMember`: the member has left, or cannot be reached.
    ///   - `unsupported`: the member has no handler, or is closing the topic.
    ///   - `busy`: the handler has declined, or too many requests are open.
    ///   - `lost`: the connection or the member's topic closed before the response.
    public func request(_ member: NodeId, _ content: Data, within limit: Duration = .seconds(30)) async throws -> Data {
        try await native { [raw] in try await raw.request(member: member, content: content, limit: limit, cancel: $0) }
    }

    /// Asks with a text, as UTF-8.
    public func request(_ member: NodeId, _ text: String, within limit: Duration = .seconds(30)) async throws -> Data {
        try await request(member, Data(text.utf8), within: limit)
    }

    /// Like `request`, to any other member that has a handler. Calls are spread over the members, and at most one handler acts on each:
    /// a call moves on only from a member that is busy (see ``HandlerBusyError``), has no handler or cannot be reached.
    ///
    /// It waits for a member that accepts the request. If the limit ends during that wait, no handler has acted, and the failure is
    /// `busy`, `notAMember` or `unsupported`.
    ///
    /// With `nick`, only members with that nick are asked; any member can take any nick. `wait` limits the search for a member separately:
    /// each member that is asked then gets the whole limit.
    public func requestAny(
        _ content: Data, within limit: Duration = .seconds(30), nick: String? = nil, wait: Duration? = nil
    ) async throws -> MemberResponse {
        try await native { [raw] in
            let response = try await raw.requestAny(content: content, limit: limit, nick: nick, wait: wait, cancel: $0)
            return MemberResponse(member: response.member, content: response.content)
        }
    }

    /// Asks any member with a text, as UTF-8.
    public func requestAny(
        _ text: String, within limit: Duration = .seconds(30), nick: String? = nil, wait: Duration? = nil
    ) async throws -> MemberResponse {
        try await requestAny(Data(text.utf8), within: limit, nick: nick, wait: wait)
    }

    /// Answers the requests of other members with a function, from now on. Each request has a task of its own, so a slow answer holds
    /// up no other. To refuse with a text, the function throws `RequestError(failure: .refused, message: text)`. Any other error gives
    /// the member `refused` too, but goes only to this node's log, or to standard error while that is off.
    ///
    /// Another call replaces this function. After ``Answering/stop()``, members that ask get `unsupported`. At most 64 requests of one
    /// member and 512 in all are open at once, and at most 256 and 1,024 calls run, abandoned or not. A member that asks for more gets
    /// `busy`.
    ///
    /// The function keeps the topic and its node open, until it is stopped or one of them is closed.
    ///
    /// With `cancelAbandoned`, the function's task is canceled when nobody waits for its answer anymore: the member has timed out,
    /// canceled or gone, or the topic is closed. Otherwise it runs to its end.
    ///
    /// - Throws: ``DttError`` of the kinds `closed`, and `invalidArgument` on a topic of protocol version 1.
    @discardableResult
    public func onRequest(
        cancelAbandoned: Bool = false, _ answer: @escaping @Sendable (Request) async throws -> Data
    ) throws -> Answering {
        Answering(try native { try raw.requests() }, of: references?.forHandler(of: self), cancelAbandoned, answer)
    }

    /// The members that are there now, neighbors or not, without this node. The first call takes 2 s at most.
    ///
    /// - Throws: ``DttError`` of the kinds `closed`, and `invalidArgument` on a topic of protocol version 1.
    public func members() async throws -> [Member] {
        try await native { [raw] in try await raw.members(cancel: $0) }
    }

    /// Who comes, changes and goes. Each use of this property begins with those who are there, and ends when the topic is closed. Who
    /// leaves is told at once, and who is killed or cut off within 15 s. It keeps the topic open as long as it is read.
    ///
    /// The iteration throws ``DttError`` of the kinds `closed`, and `invalidArgument` on a topic of protocol version 1.
    public var memberChanges: AsyncThrowingStream<MemberChange, any Error> {
        AsyncThrowingStream { [raw] stream in
            let reading = Task.detached {
                defer { withExtendedLifetime(self) {} }
                do {
                    let changes = try await native { try await raw.memberChanges(cancel: $0) }
                    while let change = try await native({ try await changes.next(cancel: $0) }) { stream.yield(change) }
                    stream.finish()
                } catch {
                    stream.finish(throwing: error)
                }
            }
            stream.onTermination = { _ in reading.cancel() }
        }
    }

    /// Sets a key's retained value, which replaces the earlier one on every member.
    ///
    /// It returns once the write is in this node's table. With a log, that works offline unless the node is suspended,
    /// and the write survives a crash of the process. Without a log, the first write waits until the node has caught up
    /// with another member. With `stores`, the call also waits for keepers, as ``confirm(_:stores:within:)`` does.
    /// Members read the value with ``watch(_:)`` or ``values(_:within:)``.
    ///
    /// A key has 1 to 255 bytes of UTF-8 without NUL, `+` or `#`, and a slash separates its levels. A write wins over
    /// every value of its key that this node has seen. Of concurrent writes, the same one wins everywhere: the later,
    /// if the writers' clocks are right.
    ///
    /// - Throws: ``DttError``:
    ///   - `invalidArgument`: the key is invalid, or `stores` exceeds 8.
    ///   - `tooLarge`: the content exceeds 64 KiB.
    ///   - `timeout`: `limit` has passed. `isWritten` says whether the write has happened.
    ///   - `system`: the log cannot be written, as on a full disk.
    ///   - `closed`: the topic is closed.
    ///
    ///   Or ``RequestError``:
    ///   - `refused`: the table would exceed `values.size`, or the topic is managed and this node may not write.
    public func set(_ key: String, _ content: Data, stores: Int? = nil, within limit: Duration = .seconds(30)) async throws {
        try await write(key, content, stores.map { Int64($0) }, limit)
    }

    /// Sets a text, as UTF-8.
    public func set(_ key: String, _ text: String, stores: Int? = nil, within limit: Duration = .seconds(30)) async throws {
        try await set(key, Data(text.utf8), stores: stores, within: limit)
    }

    /// Deletes a key's value on every member. It is a write like `set`.
    public func delete(_ key: String, stores: Int? = nil, within limit: Duration = .seconds(30)) async throws {
        try await write(key, nil, stores.map { Int64($0) }, limit)
    }

    private func write(_ key: String, _ content: Data?, _ stores: Int64?, _ limit: Duration) async throws {
        try await native { [raw] in try await raw.writeValue(key: key, content: content, stores: stores, limit: limit, cancel: $0) }
    }

    /// The value that this node has for a key now. It asks no other member.
    public func get(_ key: String) throws -> Value? {
        try native { try raw.value(key: key) }
    }

    /// Catches up with the neighbors and the responding keepers, and returns the values whose keys match a filter, in the order of their
    /// keys. In a filter, `+` matches one level, and a final `#` zero or more. The result is no dictionary, since two keys with different
    /// bytes can be equal strings.
    ///
    /// - Throws: ``RequestError`` with `refused` if those members have more values than this node has room for. ``DttError`` of the kinds
    ///   `timeout` (also if no other member is there), `invalidArgument` and `closed`.
    public func values(_ filter: String = "#", within limit: Duration = .seconds(30)) async throws -> [Value] {
        try await native { [raw] in try await raw.values(filter: filter, limit: limit, cancel: $0) }
    }

    /// Like ``values(_:within:)``, with what this node has now. It asks no other member, so it works offline.
    public func localValues(_ filter: String = "#") throws -> [Value] {
        try native { try raw.localValues(filter: filter) }
    }

    /// Follows the retained values whose keys match a filter.
    ///
    /// In a filter, `+` matches one level of a key, and a final `#` zero or more.
    ///
    /// The call returns at once. Iterating the result yields the values that this node has now, and then each change,
    /// this node's own too, until the topic closes or the task is canceled.
    ///
    /// `replayed` tells present values from changes. A deleted key has no content. A slow reader skips intermediate
    /// values of a key, and always gets the latest. To wait until the node has the other members' values, use
    /// ``values(_:within:)``.
    ///
    /// - Throws: ``DttError``:
    ///   - `invalidArgument`: the filter is invalid, or `values.keys` excludes every key that it could match.
    ///   - `closed`: the topic is closed.
    ///
    ///   Or ``RequestError``:
    ///   - `refused`: this node was removed from the managed topic.
    public func watch(_ filter: String = "#") throws -> AsyncThrowingStream<Value, any Error> {
        let watch = try native { try raw.watch(filter: filter) }
        // It has no buffer, which would grow with every change while the reader is slow.
        return AsyncThrowingStream(unfolding: {
            defer { withExtendedLifetime(self) {} }
            do {
                return try await native { try await watch.next(cancel: $0) }
            } catch is CancellationError {
                return nil
            }
        })
    }

    /// Sets this node's name for people, which the other members see: at most 64 bytes. Several members may have the same.
    ///
    /// - Throws: ``DttError`` of the kinds `invalidArgument` and `closed`.
    public func setNick(_ nick: String) throws {
        try native { try raw.setNick(nick: nick) }
    }

    /// Sets what this node says of itself to the other members: at most 1,024 bytes.
    ///
    /// - Throws: ``DttError`` of the kinds `invalidArgument` and `closed`.
    public func setStatus(_ status: Data) throws {
        try native { try raw.setStatus(status: status) }
    }

    /// A ticket for the topic, which lets others in without its name and secret. It is as secret as the secret.
    ///
    /// - Parameter addresses: Whether it also says where this node and up to 7 of its neighbors can be reached now. A
    ///   newcomer dials them at once, and also looks in the DHT.
    /// - Throws: ``DttError`` of the kinds `closed`, and `invalidArgument` on a topic of protocol version 1.
    public func ticket(addresses: Bool = false) throws -> Ticket {
        try native { try raw.ticket(addresses: addresses) }
    }

    /// Creates an invitation: a ticket that admits one key to a managed topic, with a role.
    ///
    /// It returns once the owner has stored the invitation. Send it to the guest privately, since it contains the
    /// topic's secret. The guest passes it to `Node.join` while the owner is online. ``cancelInvitation(_:)`` revokes
    /// an unused invitation.
    ///
    /// The owner's clock decides when the invitation expires. The guest gets the `name` in the access list: at most 64
    /// bytes of UTF-8, without control characters. Only the owner and admins may invite, manage invitations, grant,
    /// remove others or collect, and those calls fail in the same ways.
    ///
    /// - Throws: ``DttError``:
    ///   - `invalidArgument`: the topic is not managed, the name is invalid, or `expires` is not between 1 s and 365
    ///     days.
    ///   - `system`: the owner's disk is full.
    ///   - `closed`: the topic is closed.
    ///
    ///   Or ``RequestError``:
    ///   - `refused`: this node is neither the owner nor an admin, or the owner denies it, as when 1,024 invitations
    ///     are open.
    ///   - `notAMember`: the owner cannot be reached.
    ///   - `lost`: the owner's answer did not arrive. Repeating the call is safe.
    public func invite(_ role: AccessRole, expires: Duration = .seconds(86_400), name: String? = nil) async throws -> Ticket {
        try await native { [raw] in try await raw.invite(role: role, expires: expires, name: name, cancel: $0) }
    }

    /// Asks the owner for the invitations that can still be used, the oldest first.
    public func invitations() async throws -> [OpenInvitation] {
        try await native { [raw] in try await raw.invitations(cancel: $0) }
    }

    /// Revokes the invitation with this `handle` of ``OpenInvitation``. Fails if it has been used.
    public func cancelInvitation(handle: String) async throws {
        try await native { [raw] in try await raw.cancelInvitationByHandle(digits: handle, cancel: $0) }
    }

    /// Revokes an invitation. Fails if it has been used.
    public func cancelInvitation(_ invitation: Ticket) async throws {
        try await native { [raw] in try await raw.cancelInvitation(invitation: invitation, cancel: $0) }
    }

    /// Admits up to 256 keys, which then join by the topic's ticket, or raises their role. Each gets the name; an empty one deletes it.
    public func grant(_ keys: [NodeId], role: AccessRole, name: String? = nil) async throws {
        try await native { [raw] in try await raw.grant(keys: keys, role: role, name: name, cancel: $0) }
    }

    /// Removes a key for good. Nothing that this node publishes afterward reaches it.
    public func remove(_ key: NodeId) async throws {
        try await native { [raw] in try await raw.remove(key: key, cancel: $0) }
    }

    /// Removes a key whose holder may be hostile. Of its messages, only those in the owner's log stay valid.
    public func removeStolen(_ key: NodeId) async throws {
        try await removeWith(key, history: .ownerOnly, within: .zero)
    }

    /// Removes another key as ``remove(_:)`` does, and waits up to the limit until the owner has collected its messages. If the key was
    /// removed before, the call starts no collection.
    @discardableResult
    public func removeWith(_ key: NodeId, history: KeptHistory = .reachable, within limit: Duration = .seconds(30)) async throws -> Removal {
        try await native { [raw] in try await raw.removeWith(key: key, history: history, limit: limit, cancel: $0) }
    }

    /// Has the owner collect a removed key's messages again, from up to 8 keepers. Without any, it asks the advertised ones. Whatever these
    /// keepers hold of that key becomes valid. It takes up to 30 s.
    @discardableResult
    public func collectHistory(_ key: NodeId, keepers: [NodeId] = []) async throws -> Removal {
        try await native { [raw] in try await raw.collectHistory(key: key, keepers: keepers, cancel: $0) }
    }

    /// The access list of a managed topic. When this node learns that it was removed, the topic closes, and this is refused.
    public func access() throws -> AccessList {
        try native { try raw.access() }
    }

    /// Waits for an access list with a higher version. Fails when this node is removed, or the topic closes.
    public func access(after version: UInt64) async throws -> AccessList {
        try await native { [raw] in try await raw.accessAfter(version: version, cancel: $0) }
    }

    /// Joins peers that the application knows. Each join may make the peer drop a neighbor, so do not repeat it in a
    /// loop.
    public func joinPeers(_ peers: [NodeAddress]) async throws {
        try await native { [raw] in try await raw.joinPeers(peers: peers, cancel: $0) }
    }

    /// Sends each event to a listener, from a queue of its own, until the topic or the listening ends. This keeps the
    /// topic and its node open. A listener counts as a subscriber: see ``events``. An event counts as handled when its call has ended.
    ///
    /// - Throws: ``DttError`` of the kind `closed`.
    @discardableResult
    public func listen(_ listener: any EventListener) throws -> Listening {
        Listening(try native { try raw.listen(listener: TopicListener(listener, of: self)) })
    }

    /// Calls a function for each event, one at a time and in order. Errors that it throws go to ``DttLibrary/log(_:_:)``, or to
    /// standard error while that log is off, and the next event comes. With `log.reader`, such an error ends the listening instead, since
    /// the next ``commit(_:)`` would cover the event.
    @discardableResult
    public func listen(_ onEvent: @escaping @Sendable (Event) throws -> Void) throws -> Listening {
        try listen(Function(onEvent: onEvent))
    }

    /// The statistics of the DHT client. The call may take a moment, since it asks the client.
    public func dhtHealth() async throws -> DhtHealth {
        try await native { [raw] in try await raw.dhtHealth(cancel: $0) }
    }

    /// Closes the topic with all its handles, and tells the neighbors. Its queues end after the events in them.
    ///
    /// Without a log, the call first waits until another member has acknowledged the newest message and write. That wait ends 30 s
    /// after the `broadcast` or `set`, or later while bytes move. A given `closeTimeout` replaces the 30 s, and the option
    /// `delivery.confirmOnClose = false` turns the wait and its error off. Canceling the task or joining the topic again ends the wait.
    ///
    /// The rest takes 2 s at most, unless a slow disk needs longer to close the log, and goes on if the task is canceled. The topic is
    /// closed even if the call fails. A second call repeats no error.
    ///
    /// - Throws: ``DttError``:
    ///   - `timeout`: no member has acknowledged the newest message or write, which may be lost.
    ///   - `system`: the disk has refused the rest of the log.
    public func close() async throws {
        defer { releaseNode() }
        try await native { [raw] in try await raw.close(cancel: $0) }
    }

    /// Begins `close()` and returns at once. A process that exits waits until closing has ended. A failure goes to the log, or to
    /// standard error while the log is off.
    public func closeInBackground() {
        raw.beginClose()
        releaseNode()
    }

    private func releaseNode() {
        references?.remove(ObjectIdentifier(self))
        node.update { node in
            node?.value.forget(raw)
            node = nil
        }
    }
}

/// A listener that receives events. It goes on even if this object is gone.
public final class Listening: Sendable {
    private let raw: RawListening

    init(_ raw: RawListening) {
        self.raw = raw
    }

    /// Ends the calls: no further one begins, but one that has begun may still run. This may be called twice, and
    /// inside the listener.
    public func stop() {
        raw.stop()
    }
}

/// Refers to the topic for as long as the native library has the listener.
private final class TopicListener: EventListener {
    private let listener: any EventListener
    private let topic: Topic

    init(_ listener: any EventListener, of topic: Topic) {
        self.listener = listener
        self.topic = topic
    }

    func onEvent(event: Event) throws {
        try listener.onEvent(event: event)
    }

    func onEnd() throws {
        try listener.onEnd()
    }
}

private final class Function: EventListener {
    private let function: @Sendable (Event) throws -> Void

    init(onEvent: @escaping @Sendable (Event) throws -> Void) {
        function = onEvent
    }

    func onEvent(event: Event) throws {
        try function(event)
    }

    func onEnd() {}
}
