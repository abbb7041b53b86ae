//! What others can fill a memory with has a bound.

use super::*;

#[test]
fn a_lying_author_fills_no_memory() {
    let mut talk = talk(1, 0, DeliveryConfig::builder().max_payload(0));
    let jumps = voice(2, 10);
    for step in 0..10_000u64 {
        hear(&mut talk, at(20 + step), jumps, step << 40);
    }
    assert!(talk.counts().held_back <= super::super::stream::MAX_HOLES as u64 + 1, "{:?}", talk.counts());
    assert!(!hear(&mut talk, at(20_000), jumps, 5), "backwards");
    assert!(!hear(&mut talk, at(20_000), jumps, u64::MAX));
    outputs(&mut talk);
    // One message is missing, and 50 MB follow.
    let late = voice(3, 10);
    for number in 1..250_000 {
        hear(&mut talk, at(20_000), late, number);
        assert!(talk.waiting <= talk.max_waiting);
    }
    let (numbers, missed) = told(&mut talk);
    assert_eq!((numbers.len(), missed), (249_999, vec![(0, 1)]), "the gap was given up, and nothing else");
    // Payloads that nobody has.
    let before = (talk.waiting, talk.counts().held_back);
    for number in 0..100_000 {
        assert!(talk.hear(at(20_000), [5; 32], heard(voice(5, 10), number, at(20_000)), None));
        assert!(talk.waiting <= talk.max_waiting && talk.counts().held_back <= before.1 + 4096);
    }
    for number in 0..100_000 {
        talk.fetched(at(20_000), &voice(5, 10), number, None);
    }
    let (numbers, missed) = told(&mut talk);
    assert_eq!((numbers.len(), missed.len()), (0, 100_000));
    assert_eq!((talk.waiting, talk.counts().held_back), before);
    // Ten thousand authors, each with a gap.
    for author in 0..10_000u32 {
        let mut invented = voice(4, 10);
        invented.author[..4].copy_from_slice(&author.to_le_bytes());
        hear(&mut talk, at(20_000), invented, 1);
    }
    assert!(talk.authors.len() <= 1024 && talk.restless.len() <= 1024);
    let (numbers, _) = told(&mut talk);
    let expected = 10_000 + 1;
    assert_eq!(numbers.len() + talk.restless.len(), expected, "the first author stays, and the others lose nothing");
    assert!(talk.cache.bytes() <= 1 << 20);
    pass(&mut talk, 20_000, 40_000);
    assert_eq!((talk.restless.len(), talk.waiting), (0, 0));
}

#[test]
fn a_log_that_reaches_further_back_than_the_memory_repeats_nothing() {
    let mut talk = talk(1, 0, DeliveryConfig::builder());
    for session in 0..6 {
        hear(&mut talk, at(100 * session), voice(2, 100 * session), 0);
    }
    assert_eq!(told(&mut talk).0.len(), 6);
    for session in 0..6 {
        let logged = Heard { logged: true, ..heard(voice(2, 100 * session), 0, at(600)) };
        assert!(!talk.hear(at(1000), [3; 32], logged, Some(([2; 32], 0))), "session {session}");
    }
    // Its clock went backwards, and it speaks.
    assert!(hear(&mut talk, at(1000), voice(2, 50), 0));
}

#[test]
fn payloads_that_wait_take_bounded_memory_however_many_authors_they_have() {
    let (mut talk, payload) = (talk(1, 0, DeliveryConfig::builder().max_payload(1000)), 1000);
    for author in 2..202 {
        hear(&mut talk, at(20), voice(author, 10), 0);
        for number in 2..34 {
            let detached = Heard { bytes: Bytes::new(), ..heard(voice(author, 10), number, at(20)) };
            assert!(talk.hear(at(20), [author; 32], detached, None));
            talk.fetched(at(20), &voice(author, 10), number, Some((([author; 32], number), payload * 1000)));
            assert!(talk.waiting <= talk.max_waiting);
        }
    }
}

#[test]
fn without_order_an_author_that_is_forgotten_leaves_no_gap_untold() {
    let mut talk = talk(1, 0, DeliveryConfig::builder().in_order(false));
    [0, 2].into_iter().for_each(|number| assert!(hear(&mut talk, at(20), voice(2, 10), number)));
    for author in 0..1024u32 {
        let mut other = voice(3, 10);
        other.author[..4].copy_from_slice(&author.to_le_bytes());
        hear(&mut talk, at(20), other, 0);
    }
    assert_eq!(told(&mut talk).1, [(1, 1)]);
}

#[test]
fn a_thousand_throwaway_keys_make_nobody_forget_an_author_that_was_heard_for_long() {
    let (mut talk, friend) = (talk(1, 0, DeliveryConfig::builder()), voice(2, 10));
    let invented = |n: u32| {
        let mut author = voice(3, 10);
        author.author[..4].copy_from_slice(&n.to_le_bytes());
        author
    };
    // A minute of talk, and then a flood. The friend's next message shows that one is missing.
    for second in 1..=60 {
        hear(&mut talk, at(second * 1000), friend, second - 1);
    }
    outputs(&mut talk);
    for n in 0..5000 {
        assert!(hear(&mut talk, at(61_000 + u64::from(n)), invented(n), 0));
    }
    assert!(talk.authors.len() <= 1024);
    outputs(&mut talk);
    hear(&mut talk, at(70_000), friend, 61);
    pass(&mut talk, 70_000, 73_000);
    assert_eq!(told(&mut talk), (vec![61], vec![(60, 1)]));
    // An author that comes after the flood is asked for from its first message on.
    let late = voice(4, 61_000 + 5000 + 901_000);
    hear(&mut talk, at(1_000_000), late, 2);
    pass(&mut talk, 1_000_000, 1_003_000);
    assert_eq!(told(&mut talk), (vec![2], vec![(0, 2)]));
    // Whoever is silent for longer than it was heard makes room.
    let mut rest = (0..2000).map(|n| hear(&mut talk, at(1_100_000), invented(10_000 + n), 0));
    assert!(rest.all(|is_new| is_new));
    assert!(talk.authors.peek(&friend).is_none());
}
