//! Ids as text.

use data_encoding::HEXLOWER_PERMISSIVE;
use dtt_core::{Error, Result};

/// The bytes of an id that is written as 64 hexadecimal digits, in either case.
pub fn id_from_hex(argument: &'static str, text: &str) -> Result<[u8; 32]> {
    let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok();
    bytes.and_then(|bytes| bytes.try_into().ok()).ok_or_else(|| {
        let shown: String = text.chars().take(100).collect();
        let problem = format!("{shown:?} is given, 64 hexadecimal digits are needed");
        Error::InvalidArgument { argument, problem }
    })
}
