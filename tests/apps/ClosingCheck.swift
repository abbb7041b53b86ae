// Checks that `close()` waits in top-level code. There, the compiler prefers an overload that is not `async`, even after `try await`, so
// the package's own tests would not notice one. This file is compiled as a `main.swift`.

import Dtt
import Foundation

/// Whether this process has a file with this name open.
func isOpen(_ name: String) throws -> Bool {
    let files = FileManager.default
    let descriptors = try files.contentsOfDirectory(atPath: "/proc/self/fd")
    let paths = descriptors.compactMap { try? files.destinationOfSymbolicLink(atPath: "/proc/self/fd/\($0)") }
    return paths.contains { $0.hasSuffix(name) }
}

func check(_ holds: Bool, _ problem: String) {
    precondition(holds, problem)
}

let name = "dtt-\(UUID().uuidString).log"
let log = FileManager.default.temporaryDirectory.appendingPathComponent(name)
let config = TopicConfig(log: try LogConfig(path: log))
let testnet = try await Testnet()
let node = try await Node(testnet.nodeConfig)

let topic = try await node.join("closing", secret: "secret", config: config)
check(try isOpen(name), "the topic has not opened its log")
try await topic.close()
check(try !isOpen(name), "Topic.close() has returned before the log was closed")

let again = try await node.join("closing", secret: "secret", config: config)
check(try isOpen(name), "the topic has not opened its log again")
try await node.close()
check(try !isOpen(name), "Node.close() has returned before the log was closed")

// Releasing the topic would close its log too.
withExtendedLifetime(again) {}
testnet.close()
try FileManager.default.removeItem(at: log)
