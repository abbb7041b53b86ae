//! The framing of a log's side files: a header with the file's random id, and frames that each begin with that id. So the frames behind a
//! damaged one can still be found.
#![cfg_attr(not(feature = "fuzzing"), allow(unreachable_pub))]

/// Ties a side file to the database that names it.
pub type FileId = [u8; 8];

const MAGIC: &[u8; 8] = b"dtt wal\n";
/// The bytes before the first frame.
pub const HEADER: usize = MAGIC.len() + size_of::<FileId>();
/// The bytes of a frame before its body.
pub const OVERHEAD: usize = size_of::<FileId>() + size_of::<u32>();

/// An intact frame.
#[derive(Debug, PartialEq, Eq)]
pub struct Frame<T> {
    /// What its body holds.
    pub value: T,
    /// Whether other bytes lie between it and the previous intact frame.
    pub follows_damage: bool,
    /// Where it ends in the file.
    pub end: usize,
}

/// The beginning of a side file.
pub fn header(id: FileId) -> Vec<u8> {
    [*MAGIC, id].concat()
}

/// The id in a file's header. The side files of earlier releases have no header.
pub fn id_of(file: &[u8]) -> Option<FileId> {
    file.strip_prefix(MAGIC)?.first_chunk().copied()
}

/// One frame.
pub fn encode(id: FileId, body: &[u8]) -> Vec<u8> {
    [&id[..], &(body.len() as u32).to_le_bytes(), body].concat()
}

/// The frames of a file whose bodies `verify` accepts.
pub fn decode<T>(id: FileId, file: &[u8], verify: impl Fn(&[u8]) -> Option<T>) -> Vec<Frame<T>> {
    let mut frames = Vec::new();
    let mut from = HEADER;
    let mut end = HEADER;
    while let Some(skipped) = file.get(from..).and_then(|rest| rest.windows(id.len()).position(|it| it == id)) {
        let start = from + skipped;
        from = start + 1;
        if let Some((length, rest)) = file[start + id.len()..].split_first_chunk()
            && let Some(body) = rest.get(..u32::from_le_bytes(*length) as usize)
            && let Some(value) = verify(body)
        {
            from = start + OVERHEAD + body.len();
            frames.push(Frame { value, follows_damage: start != end, end: from });
            end = from;
        }
    }
    frames
}
