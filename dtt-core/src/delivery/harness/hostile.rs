//! What a faulty member sends: any frames, any requests, and any envelopes under its own key.

use super::{
    input::Input,
    packet::{self, Body, Packet, Request},
    swarm::Swarm,
};
use crate::{
    base::{ids::SessionId, ranges::Ranges},
    wire::v2::{
        Head,
        replication::{
            AckMode, Advertisement, AuthorLink, Capacity, Digest, Frame, Have, Hello, MAX_AGE, MAX_PARTS, SearchStatus,
            Update, Want, Watch,
        },
    },
};

/// Another member sends something wrong to the member `to`.
pub(super) fn lie(swarm: &mut Swarm, to: usize, input: &mut Input) {
    swarm.checker.has_faulty_member = true;
    let liar = (to + 1 + input.below(swarm.size() - 1)) % swarm.size();
    let from = swarm.id(liar);

    match input.below(8) {
        0..=4 => {
            let frame = if input.one_in(16) { input.bytes() } else { update(swarm, liar, input).to_bytes() };
            swarm.with(to, |member, now| member.inject(now, &from, frame));
        }
        5 => {
            let packet = Packet { stream: (0, input.below(2) as u64), body: Body::Request(request(swarm, input)) };
            swarm.with(to, |member, now| member.receive(now, from, packet));
        }
        _ => {
            let head = Head {
                session: session_of(swarm, liar, input).session,
                number: number(input),
                sent_ms: time(swarm, input),
                neighbors_only: input.one_in(8),
                detached: false,
            };
            let size = if head.neighbors_only { 1 } else { input.pick(&[1, 2, 5000, 1 << 30]) };
            let envelope = packet::seal(swarm.key(liar), head, size);
            swarm.with(to, |member, now| member.hear(now, &from, envelope));
        }
    }
}

fn update(swarm: &Swarm, liar: usize, input: &mut Input) -> Update {
    match input.below(16) {
        0 => Update::Synced(match input.below(3) {
            0 => None,
            1 => Some(SearchStatus::Running),
            _ => Some(SearchStatus::Ended { age_ms: age(input), has_reached_dht: input.one_in(2) }),
        }),
        1 => Update::CaughtUp,
        2 => Update::Hello(Hello {
            keeper: input.one_in(2).then(|| capacity(input)),
            forgotten: input.one_in(2).then(|| (session(swarm, input), number(input), age(input))),
            sends_caught_up: input.one_in(2),
            takes_ack_mode: true,
            reports_downloads: true,
            accepts_unsigned: true,
        }),
        3 => Update::Digests(vec![Digest { first: (0, [0; 4]), last: (time(swarm, input), [0xFF; 4]), digest: 0 }]),
        4 => {
            let own = Advertisement::sign(&packet::topic(), swarm.key(liar), time(swarm, input), vec![input.byte()]);
            Update::Keepers(vec![own], vec![(swarm.id(input.below(swarm.size())), time(swarm, input))], Vec::new())
        }
        _ => Update::Haves(
            (0..=input.below(3)).map(|_| have(swarm, input)).collect(),
            Default::default(),
            Default::default(),
            (0..input.below(5)).map(|_| AuthorLink(number(input))).collect(),
        ),
    }
}

fn capacity(input: &mut Input) -> Capacity {
    let limit = number(input);
    Capacity { log_size: limit, keep_secs: limit, max_payload: limit }
}

fn request(swarm: &Swarm, input: &mut Input) -> Request {
    match input.below(4) {
        0 => Request::FollowUp(input.bytes()),
        1 => {
            let sessions = vec![(session(swarm, input), ranges(input))];
            Request::Want(
                Want {
                    sessions,
                    max_payload: number(input),
                    partial: Vec::new(),
                    max_bytes: None,
                    reads_short_form: false,
                }
                .to_bytes(),
            )
        }
        _ => {
            let watch = Watch {
                has_log: input.one_in(2),
                horizon_ms: age(input),
                history: number(input) as u32,
                own_from: time(swarm, input),
                is_neighbor: input.one_in(2),
                digest: input.one_in(2).then_some(1),
                own_end: input.one_in(2).then(|| (time(swarm, input), number(input))),
                only_authors: None,
                first_reserved: false,
                wants_downloads: false,
                has_earlier_ids: false,
                second_reserved: false,
                serial: None,
                wants_routes: false,
                ack_mode: AckMode::Prompt,
            };
            Request::Watch(watch.to_bytes())
        }
    }
}

fn have(swarm: &Swarm, input: &mut Input) -> Have {
    let id = session(swarm, input);
    Have {
        id,
        marks: (0..=input.below(3)).map(|_| (number(input).max(1), age(input))).collect(),
        is_measured: input.one_in(2),
        author_has_log: input.pick(&[None, Some(false), Some(true)]),
        previous: input.one_in(4).then(|| (id.session.saturating_sub(number(input).max(1)), number(input))),
        last: input.one_in(4).then(|| (number(input), 0)),
        settled: number(input),
        held: ranges(input),
        confirmed: ranges(input),
        trimmed: ranges(input),
        declined: ranges(input),
        address: Vec::new(),
    }
}

/// Mostly a session that exists.
fn session(swarm: &Swarm, input: &mut Input) -> SessionId {
    let id = session_of(swarm, input.below(swarm.size()), input);
    match input.below(16) {
        14 => SessionId { author: [input.byte(); 32], ..id },
        15 => SessionId { signed: false, ..id },
        _ => id,
    }
}

fn session_of(swarm: &Swarm, author: usize, input: &mut Input) -> SessionId {
    match swarm.checker.messages_of(author).into_iter().nth_back(input.pick(&[0, 0, 9, 99])) {
        Some((id, _)) => id,
        None => SessionId { author: swarm.id(author), session: time(swarm, input), signed: true },
    }
}

fn number(input: &mut Input) -> u64 {
    match input.byte() {
        byte @ ..224 => u64::from(byte % 16),
        byte @ ..240 => 1 << (byte % 16 * 4),
        byte => u64::MAX - u64::from(byte % 3),
    }
}

fn age(input: &mut Input) -> u64 {
    input.pick(&[0, 0, 50, 2000, 10_000, 100_000, 1_000_000, MAX_AGE])
}

/// A Unix time in milliseconds.
fn time(swarm: &Swarm, input: &mut Input) -> u64 {
    let now = swarm.clock(0).unix.as_millis() as u64;
    input.pick(&[now, now, now / 60_000 * 60_000, now - 1_000_000, now + 1_000_000, 0, MAX_AGE, u64::MAX])
}

fn ranges(input: &mut Input) -> Ranges {
    match input.below(8) {
        0..=2 => Ranges::default(),
        3..=4 => Ranges::of(0, number(input)),
        5..=6 => Ranges::of_all([(number(input), number(input)), (number(input), number(input))]),
        _ => Ranges::of_all((0..MAX_PARTS as u64).map(|part| (2 * part, 2 * part + 1))),
    }
}
