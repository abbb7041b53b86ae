import Dtt
import Foundation

@main struct Hello {
    static func main() async throws {
        guard let secret = ProcessInfo.processInfo.environment["SECRET"] else { fatalError("set SECRET") }
        let node = try await Node()
        let topic = try await node.join("my-topic", secret: secret)
        let events = topic.events                       // nothing is missed from here on
        try await topic.joined()                        // waits for the first neighbor
        try await topic.broadcast("hello from \(node.id.short)")
        for try await event in events {
            if case .received(let message) = event { print(message.text) }
        }
    }
}
