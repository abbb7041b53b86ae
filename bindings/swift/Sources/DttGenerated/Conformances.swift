// These conformances are in their types' own module. An app that has declared one of them itself then gets a warning, and no error.

extension Member: Identifiable {}

extension AccessEntry: Identifiable {}

/// An id is encoded as one string, its `hex`. As with `init(hex:)`, the calls that use a decoded id check whether it is valid.
extension NodeId: Codable {
    private enum Field: CodingKey {
        case hex
    }

    /// Also reads an object with the field `hex`. An app's own conformance, which this one replaces, may have stored ids in that form.
    public init(from decoder: any Decoder) throws {
        if let fields = try? decoder.container(keyedBy: Field.self) {
            self.init(hex: try fields.decode(String.self, forKey: .hex))
        } else {
            self.init(hex: try decoder.singleValueContainer().decode(String.self))
        }
    }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(hex)
    }
}
