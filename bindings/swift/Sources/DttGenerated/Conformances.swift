// These conformances are in their types' own module. An app that has declared one of them itself then gets a warning, and no error.

extension Member: Identifiable {}

extension AccessEntry: Identifiable {}

/// An id is encoded as one string, its `hex`. As with `init(hex:)`, the calls that use a decoded id check whether it is valid.
extension NodeId: Codable {
    public init(from decoder: any Decoder) throws {
        self.init(hex: try decoder.singleValueContainer().decode(String.self))
    }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(hex)
    }
}
