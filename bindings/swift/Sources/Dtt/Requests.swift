import DttGenerated
import Foundation

/// A request of another member: ``Topic/onRequest(cancelAbandoned:_:)``.
public struct Request: Hashable, Sendable {
    /// The member that asks, as its connection proves.
    public let author: NodeId
    /// What it asks.
    public let content: Data

    /// Makes a request, with which an app's test can call its handler.
    public init(author: NodeId, content: Data) {
        self.author = author
        self.content = content
    }

    /// The request as text.
    public var text: String { String(decoding: content, as: UTF8.self) }
}

/// The result of a request to any member.
public struct MemberResponse: Hashable, Sendable {
    /// The member that answered, as its connection proves.
    public let member: NodeId
    /// What its handler returned.
    public let content: Data

    /// Makes a response, for an app's tests and previews.
    public init(member: NodeId, content: Data) {
        self.member = member
        self.content = content
    }

    /// The response as text.
    public var text: String { String(decoding: content, as: UTF8.self) }
}

/// A handler throws this to answer `busy`. That promises that it has not acted, so `requestAny` tries another member.
public struct HandlerBusyError: Error {
    public init() {}
}

/// A function that answers requests. It goes on, and keeps its topic open, even if this object is gone.
public final class Answering: Sendable {
    private let requests: RawRequests
    private let taking: Task<Void, Never>

    /// Each request has a task of its own.
    init(
        _ requests: RawRequests, of topic: Locked<Topic>?, _ cancelAbandoned: Bool,
        _ answer: @escaping @Sendable (Request) async throws -> Data
    ) {
        self.requests = requests
        taking = Task.detached {
            while let request = try? await native({ try await requests.next(cancel: $0) }) {
                Task.detached {
                    if cancelAbandoned { await replyWhileOpen(to: request, answer) } else { await reply(to: request, answer) }
                    // Both tasks capture the topic, since the native queue of requests does not keep it open.
                    withExtendedLifetime(topic) {}
                }
            }
        }
    }

    /// Ends it: members that ask learn that nobody answers. Answers that have begun go on. This may be called twice.
    public func stop() {
        requests.stop()
        taking.cancel()
    }
}

/// How often the request of a handler that may be canceled is checked.
private let cancelInterval = Duration.milliseconds(100)

/// Runs a handler, and cancels it when the member no longer waits.
private func replyWhileOpen(to request: RawRequest, _ answer: @escaping @Sendable (Request) async throws -> Data) async {
    await withTaskGroup(of: Void.self) { group in
        group.addTask { await reply(to: request, answer) }
        group.addTask {
            repeat { try? await Task.sleep(for: cancelInterval) } while !Task.isCancelled && request.isOpen()
        }
        await group.next()
        group.cancelAll()
    }
}

private func reply(to request: RawRequest, _ answer: @Sendable (Request) async throws -> Data) async {
    do {
        let content = try await answer(Request(author: request.author(), content: request.content()))
        respond(to: request, with: content)
    } catch is HandlerBusyError {
        request.refuseAsBusy()
    } catch let error as RequestError where error.failure == .refused && error.refusal == nil {
        // Only a `refused` of the library has a reason. Its text was meant for this node.
        request.refuse(reason: error.message)
    } catch {
        let isAbandoned = error is CancellationError && !request.isOpen()
        if !isAbandoned { request.fail(details: String(reflecting: error)) }
    }
}

/// The member learns why an answer is too large. If it no longer waits, this does nothing.
private func respond(to request: RawRequest, with content: Data) {
    do {
        try native { try request.answer(content: content) }
    } catch {
        request.refuse(reason: error.localizedDescription)
    }
}
