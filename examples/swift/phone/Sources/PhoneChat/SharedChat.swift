import Foundation

/// Opens a topic's chat once, for the view and the background refresh: two nodes cannot have one log open.
@MainActor enum SharedChat {
    private static var chats: [String: Task<Chat, any Error>] = [:]

    static func get(_ topic: String, open: @escaping @MainActor @Sendable () async throws -> Chat) async throws -> Chat {
        if let opening = chats[topic] { return try await opening.value }
        let opening = Task { try await open() }
        chats[topic] = opening
        do {
            return try await opening.value
        } catch {
            chats[topic] = nil
            throw error
        }
    }

    #if os(iOS)
        static func get(_ topic: String, secret: String) async throws -> Chat {
            try await get(topic) {
                let chat = try await Chat(folder: .applicationSupportDirectory.appending(path: "chat"), name: topic, secret: secret)
                chat.node.followLifecycle()
                return chat
            }
        }
    #endif
}
