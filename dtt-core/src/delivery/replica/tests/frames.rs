//! The frames that only some watchers get.

use super::{Unwatched, swarms::*};
use crate::wire::v2::replication::{Update, Watch};

#[test]
fn only_a_watcher_that_asks_for_it_is_told_that_the_keeper_has_caught_up() {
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
            first_reserved: false,
            wants_downloads: false,
            has_earlier_ids: false,
            second_reserved: false,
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
