import Dtt
import Foundation

struct Notes: Sendable {
    let node: Node
    let topic: Topic

    init(folder: URL, secret: String, config: NodeConfig = NodeConfig()) async throws {
        node = try await Node(config.withPaths(dir: folder))
        topic = try await node.join("notes", secret: secret, config: TopicConfig(log: LogConfig(path: "notes.log", reader: "notes")))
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

    /// Handles each note that no earlier run has handled. Cancel its task before you close the node.
    func read(_ handle: @Sendable (String) async throws -> Void) async throws {
        for try await event in topic.events {
            switch event {
            case .received(let message):
                try await handle(message.text)
                try await topic.commit(message.cursor)          // only after the note is handled
            case .missed, .lagged: FileHandle.standardError.write(Data("some notes may be missing\n".utf8))
            default: break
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
            do { try await notes.read { show("note: \($0)") } } catch is CancellationError {} catch { show("reading has failed: \(error)") }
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
