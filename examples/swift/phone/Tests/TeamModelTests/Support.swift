import Dtt
import Foundation
import Testing

@testable import TeamModel

let patience = Duration.seconds(120)

final class MemoryVault: Vault, @unchecked Sendable {
    struct Locked: Error {}

    // Only the main actor uses them.
    var secret: Data?
    var isLocked = false

    func read() throws -> Data? {
        if isLocked { throw Locked() }
        return secret
    }

    func write(_ secret: Data) throws {
        self.secret = secret
    }
}

/// What outlives an app: its folder and its vault.
@MainActor final class Phone {
    let folder = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString)
    let vault = MemoryVault()
    var followed: [Node] = []
    private let config: NodeConfig
    private var running: Team?

    init(_ config: NodeConfig) {
        self.config = config
    }

    deinit {
        try? FileManager.default.removeItem(at: folder)
    }

    /// Ends the app, and starts it again.
    func launchApp() async throws -> Team {
        try await running?.close()
        let team = Team(folder: folder, vault: vault, config: config) { [weak self] node in self?.followed.append(node) }
        running = team
        return team
    }
}

extension Team {
    var shown: [String] { state.lines.map { "\(state.name(of: $0.author)): \($0.text)" } }

    func reaches(at location: SourceLocation = #_sourceLocation, _ holds: (TeamState) -> Bool) async throws {
        let deadline = ContinuousClock.now + patience
        while !holds(state) {
            try #require(ContinuousClock.now < deadline, "\(state)", sourceLocation: location)
            try await Task.sleep(for: .milliseconds(50))
        }
    }
}
