//! The frames that later releases have extended, between 0.1.0-5 and today.

use serde::{Deserialize, Serialize};

use super::{Unwatched, key, session, swarms::*};
use crate::{
    TopicId,
    base::ids::SessionId,
    wire::v2::replication::{
        AckMode, Advertisement, Capacity, Digest, Frame, Have, Hello, Reply, SearchStatus, Update, Watch, WatchRequest,
    },
};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct OldWatch {
    has_log: bool,
    horizon_ms: u64,
    history: u32,
    own_from: u64,
    is_neighbor: bool,
    digest: Option<u64>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum OldUpdate {
    Hello { keeper: Option<[u64; 3]>, forgotten: Option<(SessionId, u64, u64)> },
    Digests(Vec<Digest>),
    Haves(Vec<Have>),
    Keepers(Vec<Advertisement>),
    Synced,
}

impl Frame for OldWatch {}
impl Frame for OldUpdate {}

/// `plain` is what the new release makes of the old frame. `extended` has the new fields set.
fn assert_compatible<Old, New>(old: Old, plain: New, extended: New)
where
    Old: Frame + PartialEq + std::fmt::Debug,
    New: Frame + PartialEq + std::fmt::Debug,
{
    assert_eq!(New::from_bytes(&old.to_bytes()), Some(plain));
    assert_eq!(Old::from_bytes(&extended.to_bytes()), Some(old));
    assert_eq!(New::from_bytes(&extended.to_bytes()), Some(extended));
}

#[test]
fn each_release_reads_the_frames_of_the_other() {
    let (has_log, horizon_ms, history, own_from, is_neighbor, digest) = (true, 600_000, 5, 77, true, Some(9));
    let watch = |own_end| Watch {
        has_log,
        horizon_ms,
        history,
        own_from,
        is_neighbor,
        digest,
        own_end,
        only_authors: None,
        has_other_host: false,
        wants_downloads: false,
        has_earlier_ids: false,
        wants_storing: false,
        serial: None,
        wants_routes: false,
        ack_mode: Default::default(),
    };
    let old = OldWatch { has_log, horizon_ms, history, own_from, is_neighbor, digest };
    assert_compatible(
        old,
        watch(None),
        Watch {
            only_authors: Some(vec![[4; 32]]),
            ack_mode: AckMode::Prompt,
            has_other_host: true,
            wants_downloads: true,
            has_earlier_ids: true,
            wants_storing: true,
            serial: Some(crate::wire::v2::replication::Serial { run: [1; 4], number: 2 }),
            wants_routes: true,
            ..watch(Some((77, 3)))
        },
    );
    assert_eq!(WatchRequest::Round.to_bytes(), [0]);

    let (keeper, forgotten) = (Some([1, 2, 3]), Some((session(1), 4, 5)));
    let hello = |is_new| {
        Update::Hello(Hello {
            keeper: Some(Capacity { log_size: 1, keep_secs: 2, max_payload: 3 }),
            forgotten,
            sends_caught_up: is_new,
            takes_ack_mode: is_new,
            reports_downloads: is_new,
            accepts_unsigned: is_new,
        })
    };
    assert_compatible(OldUpdate::Hello { keeper, forgotten }, hello(false), hello(true));

    let listed = vec![Advertisement::sign(&TopicId::new("topic"), &key(1), 6, vec![7])];
    let keepers = |flagged: Vec<_>| Update::Keepers(listed.clone(), flagged.clone(), flagged);
    assert_compatible(OldUpdate::Keepers(listed.clone()), keepers(vec![]), keepers(vec![(session(1).author, 6)]));

    let haves = |reply| Update::Haves(Vec::new(), reply);
    assert_compatible(OldUpdate::Haves(Vec::new()), haves(Reply::Needed), haves(Reply::Unneeded));

    let ended = SearchStatus::Ended { age_ms: 8, has_reached_dht: true };
    assert_compatible(OldUpdate::Synced, Update::Synced(None), Update::Synced(Some(ended)));
}

#[test]
fn only_a_watcher_that_asks_for_it_gets_the_frame_that_ends_an_old_watch() {
    assert_eq!(OldUpdate::from_bytes(&Update::CaughtUp.to_bytes()), None);
    for own_end in [None, Some((0, 1))] {
        let (mut swarm, [keeper, other]) = line([keeper(), plain()]);
        let peer = swarm.id(other);
        let watch = Watch {
            has_log: true,
            horizon_ms: 0,
            history: 0,
            own_from: 0,
            is_neighbor: false,
            digest: None,
            own_end,
            only_authors: None,
            has_other_host: false,
            wants_downloads: false,
            has_earlier_ids: false,
            wants_storing: false,
            serial: None,
            wants_routes: false,
            ack_mode: Default::default(),
        };
        let frames = swarm.with(keeper, |member, now| {
            member.input(now, |replica| {
                let (task, hello, _) = replica.add_watcher(peer, &watch, std::sync::Arc::new(Unwatched));
                replica.run();
                (hello.sends_caught_up, replica.next_update(task).map(|(update, _)| update))
            })
        });
        assert_eq!(frames, Some((own_end.is_some(), own_end.map(|_| Update::CaughtUp))));
    }
}
