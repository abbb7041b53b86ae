import Dtt
import Foundation
import Testing

/// What an app's own code, tests and previews use. The import is not `@testable`, so all of it is public.
@Suite struct ConvenienceTests {
    let ada = NodeId(hex: String(repeating: "ab", count: 32))

    @Test func aTestConstructsRequestsEventsAndErrors() {
        #expect(Request(author: ada, content: Data("ping".utf8)).text == "ping")
        #expect(MemberResponse(member: ada, content: Data("pong".utf8)).text == "pong")
        let message = Message(
            content: Data(), author: ada, session: 1, number: 0, sentAt: nil, signed: true, replayed: false, deliveredFrom: ada,
            scope: .swarm)
        #expect(Event.received(message: message) != .neighborUp(peer: ada))

        let late = DttError(kind: .timeout, message: "late", isWritten: true)
        #expect(late.code == 4 && late.isWritten && !late.isLogLocked)
        #expect(DttError(kind: .system, message: "full").code == 109)
        let removed: any DttFailure = RequestError(failure: .refused, message: "gone", refusal: "removed")
        #expect(removed.code == 10 && removed.refusal == "removed")
    }

    @Test func aDeletedValueHasNoText() {
        let contents = [Data("é".utf8), Data(), nil]
        let texts = contents.map { Value(key: "key", content: $0, author: ada, sentAt: Date()).text }
        #expect(texts == ["é", "", nil])
    }

    @Test func membersAreIdentifiedByAnIdThatIsEncodedAsAString() throws {
        func identity<Row: Identifiable>(_ row: Row) -> Row.ID { row.id }
        #expect(identity(Member(id: ada, nick: "Ada", status: Data(), since: nil)) == ada)
        #expect(identity(AccessEntry(id: ada, role: .reader)) == ada)

        let json = Data("[\"\(ada.hex)\"]".utf8)
        #expect(try JSONEncoder().encode([ada]) == json)
        #expect(try JSONDecoder().decode([NodeId].self, from: json) == [ada])
    }

    @Test func anIdThatAnAppStoredAsAnObjectIsDecoded() throws {
        let stored = try JSONEncoder().encode(["hex": ada.hex])
        #expect(try JSONDecoder().decode(NodeId.self, from: stored) == ada)
        #expect(throws: DecodingError.self) { try JSONDecoder().decode(NodeId.self, from: Data("{}".utf8)) }
    }

    @Test func aTopicTakesItsOwnOptionsAsText() async throws {
        let changed = try TopicConfig(eventCapacity: 7).withOptions("delivery.history=20")
        #expect(changed == TopicConfig(eventCapacity: 7, delivery: DeliveryConfig(history: 20)))
        #expect(try TopicConfig().withOptions("") == TopicConfig())
        await fails(.invalidArgument, "eventCapacity: 0") { _ = try changed.withOptions("event_capacity=0") }
        await fails(.invalidArgument, "portMapping: it is an option of a node") { _ = try changed.withOptions("port_mapping=false") }
    }

    @Test func everyPathMayBeAFileURL() async throws {
        let path = NSTemporaryDirectory() + "Application Support, 100%20 \(UUID().uuidString)"
        let folder = URL(fileURLWithPath: path)
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: path) }
        #expect(try AccessSources(dir: folder).dir == path)
        #expect(try NodeConfig(stateDir: "kept").withPaths(caFile: folder) == NodeConfig(stateDir: "kept", caFile: path))
        #expect(try NodeConfig().withPaths(stateDir: folder).stateDir == path)

        let node = try await node()
        let log = try LogConfig(path: folder.appendingPathComponent("log"))
        let topic = try await node.join(Ticket.create(), config: TopicConfig(log: log))
        try await topic.backup(to: folder.appendingPathComponent("copy"))
        let remote = try #require(URL(string: "https://a.example/copy"))
        await fails(.invalidArgument, "path: a URL with the scheme https is given") { try await topic.backup(to: remote) }
        try await node.close()
        #expect(try FileManager.default.contentsOfDirectory(atPath: path).sorted() == ["copy", "log"])
    }
}
