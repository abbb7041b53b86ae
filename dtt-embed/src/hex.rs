//! Ids as text.

use dtt_core::{Error, Result};

/// The bytes of an id that is written as 64 hexadecimal digits, in either case.
pub fn id_from_hex(argument: &'static str, text: &str) -> Result<[u8; 32]> {
    let digits: Option<Vec<u8>> =
        text.chars().map(|digit| digit.to_digit(16).and_then(|digit| u8::try_from(digit).ok())).collect();
    let Some(digits) = digits.filter(|digits| digits.len() == 64) else {
        let shown: String = text.chars().take(100).collect();
        let problem = format!("{shown:?} is given, 64 hexadecimal digits are needed");
        return Err(Error::InvalidArgument { argument, problem });
    };
    let mut bytes = [0; 32];
    for (byte, pair) in bytes.iter_mut().zip(digits.chunks(2)) {
        *byte = pair[0] << 4 | pair[1];
    }
    Ok(bytes)
}
