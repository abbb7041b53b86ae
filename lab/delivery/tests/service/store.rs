//! The log on disk.

use std::{collections::BTreeSet, sync::Arc};

use dtt_core::{
    Event, Events, JoinOptions, MessageId, Node, RotationHandle, SecretRotation, Testnet, Ticket, simulation::run_on,
};
use futures_util::StreamExt;
use tokio::time::sleep;

use crate::{
    machine::{Clock, Process, lock},
    script::*,
    world::{Member, Peer, World, seconds, simulate},
};

fn machines<const N: usize>(world: &mut World) -> [Machine; N] {
    [(); N].map(|()| Machine::new(world))
}

#[test]
fn a_member_gets_what_it_missed_also_of_authors_that_have_left() {
    simulate(async |mut world| {
        let [a, b, c] = machines(&mut world);
        let author = a.found().await;
        let reader = b.meet(&author).await;
        author.publish(numbered(0..50, 4)).await;
        let cursor = receives(&mut reader.subscribe_after(0).await, 0..50).await.cursor.unwrap();
        reader.exit().await;
        let third = c.meet(&author).await;
        author.publish([numbered(50..300, 4), numbered(300..301, 100_000)].concat()).await;
        assert_eq!(receives(&mut third.subscribe_after(0).await, 0..301).await.content.len(), 100_000);
        author.exit().await;

        let reader = b.meet(&third).await;
        let mut events = reader.subscribe_after(cursor).await;
        assert_within(millis(receives(&mut events, 50..300)).await, 0..500);
        let last = receives(&mut events, 300..301).await;
        assert_eq!((last.replayed, last.origin.unwrap().author, last.content.len()), (true, author.id(), 100_000));
        third.publish(numbered(301..310, 4)).await;
        let last = receives(&mut events, 301..310).await;
        assert!(!last.replayed);
        receives(&mut reader.subscribe_after(0).await, 0..310).await;
        third.publish(numbered(310..311, 4)).await;
        let mut events = reader.subscribe_after(last.cursor.unwrap()).await;
        receives(&mut events, 310..311).await;
        receives_no_more(&mut events).await;
    });
}

#[test]
fn after_all_were_offline_any_two_have_what_either_had() {
    simulate(async |mut world| {
        let (machines, ticket, mut posted) = (machines::<3>(&mut world), Ticket::random(), BTreeSet::new());
        // The last pair publishes nothing.
        for (round, count) in [20, 20, 20, 0].into_iter().enumerate() {
            let one = machines[round % 3].start().await.join_with(&ticket, with_log()).await;
            let two = machines[(round + 1) % 3].meet(&one).await;
            for (member, number) in [&one, &two].into_iter().flat_map(|it| (0..count).map(move |number| (it, number))) {
                let id = member.call(|topic| async move { topic.post("hello").await.unwrap() }).await;
                assert_eq!((id.author, id.number), (member.id(), number));
                posted.insert(id);
            }
            sleep(seconds(2.0)).await;
            for member in [one, two] {
                let id =
                    |event| if let Event::Received(it) = event { it.origin.unwrap().id() } else { panic!("{event:?}") };
                let mut stored: Vec<MessageId> = member.stored_after(0).await.into_iter().map(id).collect();
                stored.sort();
                assert!(stored.iter().eq(&posted), "round {round}: {} of {}", stored.len(), posted.len());
                member.exit().await;
            }
        }
    });
}

#[test]
fn a_member_without_a_log_gives_what_it_has_cached() {
    simulate(async |mut world| {
        let ([author], [machine]) = (world.swarm().await, machines(&mut world));
        assert!(author.topic.subscribe_after(0).is_err());
        let reader = machine.meet(&author).await;
        author.publish(numbered(0..10, 4)).await;
        let cursor = receives(&mut reader.subscribe_after(0).await, 0..10).await.cursor.unwrap();
        reader.exit().await;
        author.publish(numbered(10..20, 4)).await;
        sleep(seconds(60.0)).await;
        let mut events = machine.meet(&author).await.subscribe_after(cursor).await;
        assert_within(millis(receives(&mut events, 10..20)).await, 0..500);
        receives_no_more(&mut events).await;
    });
}

#[test]
fn members_tell_who_has_a_message() {
    simulate(async |mut world| {
        let [a, b] = machines(&mut world);
        let author = a.found().await;
        let reader = b.meet(&author).await;
        let id = author.call(|topic| async move { topic.post("hello").await.unwrap() }).await;
        next_message(&mut reader.subscribe_after(0).await).await;
        for (id, expected) in [(id, vec![reader.id()]), (MessageId::new(id.author, id.session, id.number + 1), vec![])]
        {
            let holders = author.call(|topic| async move { topic.holders(id).await.unwrap() }).await;
            assert_eq!(holders.iter().map(|member| member.id).collect::<Vec<_>>(), expected);
        }
    });
}

#[test]
fn a_log_is_paged_backwards_and_deleted() {
    simulate(async |mut world| {
        let (peer, ticket) = (world.peer().await, Ticket::random());
        let other = peer.join_with(&Ticket::random(), with_log()).await;
        other.publish(numbered(0..1, 4)).await;
        for run in 0..3 {
            let member = peer.join_with(&ticket, with_log()).await;
            member.publish(numbered(run * 4..run * 4 + 4, 4)).await;
            member.call(|topic| async move { topic.flush().await.unwrap() }).await;
            member.close(false).await;
        }
        let (member, mut cursor) = (peer.join_with(&ticket, with_log()).await, u64::MAX);
        assert!(member.topic.stats().stored_oldest.is_some());
        for expected in [7..12, 2..7, 0..2, 0..0] {
            let page =
                member.call(|topic| async move { topic.stored_before(cursor, 5).unwrap().collect::<Vec<_>>().await });
            let message = |event| if let Event::Received(message) = event { message } else { panic!("{event:?}") };
            let page: Vec<_> = page.await.into_iter().map(message).collect();
            assert_eq!(page.iter().map(number).collect::<Vec<_>>(), expected.collect::<Vec<_>>());
            cursor = page.first().map_or(cursor, |first| first.cursor.unwrap());
        }
        let delete = || member.call(|topic| async move { topic.delete_log().await });
        delete().await.unwrap();
        assert!(member.topic.state().is_none() && delete().await.is_err());
        let member = peer.join_with(&ticket, with_log()).await;
        assert_eq!(member.stored_after(0).await, []);
        member.publish(numbered(0..1, 4)).await;
        let events = member.stored_after(cursor).await;
        assert!(matches!(events[..], [Event::Lagged(None), Event::Received(_)]), "a deleted log's cursor: {events:?}");
        assert_eq!(other.stored_after(0).await.len(), 1);
    });
}

/// From an author with a log the pieces come behind their envelope, and from one without they are fetched.
#[test]
fn a_large_message_goes_on_where_a_killed_process_was() {
    simulate(async |mut world| {
        let content: Vec<u8> = (0..7u32 << 18).flat_map(u32::to_le_bytes).collect();
        for has_log in [true, false] {
            let [first, second] = machines(&mut world);
            let options =
                if has_log { with_log() } else { with(dtt_core::DeliveryConfig::builder().max_payload(8 << 20)) };
            let (peer, ticket) = (world.peer().await, Ticket::random());
            let mut author = peer.join_with(&ticket, options.clone()).await;
            author.publish(vec![content.clone()]).await;
            if has_log {
                // Then only its log has the message.
                author.close(false).await;
                author = peer.join_with(&ticket, options).await;
            }
            let download = async |machine: &Machine| {
                let reader = machine.meet(&author).await;
                let mut events = reader.subscribe_after(0).await;
                let took = millis(async { assert!(next_message(&mut events).await.content == content) }).await;
                assert_eq!(reader.topic.stats().payloads_fetched, u64::from(!has_log));
                reader.exit().await;
                took
            };
            let whole = download(&first).await;
            let killed = second.meet(&author).await;
            sleep(seconds(whole as f64 * 0.85e-3)).await;
            killed.kill();
            assert_within(download(&second).await, whole / 10..whole * 2 / 3);
        }
    });
}

/// Reads five messages, of which one is damaged. Returns the number of that one, and the last cursor.
async fn finds_damage(events: &mut Events, author: &Member) -> (u32, u64) {
    let (mut missed, mut cursor) = (Vec::new(), 0);
    for expected in 0..5 {
        match next_delivery(events).await {
            Event::Received(message) => {
                assert_eq!((number(&message), message.late), (expected, false));
                cursor = message.cursor.unwrap();
            }
            other => {
                assert_missed(other, author.id(), expected..expected + 1);
                missed.push(expected);
            }
        }
    }
    assert_eq!(missed.len(), 1);
    (missed[0], cursor)
}

#[test]
fn a_damaged_entry_is_reported_and_then_comes_late_to_those_who_missed_it() {
    simulate(async |mut world| {
        let [a, b] = machines(&mut world);
        let author = a.found().await;
        author.publish(numbered(0..5, 3000)).await;
        let reader = b.meet(&author).await;
        let had_all = receives(&mut reader.subscribe_after(0).await, 0..5).await.cursor.unwrap();
        reader.exit().await;
        b.set_cut_off(true);
        let intact = lock(&b.disk).backup();
        let reader = loop {
            lock(&b.disk).flip_bits("/log".as_ref());
            let damaged = lock(&b.disk).backup();
            // The bit may be in a page that is not in use.
            let trial = b.start().await.join_with(&author.invitation(), with_log()).await;
            let is_hit = trial.stored_after(0).await.iter().any(|event| matches!(event, Event::Missed { .. }));
            trial.kill();
            lock(&b.disk).restore(if is_hit { &damaged } else { &intact });
            if is_hit {
                break b.start().await.join_with(&author.invitation(), with_log()).await;
            }
        };
        let (mut unaffected, mut finders) = (reader.subscribe_after(had_all).await, Vec::new());
        for _ in 0..2 {
            let mut events = reader.subscribe_after(0).await;
            finders.push((finds_damage(&mut events, &author).await, events));
        }
        assert_eq!(reader.topic.stats().stored_damaged, 1);
        b.set_cut_off(false);
        reader.topic.joined().await.unwrap();
        let mut saved = 0;
        for ((damaged, cursor), events) in &mut finders {
            let repaired = async {
                let message = next_message(events).await;
                assert_eq!((&message.content[..], message.late), (&numbered(0..5, 3000)[*damaged as usize][..], true));
                saved = message.cursor.unwrap();
            };
            assert_within(millis(repaired).await, 0..500);
            assert!(saved >= *cursor, "a cursor never goes back");
        }
        // Guarantee 1: it comes once, and neither to a reader that had it nor behind the saved cursor.
        let mut resumed = reader.subscribe_after(saved).await;
        author.publish(numbered(5..6, 4)).await;
        for events in finders.iter_mut().map(|(_, events)| events).chain([&mut unaffected, &mut resumed]) {
            receives(events, 5..6).await;
            receives_no_more(events).await;
        }
        reader.exit().await;
        let reader = b.meet(&author).await;
        for (cursor, numbers) in [(saved, 5..6), (0, 0..6)] {
            let mut events = reader.subscribe_after(cursor).await;
            receives(&mut events, numbers).await;
            receives_no_more(&mut events).await;
        }
    });
}

/// Only the author has the payload of message 1, and it is killed. The wait counts from the last message, 30 ms before the
/// kill. The last dial may begin just before the end of the wait.
#[test]
fn the_wait_for_an_authors_log_ends_after_two_minutes() {
    simulate(async |mut world| {
        for (author_has_log, wait) in [(true, 119_970..140_000), (false, 4_000..15_000)] {
            let [a, b, c] = machines(&mut world);
            let reader = b.found().await;
            let _neighbor = c.meet(&reader).await;
            let options = if author_has_log { with_log() } else { JoinOptions::default() };
            let author = a.start().await.meet_with(&reader, options).await;
            let mut events = reader.subscribe_after(0).await;
            author.publish(numbered(0..1, 4)).await;
            receives(&mut events, 0..1).await;
            sleep(seconds(5.0)).await;
            author.publish([numbered(1..2, 500_000), numbered(2..3, 4)].concat()).await;
            sleep(seconds(0.03)).await;
            author.kill();
            let missed = async { assert_missed(next_delivery(&mut events).await, author.id(), 1..2) };
            assert_within(millis(missed).await, wait);
            assert_within(millis(receives(&mut events, 2..3)).await, 0..1);
        }
    });
}

#[test]
fn a_recent_payload_that_the_log_has_is_not_fetched_again() {
    simulate(async |mut world| {
        let [a, b] = machines(&mut world);
        let author = a.found().await;
        let reader = b.meet(&author).await;
        author.publish(numbered(0..1, 200_000)).await;
        receives(&mut reader.subscribe_after(0).await, 0..1).await;
        reader.exit().await;
        let reader = b.meet(&author).await;
        assert_eq!(receives(&mut reader.topic.subscribe(), 0..1).await.content.len(), 200_000);
        assert!(reader.peer.process.received_bytes() < 10_000);
    });
}

/// Guarantee 4. The author's log is still advertised, but the newcomer has never reached it.
#[test]
fn a_log_does_not_wait_for_an_author_that_left_before_it_joined() {
    simulate(async |mut world| {
        for (is_killed, uncached) in [(false, 0), (true, 0), (false, 3)] {
            let [a, b] = machines(&mut world);
            let author = a.found().await;
            author.publish(numbered(0..uncached, 4)).await;
            sleep(seconds(10.0)).await;
            let member = world.peer().await.meet(&author).await;
            author.publish([numbered(3..5, 50_000), numbered(5..6, 4)].concat()).await;
            receives(&mut member.topic.subscribe(), 3..6).await;
            if !is_killed {
                author.exit().await;
            }
            author.kill();
            sleep(seconds(5.0)).await;
            let mut events = b.meet(&member).await.subscribe_after(0).await;
            let history = async {
                if uncached > 0 {
                    assert_missed(next_delivery(&mut events).await, author.id(), 0..uncached);
                }
                receives(&mut events, 3..6).await;
                while events.next().await.unwrap() != Event::HistoryEnd {}
            };
            assert_within(millis(history).await, 0..8000);
        }
    });
}

#[test]
fn a_wrong_clock_deletes_nothing_with_a_rotation_that_ignores_the_time() {
    const YEAR: i64 = 365 * 24 * 3600;
    struct Fixed;
    impl SecretRotation for Fixed {
        fn derive(&self, _: [u8; 32], _: u64, secret_hash: [u8; 32]) -> [u8; 32] {
            secret_hash
        }
    }
    simulate(async |mut world| {
        let [a, b] = machines(&mut world);
        let options = || with_log().rotation(RotationHandle::new(Fixed));
        let author = a.start().await.join_with(&Ticket::random(), options()).await;
        let keeper = b.start().await.meet_with(&author, options()).await;
        author.publish(numbered(0..20, 4)).await;
        assert!(sync(&author).await);
        keeper.exit().await;

        let (network, number) = world.next_machine();
        let process = Process::new(number, network, b.disk.clone(), Arc::new(Clock(YEAR.into())));
        let config = Testnet::node_config_for(&["127.0.0.1:1".into()]).build();
        let node = run_on(process.clone(), Node::spawn(config)).await.unwrap();
        let keeper = Peer { node, process }.meet_with(&author, options()).await;
        sleep(seconds(30.0)).await;
        keeper.exit().await;
        assert_eq!(b.durable(&author.invitation()).await, Vec::from_iter(0..20));
    });
}
