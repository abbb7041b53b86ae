import Dtt
import Testing

@testable import TeamModel

/// The smoke test of the XCFramework on a simulator. It runs on Linux too.
@MainActor @Test(.timeLimit(.minutes(5))) func twoPhonesTalkAndOneRestartsWithItsKeyAndLog() async throws {
    let testnet = try await Testnet()
    defer { testnet.close() }
    let hers = Phone(testnet.nodeConfig)
    let his = Phone(testnet.nodeConfig)
    let ada = try await hers.launchApp()
    let bob = try await his.launchApp()
    try await ada.create(myName: "Ada")
    try await bob.accept(link: ada.invite(name: "Bob"))
    try await ada.send("hello")
    try await bob.reaches { !$0.lines.isEmpty }
    try await ada.close()

    let again = try await his.launchApp()
    try await again.open()
    #expect(again.state.me == bob.state.me)
    #expect(again.shown == ["Ada: hello"])
    try await again.close()
    // Their folders go with them.
    withExtendedLifetime((hers, his)) {}
}
