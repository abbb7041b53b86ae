import BackgroundTasks
import SwiftUI
import TeamModel
import UserNotifications

/// Info.plist lists it under BGTaskSchedulerPermittedIdentifiers.
private let refreshTask = "org.example.team.refresh"

@main struct TeamApp: App {
    @Environment(\.scenePhase) private var phase

    var body: some Scene {
        WindowGroup {
            TeamView()
                .onAppear { follow(phase) }
                .task { await askToNotify() }
        }
        .onChange(of: phase) { follow($0) }
        .backgroundTask(.appRefresh(refreshTask)) { await refresh() }
    }

    private func follow(_ phase: ScenePhase) {
        let store = Store.shared
        if phase == .active {
            store.team.isVisible = true
            UNUserNotificationCenter.current().removeAllDeliveredNotifications()
            store.act { try await $0.open() }
        } else if phase == .background {
            if store.team.isVisible { store.act { try $0.markSeen() } }
            store.team.isVisible = false
            scheduleRefresh()
        }
    }
}

private func askToNotify() async {
    _ = try? await UNUserNotificationCenter.current().requestAuthorization(options: [.alert, .sound])
}

/// SwiftUI cancels this task when its time is over.
private func refresh() async {
    // A request runs once.
    scheduleRefresh()
    do {
        guard let news = try await Store.shared.team.refresh() else { return }
        let content = UNMutableNotificationContent()
        content.title = news.count == 1 ? "New message" : "\(news.count) new messages"
        content.body = "\(news.author): \(news.text)"
        content.sound = .default
        try await UNUserNotificationCenter.current().add(UNNotificationRequest(identifier: "messages", content: content, trigger: nil))
    } catch {
        print("the refresh failed: \(error)")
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
