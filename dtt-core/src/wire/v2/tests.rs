//! The bytes that a node of 0.1.12 sends and reads. Postcard goes by position, so a field that moves or vanishes breaks such a node.

use std::fmt::Debug;

use ed25519_dalek::{SIGNATURE_LENGTH, SigningKey};

use super::{
    Card, Detached,
    access::{self, Command},
    filter::Filter,
    replication::{
        AckMode, Audience, AuthorLink, AwaitStored, Capacity, Frame, GetHave, GetVoided, Hello, Reply, SearchStatus,
        Serial, Update, Want, Watch, WatchRequest,
    },
    values::{self, Coverage, GetVoidedValues, Rank, Role, Status, WatchValues},
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
    },
    delivery::control::GetPayload,
    peers::ControlRequest,
    presence::control::WatchMembers,
    requests::control::{Call, KeepOpen},
    wire::TopicId,
};

const AUTHOR: PeerId = [9; 32];
const SESSION: SessionId = SessionId { author: AUTHOR, session: 7, signed: true };
const SERIAL: Serial = Serial { run: [21, 22, 23, 24], number: 25 };

#[track_caller]
fn assert_request<R: ControlRequest + PartialEq>(request: R, parts: &[&[u8]]) {
    let bytes = parts.concat();
    assert_eq!(request.encode().unwrap(), bytes);
    assert!(R::decode(&bytes) == Some(request));
}

#[track_caller]
fn assert_frame<F: Frame + PartialEq + Debug>(frame: F, parts: &[&[u8]]) {
    let bytes = parts.concat();
    assert_eq!(frame.to_bytes(), bytes);
    assert_eq!(F::from_bytes(&bytes), Some(frame));
}

#[test]
fn each_request_begins_with_its_number() {
    assert_request(GetPayload(Detached { root: [3; 32], length: 300 }), &[&[1], &[3; 32], &[172, 2]]);
    assert_request(Call(300), &[&[2, 172, 2]]);
    assert_request(WatchMembers(300), &[&[3, 172, 2]]);
    assert_eq!(KeepOpen::KIND, 5);
    assert!(KeepOpen::decode(&[&[5][..], &[0; 34]].concat()).is_some());
    assert_request(GetHave { author: AUTHOR, session: 7, number: 8 }, &[&[9], &AUTHOR, &[7, 8]]);
    assert_request(GetVoided { author: AUTHOR }, &[&[11], &AUTHOR]);
    assert_request(GetVoidedValues { author: AUTHOR }, &[&[13], &AUTHOR]);
    assert_request(AwaitStored { id: SESSION, number: 8 }, &[&[14], &AUTHOR, &[7, 1, 8]]);

    let sessions = vec![(SESSION, Ranges::of(2, 5))];
    let want = Want { sessions, max_payload: 6, partial: Vec::new(), max_bytes: Some(4), reads_short_form: true };
    let released = [&[8, 1][..], &AUTHOR, &[7, 1, 1, 2, 5, 6, 0, 1, 4]].concat();
    assert_request(want.clone(), &[&released, &[1]]);
    assert_eq!(Want::decode(&released), Some(Want { reads_short_form: false, ..want }));

    let remove = Command::Remove { key: AUTHOR, skips_collection: true, version: Some(7) };
    assert_request(access::Request::Command(remove), &[&[10, 3, 3], &AUTHOR, &[1, 1, 7]]);

    let filters = vec![Filter::parse("a/#").unwrap()];
    let watch = WatchValues { follows: true, wants_watch: false, filters, serial: Some(SERIAL), wants_receipts: true };
    let released = [&[12, 1, 0, 1, 3][..], b"a/#", &[1, 21, 22, 23, 24, 25]].concat();
    assert_request(watch.clone(), &[&released, &[1]]);
    assert_eq!(WatchValues::decode(&released), Some(WatchValues { wants_receipts: false, ..watch }));
}

#[test]
fn each_field_of_a_watch_keeps_its_place() {
    for set in 0..5 {
        let flag = |place| u8::from(place == set);
        let watch = Watch {
            has_log: set == 0,
            horizon_ms: 11,
            history: 12,
            own_from: 13,
            is_neighbor: set == 1,
            digest: Some(14),
            own_end: Some((15, 16)),
            only_authors: Some(vec![AUTHOR]),
            ack_mode: AckMode::Prompt,
            first_reserved: false,
            wants_downloads: set == 2,
            has_earlier_ids: set == 3,
            second_reserved: false,
            serial: Some(SERIAL),
            wants_routes: set == 4,
        };
        let before = [7, flag(0), 11, 12, 13, flag(1), 1, 14, 1, 15, 16, 1, 1];
        let after = [2, 0, flag(2), flag(3), 0, 1, 21, 22, 23, 24, 25, flag(4)];
        assert_request(watch, &[&before, &AUTHOR, &after]);
    }

    assert_frame(WatchRequest::Round, &[&[0]]);
    assert_frame(WatchRequest::SetAckMode(AckMode::PromptIfKeeper), &[&[1, 1]]);
}

#[test]
fn each_field_of_a_hello_keeps_its_place() {
    for set in 0..4 {
        let hello = Hello {
            keeper: Some(Capacity { log_size: 11, keep_secs: 12, max_payload: 13 }),
            forgotten: Some((SESSION, 14, 15)),
            sends_caught_up: set == 0,
            takes_ack_mode: set == 1,
            reports_downloads: set == 2,
            accepts_unsigned: set == 3,
        };
        let flags = [0, 1, 2, 3].map(|place| u8::from(place == set));
        assert_frame(Update::Hello(hello), &[&[0, 1, 11, 12, 13, 1], &AUTHOR, &[7, 1, 14, 15], &flags]);
    }
}

#[test]
fn the_frames_of_a_watch_keep_their_last_fields() {
    assert_frame(Update::Haves(Vec::new(), Reply::Unneeded, Audience::Reader, Vec::new()), &[&[2, 0, 1, 0, 0]]);
    let read = [(SESSION, Ranges::of(3, 5))].into();
    let relayed = Update::Haves(Vec::new(), Reply::Needed, Audience::Nobody(read), vec![AuthorLink(3)]);
    assert_frame(relayed, &[&[2, 0, 0, 1, 1], &AUTHOR, &[7, 1, 1, 3, 5, 1, 3]]);
    let of_last_release = Update::from_bytes(&[2, 0, 1]);
    assert_eq!(of_last_release, Some(Update::Haves(Vec::new(), Reply::Unneeded, Audience::Reader, Vec::new())));
    assert_frame(Update::Keepers(Vec::new(), Vec::new(), vec![(AUTHOR, 6)]), &[&[3, 0, 0, 1], &AUTHOR, &[6]]);
    assert_frame(Update::Synced(Some(SearchStatus::Running)), &[&[4, 1, 0]]);
    assert_frame(Update::Synced(Some(SearchStatus::Ended { age_ms: 8, has_reached_dht: true })), &[&[4, 1, 1, 8, 1]]);

    let coverage = Some(Coverage::Filtered);
    let status = Status { role: Role::Passive, is_full: false, digest: Some(5), coverage, names_declined: true };
    assert_frame(values::Update::Status(status), &[&[0, 2, 0, 1, 5, 1, 1, 1]]);
    let declined = vec![([3; 16], Rank { version: 4, hash: [5; 16] })];
    assert_frame(values::Update::Acks(Vec::new(), declined), &[&[7, 0, 1], &[3; 16], &[4], &[5; 16]]);
}

#[test]
fn each_field_of_a_presence_record_keeps_its_place() {
    let key = SigningKey::from_bytes(&[1; 32]);
    let topic = TopicId::from_hash(&[2; 32]);
    let member = key.verifying_key().to_bytes();
    let card = Card {
        member,
        session: 11,
        number: 12,
        left: false,
        nick: "Ada".into(),
        status: vec![13],
        neighbors: vec![[3; 32]],
        address: vec![14],
        lost: vec![([4; 32], 15, 16)],
        serves: true,
        is_weak: false,
    };
    let fields = [&member[..], &[11, 12, 0, 3], b"Ada", &[1, 13, 1], &[3; 32], &[1, 14, 1], &[4; 32], &[15, 16, 1]];

    for (further, appended) in [(vec![], &[][..]), (vec![[5; 4]], &[1, 5, 5, 5, 5])] {
        let bytes = card.sign_with(&topic, &key, &further);
        assert_eq!(bytes[SIGNATURE_LENGTH..], [&fields.concat(), appended].concat());
        assert_eq!(Card::from_bytes(&topic, &bytes).as_ref(), Some(&card));
        assert_eq!(Card::further_neighbors(&bytes), further);
    }
}
