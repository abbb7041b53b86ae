/// A ticket for a version 2 topic. It lets a program in without the topic's name and secret.
///
/// It is as secret as the secret. So printing it, or something that contains it, does not show it. To invite a member,
/// send its ``text``.
public struct Ticket: Hashable, Sendable {
    /// The ticket as text, which begins with `dtt`. It is a secret.
    public let text: String

    init(raw: String) {
        text = raw
    }
}

extension Ticket: CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    public var description: String { "Ticket(..)" }
    public var debugDescription: String { description }
    public var customMirror: Mirror { Mirror(self, children: []) }
}
