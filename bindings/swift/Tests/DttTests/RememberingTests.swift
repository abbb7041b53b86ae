import Dtt
import Foundation
import Testing

/// A topic with a log, and a schedule of secrets.
@Suite(.serialized) struct RememberingTests {
    @Test func aProgramGoesOnWhereItStopped() async throws {
        let path = FileManager.default.temporaryDirectory.appendingPathComponent("dtt-\(UUID().uuidString).log").path
        defer { try? FileManager.default.removeItem(atPath: path) }
        let (alone, config) = (try await node(), TopicConfig(log: LogConfig(path: path)))
        let hers = try await alone.join("remembers", secret: "secret", config: config)
        let id = try await hers.post(Data("one".utf8))
        #expect(id.author == alone.id)
        try await hers.broadcast("two")
        try await hers.close()
        let again = try await alone.join("remembers", secret: "secret", config: config)
        let first = try await again.events(after: 0).message()
        #expect(first.text == "one" && first.author == id.author && first.session == id.session && first.number == id.number)
        let cursor = try #require(first.cursor)
        #expect(try await again.events(after: cursor).message().text == "two")
        #expect(try await again.holders(of: id).isEmpty)
        let topic = try await alone.join("no log", secret: "secret")
        await fails(.invalidArgument, "log.path: ") { _ = try topic.events(after: 0) }
        try await alone.close()
    }

    @Test func aTrimmedLogIsReadInBothDirectionsAndDeleted() async throws {
        let path = FileManager.default.temporaryDirectory.appendingPathComponent("dtt-\(UUID().uuidString).log").path
        defer { try? FileManager.default.removeItem(atPath: path) }
        let (alone, config) = (try await node(), TopicConfig(log: LogConfig(path: path, size: 20_000)))
        let first = try await alone.join("trimmed", secret: "secret", config: config)
        for _ in 0..<40 {
            try await first.broadcast(Data(count: 1000))
        }
        try await first.flush()
        try await first.close()

        let topic = try await alone.join("trimmed", secret: "secret", config: config)
        var messages: [Message] = []
        var missed: UInt64 = 0
        let all = try topic.stored(after: 0)
        for try await event in all {
            if case .received(let message) = event { messages.append(message) }
            if case .missed(_, _, let count, _) = event { missed += count }
        }
        let total = Int(missed) + messages.count
        #expect(missed > 0)
        #expect(total == 40)
        var paged: [Message] = []
        while true {
            let entries = try await topic.stored(before: paged.first?.cursor, count: 4)
            var page: [Message] = []
            for event in entries {
                if case .received(let message) = event { page.append(message) }
            }
            if page.isEmpty { break }
            paged = page + paged
        }
        #expect(paged == messages)
        try await topic.deleteLog()
        let again = try await alone.join("trimmed", secret: "secret", config: config)
        let left = try await again.stored(before: nil, count: 4)
        #expect(left.isEmpty)
        try await alone.close()
    }

    @Test func aScheduleChangesTheSecret() async throws {
        let schedule = SecretSchedule()
        #expect(try schedule.change(from: Date(timeIntervalSinceNow: -86_400), secret: Data("new".utf8)) < Date())
        let pair = try await Pair("schedule", rotation: schedule)
        #expect(pair.hers.isJoined)
        await fails(.invalidArgument, "from: ") { try schedule.change(from: Date(timeIntervalSinceNow: -3600), secret: Data([1])) }
        try await pair.close()
    }
}
