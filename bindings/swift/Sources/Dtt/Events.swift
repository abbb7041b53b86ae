import DttGenerated
import Foundation

/// A subscriber's own bounded queue of events. The iteration ends when the topic is closed and everything has been read, and when
/// the task is cancelled.
///
/// If an iteration stops, nothing is lost: the next one goes on from there. Two iterations at the same time share the
/// events. If a reader is slow and the queue is full, the oldest events are dropped, and a `lagged` event has their
/// exact number. If messages may be missing that nobody can count, it has no number.
///
/// With `log.reader`, an iteration that follows an unfinished one begins after the last ``Topic/commit(_:)`` instead. Otherwise its first
/// commit would cover a message whose handler has failed.
public final class Events: AsyncSequence, @unchecked Sendable {
    public typealias Element = Event

    /// How many events cross the boundary at once.
    private static let batch: UInt32 = 256

    /// nil if the topic was closed already.
    private let raw: RawEvents?
    // Guards the four properties below.
    private let lock = NSLock()
    /// Keeps the topic's node followed by `followLifecycle`, until the queue or the topic is closed.
    private var topic: Topic?
    private var taken: [Event] = []
    private var next = 0
    /// Set if the program's last event was a message of the log. Its handler may have failed.
    private var lastCursor: UInt64?

    init(_ raw: RawEvents?, of topic: Topic) {
        self.topic = topic
        self.raw = raw
    }

    /// The next event; nil when the topic or this queue is closed and everything has been read, and when the task is cancelled.
    public func next(isolation: isolated (any Actor)? = #isolation) async throws -> Event? {
        guard let raw else { return nil }
        while !Task.isCancelled {
            if let event = tryNext() { return event }
            do {
                if try await !native({ try await raw.ready(cancel: $0) }) {
                    // A reader of stored entries also ends on an open topic, and still keeps that topic open.
                    lock.withLock { if topic?.state == nil { topic = nil } }
                    return tryNext()
                }
            } catch is CancellationError {
                return nil
            }
        }
        return nil
    }

    /// The next event if there is one now.
    public func tryNext() -> Event? {
        lock.lock()
        defer { lock.unlock() }
        lastCursor = nil
        if next == taken.count {
            taken = raw?.take(max: Self.batch) ?? []
            next = 0
            if taken.isEmpty { return nil }
        }
        defer { next += 1 }
        if case .received(let message) = taken[next] { lastCursor = message.cursor }
        return taken[next]
    }

    /// Closes the queue, which ends the iteration. The topic goes on. This may be called twice.
    public func close() {
        raw?.end()
        lock.lock()
        defer { lock.unlock() }
        (taken, next) = ([], 0)
        topic = nil
    }

    public func makeAsyncIterator() -> Iterator {
        lock.withLock {
            if let lastCursor, raw?.rewind(cursor: lastCursor) == true { (taken, next) = ([], 0) }
            lastCursor = nil
        }
        return Iterator(events: self)
    }

    /// An iteration over the queue.
    public struct Iterator: AsyncIteratorProtocol {
        let events: Events

        public mutating func next() async throws -> Event? {
            try await events.next(isolation: nil)
        }

        @available(macOS 15, iOS 18, *)
        public mutating func next(isolation actor: isolated (any Actor)?) async throws -> Event? {
            try await events.next(isolation: actor)
        }
    }
}
