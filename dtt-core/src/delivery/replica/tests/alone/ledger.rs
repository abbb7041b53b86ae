//! The states of this node's messages. It has published two at time 1000.

use ed25519_dalek::SigningKey;

use super::{
    fixtures::*,
    node::{KEEPER, PLAIN},
};
use crate::{
    delivery::replica::{
        confirmation::{Quorum, State},
        directory::Directory,
        index::Index,
        ledger::{self, Evidence, Ledger},
        links::{Link, LinkState, Links},
    },
    store::LogIndex,
    wire::TopicId,
};

struct Author {
    id: SessionId,
    index: Index,
    links: Links,
    ledger: Ledger,
    directory: Directory,
    is_paused: bool,
}

impl Author {
    fn new(id: SessionId, has_log: bool, has_cache: bool) -> Self {
        let log = has_log.then(new_log);
        let config = DeliveryConfig::builder().log_size(if has_cache { MIB } else { 0 }).build();
        let mut index = Index::new(0, id, &config, log.clone().map(|log| log as _));
        for number in 0..2 {
            if let Some(log) = &log {
                log.publish(stored(id, number));
            }
            index.publish(1000, id, number, stored(id, number));
        }
        Self {
            id,
            index,
            links: Links::new(id.author, has_log, Vec::new()),
            ledger: Ledger::default(),
            directory: Directory::new(TopicId::new("topic"), SigningKey::from_bytes(&[0; 32])),
            is_paused: false,
        }
    }

    /// It holds its messages in memory only.
    fn plain() -> Self {
        Self::new(session(0), false, true)
    }

    fn meet(&mut self, name: u8, is_keeper: bool) -> &mut Link {
        self.meet_in(name, is_keeper, LinkState::Reconciled, 0)
    }

    fn meet_in(&mut self, name: u8, is_keeper: bool, state: LinkState, now: Millis) -> &mut Link {
        let link = link_in(&mut self.links, name, state, if is_keeper { &KEEPER } else { &PLAIN }, now);
        link.become_neighbor(1);
        link
    }

    fn confirms(&self, now: Millis, number: u64, stores: usize) -> bool {
        self.at(now).state(&self.id, &span(number, number + 1), Quorum::of(stores)).is_confirmed()
    }

    fn hear(&mut self, now: Millis, name: u8, have: &Have) {
        let link = self.links.open(peer(name));
        self.ledger.note(now, &mut self.index, (peer(name), link.is_keeper()), Some(link), have);
    }

    fn at(&self, now: Millis) -> Evidence<'_> {
        Evidence {
            now,
            ledger: &self.ledger,
            index: &self.index,
            links: &self.links,
            directory: &self.directory,
            needs_keeper: false,
            is_searching: false,
            is_paused: self.is_paused,
        }
    }

    fn state(&self, now: Millis) -> State {
        self.at(now).state(&self.id, &span(0, 2), Quorum::Named)
    }
}

#[test]
fn a_message_has_the_first_state_that_applies() {
    let mut author = Author::plain();
    assert_eq!(author.state(1000), State::Pending, "it is isolated");
    author.meet(1, false);
    author.hear(1000, 1, &ack(author.id, 1));
    assert_eq!(author.state(1000), State::Pending);
    author.hear(1000, 1, &ack(author.id, 2));
    assert_eq!(author.state(1000), State::Delivered);
    author.links.open(peer(2));
    assert_eq!(author.state(1000), State::Pending);
    author.meet(2, true);
    assert_eq!(author.state(1000), State::Pending);
    author.hear(1000, 2, &Have { declined: span(0, 2), ..claim(author.id, 2, 0) });
    assert_eq!(author.state(1000), State::Delivered);
    author.hear(1000, 2, &ack(author.id, 2));
    author.links.by_peer = Default::default();
    assert_eq!(author.state(1000), State::Stored);
}

#[test]
fn an_acknowledgment_counts_while_the_log_lacks_its_session() {
    for (is_keeper, expected) in [(true, State::Stored), (false, State::Delivered)] {
        let mut author = Author::new(session(0), true, true);
        author.index.store.log = Some(new_log());
        author.meet(1, is_keeper);
        author.hear(1000, 1, &ack(author.id, 1));
        assert_eq!(author.state(1000), State::Pending);
        author.hear(1000, 1, &ack(author.id, 2));
        assert_eq!(author.state(1000), expected);
    }
}

#[test]
fn a_paused_author_waits_for_a_dial_only_while_it_has_a_neighbor() {
    let mut author = Author::plain();
    author.is_paused = true;
    author.links.open(peer(2));
    ledger::record(&mut author.index, author.id, false, &span(0, 2));
    assert_eq!(author.state(9000), State::Delivered);
    author.meet(1, false);
    assert_eq!(author.state(9000), State::Pending);
}

#[test]
fn a_member_gets_the_gap_wait_after_the_publication_the_reconciliation_or_its_last_progress() {
    for (reconciled_at, progress_at, end) in [(0, 0, 6000), (3000, 0, 8000), (0, 4000, 9000)] {
        for is_keeper in [false, true] {
            let mut author = Author::new(session(0), false, false);
            author.meet_in(1, is_keeper, LinkState::Reconciled, reconciled_at);
            author.hear(progress_at, 1, &ack(author.id, 1));
            assert_eq!([end - 1, end].map(|now| author.state(now)), [State::Pending, State::Stranded]);
        }
    }
}

#[test]
fn the_wait_follows_the_last_message_that_a_call_asks_about() {
    let mut author = Author::plain();
    author.meet(1, false);
    author.index.publish(4000, author.id, 2, stored(author.id, 2));
    assert_eq!(
        [2, 3].map(|end| author.at(6000).state(&author.id, &span(0, end), Quorum::Any)),
        [State::Stranded, State::Pending]
    );
}

#[test]
fn later_a_peer_would_take_only_what_the_author_can_still_send() {
    let id = session(0);
    let (waits, has_settled) = (Some(claim(id, 2, 0)), Some(Have { settled: 2, ..claim(id, 2, 0) }));
    for (has_log, is_keeper, have, state) in [
        (false, false, None, State::Stranded),
        (false, false, waits.clone(), State::Pending),
        (true, false, waits, State::Pending),
        (true, false, has_settled.clone(), State::Stranded),
        (false, true, None, State::Pending),
        (false, true, has_settled.clone(), State::Stranded),
        (true, true, has_settled, State::Pending),
    ] {
        let mut author = Author::new(id, has_log, !has_log);
        author.meet(1, is_keeper);
        if let Some(have) = &have {
            author.hear(1000, 1, have);
        }
        assert_eq!(author.state(9000), state, "{has_log} {is_keeper} {have:?}");
    }
}

#[test]
fn a_keeper_that_has_settled_a_message_may_still_get_it_from_gossip() {
    for (is_keeper, state) in [(true, State::Pending), (false, State::Stranded)] {
        let mut author = Author::plain();
        author.meet(1, is_keeper);
        author.hear(1000, 1, &Have { settled: 2, ..claim(author.id, 2, 0) });
        assert_eq!(author.state(2000), state);
    }
}

#[test]
fn a_silent_keeper_is_not_waited_for_if_it_may_refuse_unsigned_messages() {
    let mut author = Author::new(SessionId { signed: false, ..session(0) }, true, true);
    author.meet(1, true);
    assert_eq!(author.state(9000), State::Stranded);
    author.hear(1000, 1, &claim(author.id, 1, 0));
    assert_eq!(author.state(9000), State::Pending);
}

#[test]
fn only_keepers_count_as_stores() {
    let mut author = Author::plain();
    for (name, is_keeper, end) in [(1, false, 2), (2, true, 2), (3, true, 1)] {
        author.meet(name, is_keeper);
        author.hear(1000, name, &ack(author.id, end));
    }
    assert_eq!([2, 3].map(|stores| author.confirms(1000, 0, stores)), [true, false]);
    assert_eq!([0, 1, 2].map(|stores| author.confirms(1000, 1, stores)), [true, true, false]);
}

#[test]
fn an_earlier_store_counts_once_and_only_while_no_keeper_may_answer() {
    for (state, is_keeper, is_neighbor, is_paused, counts) in [
        (LinkState::Reconciled, false, true, false, true),
        (LinkState::Reconciled, true, true, false, false),
        (LinkState::Unreachable, true, true, false, true),
        (LinkState::Dialing, false, false, false, false),
        (LinkState::Dialing, false, true, true, false),
        (LinkState::Dialing, false, false, true, true),
    ] {
        let mut author = Author::plain();
        ledger::record(&mut author.index, author.id, true, &span(0, 1));
        let link = author.meet_in(1, is_keeper, state, 0);
        if !is_neighbor {
            link.end_neighborhood(1);
        }
        author.is_paused = is_paused;
        let confirms = |(number, stores)| author.confirms(9000, number, stores);
        assert_eq!([(0, 1), (0, 2), (1, 1)].map(confirms), [counts, false, false], "{state:?}");
    }
}

#[test]
fn a_peer_with_other_messages_under_the_same_numbers_confirms_nothing() {
    for last in [(1, 99), (0, 99), (2, 99)] {
        let mut author = Author::plain();
        author.meet(1, true);
        author.hear(1000, 1, &ack(author.id, 1));
        author.hear(1000, 1, &Have { last: Some(last), ..ack(author.id, 2) });
        author.hear(1000, 1, &ack(author.id, 2));
        let evidence = author.at(1000);
        assert_eq!((author.confirms(1000, 0, 1), evidence.willing_neighbors(&author.id, &span(1, 2))), (false, 0));
        assert_eq!(author.state(1000), State::Stranded);
    }
}

#[test]
fn a_willing_neighbor_is_a_reconciled_keeper_that_has_declined_nothing() {
    let mut author = Author::plain();
    author.meet(1, true);
    author.meet(2, false);
    author.meet(3, true).end_neighborhood(1);
    author.meet_in(4, true, LinkState::Reconciling, 0);
    author.meet(5, true);
    author.hear(1000, 5, &Have { declined: span(1, 2), ..claim(author.id, 2, 0) });
    assert_eq!([1, 2].map(|end| author.at(1000).willing_neighbors(&author.id, &span(0, end))), [2, 1]);
}

#[test]
fn a_receipt_covers_no_number_that_is_published_later() {
    let mut author = Author::plain();
    author.meet(1, true);
    author.hear(1000, 1, &ack(author.id, 9));
    assert_eq!(author.at(1000).unstored(&author.id, &span(0, 9)), span(2, 9));
}

#[test]
fn sync_answers_once_for_each_message_and_for_the_last_one_of_an_earlier_release() {
    let mut author = Author::plain();
    assert_eq!(ledger::unanswered(&author.index), [(author.id, span(0, 2))]);
    ledger::note_answered(&mut author.index, &[(author.id, span(0, 2))]);
    assert_eq!(ledger::unanswered(&author.index), []);

    let (log, earlier) = (new_log(), session_at(0, -9000));
    for number in 0..3 {
        log.append_message(stored(earlier, number), 0);
    }
    let index = Index::new(0, session(0), &defaults(), Some(log));
    assert_eq!(ledger::last_logged(&index), Some((earlier, 3)));
    assert_eq!(ledger::unanswered(&index), [(earlier, span(2, 3))]);
}

#[test]
fn sync_waits_for_one_named_keeper_and_for_the_next_if_that_declines() {
    let id = session(0);
    let declined = Have { declined: span(0, 2), ..claim(id, 2, 0) };
    for (answer, state) in [(ack(id, 2), State::Stored), (declined, State::Pending)] {
        let mut author = Author::plain();
        author.links.required = vec![peer(2), peer(3)];
        author.meet(1, true);
        author.hear(1000, 1, &ack(id, 2));
        assert_eq!((author.state(9000), author.confirms(9000, 1, 0)), (State::Pending, true));
        author.meet(2, true);
        assert_eq!(author.state(9000), State::Pending);
        author.hear(9000, 2, &answer);
        assert_eq!(author.state(9000), state);
    }
}
