//! One node: each message comes once and in order, and every gap is told.

use std::collections::HashMap;

use proptest::prelude::*;

use super::*;
use crate::wire::v2::Known;

#[test]
fn a_gap_holds_back_its_author_alone_and_is_told_after_its_time() {
    let mut talk = talk(1, 0, DeliveryConfig::builder());
    let (one, other) = (voice(2, 10), voice(3, 10));
    for number in [0, 1, 3, 4] {
        assert!(hear(&mut talk, at(20), one, number));
    }
    assert!(hear(&mut talk, at(21), other, 0));
    assert_eq!(told(&mut talk), (vec![0, 1, 0], vec![]));
    assert_eq!(talk.counts().held_back, 2);
    pass(&mut talk, 21, 1900);
    assert_eq!(told(&mut talk), (vec![], vec![]));
    pass(&mut talk, 1900, 2100);
    assert_eq!(told(&mut talk), (vec![3, 4], vec![(2, 1)]));
    assert!(!hear(&mut talk, at(2100), one, 2), "it came too late");
    assert!(!hear(&mut talk, at(2100), one, 4), "it came before");
    assert_eq!((talk.counts().held_back, talk.counts().missed), (0, 1));
}

#[test]
fn without_order_each_message_comes_at_once() {
    let mut talk = talk(1, 0, DeliveryConfig::builder().in_order(false));
    for number in [2, 0, 4, 2] {
        hear(&mut talk, at(20), voice(2, 10), number);
    }
    assert_eq!(told(&mut talk), (vec![2, 0, 4], vec![]));
    hear(&mut talk, at(900), voice(2, 10), 3);
    pass(&mut talk, 900, 3000);
    assert_eq!(told(&mut talk), (vec![3], vec![(1, 1)]));
}

#[test]
fn without_order_nothing_waits_for_payloads() {
    let mut talk = talk(1, 0, DeliveryConfig::builder().in_order(false));
    let (author, payloads, all) = (voice(2, 10), 4_000, 50_000);
    for number in 0..all {
        let message = (number >= payloads).then_some((author.author, number));
        assert!(talk.hear(at(20), [2; 32], heard(author, number, at(20)), message));
    }
    assert_eq!(told(&mut talk), ((payloads..all).collect(), vec![]));
    assert_eq!(talk.counts().held_back, payloads);
    for number in (0..payloads).rev() {
        talk.fetched(at(20), &author, number, (number > 0).then_some(((author.author, number), 5_000)));
    }
    assert_eq!(told(&mut talk), ((1..payloads).rev().collect(), vec![(0, 1)]));
    assert_eq!((talk.counts().held_back, talk.waiting), (0, 0));
}

#[test]
fn who_joins_in_the_middle_is_owed_what_comes_from_then_on() {
    let mut talk = talk(1, 5000, DeliveryConfig::builder());
    // Nobody has said where this author stands. Whoever delivered its message is asked for those before it.
    let earlier = voice(2, 0);
    hear(&mut talk, at(5100), earlier, 41);
    let asked = outputs(&mut talk);
    assert!(matches!(&asked[..], [Output::Ask { peer: [2, ..], wanted }] if wanted.since_ms >= 100), "{asked:?}");
    assert!(hear_logged(&mut talk, at(5150), [2; 32], earlier, 40));
    assert_eq!(told(&mut talk), (vec![], vec![]));
    talk.answered(at(5200), [2; 32], false);
    assert_eq!(told(&mut talk), (vec![40, 41], vec![]));
    // Nobody answers.
    hear(&mut talk, at(5200), voice(5, 0), 9);
    pass(&mut talk, 5200, 7100);
    assert_eq!(told(&mut talk), (vec![], vec![]));
    pass(&mut talk, 7100, 7300);
    assert_eq!(told(&mut talk), (vec![9], vec![]));
    // A neighbor says that the next message of this one is 7. So 7 and 8 are missing when 9 comes.
    let known = Known { author: [3; 32], session: voice(3, 0).session, signed: true, missing: vec![], next: Some(7) };
    let question = crate::wire::v2::Wanted { sessions: vec![known], greets: true, ..Default::default() };
    assert!(talk.answer(at(7400), [9; 32], &question).is_empty());
    hear(&mut talk, at(7500), voice(3, 0), 9);
    pass(&mut talk, 7500, 10_000);
    assert_eq!(told(&mut talk), (vec![9], vec![(7, 2)]));
    // An author that joined later has said everything since.
    hear(&mut talk, at(10_000), voice(4, 6000), 2);
    pass(&mut talk, 10_000, 13_000);
    assert_eq!(told(&mut talk), (vec![2], vec![(0, 2)]));
}

#[test]
fn whoever_is_no_newcomer_misses_an_authors_first_message() {
    let known = Known { author: [2; 32], session: voice(2, 0).session, signed: true, missing: vec![], next: Some(1) };
    let greeting = crate::wire::v2::Wanted { sessions: vec![known], since_ms: 9, greets: true, ..Default::default() };
    let mut old = talk(1, 5000, DeliveryConfig::builder());
    old.neighbor_up(at(5100), [3; 32]);
    // The first message was lost here, and a new neighbor has heard it.
    old.answer(at(20_000), [4; 32], &greeting);
    hear(&mut old, at(21_000), voice(2, 0), 1);
    hear_logged(&mut old, at(21_100), [2; 32], voice(2, 0), 0);
    old.answered(at(21_100), [2; 32], false);
    assert_eq!(told(&mut old), (vec![0, 1], vec![]));
}

#[test]
fn a_beginning_that_the_asked_member_lacks_may_still_come() {
    let author = voice(2, 0);
    let begin = || {
        let mut talk = talk(1, 5000, DeliveryConfig::builder());
        talk.neighbor_up(at(5100), [3; 32]);
        talk.hear(at(20_000), [3; 32], heard(author, 1, at(20_000)), Some(([2; 32], 1)));
        talk.answered(at(20_100), [3; 32], false);
        assert_eq!(told(&mut talk), (vec![], vec![]));
        talk
    };
    let mut late = begin();
    hear(&mut late, at(21_900), author, 0);
    pass(&mut late, 21_900, 22_500);
    assert_eq!(told(&mut late), (vec![0, 1], vec![]));
    let mut too_late = begin();
    pass(&mut too_late, 20_100, 22_500);
    assert_eq!(told(&mut too_late), (vec![1], vec![]));
    for _ in 0..2 {
        let first = heard(author, 0, at(20_000));
        assert!(!too_late.hear(at(22_500), [3; 32], first, Some(([2; 32], 0))));
    }
    assert_eq!(told(&mut too_late), (vec![], vec![(0, 1)]), "it is told once");
}

#[test]
fn a_beginning_is_asked_for_until_the_members_have_fetched_it() {
    let (author, mut talk) = (voice(2, 0), talk(1, 5000, DeliveryConfig::builder()));
    talk.neighbor_up(at(5100), [3; 32]);
    talk.hear(at(20_000), [3; 32], heard(author, 2, at(20_000)), Some(([2; 32], 2)));
    // Whoever delivered the message, and then the author.
    for (asked_at, whom) in [(20_000, [3; 32]), (20_700, [2; 32])] {
        let asked = outputs(&mut talk);
        assert!(matches!(&asked[..], [Output::Ask { peer, .. }] if *peer == whom), "{asked:?}");
        talk.answered(at(asked_at), whom, false);
        pass(&mut talk, asked_at, asked_at + 700);
    }
    outputs(&mut talk);
    for number in [0, 1] {
        assert!(hear_logged(&mut talk, at(21_500), [3; 32], author, number));
    }
    talk.answered(at(21_500), [3; 32], false);
    assert_eq!(told(&mut talk), (vec![0, 1, 2], vec![]));
}

/// Whom the node has asked since the last call.
fn asked(talk: &mut Talk<Said>) -> Vec<PeerId> {
    let peer = |output| if let Output::Ask { peer, .. } = output { peer } else { panic!("{output:?}") };
    outputs(talk).into_iter().map(peer).collect()
}

#[test]
fn only_its_author_can_say_that_a_session_begins_in_its_middle() {
    let (author, neighbor, mut talk) = (voice(2, 0), [3; 32], talk(1, 5000, DeliveryConfig::builder()));
    talk.neighbor_up(at(5100), neighbor);
    talk.hear(at(20_000), neighbor, heard(author, 9, at(20_000)), Some(([2; 32], 9)));
    assert_eq!(asked(&mut talk), [neighbor]);
    hear_logged(&mut talk, at(20_100), neighbor, author, 8);
    talk.answered(at(20_100), neighbor, false);
    pass(&mut talk, 20_100, 20_400);
    assert_eq!(asked(&mut talk), [author.author]);
    hear_logged(&mut talk, at(20_500), author.author, author, 7);
    talk.answered(at(20_500), author.author, false);
    assert_eq!(told(&mut talk), (vec![7, 8, 9], vec![]));
}

#[test]
fn an_author_is_asked_for_a_beginning_until_it_answers_or_its_cache_is_empty() {
    for is_back_at in [100_000, u64::MAX] {
        let (author, mut talk) = (voice(2, 0), talk(1, 5000, DeliveryConfig::builder()));
        talk.neighbor_up(at(5100), [3; 32]);
        talk.hear(at(20_000), [3; 32], heard(author, 9, at(20_000)), Some(([2; 32], 9)));
        let (mut questions, mut rest) = (Vec::new(), Vec::new());
        for now in (20_000..1_000_000).step_by(100) {
            for output in outputs(&mut talk) {
                let Output::Ask { peer, wanted } = output else {
                    rest.push(output);
                    continue;
                };
                questions.extend((peer == author.author).then_some(now));
                if peer == author.author && now >= is_back_at && wanted.sessions.is_empty() {
                    // Its clock is far behind.
                    let earlier = Heard { logged: true, ..heard(author, 6, at(0)) };
                    talk.hear(at(now), peer, earlier, Some((peer, 6)));
                }
                talk.answered(at(now), peer, false);
            }
            pass(&mut talk, now, now + 100);
        }
        assert_eq!(rest.remove(0), Output::Message(([2; 32], 9)));
        let last = questions[questions.len() - 1];
        if is_back_at == u64::MAX {
            assert!(rest.is_empty() && questions.len() < 20 && (400_000..=620_000).contains(&last), "{questions:?}");
        } else {
            assert_eq!(rest, [Output::Missed { author: author.author, first: 6, count: 3 }]);
            assert!(last < 150_000, "{questions:?}");
        }
    }
}

#[test]
fn a_greeting_tells_where_a_session_begins_whose_message_came_before_it() {
    let author = voice(2, 0);
    let known = Known { author: [2; 32], session: author.session, signed: true, missing: vec![], next: Some(7) };
    let greeting = crate::wire::v2::Wanted { sessions: vec![known], greets: true, ..Default::default() };
    let mut newcomer = talk(1, 5000, DeliveryConfig::builder());
    newcomer.neighbor_up(at(5100), [3; 32]);
    for (number, then) in [(8, vec![]), (7, vec![7, 8])] {
        hear(&mut newcomer, at(5110), author, number);
        newcomer.answer(at(5110), [3; 32], &greeting);
        assert_eq!(told(&mut newcomer), (then, vec![]));
    }
    // What was sent while it joined is not for it.
    assert!(!hear(&mut newcomer, at(5120), author, 6));
    assert_eq!(told(&mut newcomer), (vec![], vec![]));
}

#[test]
fn what_an_author_said_before_this_node_had_a_neighbor_is_not_missed() {
    let mut lonely = talk(1, 0, DeliveryConfig::builder());
    let author = voice(2, 1000);
    let known = Known { author: [2; 32], session: author.session, signed: true, missing: vec![], next: Some(500) };
    let greeting = crate::wire::v2::Wanted { sessions: vec![known], greets: true, ..Default::default() };
    lonely.neighbor_up(at(60_000), [3; 32]);
    lonely.answer(at(60_010), [3; 32], &greeting);
    hear(&mut lonely, at(70_000), author, 500);
    assert_eq!(told(&mut lonely), (vec![500], vec![]));
}

#[test]
fn a_payload_keeps_its_place() {
    let mut talk = talk(1, 0, DeliveryConfig::builder());
    let author = voice(2, 10);
    hear(&mut talk, at(20), author, 0);
    assert!(talk.hear(at(20), [2; 32], heard(author, 1, at(20)), None));
    hear(&mut talk, at(20), author, 2);
    pass(&mut talk, 20, 60_000);
    assert_eq!(told(&mut talk), (vec![0], vec![]), "a payload may take longer than a gap");
    talk.fetched(at(60_000), &author, 1, Some((([2; 32], 1), 1 << 20)));
    assert_eq!(told(&mut talk), (vec![1, 2], vec![]));
    assert!(talk.hear(at(60_000), [2; 32], heard(author, 3, at(60_000)), None));
    hear(&mut talk, at(60_000), author, 4);
    talk.fetched(at(60_000), &author, 3, None);
    assert_eq!(told(&mut talk), (vec![4], vec![(3, 1)]));
}

/// What is told of one author: every number from the first one on, either as a message or as missed.
pub(super) fn check_order(outputs: &[Output<Said>], first: u64) -> HashMap<PeerId, u64> {
    let mut next: HashMap<PeerId, u64> = HashMap::new();
    for output in outputs {
        let (author, begin, count) = match output {
            Output::Message((author, number)) => (author, *number, 1),
            Output::Missed { author, first, count } => (author, *first, *count),
            Output::HistoryEnd | Output::Ask { .. } => continue,
        };
        let expected = next.entry(*author).or_insert(first);
        assert_eq!(begin, *expected, "{author:?}");
        *expected += count;
    }
    next
}

proptest! {
    #[test]
    fn any_messages_in_any_order_come_in_order_once_and_every_gap_is_told(
        steps in prop::collection::vec((2u8..5, 0u64..40, 0u64..400), 1..200), bytes in 0usize..2000,
    ) {
        let mut talk = talk(1, 0, DeliveryConfig::builder().log_size(bytes));
        let (mut now, mut all, mut highest) = (100, Vec::new(), HashMap::new());
        for (author, number, pause) in steps {
            hear(&mut talk, at(now), voice(author, 10), number);
            let known = highest.entry([author; 32]).or_insert(number);
            *known = number.max(*known);
            pass(&mut talk, now, now + pause);
            now += pause;
            all.extend(outputs(&mut talk));
        }
        pass(&mut talk, now, now + 10_000);
        all.extend(outputs(&mut talk));
        let next = check_order(&all, 0);
        prop_assert_eq!(next, highest.into_iter().map(|(author, highest)| (author, highest + 1)).collect());
    }
}
