//! Fields that were appended to a record or a frame in postcard's encoding.

use serde::{Deserialize, Deserializer};

/// For `#[serde(deserialize_with)]`: the default if the input ends before the field. Only the last fields of the input can use this.
pub(crate) fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(input: D) -> Result<T, D::Error> {
    Ok(T::deserialize(input).unwrap_or_default())
}
