import Foundation
import Testing

@testable import Dtt

/// Suspending, syncing, and following an app's visibility.
@Suite(.serialized) struct BackgroundTests {
    @Test func aSuspendedNodeSyncsAndStaysSuspended() async throws {
        let pair = try await Pair("suspended")
        let events = pair.his.events
        try await pair.hers.broadcast("before")
        try await events.hear("before")
        try await pair.bob.suspend()
        try await pair.hers.broadcast("meanwhile")
        #expect(try await !pair.alice.sync(within: .milliseconds(10)))
        #expect(try await pair.bob.sync(within: .seconds(120)))
        #expect(pair.bob.isSuspended)
        try await events.hear("meanwhile")
        try await pair.bob.resume()
        #expect(!pair.bob.isSuspended)
        try await pair.close()
        await fails(.closed, "the node is closed") { _ = try await pair.bob.sync(within: .seconds(1)) }
    }

    @MainActor @Test func aHiddenAppSendsWhatIsPendingWithinABackgroundTask() async throws {
        let pair = try await Pair("hidden")
        let events = pair.hers.events, endedSuspended = Shared<Bool>()
        let lifecycle = Lifecycle(pair.bob, syncLimit: .seconds(120)) { _ in { endedSuspended.add(pair.bob.isSuspended) } }
        let large = String(repeating: "last words ", count: 20_000)
        try await pair.his.broadcast(large)
        await lifecycle.set(visible: false)?.value
        #expect(endedSuspended.all == [true])
        try await events.hear(large)
        await lifecycle.set(visible: true)?.value
        #expect(!pair.bob.isSuspended)

        // The app returns while the node syncs in vain.
        try await pair.alice.close()
        let hiding = lifecycle.set(visible: false)
        await lifecycle.set(visible: true)?.value
        await hiding?.value
        #expect(endedSuspended.all == [true, false] && !pair.bob.isSuspended)
        try await pair.close()
        #expect(lifecycle.set(visible: false) == nil)
    }

    @MainActor @Test func aHiddenAppLeavesTheReportOfALossToTheProgram() async throws {
        let path = FileManager.default.temporaryDirectory.appendingPathComponent("dtt-\(UUID().uuidString).log").path
        defer { try? FileManager.default.removeItem(atPath: path) }
        let keeper = try await Node(try await testnet.value.nodeConfig.withOptions("log.path=\(path),delivery.max_payload=4KiB"))
        let kept = try await keeper.join("loss", secret: "secret")
        let phone = try await node()
        let topic = try await phone.join("loss", secret: "secret")
        try await topic.joined(within: .seconds(120))
        try await topic.broadcast(String(repeating: "x", count: 6000))

        let lifecycle = Lifecycle(phone, syncLimit: .seconds(120)) { _ in {} }
        await lifecycle.set(visible: false)?.value
        #expect(try await phone.syncReport(within: .seconds(120)).outcome == "messages_lost")

        try await phone.close()
        try await kept.close()
        try await keeper.close()
    }

    @MainActor @Test(.timeLimit(.minutes(3))) func anExpiredBackgroundTaskEndsOnceAndSuspends() async throws {
        let pair = try await Pair("expired")
        // Alone, the node would sync until the limit.
        try await pair.alice.close()
        let handlers = Shared<Lifecycle.Action>(), ended = Shared<Bool>()
        let lifecycle = Lifecycle(pair.bob, syncLimit: .seconds(120)) { expire in
            handlers.add(expire)
            return { ended.add(true) }
        }
        let hiding = lifecycle.set(visible: false)
        await Task.yield()
        handlers.all[0]()
        #expect(ended.all.count == 1)
        await hiding?.value
        while !pair.bob.isSuspended { try await Task.sleep(for: .milliseconds(10)) }
        await lifecycle.set(visible: true)?.value
        #expect(ended.all.count == 1 && !pair.bob.isSuspended)

        // A task expires just after the app has returned.
        lifecycle.set(visible: false)
        let showing = lifecycle.set(visible: true)
        handlers.all[1]()
        #expect(!pair.bob.isSuspended)
        await showing?.value
        #expect(ended.all.count == 2)
        try await pair.close()
    }
}
