import Dtt
import Foundation

struct Notes: Sendable {
    let node: Node
    let topic: Topic
    private let cursorFile: URL

    init(folder: URL, secret: String, config: NodeConfig = NodeConfig()) async throws {
        let files = FileManager.default
        try files.createDirectory(at: folder, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        let keyFile = folder.appending(path: "key")
        if !files.fileExists(atPath: keyFile.path) { try SecretKey.generate().bytes.write(to: keyFile, options: .atomic) }

        var config = try config.withPaths(stateDir: folder.appending(path: "state"))
        config.secretKey = try SecretKey(bytes: Data(contentsOf: keyFile))
        node = try await Node(config)

        let log = try LogConfig(path: folder.appending(path: "notes.log"))
        topic = try await node.join("notes", secret: secret, config: TopicConfig(log: log))
        cursorFile = folder.appending(path: "cursor")
    }

    /// Publishes a note, and returns whether a keeper has stored it within 30 s.
    func publish(_ note: String) async throws -> Bool {
        let id = try await topic.post(Data(note.utf8))          // the note is in this node's log
        do {
            try await topic.confirm(id)                         // and now on another member's disk
            return true
        } catch let error as DttError where error.kind == .timeout {
            return false
        }
    }

    /// Handles each note that no earlier run has handled, until the node closes or the task is canceled.
    func read(_ handle: @Sendable (String) async throws -> Void) async throws {
        let saved = try? String(contentsOf: cursorFile, encoding: .utf8)
        for try await event in try topic.events(after: UInt64(saved ?? "") ?? 0) {
            switch event {
            case .received(let message):
                try await handle(message.text)
                // Only after the note is handled.
                if let cursor = message.cursor { try Data("\(cursor)".utf8).write(to: cursorFile, options: .atomic) }
            case .missed, .lagged:
                print("some notes may be missing")
            default:
                break
            }
        }
    }
}

import Dtt
import Foundation

@main struct Terminal {
    static func main() async throws {
        let environment = ProcessInfo.processInfo.environment
        guard CommandLine.arguments.count == 2, let secret = environment["SECRET"] else {
            show("usage: SECRET=... notes FOLDER")
            exit(2)
        }
        let bootstrap = environment["DTT_BOOTSTRAP", default: ""].split(separator: ",").map(String.init)
        let config = bootstrap.isEmpty ? NodeConfig() : Testnet.nodeConfig(bootstrap: bootstrap)

        let notes = try await Notes(folder: URL(fileURLWithPath: CommandLine.arguments[1]), secret: secret, config: config)
        show("this is \(notes.node.id.short)")
        let reading = Task.detached {
            do { try await notes.read { show("note: \($0)") } } catch { show("reading has failed: \(error)") }
        }
        while let note = readLine() {
            show(try await notes.publish(note) ? "confirmed: \(note)" : "not confirmed yet: \(note)")
        }
        reading.cancel()
        await reading.value
        try await notes.node.close()
    }
}

/// Unlike `print`, this leaves nothing in a buffer that a crash would lose.
func show(_ line: String) {
    FileHandle.standardOutput.write(Data("\(line)\n".utf8))
}
