import Combine
import Dtt
import Foundation
import TeamModel

/// The process's one ``Team``, for the views and the background refresh.
@MainActor final class Store: ObservableObject {
    static let shared = Store()

    let team = Team(
        folder: URL.applicationSupportDirectory.appending(path: "team"), vault: KeychainVault(), config: NodeConfig(light: true),
        followLifecycle: { node in node.followLifecycle() })
    /// The error of the last action.
    @Published var failure: String?

    private init() {
        team.onChange = { [weak self] in self?.objectWillChange.send() }
    }

    /// Runs an action, and shows its error.
    func act(_ action: @escaping @MainActor @Sendable (Team) async throws -> Void) {
        Task {
            do {
                try await action(team)
            } catch {
                failure = error.localizedDescription
            }
        }
    }
}
