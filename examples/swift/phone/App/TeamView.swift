import SwiftUI
import TeamModel

/// The app's main screen. It shows the team's state, and passes the user's actions on.
struct TeamView: View {
    @ObservedObject private var store = Store.shared
    @State private var offeredLink: String?

    private var state: TeamState { store.team.state }

    var body: some View {
        NavigationStack {
            content.navigationTitle(state.title ?? "Team").navigationBarTitleDisplayMode(.inline)
        }
        // Any web page can open a link, so the user has to agree.
        .onOpenURL { offeredLink = $0.absoluteString }
        .alert("Join the team of this invitation?", isPresented: isPresent($offeredLink), presenting: offeredLink) { link in
            Button("Join") { store.act { try await $0.accept(link: link) } }
            Button("Cancel", role: .cancel) {}
        }
        .alert(store.failure ?? "", isPresented: isPresent($store.failure)) {}
    }

    @ViewBuilder private var content: some View {
        switch state.phase {
        case .opening:
            ProgressView()
        case .noTeam:
            Form {
                InputRow(prompt: "Your name", label: "Create a team") { team, name in try await team.create(myName: name) }
                InputRow(prompt: "Link", label: "Join") { team, link in try await team.accept(link: link) }
            }
        case .member:
            messages.toolbar { NavigationLink("Members") { MembersView() } }
        case .removed:
            Form {
                Text("You were removed from the team.")
                Button("Start over") { store.act { try await $0.startOver() } }
            }
        }
    }

    private var messages: some View {
        VStack {
            if let problem = state.problem { Text(problem).foregroundStyle(.red) }
            ScrollViewReader { scroller in
                List {
                    if state.hasOlder { Button("Earlier messages") { store.act { try await $0.loadOlder() } } }
                    ForEach(state.lines) { line in Text(verbatim: "\(state.name(of: line.author)): \(line.text)") }
                }
                .onAppear { scrollToEnd(scroller) }
                .onChange(of: state.lines.last) { _ in scrollToEnd(scroller) }
            }
            InputRow(prompt: "Message", label: "Send") { team, text in try await team.send(text) }.padding()
        }
    }

    private func scrollToEnd(_ scroller: ScrollViewProxy) {
        if let last = state.lines.last { scroller.scrollTo(last.id) }
    }
}

/// The members, invitations, and the shared setting.
struct MembersView: View {
    @ObservedObject private var store = Store.shared
    @State private var link: String?
    @State private var leaving: Teammate?

    var body: some View {
        Form {
            InputRow(prompt: "The team's title", label: "Set") { team, title in try await team.setTitle(title) }
            Section("Members") {
                ForEach(store.team.state.members) { member in
                    HStack {
                        Text(member.name)
                        Spacer()
                        if member.isRemovable { Button("Remove", role: .destructive) { leaving = member } }
                    }
                }
            }
            if store.team.state.isAdmin {
                InputRow(prompt: "The new member's name", label: "Invite") { team, name in link = try await team.invite(name: name) }
                if let link { ShareLink("Send the invitation", item: link) }
            }
        }
        .alert("Remove this member for good?", isPresented: isPresent($leaving), presenting: leaving) { member in
            Button("Remove \(member.name)", role: .destructive) { store.act { try await $0.remove(member.id) } }
        }
    }
}

/// A text field with a button. The text comes back if the action fails.
private struct InputRow: View {
    let prompt: String
    let label: String
    let action: @MainActor @Sendable (Team, String) async throws -> Void
    @State var text = ""

    var body: some View {
        HStack {
            TextField(prompt, text: $text).onSubmit { submit() }
            Button(label) { submit() }
        }
    }

    private func submit() {
        let entered = text.trimmingCharacters(in: .whitespacesAndNewlines)
        guard !entered.isEmpty else { return }
        text = ""
        Store.shared.act { team in
            do {
                try await action(team, entered)
            } catch {
                text = entered
                throw error
            }
        }
    }
}

/// Presents an alert while there is a value.
@MainActor private func isPresent<Wrapped: Sendable>(_ value: Binding<Wrapped?>) -> Binding<Bool> {
    Binding(get: { value.wrappedValue != nil }, set: { isShown in if !isShown { value.wrappedValue = nil } })
}
