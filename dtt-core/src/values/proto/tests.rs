//! Swarms of machines. Each rule that is tempting to leave out has a case here. The modules give one machine its inputs by hand.

mod answering;
mod rows;
mod serving;
mod solo;
mod watching;

use rand::{Rng, SeedableRng, rngs::StdRng};

use super::{
    Answer, Change, Goal, TableFull, play,
    swarm::{LIMIT, Swarm},
};
use crate::{
    store::RowState,
    wire::v2::values::{
        MAX_CONTENT, Rank, Record, Request,
        Role::{self, Keeper as KEEPER, Member as MEMBER, Passive as JOB},
        Update, WatchValues, hash_key,
    },
};

const DONE: Option<Answer> = Some(Answer::Done);
const LARGE: &[u8] = &[7; 20_000];

fn apart<const N: usize>(roles: [Role; N]) -> (Swarm, [usize; N]) {
    let mut swarm = Swarm::default();
    let members = roles.map(|role| swarm.add(role, LIMIT));
    (swarm, members)
}

fn line<const N: usize>(roles: [Role; N]) -> (Swarm, [usize; N]) {
    let (mut swarm, members) = apart(roles);
    (1..N).for_each(|at| swarm.meet(at - 1, at));
    (swarm, members)
}

impl Swarm {
    fn meet(&mut self, one: usize, other: usize) {
        self.set_neighbors(one, other, true);
        self.settle();
    }

    fn set(&mut self, at: usize, key: &str, content: impl AsRef<[u8]>) -> Record {
        self.write(at, key, Some(content.as_ref())).unwrap()
    }

    fn fill(&mut self, at: usize, keys: usize) {
        (0..keys).for_each(|key| drop(self.set(at, &key.to_string(), "content")));
    }

    fn get(&self, at: usize, key: &str) -> Option<String> {
        Some(String::from_utf8_lossy(&self.members[at].machine.get(&hash_key(key))?.content()?).into_owned())
    }

    fn keys(&self, at: usize) -> usize {
        self.members[at].machine.records().len()
    }

    fn watched(&self, at: usize) -> usize {
        self.members[at].machine.links().count()
    }

    /// The bytes that one member, and that all members, get until nothing moves.
    fn cost(&mut self, at: usize) -> (usize, usize) {
        self.received.clear();
        self.settle();
        (self.received.get(&at).copied().unwrap_or(0), self.received.values().sum())
    }

    fn steps(&mut self, pair: (usize, usize), count: usize) {
        (0..count).for_each(|_| _ = self.step(pair));
    }
}

#[test]
fn random_schedules_keep_the_guarantees() {
    for seed in 0..120 {
        let mut script = [0; 600];
        StdRng::seed_from_u64(seed).fill_bytes(&mut script);
        println!("seed {seed}");
        play(&script, seed % 4 == 0);
    }
}

// Ranks

#[test]
fn a_write_beats_one_from_the_year_2099() {
    let (mut swarm, [ahead, behind]) = line([MEMBER, MEMBER]);
    swarm.members[ahead].clock_us = 4_070_000_000_000_000;
    swarm.set(ahead, "key", "future");
    swarm.settle();
    swarm.set(behind, "key", "present");
    swarm.settle();
    assert_eq!(swarm.get(ahead, "key").unwrap(), "present");
}

#[test]
fn of_offline_writes_the_later_one_wins_and_equal_versions_converge() {
    for lead in [0, 1] {
        let (mut swarm, [one, other]) = apart([KEEPER, KEEPER]);
        swarm.members[other].clock_us += lead;
        let writes = [swarm.set(one, "key", "one"), swarm.set(other, "key", "other")];
        assert_eq!(writes[1].rank().version - writes[0].rank().version, lead);
        swarm.meet(one, other);
        let winner = writes.iter().max_by_key(|it| it.rank());
        assert_eq!([one, other].map(|at| swarm.members[at].machine.get(&hash_key("key"))), [winner; 2]);
    }
}

#[test]
fn a_version_beyond_the_ceiling_is_refused_and_one_at_it_can_be_replaced() {
    let (mut swarm, [liar, member]) = line([MEMBER, MEMBER]);
    let ceiling = swarm.members[member].clock_us + (1 << 62);
    for (version, expected) in [(u64::MAX, None), (ceiling + 1, None), (ceiling, Some("frozen"))] {
        let record = swarm.sign(liar, version, "key", Some(b"frozen"));
        swarm.inject_update((member, liar), Update::Changes(vec![record.bytes().clone()]));
        swarm.settle();
        assert_eq!(swarm.get(member, "key").as_deref(), expected);
    }
    swarm.members[liar].clock_us += 1;
    swarm.set(member, "key", "thawed");
    swarm.settle();
    assert_eq!(swarm.get(liar, "key").unwrap(), "thawed");
}

#[test]
fn a_key_has_one_value_however_many_authors_write_it() {
    let (mut swarm, members) = line([MEMBER; 4]);
    for author in members {
        swarm.set(author, "key", author.to_string());
        swarm.settle();
    }
    assert_eq!(members.map(|at| swarm.members[at].machine.size().0), [3 + 1 + 256; 4]);
    assert_eq!(swarm.get(members[0], "key").unwrap(), "3");
}

#[test]
fn a_deletion_outlasts_a_member_that_returns_with_the_old_value() {
    let (mut swarm, [away, keeper]) = line([KEEPER, KEEPER]);
    swarm.set(away, "key", "");
    swarm.settle();
    swarm.flush(away);
    swarm.restart(away);
    assert_eq!(swarm.get(away, "key").unwrap(), "", "empty content is a value");
    swarm.write(keeper, "key", None).unwrap();
    swarm.flush(keeper);
    swarm.restart(keeper);
    swarm.meet(away, keeper);
    assert_eq!([away, keeper].map(|at| swarm.get(at, "key")), [None, None]);
    assert!(!swarm.members[away].changes.last().unwrap().record.has_content());
}

#[test]
fn a_newcomer_is_not_told_of_old_deletions_but_of_later_ones() {
    let (mut swarm, [author, newcomer, other]) = apart([MEMBER; 3]);
    swarm.write(author, "old", None).unwrap();
    // Its first reconciliation is with a member that is as new.
    swarm.meet(other, newcomer);
    swarm.meet(author, newcomer);
    assert_eq!((swarm.keys(newcomer), swarm.members[newcomer].changes.len()), (1, 0));
    swarm.set_neighbors(author, newcomer, false);
    swarm.set(author, "new", "");
    swarm.meet(author, newcomer);
    swarm.set_neighbors(author, newcomer, false);
    swarm.write(author, "new", None).unwrap();
    swarm.meet(author, newcomer);
    assert_eq!(swarm.members[newcomer].changes.len(), 2);
}

// Spreading, and its cost

#[test]
fn fetched_values_travel_on_however_many_they_are() {
    for keys in [1, 64, 65, 1500] {
        let (mut swarm, [author, first, second, third]) = apart([MEMBER; 4]);
        swarm.set(third, "other", "");
        swarm.meet(first, second);
        swarm.meet(second, third);
        swarm.fill(author, keys);
        swarm.meet(author, first);
        assert_eq!([author, first, second, third].map(|at| swarm.keys(at)), [keys + 1; 4]);
    }
}

#[test]
fn a_small_change_takes_one_frame_and_does_not_return_to_its_source() {
    let (mut swarm, [author, reader]) = line([MEMBER, MEMBER]);
    let size = swarm.set(author, "key", [0; 4093]).bytes().len();
    swarm.received.clear();
    swarm.step((reader, author));
    assert_eq!(swarm.keys(reader), 1);
    swarm.settle();
    assert_eq!(swarm.received, [(reader, size + 4)].into());
}

#[test]
fn a_large_value_comes_once_although_each_neighbor_has_it() {
    let (mut swarm, [author, one, other, reader]) = apart([MEMBER; 4]);
    for (at, peer) in [(author, one), (author, other), (one, reader), (other, reader)] {
        swarm.meet(at, peer);
    }
    swarm.set(author, "key", [0; MAX_CONTENT]);
    assert!((MAX_CONTENT..MAX_CONTENT + 500).contains(&swarm.cost(reader).0));
    assert_eq!(swarm.keys(reader), 1);
}

#[test]
fn a_newcomer_gets_the_table_once_after_any_number_of_writes() {
    let (mut swarm, [one, other, third]) = line([MEMBER; 3]);
    (0..3).for_each(|_| swarm.fill(one, 500));
    swarm.settle();
    let table: usize = swarm.members[one].machine.records().map(|it| it.bytes().len()).sum();
    let newcomer = swarm.add(MEMBER, LIMIT);
    [one, other, third].into_iter().for_each(|at| swarm.set_neighbors(at, newcomer, true));
    let (_, cost) = swarm.cost(newcomer);
    assert!(swarm.keys(newcomer) == 500 && cost < table * 6 / 5, "{cost} bytes for {table}");
}

/// As numbered messages, the remaining writes would be 100 ranges, and a Have names 64.
#[test]
fn a_newcomer_catches_up_although_every_other_write_was_replaced() {
    let (mut swarm, [author, newcomer]) = apart([MEMBER, MEMBER]);
    for number in 0..100 {
        swarm.set(author, &number.to_string(), "");
        swarm.set(author, "busy", number.to_string());
    }
    swarm.set_neighbors(author, newcomer, true);
    assert_eq!((swarm.catch_up(newcomer, None), swarm.members[newcomer].changes.len()), (DONE, 101));
    assert_eq!(swarm.get(newcomer, "busy").unwrap(), "99");
}

#[test]
fn a_value_stays_if_its_successor_is_offered_and_never_sent() {
    let (mut swarm, [author, reader]) = line([MEMBER, MEMBER]);
    swarm.set(author, "key", "old");
    swarm.settle();
    let offered = swarm.set(author, "key", LARGE);
    swarm.step((reader, author));
    let link = swarm.members[reader].machine.links().next().unwrap();
    assert_eq!(swarm.with(reader, |it| it.next_request(link)), Some(Request::Want(vec![offered.key_hash()])));
    swarm.members[author].is_cut_off = true;
    swarm.settle();
    assert_eq!(swarm.get(reader, "key").unwrap(), "old");
}

#[test]
fn one_difference_among_many_keys_is_cheap_and_none_costs_one_frame() {
    let (mut swarm, [one, other]) = line([MEMBER, MEMBER]);
    swarm.fill(one, 3000);
    swarm.settle();
    swarm.set_neighbors(one, other, false);
    swarm.set(one, "7", "changed");
    swarm.set_neighbors(one, other, true);
    let (_, cost) = swarm.cost(other);
    assert!(swarm.get(other, "7").unwrap() == "changed" && cost < 4000, "{cost}");
    swarm.end((other, one));
    assert!(swarm.cost(other).1 < 20);
}

#[test]
fn a_slow_link_gets_the_newest_value_and_a_busy_key_starves_no_other() {
    let (mut swarm, [author, reader]) = line([MEMBER, MEMBER]);
    (0..100).for_each(|number| drop(swarm.set(author, "busy", number.to_string())));
    swarm.set(author, "quiet", "once");
    swarm.settle();
    assert_eq!((swarm.members[reader].changes.len(), swarm.get(reader, "busy").unwrap()), (2, "99".into()));
}

#[test]
fn a_large_value_that_changes_in_every_round_trip_arrives() {
    let (mut swarm, [author, reader]) = line([MEMBER, MEMBER]);
    let call = swarm.begin_catch_up(reader, None);
    for _ in 0..20 {
        swarm.set(author, "busy", LARGE);
        swarm.step((reader, author));
    }
    assert_eq!((swarm.keys(reader), swarm.caught_up(reader, call)), (1, DONE));
}

#[test]
fn a_false_offer_hides_no_true_value() {
    let (mut swarm, [liar, reader, author]) = line([MEMBER; 3]);
    let key = hash_key("key");
    swarm.inject_update((reader, liar), Update::Offers(vec![(key, Rank { version: 1 << 60, hash: [0; 16] })]));
    swarm.step((reader, liar));
    // The request for it leaves, and is never answered.
    let link = swarm.members[reader].machine.links().find(|link| link.peer == swarm.members[liar].id).unwrap();
    assert_eq!(swarm.with(reader, |machine| machine.next_request(link)), Some(Request::Want(vec![key])));
    assert!(swarm.with(reader, |machine| machine.awaits_response(link)));
    swarm.set(author, "key", LARGE);
    swarm.steps((reader, author), 5);
    assert_eq!(swarm.keys(reader), 1);
}

#[test]
fn a_value_that_one_peer_fails_to_send_comes_from_the_next() {
    let (mut swarm, [failing, reader, other]) = line([MEMBER; 3]);
    swarm.meet(failing, other);
    swarm.set(other, "key", LARGE);
    swarm.steps((failing, other), 5);
    swarm.step((reader, failing));
    let link = swarm.members[reader].machine.links().find(|link| link.peer == swarm.members[failing].id).unwrap();
    assert!(swarm.with(reader, |machine| machine.next_request(link)).is_some());
    swarm.steps((reader, other), 5);
    assert_eq!(swarm.keys(reader), 0);
    swarm.members[failing].is_cut_off = true;
    swarm.settle();
    assert_eq!(swarm.keys(reader), 1);
}

#[test]
fn a_frame_out_of_turn_ends_the_watch() {
    let (mut swarm, [opener, responder]) = line([MEMBER, MEMBER]);
    for update in [Update::Answered, Update::Synced, Update::Digests(Vec::new())] {
        swarm.opened.clear();
        swarm.inject_update((opener, responder), update);
        swarm.settle();
        assert_eq!(swarm.opened, [(opener, 1)].into());
    }
    let (feed, watch) = (
        swarm.members[opener].id,
        WatchValues { follows: true, wants_watch: false, filters: Vec::new(), serial: None, wants_receipts: false },
    );
    let unknown = |at: u32| ([at as u8; 16], Rank { version: at.into(), hash: [0; 16] });
    let flood = (0..129).map(|frame| Request::Confirm((0..1024).map(|at| unknown(frame * 1024 + at)).collect()));
    for mut requests in [
        vec![Request::Verdicts(Vec::new())],
        vec![Request::Reconcile(None); 2],
        vec![Request::Want(Vec::new()); 2],
        flood.collect(),
    ] {
        let (feed, last) =
            (swarm.with(responder, |machine| machine.add_feed(feed, watch.clone())), requests.pop().unwrap());
        requests.into_iter().for_each(|request| swarm.with(responder, |machine| machine.request(feed, request)));
        assert!(swarm.members[responder].machine.has_feed(feed));
        swarm.with(responder, |machine| machine.request(feed, last));
        assert_eq!(swarm.with(responder, |machine| machine.next_updates(feed)), None);
    }
}

// Catching up

#[test]
fn a_catch_up_needs_a_source_and_asks_it_anew() {
    let (mut swarm, [reader, author]) = apart([MEMBER, MEMBER]);
    assert_eq!(swarm.catch_up(reader, None), None);
    swarm.meet(reader, author);
    swarm.set(author, "key", LARGE);
    let call = swarm.begin_catch_up(reader, None);
    for _ in 0..10 {
        assert!(swarm.caught_up(reader, call).is_none() || swarm.keys(reader) == 1);
        swarm.step((reader, author));
    }
    assert_eq!(swarm.caught_up(reader, call), DONE);
}

#[test]
fn a_source_that_goes_away_in_the_middle_does_not_end_a_catch_up() {
    let (mut swarm, [reader, author]) = apart([MEMBER, MEMBER]);
    swarm.fill(author, 1000);
    swarm.set_neighbors(reader, author, true);
    swarm.steps((reader, author), 3);
    swarm.members[author].is_cut_off = true;
    assert_eq!(swarm.catch_up(reader, None), None);
    assert!((1..1000).contains(&swarm.keys(reader)));
}

#[test]
fn a_job_fetches_only_the_key_that_it_sets() {
    let (mut swarm, [keeper, job]) = apart([KEEPER, JOB]);
    swarm.members[keeper].clock_us *= 2;
    swarm.fill(keeper, 100);
    swarm.meet(keeper, job);
    assert_eq!((swarm.catch_up(job, Some("7")), swarm.keys(job)), (DONE, 1));
    let write = swarm.set(job, "7", "job").write();
    swarm.set(keeper, "8", "later");
    assert_eq!((swarm.call(job, Goal::Confirm(write, 1)), swarm.keys(job)), (DONE, 1));
    assert_eq!(swarm.get(keeper, "7").unwrap(), "job");
    swarm.with(job, |machine| machine.follow());
    assert_eq!((swarm.catch_up(job, None), swarm.keys(job)), (DONE, 100));
}

// Acknowledgments

#[test]
fn a_write_is_confirmed_by_the_disks_of_connected_keepers() {
    let (mut swarm, [near, author, _, far]) = line([KEEPER, MEMBER, MEMBER, KEEPER]);
    swarm.members[near].is_disk_stalled = true;
    let write = swarm.set(author, "key", LARGE).write();
    assert_eq!([0, 1].map(|stores| swarm.call(author, Goal::Confirm(write, stores))), [None; 2]);
    assert_eq!(swarm.watched(author), 2, "a neighbor would store it");
    assert_eq!(swarm.call(author, Goal::Confirm(write, 2)), None);
    assert_eq!(swarm.members[far].disk.len(), 1);
    swarm.members[near].is_disk_stalled = false;
    assert_eq!([0, 1, 2, 3].map(|stores| swarm.call(author, Goal::Confirm(write, stores))), [DONE, DONE, DONE, None]);
    swarm.with(near, |machine| machine.set_role(Role::Passive));
    swarm.settle();
    assert_eq!(swarm.call(author, Goal::Confirm(write, 2)), None, "its log has failed");
    swarm.with(near, |machine| machine.set_role(Role::Keeper));
    assert_eq!(swarm.call(author, Goal::Confirm(write, 2)), DONE);
}

#[test]
fn a_delivery_confirms_a_write_only_if_no_keeper_is_in_reach() {
    let (mut swarm, [author, _, keeper]) = line([MEMBER, MEMBER, KEEPER]);
    swarm.members[keeper].is_disk_stalled = true;
    let write = swarm.set(author, "key", "").write();
    assert!(!swarm.members[author].machine.has_receipts_for_all());
    assert_eq!([Goal::Confirm(write, 0), Goal::Sync].map(|it| swarm.call(author, it)), [None; 2]);
    assert!(swarm.members[author].machine.has_receipts_for_all());
    swarm.members[keeper].is_cut_off = true;
    assert_eq!([Goal::Confirm(write, 0), Goal::Sync].map(|it| swarm.call(author, it)), [DONE; 2]);
    assert_eq!(swarm.call(author, Goal::Confirm(write, 1)), None);
    swarm.members[keeper].is_cut_off = false;
    swarm.members[keeper].is_disk_stalled = false;
    assert_eq!(swarm.call(author, Goal::Confirm(write, 1)), DONE);
}

#[test]
fn a_closing_node_waits_for_a_neighbor_and_a_job_confirms_nothing() {
    let (mut swarm, [job, author, member]) = line([JOB, MEMBER, MEMBER]);
    let write = swarm.set(author, "key", LARGE).write();
    let call = swarm.with(author, |machine| machine.begin_call(Goal::HandOver));
    swarm.inject_update((author, job), Update::Acks(vec![(hash_key("other"), write.1)], Vec::new()));
    [(job, author), (author, job), (author, member)].into_iter().for_each(|pair| swarm.steps(pair, 10));
    assert_eq!(swarm.members[author].machine.answer(call), None);
    swarm.settle();
    assert_eq!((swarm.members[author].machine.answer(call), swarm.keys(member)), (DONE, 1));
}

#[test]
fn a_higher_rank_confirms_a_write_and_a_lower_one_does_not() {
    let (mut swarm, [author, keeper]) = apart([MEMBER, KEEPER]);
    let older = swarm.set(keeper, "key", "older");
    swarm.members[author].clock_us += 10;
    let write = swarm.set(author, "key", "own").write();
    swarm.set_neighbors(author, keeper, true);
    let call = swarm.with(author, |machine| machine.begin_call(Goal::Confirm(write, 1)));
    swarm.steps((author, keeper), 2);
    swarm.inject_update((author, keeper), Update::Acks(vec![older.write()], Vec::new()));
    swarm.steps((author, keeper), 10);
    assert_eq!(swarm.members[author].machine.answer(call), None);
    swarm.members[keeper].clock_us += 20;
    swarm.set(keeper, "key", "newer");
    swarm.steps((author, keeper), 10);
    assert_eq!(swarm.members[author].machine.answer(call), DONE);
}

#[test]
fn a_sync_covers_the_writes_of_earlier_runs_until_a_keeper_has_them() {
    let (mut swarm, [author, keeper]) = apart([KEEPER, KEEPER]);
    swarm.fill(author, 1500);
    swarm.flush(author);
    swarm.restart(author);
    swarm.members[keeper].is_disk_stalled = true;
    swarm.meet(author, keeper);
    swarm.set(keeper, "7", "replaced");
    let unconfirmed =
        |swarm: &Swarm| swarm.members[author].rows.values().filter(|it| it.state == RowState::Unconfirmed).count();
    assert_eq!((swarm.call(author, Goal::Sync), unconfirmed(&swarm)), (None, 1500));
    swarm.members[keeper].is_disk_stalled = false;
    assert_eq!((swarm.call(author, Goal::Sync), unconfirmed(&swarm)), (DONE, 0));
    assert_eq!(swarm.members[keeper].disk.len(), 1500);
}

// Limits

#[test]
fn a_write_that_would_grow_the_table_beyond_its_limit_is_refused() {
    let mut swarm = Swarm::default();
    let member = swarm.add(MEMBER, 1024);
    swarm.set(member, "a", [0; 510]);
    swarm.write(member, "b", None).unwrap();
    assert_eq!(swarm.members[member].machine.size(), (1024, 1024));
    assert_eq!(swarm.write(member, "b", Some(b"x")), Err(TableFull { bytes: 1025, limit: 1024 }));
    swarm.set(member, "a", [0; 509]);
    swarm.set(member, "b", "x");
}

#[test]
fn beyond_twice_the_limit_values_are_declined_until_there_is_room() {
    let mut swarm = Swarm::default();
    let [small, author] = [1024, LIMIT].map(|limit| swarm.add(KEEPER, limit));
    swarm.meet(small, author);
    swarm.set(author, "a", [0; 1534]);
    swarm.write(author, "b", None).unwrap();
    assert_eq!((swarm.catch_up(small, None), swarm.members[small].machine.size().0), (DONE, 2048));
    swarm.set(author, "c", "");
    assert_eq!(swarm.catch_up(small, None), Some(Answer::TableFull));
    assert!(swarm.members[small].machine.declined() > 0);
    assert_eq!(swarm.call(author, Goal::Sync), Some(Answer::Stranded));
    // A write that does not grow the table is still possible, and this one makes room.
    swarm.set(small, "a", [0; 1534 - 257]);
    swarm.settle();
    assert_eq!(swarm.keys(small), 3);
    assert_eq!([swarm.catch_up(small, None), swarm.call(author, Goal::Sync)], [DONE; 2]);
}

#[test]
fn full_tables_that_differ_fall_silent() {
    let mut swarm = Swarm::default();
    let [one, other, large] = [1024, 1024, LIMIT].map(|limit| swarm.add(MEMBER, limit));
    swarm.set(one, "one", [0; 700]);
    swarm.set(other, "other", [0; 700]);
    (0..100).for_each(|key| drop(swarm.set(large, &key.to_string(), [0; 500])));
    [(one, large), (other, large), (one, other)].into_iter().for_each(|(at, peer)| swarm.meet(at, peer));
    assert_eq!([one, other, large].map(|at| swarm.keys(at)), [2, 2, 102]);
}

// Removals

/// The owner has a value of its own, and one of the writer. Only the keeper has the writer's later value of the owner's key.
fn before_removal() -> (Swarm, [usize; 3], Record, Record) {
    let (mut swarm, members @ [owner, keeper, writer]) = line([KEEPER; 3]);
    swarm.set(owner, "shared", "owner");
    let named = swarm.set(writer, "named", "writer");
    swarm.settle();
    swarm.set_neighbors(owner, keeper, false);
    let unnamed = swarm.set(writer, "shared", "writer");
    swarm.settle();
    swarm.set_neighbors(keeper, writer, false);
    (swarm, members, named, unnamed)
}

#[test]
fn a_removal_voids_what_the_manifest_lacks_and_brings_the_displaced_value_back() {
    let (mut swarm, [owner, keeper, writer], named, unnamed) = before_removal();
    let manifest = [named];
    swarm.install(owner, writer, &manifest);
    swarm.meet(owner, keeper);
    swarm.install(keeper, writer, &manifest);
    assert_eq!(
        swarm.members[keeper].changes.last(),
        Some(&Change { record: unnamed.clone(), is_voided: true, is_replayed: false })
    );
    swarm.settle();
    for _ in 0..2 {
        assert_eq!(["shared", "named"].map(|key| swarm.get(keeper, key).unwrap()), ["owner", "writer"]);
        assert_eq!(Vec::from_iter(swarm.members[keeper].machine.voided()), [&unnamed]);
        swarm.flush(keeper);
        swarm.restart(keeper);
    }
}

#[test]
fn a_backup_from_before_the_removal_is_reviewed_when_it_is_loaded() {
    let (mut swarm, [_, keeper, writer], named, _) = before_removal();
    swarm.flush(keeper);
    swarm.install(keeper, writer, &[named]);
    swarm.restart(keeper);
    assert_eq!(swarm.get(keeper, "shared"), None);
}

#[test]
fn an_amendment_restores_a_voided_value_unless_a_later_write_has_replaced_it() {
    for is_replaced in [false, true] {
        let (mut swarm, [owner, keeper, writer], named, unnamed) = before_removal();
        [owner, keeper].into_iter().for_each(|at| swarm.install(at, writer, std::slice::from_ref(&named)));
        swarm.meet(owner, keeper);
        if is_replaced {
            assert!(swarm.set(keeper, "shared", "keeper").rank().version > unnamed.rank().version);
        }
        [keeper, owner].into_iter().for_each(|at| swarm.install(at, writer, &[named.clone(), unnamed.clone()]));
        swarm.settle();
        assert_eq!(swarm.get(owner, "shared").unwrap(), if is_replaced { "keeper" } else { "writer" });
        assert_eq!((swarm.members[keeper].machine.voided().count(), swarm.members[keeper].rows.len()), (0, 2));
    }
}

#[test]
fn a_writer_is_refused_while_its_manifest_is_built_and_accepted_if_the_removal_fails() {
    let (mut swarm, [owner, writer]) = line([KEEPER, KEEPER]);
    swarm.set(owner, "other", "");
    let (first, id) = (swarm.set(writer, "key", "first"), swarm.members[writer].id);
    swarm.settle();
    assert_eq!(swarm.with(owner, |machine| machine.freeze(id)), [first]);
    swarm.set(writer, "key", "second");
    swarm.settle();
    assert_eq!(swarm.get(owner, "key").unwrap(), "first");
    swarm.with(owner, |machine| machine.thaw(&id));
    swarm.settle();
    assert_eq!(swarm.get(owner, "key").unwrap(), "second");
}
