//! The content of a key's file, for the option `dir` and for the command's `--key-file`.

use iroh_base::SecretKey;
use zeroize::Zeroizing;

const KEY_BYTES: usize = 32;

/// Not for programs: the key in a file's content, which is its 32 bytes or 64 hexadecimal digits. The error quotes none of them.
pub fn parse_key_file(content: &[u8]) -> Result<SecretKey, String> {
    if content.is_empty() {
        return Err("the file is empty; restore the file, or delete it to get a new key".to_owned());
    }

    let Some(bytes) = content.try_into().ok().or_else(|| from_digits(content)).map(Zeroizing::new) else {
        return Err(format!(
            "{} bytes are given, {KEY_BYTES} bytes are needed, or 64 hexadecimal digits",
            content.len()
        ));
    };
    if *bytes == [0; KEY_BYTES] {
        return Err(
            "the key is all zeros, as after a crash; restore the file, or delete it to get a new key".to_owned()
        );
    }
    Ok(SecretKey::from_bytes(&bytes))
}

/// Not for programs: a warning, if a key from a file cannot be a random one. Such a key still works, since a node may have had it for long.
pub fn key_warning(key: &SecretKey) -> Option<&'static str> {
    let bytes = Zeroizing::new(key.to_bytes());
    let different = (0..=u8::MAX).filter(|byte| bytes.contains(byte)).count();
    // Fewer than one random key in a billion is ASCII, or has so few different bytes.
    let is_placeholder = bytes.is_ascii() || different <= KEY_BYTES / 2;
    is_placeholder.then_some("the key looks like a placeholder, so others may be able to guess it")
}

/// Takes the digits however an editor has saved them.
#[cfg(not(target_family = "wasm"))]
fn from_digits(content: &[u8]) -> Option<[u8; KEY_BYTES]> {
    use crate::base::text::{Unmarked, decode_text};

    let text = Zeroizing::new(decode_text(content, Unmarked::Utf8).text);
    data_encoding::HEXLOWER_PERMISSIVE.decode(text.trim().as_bytes()).ok()?.try_into().ok()
}

/// A page has no files, so its build has no decoder for their text.
#[cfg(target_family = "wasm")]
fn from_digits(_: &[u8]) -> Option<[u8; KEY_BYTES]> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_read_as_bytes_or_as_the_digits_that_any_editor_saves() {
        let digits = "aB".repeat(KEY_BYTES);
        let marked = format!("\u{feff}{digits}\r\n");
        let contents = [
            vec![0xAB; KEY_BYTES],
            digits.clone().into_bytes(),
            marked.clone().into_bytes(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ];
        for content in contents {
            assert_eq!(parse_key_file(&content).unwrap().to_bytes(), [0xAB; KEY_BYTES]);
        }
    }

    #[test]
    fn a_key_that_cannot_be_random_gets_a_warning() {
        let with_different = |count: usize| std::array::from_fn(|place| 0x80 + (place % count) as u8);
        let is_warned_of = |bytes: [u8; KEY_BYTES]| key_warning(&SecretKey::from_bytes(&bytes)).is_some();
        assert!(is_warned_of([0xFF; KEY_BYTES]));
        assert!(is_warned_of(*b"put-your-own-secret-key-here-123"));
        assert!(is_warned_of(with_different(16)));
        assert!(!is_warned_of(with_different(17)));
    }

    #[test]
    fn any_other_content_is_refused_with_its_reason() {
        let cases: [(&[u8], &str); 7] = [
            (b"", "the file is empty"),
            (&[7; 31], "31 bytes are given"),
            (&[7; 33], "33 bytes are given"),
            (&[b'g'; 64], "64 bytes are given"),
            (&[b'a'; 66], "66 bytes are given"),
            (&[0; 32], "all zeros"),
            (&[b'0'; 64], "all zeros"),
        ];
        for (content, reason) in cases {
            let problem = parse_key_file(content).unwrap_err();
            assert!(problem.contains(reason), "{problem}");
        }
    }
}
