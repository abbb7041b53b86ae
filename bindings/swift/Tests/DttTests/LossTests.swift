import Dtt
import Foundation
import Testing

/// Swift's own ways to close and to leave a loop. The conformance suite has those that all languages share.
@Suite(.serialized) struct LossTests {
    /// The wait for an acknowledgment outlasts each test, so a test ends only if something ends that wait.
    private let patient: String = "close_timeout=20min"
    private let folder: URL = FileManager.default.temporaryDirectory.appendingPathComponent("dtt-\(UUID().uuidString)")

    private func start(_ options: String) async throws -> Node {
        try await Node(try await testnet.value.nodeConfig.withOptions(options))
    }

    private func publishAlone(on node: Node) async throws -> Topic {
        let topic = try await node.join(Ticket.create())
        try await topic.broadcast("unheard")
        return topic
    }

    @Test(.timeLimit(.minutes(5))) func closingInTheBackgroundAndReleasingBothDeliver() async throws {
        let reader = try await node()
        let heard = try await reader.join(Ticket.create())
        let events = heard.events

        func runJob(_ text: String) async throws {
            let job = try await start(patient)
            try await job.join(heard.ticket(addresses: true)).broadcast(text)
            if text == "closed" { job.closeInBackground() }
        }
        for text in ["closed", "released"] {
            try await runJob(text)
            try await events.hear(text)
        }
        try await reader.close()
    }

    @Test func aCancellationEndsTheWaitAndIsNotMasked() async throws {
        for closesNode in [false, true] {
            let node = try await start(patient)
            let topic = try await publishAlone(on: node)
            let closing = Task { if closesNode { try await node.close() } else { try await topic.close() } }
            closing.cancel()
            await #expect(throws: CancellationError.self) { try await closing.value }
            try await until("the topic is closed") { topic.state == nil }
        }
    }

    @Test func aClosingNodeMakesWayForOneThatNeedsItsFolder() async throws {
        defer { try? FileManager.default.removeItem(at: folder) }
        let first = try await start("\(patient),dir=\(folder.path)")
        let topic = try await publishAlone(on: first)
        first.closeInBackground()

        let second = try await start("dir=\(folder.path)")
        #expect(second.id == first.id)
        #expect(topic.state == nil)
        try await second.close()
    }

    @Test(.timeLimit(.minutes(5))) func aSecondLoopOfANamedReaderBeginsAfterTheLastCommit() async throws {
        defer { try? FileManager.default.removeItem(at: folder) }
        let node = try await start("dir=\(folder.path),log.path=log,log.reader=printer")
        let topic = try await node.join(Ticket.create())
        for text in ["committed", "handled", "fails", "behind"] { try await topic.broadcast(text) }

        let events = topic.events
        for try await case .received(let message) in events {
            if message.text == "fails" { break }
            if message.text == "committed" { try await topic.commit(message.cursor) }
        }
        #expect(try await events.message().text == "handled")
        try await node.close()
    }

    @Test(.timeLimit(.minutes(5))) func aSecondLoopGoesOnIfTheLastMessageIsCommitted() async throws {
        defer { try? FileManager.default.removeItem(at: folder) }
        let node = try await start("dir=\(folder.path),log.path=log,log.reader=printer")
        let topic = try await node.join(Ticket.create())
        for text in ["committed", "behind"] { try await topic.broadcast(text) }

        let events = topic.events
        try await topic.commit(events.message().cursor)
        // A new subscriber would begin with the topic's state.
        var loop = events.makeAsyncIterator()
        var text: String?
        if case .received(let message) = try await loop.next() { text = message.text }
        #expect(text == "behind")
        try await node.close()
    }
}
