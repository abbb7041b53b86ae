import DttGenerated
import Foundation

// Foundation gives an app its folders as URLs, and `URL.path()` turns "Application Support" into "Application%20Support". So whatever
// takes a path also takes a file URL.

extension NodeConfig {
    /// Returns these options with any of `stateDir`, `caFile` and `dir` set to file URLs. An option that is not given keeps its value.
    ///
    /// - Throws: ``DttError`` of the kind `invalidArgument` if a URL is no file URL.
    public func withPaths(stateDir: URL? = nil, caFile: URL? = nil, dir: URL? = nil) throws -> NodeConfig {
        var config = self
        if let stateDir { config.stateDir = try filePath(stateDir, argument: "stateDir") }
        if let caFile { config.caFile = try filePath(caFile, argument: "caFile") }
        if let dir { config.dir = try filePath(dir, argument: "dir") }
        return config
    }
}

extension LogConfig {
    /// The options of a log at a file URL.
    ///
    /// - Throws: ``DttError`` of the kind `invalidArgument` if `path` is no file URL.
    public init(
        path: URL, keep: Duration? = nil, size: UInt32? = nil, lockWait: Duration? = nil, outbox: Bool? = nil, reader: String? = nil
    ) throws {
        self.init(path: try filePath(path, argument: "path"), keep: keep, size: size, lockWait: lockWait, outbox: outbox, reader: reader)
    }
}

extension AccessSources {
    /// Sources of the access list, with a folder at a file URL.
    ///
    /// - Throws: ``DttError`` of the kind `invalidArgument` if `dir` is no file URL.
    public init(dir: URL, member: NodeId? = nil) throws {
        self.init(dir: try filePath(dir, argument: "dir"), member: member)
    }
}

extension Topic {
    /// Writes a consistent copy of the log to a file URL. It fails as with a path, and with `invalidArgument` for any other URL.
    public func backup(to path: URL) async throws {
        try await backup(to: filePath(path, argument: "path"))
    }

    /// Publishes the file at a file URL. It fails as with a path, and with `invalidArgument` for any other URL.
    public func sendFile(_ path: URL, note: Data = Data()) async throws {
        try await sendFile(filePath(path, argument: "path"), note: note)
    }

    /// Saves a piece in the folder at a file URL. It fails as with a path, and with `invalidArgument` for any other URL.
    public func savePiece(_ message: Message, folder: URL) async throws -> SavedFile? {
        try await savePiece(message, folder: filePath(folder, argument: "folder"))
    }
}

private func filePath(_ url: URL, argument: String) throws -> String {
    if url.isFileURL { return url.path }
    // The rest of a URL may contain a password.
    let given = url.scheme.map { "a URL with the scheme \($0)" } ?? "a URL without a scheme"
    throw DttError(kind: .invalidArgument, message: "\(argument): \(given) is given, a file URL is needed")
}
