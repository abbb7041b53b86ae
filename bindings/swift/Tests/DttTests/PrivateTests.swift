import Dtt
import Foundation
import Testing

/// Private topics: who speaks, who gets in, and what came before.
@Suite(.serialized) struct PrivateTests {
    @Test func aMessageHasItsAuthorItsNumberAndItsTime() async throws {
        let pair = try await Pair("author")
        #expect(pair.hers.protocol == .v2)
        let events = pair.his.events
        for _ in 0..<2 { try await pair.hers.broadcast("same") }
        for number in 0..<2 {
            let message = try await events.message()
            #expect(message.text == "same" && message.author == pair.alice.id && message.number == UInt64(number))
            #expect(abs(try #require(message.sentAt).timeIntervalSinceNow) < 60)
            #expect(!message.replayed && message.signed && message.session != nil)
        }
        #expect(pair.his.stats.messagesRefusedRepeated == 0)
        try await pair.close()
    }

    @Test func aTopicOfVersion1HasNeitherAuthorsNorTickets() async throws {
        let pair = try await Pair("version 1", config: v1)
        #expect(pair.hers.protocol == .v1 && pair.hers.id == TopicId(name: "version 1"))
        #expect(pair.hers.maxMessageSize == 4057)
        let events = pair.his.events
        try await pair.hers.broadcast("hello")
        let expected = Message(
            content: Data("hello".utf8), author: nil, session: nil, number: nil, sentAt: nil, signed: false, replayed: false,
            deliveredFrom: pair.alice.id, scope: .swarm)
        #expect(try await events.message() == expected)
        await fails(.invalidArgument, "protocol: v1, but only topics of v2 have tickets") { _ = try pair.hers.ticket() }
        try await pair.close()
    }

    @Test func aTicketLetsAThirdOneIn() async throws {
        let pair = try await Pair("Book club")
        let ticket = try Ticket(pair.hers.ticket(addresses: true).text)
        #expect(ticket.name == "Book club")
        #expect(try await Ticket(name: "Book club", secret: "secret") == pair.hers.ticket())
        #expect(try ticket.text.count > pair.hers.ticket().text.count)
        let carol = try await node()
        let topic = try await carol.join(ticket)
        try await topic.joined(within: .seconds(120))
        #expect(topic.id == pair.hers.id)
        let events = pair.hers.events
        try await topic.broadcast("by ticket")
        let message = try await events.message()
        #expect(message.text == "by ticket" && message.author == carol.id)
        try await carol.close()
        try await pair.close()
    }

    @Test func aTicketIsReadComparedAndNotPrinted() async throws {
        let ticket = try Ticket.create(name: "Book club")
        #expect(try Ticket(" \(ticket.text.uppercased())\n") == ticket)
        #expect(try Ticket.create(name: "Book club") != ticket)
        #expect(try Ticket.create().name == nil)
        var dumped = ""
        dump([ticket], to: &dumped)
        for text in ["\(ticket)", String(reflecting: ticket), "\([ticket])", dumped] {
            #expect(text.contains("Ticket(..)") && !text.contains("dtt"))
        }
        await fails(.invalidArgument, "name: 256 bytes, the limit is 255 bytes") {
            _ = try Ticket.create(name: String(repeating: "x", count: 256))
        }
        await fails(.invalidArgument, "ticket: it does not begin with \"dtt\"") { _ = try Ticket("our secret") }
        do {
            _ = try Ticket(String(ticket.text.dropLast(8)))
            Issue.record("it did not fail")
        } catch {
            #expect(!"\(error)".contains(ticket.text.dropFirst(10).prefix(10)))
        }
    }

    @Test func aNewcomerGetsTheHistoryThatItAsksFor() async throws {
        let pair = try await Pair("history")
        for n in 0..<5 { try await pair.hers.broadcast("message \(n)") }
        try await until("the other member has all of them") { pair.his.stats.received == 5 }
        let carol = try await node()
        let topic = try await carol.join(
            "history", secret: "secret", config: TopicConfig(delivery: DeliveryConfig(history: 2)))
        let events = topic.events
        // If the answer is late, the end comes before the messages.
        var (messages, hasEnded) = ([Message](), false)
        while messages.count < 2 || !hasEnded {
            guard let event = try await events.next() else { throw Ended() }
            if case .received(let message) = event { messages.append(message) }
            hasEnded = hasEnded || event == .historyEnd
        }
        for (message, number) in zip(messages, 3...4) {
            #expect(message.text == "message \(number)" && message.number == UInt64(number) && message.replayed)
            #expect(message.author == pair.alice.id)
        }
        #expect(topic.stats.replayed == 2)
        try await carol.close()
        try await pair.close()
    }

    @Test func aLargePayloadArrivesAndOneThatIsRefusedIsMissed() async throws {
        let pair = try await Pair("large")
        let carol = try await node()
        let small = try await carol.join(
            "large", secret: "secret", config: TopicConfig(delivery: DeliveryConfig(maxPayload: 5000)))
        #expect(small.maxMessageSize == 5000)
        try await small.joined(within: .seconds(120))
        let (events, missing) = (pair.his.events, small.events)
        // Until the first message has come, she does not know the author.
        try await pair.hers.broadcast("first")
        try await missing.hear("first")
        try await events.hear("first")
        let content = Data((0..<pair.hers.maxMessageSize).map { UInt8($0 % 251) })
        #expect(content.count == 1 << 20)
        try await pair.hers.broadcast(content)
        let large = try await events.message()
        #expect(large.content == content)
        #expect(pair.his.stats.payloadsFetched == 1)
        var missed: Event?
        for try await event in missing {
            if case .received = event { Issue.record("it came") }
            guard case .missed = event else { continue }
            missed = event
            break
        }
        let session = try #require(large.session)
        #expect(missed == .missed(author: pair.alice.id, first: 1, count: 1, session: session))
        #expect(small.stats.missed == 1)
        try await carol.close()
        try await pair.close()
    }
}
