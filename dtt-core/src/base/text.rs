//! Turns the bytes that an editor, a shell or a spreadsheet has saved into text. Libraries do all the detection.

use std::fmt;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Decoder, UTF_8};

/// The detector takes its prior from a top-level domain. Without a Western one, it garbles a lone name such as Hélène or Tromsø.
const WESTERN_DOMAIN: &[u8] = b"fr";

/// Not for programs: how a text is read that has no byte order mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unmarked {
    /// As UTF-8. That is for secrets, keys and options, whose meaning must not depend on a guess.
    Utf8,
    /// As UTF-8 if it is valid, and otherwise in the likeliest code page. That is for names, as in Excel's plain CSV.
    Guessed,
}

/// Not for programs: the result of [`decode_text`].
pub struct DecodedText {
    /// Without the byte order mark, and with U+FFFD in place of invalid bytes.
    pub text: String,
    /// The name in the Encoding Standard, such as `UTF-16LE` or `windows-1252`.
    pub encoding: &'static str,
    /// Whether any bytes were replaced.
    pub has_invalid_bytes: bool,
}

/// The text may be a secret.
impl fmt::Debug for DecodedText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DecodedText").field("encoding", &self.encoding).finish_non_exhaustive()
    }
}

/// Not for programs: the text in a file's content. A byte order mark selects UTF-8 or UTF-16.
// Inlined, so that a library that never guesses does not link the detector.
#[inline]
pub fn decode_text(content: &[u8], unmarked: Unmarked) -> DecodedText {
    let without_mark = match unmarked {
        Unmarked::Utf8 => UTF_8,
        Unmarked::Guessed => {
            let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
            detector.feed(content, true);
            detector.guess(Some(WESTERN_DOMAIN), Utf8Detection::Allow)
        }
    };
    let (text, encoding, has_invalid_bytes) = without_mark.decode(content);
    DecodedText { text: text.into_owned(), encoding: encoding.name(), has_invalid_bytes }
}

/// Not for programs: [`decode_text`] with [`Unmarked::Utf8`], for bytes that come in pieces.
pub struct TextStream(Decoder);

impl Default for TextStream {
    fn default() -> Self {
        Self(UTF_8.new_decoder())
    }
}

impl fmt::Debug for TextStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TextStream").finish_non_exhaustive()
    }
}

impl TextStream {
    /// The text that is complete with this piece. An empty piece ends the stream, and a further piece begins a new one.
    pub fn decode(&mut self, piece: &[u8]) -> String {
        let most = self.0.max_utf8_buffer_length(piece.len()).expect("a piece is far smaller than the address space");
        let mut text = String::with_capacity(most);
        let _has_room_for_all = self.0.decode_to_string(piece, &mut text, piece.is_empty());
        if piece.is_empty() {
            *self = Self::default();
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use encoding_rs::{WINDOWS_1251, WINDOWS_1252};

    use super::*;

    const TEXT: &str = "Hélène 🙂\r\n";

    fn as_editors_save_it() -> [Vec<u8>; 4] {
        let marked = format!("\u{feff}{TEXT}");
        [
            TEXT.into(),
            marked.clone().into_bytes(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ]
    }

    #[test]
    fn a_mark_selects_the_encoding_and_is_no_part_of_the_text() {
        for content in as_editors_save_it() {
            for unmarked in [Unmarked::Utf8, Unmarked::Guessed] {
                let decoded = decode_text(&content, unmarked);
                assert_eq!((decoded.text.as_str(), decoded.has_invalid_bytes), (TEXT, false));
            }
        }
    }

    #[test]
    fn a_stream_gives_the_same_text_byte_by_byte() {
        let mut stream = TextStream::default();
        for content in as_editors_save_it() {
            let pieces = content.chunks(1).chain([&[][..]]);
            assert_eq!(String::from_iter(pieces.map(|piece| stream.decode(piece))), TEXT);
        }
    }

    #[test]
    fn a_lone_name_in_a_code_page_is_guessed() {
        let western = ["Süd", "Hélène", "Tromsø", "Anaïs", "Maître", "Œuvre", "µC 3", "£5", "Ann’s phone", "Þór"];
        let names = western.map(|name| (WINDOWS_1252, name)).into_iter().chain([(WINDOWS_1251, "Иван Петров")]);
        for (code_page, name) in names {
            let line = format!("{},writer,{name}\r\n", "ab".repeat(32));
            let decoded = decode_text(&code_page.encode(&line).0, Unmarked::Guessed);
            assert_eq!((decoded.text, decoded.encoding), (line, code_page.name()));
        }
    }

    #[test]
    fn nothing_is_guessed_unasked() {
        let decoded = decode_text(b"caf\xe9", Unmarked::Utf8);
        assert_eq!((decoded.text.as_str(), decoded.has_invalid_bytes), ("caf\u{fffd}", true));
    }
}
