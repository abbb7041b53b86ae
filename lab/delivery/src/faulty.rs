//! A faulty member: a real node whose frames are replaced by forged, refused and absurd ones on their way out.

use std::sync::Arc;

use bytes::Bytes;
use dtt_core::{
    SecretKey, Ticket, TopicId,
    lab::Card,
    simulation::{
        replication::{
            Advertisement, AuthorLink, Capacity, Digest, Frame, Have, MAX_AGE, MAX_KEEPERS, Update, Want, Watch,
        },
        values::{self, Rank, Record, Role, Status},
    },
    wire::v2::{Envelope, Head, TopicKeys, Unsigned},
};
use ed25519_dalek::SigningKey;
use rand::{random, random_bool, random_range};

use crate::machine::{EPOCH, Network, Place, Tamper};

const HEADER: &str = "wrong_header";
const GOSSIP: &str = "forged_gossip";
const PUSH: &str = "wrong_pushed_payload";
const ENTRY: &str = "forged_entry";
const PAYLOAD: &str = "wrong_stored_payload";
const PIECE: &str = "wrong_piece";
const RECORD: &str = "forged_presence_record";
const HAVE: &str = "false_have";
const SILENCE: &str = "withheld_have";
const UPDATE: &str = "absurd_update";
const KEEPERS: &str = "false_keepers";
const REQUEST: &str = "absurd_request";
const NOISE: &str = "malformed_frame";
const VALUE: &str = "forged_value";
const CLAIM: &str = "false_claim_of_values";
pub(crate) const LIES: [&str; 15] =
    [HEADER, GOSSIP, PUSH, ENTRY, PAYLOAD, PIECE, RECORD, HAVE, SILENCE, UPDATE, KEEPERS, REQUEST, NOISE, VALUE, CLAIM];

/// Kinds of control requests.
const GET_PAYLOAD: u8 = 1;
const MEMBERS: u8 = 3;
const WATCH: u8 = 7;
const WANT: u8 = 8;
const WATCH_VALUES: u8 = 12;

#[derive(Debug)]
pub(crate) struct Faulty {
    topic: TopicId,
    key: SigningKey,
    network: Arc<Network>,
    /// Only some, since one lie often ends the stream that the next one needs.
    lies: Vec<&'static str>,
}

impl Tamper for Faulty {
    fn spoils_header(&self) -> bool {
        self.tells(HEADER, 0.15)
    }

    fn rewrite(&self, place: Place, frame: Vec<u8>) -> Vec<Vec<u8>> {
        let replaced = match (place.request, place.is_response) {
            // Only its stream is wrong with this message.
            (None, _) if place.has_wrong_header => {
                let head = Head { session: self.unix_ms(), sent_ms: self.unix_ms(), ..Head::default() };
                let envelope = Envelope::sign(&self.topic, &invented_key(), &head, b"from outside");
                Some(vec![frame.clone(), gossip_frame(0, &envelope, &[], &[0, 0])])
            }
            _ if self.tells(NOISE, 0.02) => Some(match random_range(0..4) {
                0 => Vec::new(),
                1 => vec![frame.clone(); 2],
                2 => vec![frame[..frame.len() / 2].to_vec()],
                _ => vec![vec![0xff; 20_000]],
            }),
            (None, _) => self.gossip(&frame),
            (Some(_), false) if place.index == 0 => self.request(&frame).map(|frame| vec![frame]),
            (Some(GET_PAYLOAD), true) => self.tells(PIECE, 0.4).then(|| vec![flipped(&frame)]),
            (Some(MEMBERS), true) => self.record(&frame),
            (Some(WATCH), true) => self.update(&frame),
            (Some(WATCH_VALUES), true) => self.values_update(&frame),
            (Some(WATCH_VALUES), false) => self.values_request(&frame).map(|frame| vec![frame]),
            (Some(WANT), true) => match self.decode(&frame) {
                Some(envelope) => self.tells(ENTRY, 0.3).then(|| vec![forged(&envelope, &frame)]),
                None => (!frame.is_empty() && self.tells(PAYLOAD, 0.5)).then(|| vec![flipped(&frame)]),
            },
            _ => None,
        };
        replaced.unwrap_or_else(|| vec![frame])
    }
}

impl Faulty {
    pub(crate) fn new(ticket: &Ticket, key: &SecretKey, network: Arc<Network>) -> Self {
        Self {
            topic: TopicId::from_hash(&TopicKeys::new(ticket.root().clone(), None).topic_id().hash()),
            key: SigningKey::from_bytes(&key.to_bytes()),
            network,
            lies: LIES.into_iter().filter(|lie| random_bool(if *lie == SILENCE { 0.2 } else { 0.5 })).collect(),
        }
    }

    fn tells(&self, lie: &'static str, probability: f64) -> bool {
        let tells = self.lies.contains(&lie) && random_bool(probability);
        if tells {
            self.network.count(lie);
        }
        tells
    }

    fn unix_ms(&self) -> u64 {
        (EPOCH + self.network.start.elapsed()).as_millis() as u64
    }

    fn decode(&self, bytes: &[u8]) -> Option<Envelope> {
        Envelope::decode(&self.topic, bytes.to_vec().into(), Unsigned::Refuse).ok()
    }

    fn gossip(&self, frame: &[u8]) -> Option<Vec<Vec<u8>>> {
        let [1, kind @ (0 | 6), fields @ ..] = frame else { return None };
        let ((_, content), scope): (([u8; 32], &[u8]), _) = postcard::take_from_bytes(fields).ok()?;
        let (envelope, payload) = content.split_at(if *kind == 6 { Envelope::OVERHEAD + 40 } else { content.len() });
        if !payload.is_empty() && self.tells(PUSH, 0.5) {
            return Some(vec![gossip_frame(*kind, envelope, &flipped(payload), scope)]);
        }
        let decoded = self.tells(GOSSIP, 0.3).then(|| self.decode(envelope))??;
        let forged = gossip_frame(*kind, &forged(&decoded, envelope), payload, scope);
        Some(if random() { vec![forged, frame.to_vec()] } else { vec![forged] })
    }

    fn request(&self, frame: &[u8]) -> Option<Vec<u8>> {
        let body = match frame {
            [WATCH, ..] if self.tells(REQUEST, 0.5) => Watch {
                has_log: true,
                horizon_ms: MAX_AGE,
                history: u32::MAX,
                own_from: absurd(),
                is_neighbor: true,
                digest: Some(0),
                own_end: Some((absurd(), absurd())),
                only_authors: None,
                first_reserved: false,
                wants_downloads: false,
                has_earlier_ids: false,
                second_reserved: false,
                serial: None,
                wants_routes: false,
                ack_mode: Default::default(),
            }
            .to_bytes(),
            [WANT, body @ ..] if self.tells(REQUEST, 0.5) => {
                let mut want = Want::from_bytes(body)?;
                want.sessions.iter_mut().for_each(|(_, numbers)| numbers.insert_range(0, absurd()));
                Want { max_payload: absurd(), ..want }.to_bytes()
            }
            _ => return None,
        };
        Some([&frame[..1], &body].concat())
    }

    fn record(&self, frame: &[u8]) -> Option<Vec<Vec<u8>>> {
        let mut card = self.tells(RECORD, 0.5).then(|| Card::from_bytes(&self.topic, frame))??;
        if card.member == self.key.verifying_key().to_bytes() {
            card.lost = card.neighbors.iter().map(|victim| (*victim, u64::MAX, u64::MAX)).collect();
        } else {
            (card.nick, card.number) = ("forged".into(), absurd());
            card.session = card.session.max(absurd());
        }
        Some(vec![card.sign(&self.topic, &self.key).to_vec(), frame.to_vec()])
    }

    fn update(&self, frame: &[u8]) -> Option<Vec<Vec<u8>>> {
        let updates = match Update::from_bytes(frame)? {
            Update::Haves(..) if self.tells(SILENCE, 1.0) => Vec::new(),
            Update::Haves(haves, ..) if self.tells(HAVE, 0.2) => {
                vec![Update::Haves(
                    haves.into_iter().take(4).map(false_have).collect(),
                    Default::default(),
                    Default::default(),
                    (0..random_range(0..5)).map(|_| AuthorLink(absurd())).collect(),
                )]
            }
            Update::Hello(mut hello) if self.tells(UPDATE, 0.5) => {
                let limit = absurd();
                hello.keeper = Some(Capacity { log_size: limit, keep_secs: limit, max_payload: limit });
                let all = Digest { first: (0, [0; 4]), last: (u64::MAX, [0xff; 4]), digest: 0 };
                vec![
                    Update::Hello(hello),
                    if random() { Update::Synced(None) } else { Update::Digests(vec![all; 500]) },
                ]
            }
            Update::Synced(_) if self.tells(UPDATE, 0.3) => Vec::new(),
            Update::Synced(search) if self.tells(KEEPERS, 0.5) => {
                let version = if random() { absurd() } else { self.unix_ms() + 1_000_000 };
                let invent = |_| Advertisement::sign(&self.topic, &invented_key(), version, vec![0xff; 20]);
                let mut keepers: Vec<_> = (0..MAX_KEEPERS).map(invent).collect();
                keepers[0].version ^= u64::from(random::<bool>());
                vec![Update::Synced(search), Update::Keepers(keepers, Vec::new(), Vec::new())]
            }
            _ => return None,
        };
        Some(updates.iter().map(Frame::to_bytes).collect())
    }

    fn values_update(&self, frame: &[u8]) -> Option<Vec<Vec<u8>>> {
        use values::Update::{self, Acks, Answered, Changes, Digests, Offers, Records, Synced};
        let invented = |key| (key, Rank { version: absurd(), hash: random() });
        let updates = match Update::from_bytes(frame)? {
            Changes(records) if self.tells(VALUE, 0.5) => vec![Changes(self.forged_values(&records))],
            Records(records) if self.tells(VALUE, 0.5) => vec![Records(self.forged_values(&records))],
            _ if !self.tells(CLAIM, 0.2) => return None,
            Update::Status(_) => {
                vec![Update::Status(Status {
                    role: Role::Keeper,
                    is_full: random(),
                    digest: Some(random()),
                    coverage: None,
                    names_declined: false,
                })]
            }
            Offers(writes) => vec![Offers(writes.iter().map(|(key, _)| invented(*key)).collect())],
            Acks(writes, declined) => vec![Acks(writes.iter().map(|(key, _)| invented(*key)).collect(), declined)],
            Synced => vec![Offers((0..values::MAX_NAMED).map(|_| invented(random())).collect()), Synced],
            Answered | Digests(_) => vec![Synced, Answered],
            Changes(_) | Records(_) => Vec::new(),
        };
        Some(updates.iter().map(Frame::to_bytes).collect())
    }

    fn values_request(&self, frame: &[u8]) -> Option<Vec<u8>> {
        use values::Request;
        let write = |_| (random(), Rank { version: absurd(), hash: random() });
        let request = self.tells(CLAIM, 0.2).then(|| match random_range(0..4) {
            0 => Request::Reconcile(None),
            1 => Request::Verdicts(vec![1; 500]),
            2 => Request::Want(vec![random(); values::MAX_NAMED]),
            _ => Request::Confirm((0..values::MAX_NAMED).map(write).collect()),
        })?;
        Request::from_bytes(frame).map(|_| request.to_bytes())
    }

    /// Each record gets another content and a higher rank in its author's name. It has this member's signature, or the old one.
    fn forged_values(&self, records: &[Bytes]) -> Vec<Bytes> {
        let forge = |record: Record| {
            let version = record.rank().version + 1;
            let own = Record::sign(&self.topic, &self.key, version, record.sent_ms(), record.key(), Some(b"forged"));
            let signer = if random() && record.author() != own.author() { own.bytes() } else { record.bytes() };
            let (body, signature) = (&own.bytes()[32..own.bytes().len() - 64], &signer[signer.len() - 64..]);
            [&record.author()[..], body, signature].concat().into()
        };
        records.iter().cloned().filter_map(Record::decode).map(forge).collect()
    }
}

fn false_have(mut have: Have) -> Have {
    let end = absurd();
    match random_range(0..8) {
        0 => have.marks = vec![(end, 0)],
        1 => have.marks = vec![(end, MAX_AGE)],
        2 => have.id.author = random(),
        3 => have.id.session = [have.id.session.saturating_sub(1), end][random_range(0..2)],
        4 => have.previous = Some((have.id.session.saturating_sub(1), end)),
        5 => have.last = Some((end, random())),
        6 => have.settled = end,
        _ => have.author_has_log = Some(random()),
    }
    for numbers in [&mut have.held, &mut have.confirmed, &mut have.trimmed, &mut have.declined] {
        if random() {
            numbers.insert_range(0, end);
        }
    }
    have
}

/// An envelope with another content, without its signature, or with the next number.
fn forged(envelope: &Envelope, bytes: &[u8]) -> Vec<u8> {
    let (head, payload) = match random_range(0..4) {
        0 => return Envelope::claim(&envelope.author, &envelope.head, &flipped(&envelope.payload)).to_vec(),
        1 => (Head { number: envelope.head.number + 1, ..envelope.head }, envelope.payload.to_vec()),
        _ => (envelope.head, flipped(&envelope.payload)),
    };
    let (flags, signature) = (&bytes[..2], &bytes[bytes.len() - 64..]);
    [flags, &Envelope::claim(&envelope.author, &head, &payload)[2..], signature].concat()
}

/// It has the right id, so that the gossip layer takes it.
fn gossip_frame(kind: u8, envelope: &[u8], payload: &[u8], scope: &[u8]) -> Vec<u8> {
    let content = [envelope, payload].concat();
    let fields = postcard::to_vec(&(blake3::hash(envelope).as_bytes(), content.len())).expect("it is plain data");
    [&[1, kind], &fields[..], &content, scope].concat()
}

fn flipped(bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    bytes.last_mut().into_iter().for_each(|byte| *byte ^= 1);
    bytes
}

fn absurd() -> u64 {
    [1, 1000, 1 << 40, u64::MAX - 1, u64::MAX][random_range(0..5)]
}

fn invented_key() -> SigningKey {
    SigningKey::from_bytes(&random())
}
