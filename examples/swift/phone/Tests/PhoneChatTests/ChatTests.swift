import Dtt
import Foundation
import Testing

@testable import PhoneChat

/// The smoke test of the XCFramework on a simulator. It runs on Linux too.
@Test(.timeLimit(.minutes(5))) func twoChatsTalkAndOneRestartsWithItsKeyAndLog() async throws {
    let folder = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString)
    defer { try? FileManager.default.removeItem(at: folder) }
    let testnet = try await Testnet()
    defer { testnet.close() }
    func open(_ who: String) async throws -> Chat {
        try await Chat(folder: folder.appendingPathComponent(who), config: testnet.nodeConfig, name: "test", secret: "secret")
    }
    let bob = try await open("bob"), alice = try await open("alice")
    var heard = try bob.lines().makeAsyncIterator()
    try await alice.topic.broadcast("hello")
    let first = try await heard.next()
    #expect(first == "\(alice.node.id.short): hello")
    try await bob.node.suspend()
    try await alice.topic.broadcast("meanwhile")
    #expect(try await bob.refresh(within: .seconds(120)))
    let second = try await heard.next()
    #expect(second == "\(alice.node.id.short): meanwhile")
    try await bob.node.close()
    try await alice.node.close()

    let again = try await open("alice")
    var logged = try again.lines().makeAsyncIterator()
    let stored = try await logged.next()
    #expect(again.node.id == alice.node.id)
    #expect(stored == first)
    try await again.node.close()
}

@MainActor @Test func theViewAndTheRefreshShareOneChatAndAFailureIsNotKept() async throws {
    let folder = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString)
    defer { try? FileManager.default.removeItem(at: folder) }
    let testnet = try await Testnet()
    defer { testnet.close() }
    let failed = try? await SharedChat.get("shared") { throw CancellationError() }
    #expect(failed == nil)
    let open: @MainActor @Sendable () async throws -> Chat = {
        try await Chat(folder: folder, config: testnet.nodeConfig, name: "shared", secret: "secret")
    }
    async let view = SharedChat.get("shared", open: open)
    async let refresh = SharedChat.get("shared", open: open)
    let (one, other) = try await (view, refresh)
    #expect(one === other)
    try await one.node.close()
}
