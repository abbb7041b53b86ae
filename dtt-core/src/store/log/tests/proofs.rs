//! How messages that share a signature count toward `log.size`.

use bytes::Bytes;
use ed25519_dalek::SigningKey;

use super::*;
use crate::wire::TopicId;

const PAYLOAD: usize = 100;
/// A message with its own signature counts for its payload, its envelope and the overhead of an entry.
const MESSAGE_SIZE: usize = PAYLOAD + 122 + 128;

fn add_burst(log: &Log, numbers: std::ops::Range<u64>) {
    let draft = |number| (Head { session: 1, number, ..Head::default() }, Bytes::from(vec![0; PAYLOAD]));
    let drafts = Vec::from_iter(numbers.map(draft));
    for envelope in Envelope::sign_all(&TopicId::new("topic"), &SigningKey::from_bytes(&[1; 32]), &drafts) {
        assert!(log.add_aged(Stored::new(&envelope, &Bytes::new(), false), 0));
    }
}

#[tokio::test]
async fn a_log_holds_as_many_messages_with_shared_signatures_as_with_single_ones() {
    let folder = Folder::new("proofs");
    let log = folder.open(64 * MESSAGE_SIZE).await;
    add_burst(&log, 0..64);
    let log = reopened(&folder, log).await;
    assert_eq!(read_and_missed(&log).await, (Vec::from_iter(0..64), Vec::new()));

    // One more is too many, and the log frees a twentieth of its size on top.
    add_burst(&log, 64..65);
    let log = reopened(&folder, log).await;
    assert_eq!(read_and_missed(&log).await, (Vec::from_iter(5..65), Vec::from_iter(0..5)));
    assert_eq!(log.health().bytes, 60 * MESSAGE_SIZE as u64);
    log.close().await.unwrap();
}

#[tokio::test]
async fn the_proofs_that_an_earlier_release_has_counted_leave_with_their_messages() {
    let folder = Folder::new("counted-proofs");
    let log = folder.open(64 * MESSAGE_SIZE).await;
    log.lock().progress.counts_proofs_up_to = Some(u64::MAX);
    add_burst(&log, 0..32);
    log.flush().await.unwrap();
    log.update_progress(|progress| progress.counts_proofs_up_to = None);
    let log = reopened(&folder, log).await;
    assert_eq!(log.health().bytes, 32 * (MESSAGE_SIZE + 161) as u64);

    add_burst(&log, 32..128);
    let log = reopened(&folder, log).await;
    assert_eq!(read_and_missed(&log).await.0, Vec::from_iter(68..128));
    assert_eq!(log.health().bytes, 60 * MESSAGE_SIZE as u64);
    log.close().await.unwrap();
}
