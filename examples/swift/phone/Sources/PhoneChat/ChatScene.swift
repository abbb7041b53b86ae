#if os(iOS)
    import BackgroundTasks
    import SwiftUI

    private let refreshTask = "org.example.chat.refresh"

    /// The chat's window and its background refresh. The app's Info.plist needs `fetch` in `UIBackgroundModes`, and
    /// `org.example.chat.refresh` in `BGTaskSchedulerPermittedIdentifiers`.
    public struct ChatScene: Scene {
        private let topic: String, secret: String
        @Environment(\.scenePhase) private var phase

        public init(topic: String, secret: String) {
            self.topic = topic
            self.secret = secret
        }

        public var body: some Scene {
            WindowGroup { ChatView(topic: topic, secret: secret) }
                .onChange(of: phase) { if $0 == .background { scheduleRefresh() } }
                .backgroundTask(.appRefresh(refreshTask)) { [topic, secret] in
                    // A request runs once. SwiftUI cancels this task when its time is over.
                    scheduleRefresh()
                    do {
                        _ = try await SharedChat.get(topic, secret: secret).refresh()
                    } catch {
                        print("the refresh failed: \(error)")
                    }
                }
        }
    }

    private func scheduleRefresh() {
        let request = BGAppRefreshTaskRequest(identifier: refreshTask)
        request.earliestBeginDate = Date(timeIntervalSinceNow: 15 * 60)
        do {
            try BGTaskScheduler.shared.submit(request)
        } catch {
            print("no background refresh: \(error)")
        }
    }
#endif
