import Dtt
import SwiftUI
import TeamModel

/// The app's main screen. It shows the team's state, and passes the user's actions on.
struct TeamView: View {
    @ObservedObject private var store = Store.shared
    @State private var offeredLink: String?
    @State private var asksToStartOver = false
    /// The lines that are on the screen.
    @State private var shownLines: Set<UInt64> = []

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
                Text(state.status)
                InputRow(prompt: "Your name", label: "Create a team") { team, name in try await team.create(myName: name) }
                InputRow(prompt: "Link", label: "Join") { team, link in try await team.accept(link: link) }
            }
        case .member:
            messages.toolbar { NavigationLink("Members") { MembersView() } }
        case .joining, .removed, .failed:
            Form {
                Text(state.status)
                if state.phase == .failed { Button("Try again") { store.act { try await $0.open() } } }
                Button("Start over") { asksToStartOver = true }
            }
            .alert("Delete this team and its messages from this phone?", isPresented: $asksToStartOver) {
                Button("Delete", role: .destructive) { store.act { try await $0.startOver() } }
            }
        }
    }

    private var messages: some View {
        VStack {
            Text(state.status).font(.footnote)
            if state.hasGaps { Text("Some messages could not be received").foregroundStyle(.red) }
            ScrollViewReader { scroller in
                List {
                    if state.hasOlder { Button("Earlier messages") { store.act { try await $0.loadOlder() } } }
                    ForEach(state.lines) { line in row(line) }
                }
                .onAppear { scrollToEnd(scroller) }
                .onChange(of: state.lines.last) { [before = state.lines.last] _ in
                    // A user who reads earlier messages stays there.
                    if let before, !shownLines.contains(before.id) { return }
                    scrollToEnd(scroller)
                }
            }
            InputRow(prompt: "Message", label: "Send") { team, text in try await team.send(text) }.padding()
        }
    }

    private func row(_ line: Line) -> some View {
        let note = state.isUnconfirmed(line) ? " (not delivered yet)" : ""
        return Text(verbatim: "\(state.name(of: line.author)): \(line.text)\(note)")
            .onAppear { shownLines.insert(line.id) }
            .onDisappear { shownLines.remove(line.id) }
    }

    private func scrollToEnd(_ scroller: ScrollViewProxy) {
        if let last = state.lines.last { scroller.scrollTo(last.id) }
    }
}

/// The members, invitations, and the shared setting.
struct MembersView: View {
    @ObservedObject private var store = Store.shared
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
            if store.team.state.isAdmin { InvitationsSection() }
            LeaveButton()
        }
        .alert("Remove this member for good?", isPresented: isPresent($leaving), presenting: leaving) { member in
            Button("Remove \(member.name)", role: .destructive) { store.act { try await $0.remove(member.id) } }
        }
    }
}

private struct InvitationsSection: View {
    @State private var link: String?
    @State private var invitations: [OpenInvitation] = []

    var body: some View {
        Section("Invitations") {
            InputRow(prompt: "The new member's name", label: "Invite") { team, name in
                link = nil
                link = try await team.invite(name: name)
                invitations = try await team.invitations()
            }
            .onAppear { Store.shared.act { invitations = try await $0.invitations() } }
            if let link {
                ShareLink("Send the invitation", item: link)
                Text("Come back afterward: your guest can join only while this app is open.").font(.footnote)
            }
            ForEach(invitations, id: \.handle) { invitation in
                Button("Withdraw the invitation of \(invitation.name ?? invitation.handle)", role: .destructive) { withdraw(invitation) }
            }
        }
    }

    private func withdraw(_ invitation: OpenInvitation) {
        link = nil
        Store.shared.act { team in
            try await team.cancel(invitation)
            invitations = try await team.invitations()
        }
    }
}

private struct LeaveButton: View {
    @Environment(\.dismiss) private var dismiss
    @State private var asks = false
    @State private var failure: String?

    var body: some View {
        Button("Leave the team", role: .destructive) { asks = true }
            .alert("Leave the team, and delete its messages from this phone?", isPresented: $asks) {
                Button("Leave", role: .destructive) { leave(tellsOwner: true) }
            } message: {
                if Store.shared.team.state.isOwner { Text("You own it, so nobody can join or be removed afterward.") }
            }
            .alert("The owner could not be told. Leave anyway?", isPresented: isPresent($failure)) {
                Button("Leave", role: .destructive) { leave(tellsOwner: false) }
            } message: {
                Text(failure ?? "")
            }
    }

    private func leave(tellsOwner: Bool) {
        Store.shared.act { team in
            do {
                try await team.leave(tellsOwner: tellsOwner)
                dismiss()
            } catch where tellsOwner {
                failure = error.localizedDescription
            }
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
