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

/// Takes the digits as an editor saves them: with a line end, a byte order mark, or in UTF-16.
fn from_digits(content: &[u8]) -> Option<[u8; KEY_BYTES]> {
    let utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, odd) = rest.as_chunks();
        let text = char::decode_utf16(pairs.iter().copied().map(unit)).collect::<Result<String, _>>();
        text.ok().filter(|_| odd.is_empty())
    };
    let text = Zeroizing::new(match content {
        [0xFF, 0xFE, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xFE, 0xFF, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        [0xEF, 0xBB, 0xBF, rest @ ..] | rest => str::from_utf8(rest).ok()?.to_owned(),
    });

    data_encoding::HEXLOWER_PERMISSIVE.decode(text.trim().as_bytes()).ok()?.try_into().ok()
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
