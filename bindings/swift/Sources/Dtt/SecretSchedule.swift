import DttGenerated
import Foundation

/// A rotation that changes the secret of a topic at a certain time: "this secret from that time on". Pass it as `rotation` of
/// `Node.join`. With it, a member can be thrown out.
public final class SecretSchedule: SecretRotation {
    private let raw = RawSchedule()

    public init() {}

    /// From this time on, members need this secret. It counts from the first half hour that begins then or later, which is returned.
    ///
    /// All members make the same changes, in time. Whoever lacks one is no member from then on: it finds nobody, and the others let it
    /// go within a quarter of an hour. A program that starts again makes all changes before it joins, those of the past as well. While
    /// the topic is joined, a change has to be so early that no member has computed a key for its time: an hour is enough. The call
    /// takes some tens of milliseconds.
    ///
    /// - Throws: ``DttError`` of the kind `invalidArgument` if it is too late.
    @discardableResult
    public func change(from time: Date, secret: Data) throws -> Date {
        try native { try raw.change(from: time, secret: secret) }
    }

    public func derive(topic: TopicId, unixMinute: UInt64, secretHash: Data) throws -> Data {
        try native { try raw.derive(topic: topic, unixMinute: unixMinute, secretHash: secretHash) }
    }
}
