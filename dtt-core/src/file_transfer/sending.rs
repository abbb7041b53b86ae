//! Which pieces of a file have to be published, and whether the logs have room for them.

use std::ops::Range;

use super::own_files::{self, OwnFile, Place};
use crate::{
    base::{
        error::{Error, Result},
        ids::PeerId,
        ranges::Ranges,
    },
    store::{
        Log, LogIndex,
        proto::{Held, Session, logged_size, needed_log_size},
    },
    wire::v2::{
        piece::{FileHead, largest_message, piece_count, piece_offset},
        replication::Capacity,
    },
};

/// Refuses a file that not even an empty log of this size could hold. That needs no digest, so it saves reading the file.
pub(crate) fn ensure_fit(log: &Log, size: u64) -> Result<()> {
    let needed = needed_log_size(logged_size(size));
    if needed <= log.size {
        return Ok(());
    }
    Err(Error::System(format!(
        "a file of {size} bytes needs a log.size of {needed} bytes, and the log {} has {}",
        log.path().display(),
        log.size
    )))
}

/// The first pieces of the files that a keeper has yet to confirm.
#[derive(Debug)]
pub(crate) struct WaitingCopies(Vec<Place>);

/// A call notes them when it begins. A keeper may confirm the rest of a file while the call hashes that file.
pub(crate) fn waiting_copies(log: &Log) -> WaitingCopies {
    let copies = log.index(own_files::own_files);
    WaitingCopies(copies.iter().filter(|copy| copy.is_waiting).map(|copy| copy.first).collect())
}

/// The indexes of the pieces to publish. `keepers` has the limits of those keepers that are connected.
pub(crate) fn plan(
    log: &Log,
    author: PeerId,
    file: &FileHead,
    waiting: &WaitingCopies,
    keepers: &[Capacity],
) -> Result<Range<u32>> {
    let (files, waiting_bytes) = log.index(|held| (own_files::own_files(held), waiting_bytes(held)));
    let latest = files.iter().rfind(|copy| copy.author() == author && copy.digest == file.digest);
    let indexes =
        latest.filter(|copy| can_continue(copy, waiting)).map_or(0, |copy| copy.next_index)..piece_count(file.size);
    if indexes.is_empty() {
        return Ok(indexes);
    }

    ensure_keeper_fits(file, keepers)?;
    let rest = file.size - piece_offset(indexes.start);
    let needed = needed_log_size(waiting_bytes + logged_size(rest));
    if needed > log.size {
        return Err(Error::System(format!(
            "the file and this node's unconfirmed messages need a log.size of {needed} bytes, and the log {} has {}; send the file \
             when a keeper has those messages",
            log.path().display(),
            log.size
        )));
    }
    Ok(indexes)
}

/// A program that sends a confirmed file again wants to fill the holes of a reader, so that file begins anew.
fn can_continue(copy: &OwnFile, waiting: &WaitingCopies) -> bool {
    let is_open = copy.is_waiting || waiting.0.contains(&copy.first) || !copy.is_finished();
    is_open && !copy.is_broken && copy.last_held.is_some()
}

fn ensure_keeper_fits(file: &FileHead, keepers: &[Capacity]) -> Result<()> {
    let log_size = needed_log_size(logged_size(file.size));
    let payload = largest_message(file.size, &file.note) as u64;
    let Some(largest) = keepers.iter().map(|keeper| keeper.log_size).max() else { return Ok(()) };
    if keepers.iter().any(|keeper| keeper.log_size >= log_size && keeper.max_payload >= payload) {
        return Ok(());
    }

    let need = if largest < log_size {
        format!("a log.size of {log_size} bytes, and the largest has {largest}")
    } else {
        format!("a log.size of {log_size} bytes and a delivery.max_payload of {payload} bytes")
    };
    Err(Error::System(format!("no connected keeper can hold a file of {} bytes: that needs {need}", file.size)))
}

/// What the messages take in the log that no keeper has stored, and that `sync` has not given up.
fn waiting_bytes(held: &Held) -> u64 {
    own_files::own_sessions(held).into_iter().map(|(_, session)| waiting_bytes_of(session)).sum()
}

/// The index has no size for a single message. So an ordinary message counts with the average of its session's ordinary messages.
fn waiting_bytes_of(session: &Session) -> u64 {
    let receipts = &session.annex.receipts;
    let answered = Ranges::of(0, receipts.answered.unwrap_or(0));
    let waiting = session.numbers.without(&receipts.stored).without(&answered);

    let mut held_in_pieces = 0;
    let mut waiting_in_pieces = 0;
    for file in &session.annex.files {
        let piece = logged_size(file.size) / u64::from(piece_count(file.size));
        held_in_pieces += piece * file.numbers.within(&session.numbers).count();
        waiting_in_pieces += piece * file.numbers.within(&waiting).count();
    }

    let messages = session.numbers.without(&session.pieces(|_| true));
    let average = session.bytes.saturating_sub(held_in_pieces) / messages.count().max(1);
    waiting_in_pieces + average * messages.within(&waiting).count()
}

/// The log has a whole copy of the file, which stands for the earlier ones from now on. Otherwise a copy that no keeper can complete would
/// stay unconfirmed beside the copy that has arrived.
pub(crate) fn retire_earlier_copies(log: &Log, author: PeerId, file: &FileHead) {
    let mut copies = log.index(own_files::own_files);
    copies.retain(|copy| copy.digest == file.digest);
    let Some(latest) = copies.iter().rposition(|copy| copy.author() == author) else { return };
    if copies[latest].is_broken || !copies[latest].is_finished() {
        return;
    }

    for (id, numbers) in copies[..latest].iter().flat_map(|copy| &copy.unstored) {
        log.update_receipts(id, &mut |receipts| receipts.stored = receipts.stored.with(numbers));
    }
}
