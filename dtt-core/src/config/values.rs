use super::{settings::settings, table::Limits};

/// Twice the upper limit fits into 32 bits.
const SIZE: Limits = Limits::Size(1 << 10, 1 << 30);

settings! {
    /// Retained values. Protocol version 1 has none.
    [PartialEq] ValuesConfig, ValuesConfigBuilder builds ValuesConfig = std::convert::identity;
    Topic "values."
    copy {
        /// The size limit of the topic's table of values, in bytes. Each key counts with its content and 256 bytes more,
        /// also after it was deleted. A call that would grow the table beyond the limit fails. Values of other members
        /// are accepted up to twice the limit. All members should use the same value.
        size: usize = "16MiB" within SIZE;
    }
    lend {
        /// Up to 16 filters, such as `settings/pump-7`. A leaf then gets only the values that match one, and the keys
        /// that it writes. A filter in this list has no comma, and no space at either end. It needs
        /// `delivery.publish_only`.
        keys: Vec<String> = "none";
    }
}
