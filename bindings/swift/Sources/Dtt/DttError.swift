import DttGenerated
import Foundation

/// What ``DttError`` and ``RequestError`` have in common. `catch let error as any DttFailure` catches every failed call of this library.
public protocol DttFailure: Error {
    /// The number of the error's kind, the same in every language.
    var code: Int { get }
    /// What went wrong.
    var message: String { get }
    /// Whether a write of a value has happened although it has timed out. Only the confirmation of its `stores` is missing then.
    var isWritten: Bool { get }
    /// Whether a join has failed because another process has the topic's log open, or a start because another node runs on the `dir`.
    /// The option `log.lock_wait` lets both wait for that.
    var isLogLocked: Bool { get }
    /// Why the call was refused, as a fixed name such as `removed` or `invitation_expired`. Later versions may have more names.
    var refusal: String? { get }
}

extension DttFailure {
    public var refusal: String? { nil }
}

/// A call of this library failed, for a reason that is no ``RequestFailure``.
public struct DttError: DttFailure, LocalizedError, CustomStringConvertible, Hashable, Sendable {
    /// The kind of the error. Its number never changes its meaning.
    public let kind: ErrorKind
    /// What went wrong. The text names the argument, the limit and the value.
    public let message: String
    public let isWritten: Bool
    public let isLogLocked: Bool

    /// Makes an error, for an app's tests and previews.
    public init(kind: ErrorKind, message: String, isWritten: Bool = false, isLogLocked: Bool = false) {
        self.kind = kind
        self.message = message
        self.isWritten = isWritten
        self.isLogLocked = isLogLocked
    }

    /// The number of ``kind``, the same in every language.
    public var code: Int { Int(kind.rawValue) }
    public var errorDescription: String? { message }
    public var description: String { "DttError(\(errorKindName(kind: kind))): \(message)" }
}

/// A member did not answer a request, or a managed topic or the table of values does not allow a call.
public struct RequestError: DttFailure, LocalizedError, CustomStringConvertible, Hashable, Sendable {
    /// Why. Its number never changes its meaning.
    public let failure: RequestFailure
    /// What went wrong. If the member refuses the request, the text has its reason.
    public let message: String
    public let refusal: String?

    /// Makes an error, with which a handler refuses a request, or for an app's tests and previews.
    public init(failure: RequestFailure, message: String, refusal: String? = nil) {
        self.failure = failure
        self.message = message
        self.refusal = refusal
    }

    /// The number of ``failure``, the same in every language.
    public var code: Int { Int(failure.rawValue) }
    public var isWritten: Bool { false }
    public var isLogLocked: Bool { false }
    public var errorDescription: String? { message }
    public var description: String { "RequestError(\(failure)): \(message)" }
}

/// Runs a call of the native library that does not wait, and turns its errors into those of applications.
func native<T>(_ call: () throws -> T) throws -> T {
    do {
        return try call()
    } catch {
        throw readable(error)
    }
}

/// Runs a call that waits. The task's cancellation ends it.
func native<T: Sendable>(
    isolation: isolated (any Actor)? = #isolation,
    _ call: @Sendable (RawCancel) async throws -> T
) async throws -> T {
    let cancel = RawCancel()
    do {
        return try await withTaskCancellationHandler {
            try await call(cancel)
        } onCancel: {
            cancel.cancel()
        }
    } catch {
        throw readable(error)
    }
}

private func readable(_ error: any Error) -> any Error {
    switch error as? RawError {
    case .Failed(let kind, let reason, let isWritten, let isLogLocked):
        DttError(kind: kind, message: reason, isWritten: isWritten, isLogLocked: isLogLocked)
    case .NotAnswered(let failure, let reason, let refusal): RequestError(failure: failure, message: reason, refusal: refusal)
    case .Cancelled: CancellationError()
    // A panic, as the generated code reports it.
    case nil: DttError(kind: .internal, message: "the library panicked: \(error.localizedDescription)")
    }
}
