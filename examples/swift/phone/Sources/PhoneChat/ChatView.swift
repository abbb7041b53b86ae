#if os(iOS)
    import SwiftUI

    /// The chat's screen, for an app with one window.
    public struct ChatView: View {
        private let topic: String, secret: String
        @State private var chat: Chat?
        @State private var lines: [String] = []
        @State private var draft = ""

        public init(topic: String, secret: String) {
            self.topic = topic
            self.secret = secret
        }

        public var body: some View {
            VStack {
                List(lines.indices, id: \.self) { Text(lines[$0]) }
                TextField("Message", text: $draft).submitLabel(.send).onSubmit(send).disabled(chat == nil).padding()
            }
            .task { await showingErrors { try await read() } }
        }

        private func read() async throws {
            let chat = try await SharedChat.get(topic, secret: secret)
            self.chat = chat
            lines = []
            for try await line in try chat.lines() { lines.append(line) }
        }

        private func send() {
            let text = draft
            draft = ""
            Task { await showingErrors { try await chat?.topic.broadcast(text) } }
        }

        private func showingErrors(_ call: @MainActor () async throws -> Void) async {
            do {
                try await call()
            } catch {
                if !Task.isCancelled { lines.append("* \(error.localizedDescription)") }
            }
        }
    }
#endif
