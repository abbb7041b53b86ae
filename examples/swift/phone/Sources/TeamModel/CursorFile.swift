import Foundation

/// A place in the log that outlives the process. A missing or damaged file only repeats a notification or a confirmation.
/// Unlike a position that `commit` saves, it can be read back, and saved while the node is suspended.
struct CursorFile {
    let file: URL

    func load() -> UInt64 {
        (try? String(contentsOf: file, encoding: .utf8)).flatMap { UInt64($0) } ?? 0
    }

    func save(_ cursor: UInt64) throws {
        try Data(String(cursor).utf8).write(to: file)
    }
}
