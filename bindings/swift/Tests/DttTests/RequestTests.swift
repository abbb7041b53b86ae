import Dtt
import Foundation
import Testing

/// Requests to one member, and the list of members.
@Suite(.serialized) struct RequestTests {
    private struct Late: Error {}

    private func refused(
        _ failures: Set<RequestFailure>, _ text: String, sourceLocation: SourceLocation = #_sourceLocation,
        _ call: () async throws -> Void
    ) async {
        do {
            try await call()
            Issue.record("it did not fail", sourceLocation: sourceLocation)
        } catch let error as RequestError {
            #expect(failures.contains(error.failure) && error.message.contains(text), "\(error)", sourceLocation: sourceLocation)
            #expect(error.code == Int(error.failure.rawValue), sourceLocation: sourceLocation)
        } catch {
            Issue.record("another error: \(error)", sourceLocation: sourceLocation)
        }
    }

    private func ask(_ topic: Topic, _ member: Node, _ text: String) async throws -> String {
        String(decoding: try await topic.request(member.id, text, within: .seconds(180)), as: UTF8.self)
    }

    @Test func aHandlerMayThrowBeRemovedOrCloseItsTopic() async throws {
        let pair = try await Pair("no answer")
        let answering = try pair.his.onRequest { _ in throw Late() }
        await refused([.refused], "refuses the request: the handler has failed") { _ = try await ask(pair.hers, pair.bob, "throw") }
        answering.stop()
        await refused([.unsupported], "takes no requests") { _ = try await ask(pair.hers, pair.bob, "too late") }
        try pair.his.onRequest { _ in
            try await pair.his.close()
            throw Late()
        }
        await refused([.refused, .lost], "the member") { _ = try await ask(pair.hers, pair.bob, "close") }
        await refused([.notAMember], "no member") { _ = try await ask(pair.hers, pair.bob, "gone") }
        await fails(.closed, "the topic is closed") { try pair.his.onRequest { $0.content } }
        try await pair.close()
    }

    @Test func membersHaveNamesAndComeAndGo() async throws {
        let pair = try await Pair("members")
        try pair.his.setNick("Bob")
        try pair.his.setStatus(Data("idle".utf8))
        try await until("Bob is listed", limit: .seconds(240)) { try await pair.hers.members().map(\.nick) == ["Bob"] }
        let bob = try #require(try await pair.hers.members().first)
        #expect(bob.id == pair.bob.id && bob.status == Data("idle".utf8))
        #expect(abs(try #require(bob.since).timeIntervalSinceNow) < 600)
        var (statuses, hasLeft) = ([Data](), false)
        for try await change in pair.hers.memberChanges {
            switch change {
            case .joined(let member):
                statuses.append(member.status)
                try pair.his.setStatus(Data("away".utf8))
            case .changed(let member):
                statuses.append(member.status)
                if member.status == Data("away".utf8) { try await pair.bob.close() }
            case .left(let member):
                hasLeft = member.nick == "Bob"
                try await pair.hers.close()
            }
        }
        #expect(hasLeft && statuses == [Data("idle".utf8), Data("away".utf8)])
        let topic = try await pair.alice.join("members", secret: "secret")
        await fails(.invalidArgument, "nick: 65 bytes, at most 64 are allowed") {
            try topic.setNick(String(repeating: "x", count: 65))
        }
        try await pair.alice.close()
    }
}
