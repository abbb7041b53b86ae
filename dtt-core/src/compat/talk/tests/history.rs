//! What was said before a node came.

use super::*;

#[test]
fn the_history_comes_first_and_once() {
    let author = voice(2, 0);
    let mut newcomer = talk(1, 5000, DeliveryConfig::builder().history(3));
    newcomer.neighbor_up(at(5000), [3; 32]);
    let asked = outputs(&mut newcomer);
    assert!(matches!(&asked[..], [Output::Ask { peer, wanted }] if *peer == [3; 32] && wanted.last == 3), "{asked:?}");
    hear(&mut newcomer, at(5100), author, 12);
    hear(&mut newcomer, at(5100), author, 10);
    assert_eq!(told(&mut newcomer), (vec![], vec![]), "it waits for the history");
    for number in [8, 10, 9] {
        newcomer.replay(heard(author, number, at(10)), Some((author.author, number)));
    }
    newcomer.answered(at(5200), [3; 32], true);
    let said = |number| Output::Message((author.author, number));
    // What was heard meanwhile is new, and 12 waits for 11.
    assert_eq!(outputs(&mut newcomer), [said(8), said(9), Output::HistoryEnd, said(10)]);
    hear(&mut newcomer, at(5300), author, 11);
    assert_eq!(told(&mut newcomer), (vec![11, 12], vec![]));
}

#[test]
fn a_history_that_does_not_come_holds_nothing_up_for_long() {
    let mut newcomer = talk(1, 5000, DeliveryConfig::builder().history_age(Duration::from_secs(60)));
    newcomer.neighbor_up(at(5000), [3; 32]);
    hear(&mut newcomer, at(5100), voice(2, 6000), 0);
    pass(&mut newcomer, 5100, 6900);
    assert_eq!(told(&mut newcomer), (vec![], vec![]));
    pass(&mut newcomer, 6900, 7100);
    assert_eq!(outputs(&mut newcomer), [Output::HistoryEnd, Output::Message(([2; 32], 0))]);
    // The next neighbor is asked, too, and what comes late is told all the same.
    newcomer.neighbor_up(at(7100), [4; 32]);
    newcomer.replay(heard(voice(5, 0), 8, at(10)), Some(([5; 32], 8)));
    newcomer.answered(at(7200), [4; 32], true);
    let late = outputs(&mut newcomer);
    assert!(late.contains(&Output::Message(([5; 32], 8))) && !late.contains(&Output::HistoryEnd), "{late:?}");
}

#[test]
fn if_a_neighbor_has_too_little_history_another_one_is_asked() {
    let (author, mut newcomer) = (voice(2, 0), talk(1, 5000, DeliveryConfig::builder().history(3)));
    newcomer.neighbor_up(at(5000), [3; 32]);
    newcomer.neighbor_up(at(5000), [4; 32]);
    outputs(&mut newcomer);
    let replay = |newcomer: &mut Talk<Said>, number| {
        newcomer.replay(heard(author, number, at(10)), Some((author.author, number)));
    };
    replay(&mut newcomer, 9);
    newcomer.answered(at(5100), [3; 32], true);
    let asked = outputs(&mut newcomer);
    assert!(matches!(&asked[..], [Output::Ask { peer, wanted }] if *peer == [4; 32] && wanted.last == 3), "{asked:?}");
    (7..10).for_each(|number| replay(&mut newcomer, number));
    newcomer.answered(at(5200), [4; 32], true);
    let said = |number| Output::Message((author.author, number));
    assert_eq!(outputs(&mut newcomer), [said(7), said(8), said(9), Output::HistoryEnd]);
}

#[test]
fn a_neighbor_that_came_a_moment_ago_does_not_cut_the_history_short() {
    let five_minutes = || DeliveryConfig::builder().history_age(Duration::from_secs(300));
    for config in [five_minutes(), DeliveryConfig::builder().history(100)] {
        let (author, other, mut newcomer) = (voice(2, 0), voice(5, 0), talk(1, 5000, config));
        let said = |voice: Voice, number| Output::Message((voice.author, number));
        let replay = |newcomer: &mut Talk<Said>, voice: Voice, number| {
            newcomer.replay(heard(voice, number, at(10)), Some((voice.author, number)));
        };
        newcomer.neighbor_up(at(5000), [3; 32]);
        outputs(&mut newcomer);
        [7, 9].into_iter().for_each(|number| replay(&mut newcomer, author, number));
        newcomer.answered(at(5100), [3; 32], true);
        assert_eq!(outputs(&mut newcomer), [], "it waits a moment for another neighbor");
        newcomer.neighbor_up(at(5200), [4; 32]);
        assert!(matches!(&outputs(&mut newcomer)[..], [Output::Ask { peer, .. }] if *peer == [4; 32]));
        pass(&mut newcomer, 5200, 5900);
        let all = [(author, 6), (author, 7), (other, 3), (author, 8), (author, 9)];
        all.iter().for_each(|(voice, number)| replay(&mut newcomer, *voice, *number));
        newcomer.answered(at(5900), [4; 32], true);
        let told: Vec<_> =
            all.map(|(voice, number)| said(voice, number)).into_iter().chain([Output::HistoryEnd]).collect();
        assert_eq!(outputs(&mut newcomer), told, "in the order of the one that has more");
    }
    // Nobody else comes.
    let mut newcomer = talk(1, 5000, five_minutes());
    newcomer.neighbor_up(at(5000), [3; 32]);
    newcomer.replay(heard(voice(2, 0), 7, at(10)), Some(([2; 32], 7)));
    newcomer.answered(at(5100), [3; 32], true);
    pass(&mut newcomer, 5100, 5500);
    assert_eq!(told(&mut newcomer), (vec![7], vec![]));
    // Sessions from their first message on are whole.
    let mut newcomer = talk(1, 5000, five_minutes());
    newcomer.neighbor_up(at(5000), [3; 32]);
    newcomer.replay(heard(voice(2, 0), 0, at(10)), Some(([2; 32], 0)));
    newcomer.answered(at(5100), [3; 32], true);
    assert_eq!(told(&mut newcomer), (vec![0], vec![]));
}

#[test]
fn new_messages_wait_while_the_history_is_still_coming_but_not_forever() {
    let (author, mut newcomer) = (voice(2, 0), talk(1, 5000, DeliveryConfig::builder().history(100)));
    newcomer.neighbor_up(at(5000), [3; 32]);
    hear(&mut newcomer, at(5100), author, 50);
    let mut seconds = 0;
    while told(&mut newcomer).0.is_empty() {
        newcomer.replay(heard(author, seconds, at(10)), Some((author.author, seconds)));
        pass(&mut newcomer, 5100 + seconds * 1000, 6100 + seconds * 1000);
        seconds += 1;
    }
    assert_eq!(seconds, 20);
}

#[test]
fn nothing_overtakes_what_waits_for_the_history() {
    let (author, mut newcomer) = (voice(2, 0), talk(1, 5000, DeliveryConfig::builder().history(1)));
    newcomer.neighbor_up(at(5000), [3; 32]);
    hear(&mut newcomer, at(5100), author, 50);
    newcomer.replay(heard(author, 49, at(10)), Some((author.author, 49)));
    // The time is over, and the machine is about to notice it.
    hear(&mut newcomer, at(7050), author, 51);
    newcomer.handle_timeout(at(7051));
    assert_eq!(told(&mut newcomer), (vec![], vec![]), "the answer is still coming");
    newcomer.answered(at(7200), [3; 32], true);
    assert_eq!(told(&mut newcomer), (vec![49, 50, 51], vec![]));
}

#[test]
fn a_silent_neighbor_does_not_hold_back_the_history_of_another() {
    let (author, mut newcomer) = (voice(2, 0), talk(1, 5000, DeliveryConfig::builder().history(100)));
    newcomer.neighbor_up(at(5000), [3; 32]);
    newcomer.neighbor_up(at(5000), [4; 32]);
    newcomer.replay(heard(author, 7, at(10)), Some((author.author, 7)));
    newcomer.answered(at(5100), [3; 32], true);
    pass(&mut newcomer, 5100, 7200);
    assert_eq!(told(&mut newcomer), (vec![7], vec![]));
}

#[test]
fn what_was_heard_while_the_history_came_is_told_although_the_history_begins_later() {
    let (author, mut newcomer) = (voice(2, 0), talk(1, 5000, DeliveryConfig::builder().history(3)));
    newcomer.neighbor_up(at(5000), [3; 32]);
    (7..108).for_each(|number| assert!(hear(&mut newcomer, at(5100), author, number)));
    for number in 105..108 {
        newcomer.replay(heard(author, number, at(5100)), Some((author.author, number)));
    }
    newcomer.answered(at(5200), [3; 32], true);
    assert_eq!(told(&mut newcomer), ((7..108).collect(), vec![]));
}

#[test]
fn whatever_cannot_wait_for_the_history_goes_on_in_order() {
    let (author, mut newcomer) = (voice(2, 0), talk(1, 5000, DeliveryConfig::builder().history(3)));
    newcomer.neighbor_up(at(5000), [3; 32]);
    (0..10_000).for_each(|number| assert!(hear(&mut newcomer, at(5100), author, number)));
    assert_eq!(told(&mut newcomer), ((0..10_000).collect(), vec![]));
}

#[test]
fn a_payload_that_comes_or_fails_before_the_history_is_over_holds_nothing_up() {
    let author = voice(2, 0);
    let both = |fetches: [bool; 2]| {
        let mut newcomer = talk(1, 5000, DeliveryConfig::builder().history(3));
        newcomer.neighbor_up(at(5000), [3; 32]);
        newcomer.replay(heard(author, 8, at(10)), Some((author.author, 8)));
        // The same message comes in both ways.
        assert!(newcomer.hear(at(5100), [2; 32], heard(author, 9, at(5100)), None));
        newcomer.replay(heard(author, 9, at(10)), None);
        for comes in fetches {
            newcomer.fetched(at(5100), &author, 9, comes.then_some(((author.author, 9), 5_000)));
        }
        newcomer.answered(at(5200), [3; 32], true);
        hear(&mut newcomer, at(5200), author, 10);
        pass(&mut newcomer, 5200, 9000);
        assert_eq!(newcomer.counts().held_back, 0);
        told(&mut newcomer)
    };
    assert_eq!(both([true, true]), (vec![8, 9, 10], vec![]));
    assert_eq!(both([false, false]), (vec![8, 10], vec![(9, 1)]));
}

#[test]
fn a_payload_that_cannot_be_had_blocks_nobody_although_it_is_part_of_the_history() {
    let mut newcomer = talk(1, 5000, DeliveryConfig::builder().history(2));
    newcomer.neighbor_up(at(5000), [3; 32]);
    let author = voice(2, 0);
    newcomer.replay(heard(author, 8, at(10)), None);
    newcomer.fetched(at(5010), &author, 8, None);
    newcomer.replay(heard(author, 9, at(10)), Some(([2; 32], 9)));
    newcomer.answered(at(5100), [3; 32], true);
    assert_eq!(told(&mut newcomer), (vec![9], vec![(8, 1)]));
}

#[test]
fn the_history_ends_when_its_last_payload_has_come() {
    for in_order in [true, false] {
        let mut newcomer = talk(1, 5000, DeliveryConfig::builder().history(2).in_order(in_order));
        newcomer.neighbor_up(at(5000), [3; 32]);
        let (author, other) = (voice(2, 0), voice(4, 6000));
        let said = |voice: Voice, number| Output::Message((voice.author, number));
        newcomer.replay(heard(author, 8, at(10)), Some((author.author, 8)));
        newcomer.replay(heard(author, 9, at(10)), None);
        newcomer.answered(at(5100), [3; 32], true);
        hear(&mut newcomer, at(5200), other, 0);
        let before = outputs(&mut newcomer);
        assert!(before.ends_with(&[said(author, 8), said(other, 0)]), "{before:?}");
        newcomer.fetched(at(5300), &author, 9, Some(((author.author, 9), 5_000)));
        assert_eq!(outputs(&mut newcomer), [said(author, 9), Output::HistoryEnd]);
    }
}

#[test]
fn after_a_pause_the_history_is_asked_for_again_and_comes_first() {
    let (author, mut newcomer) = (voice(2, 0), talk(1, 5000, DeliveryConfig::builder().history(2)));
    newcomer.neighbor_up(at(5000), [3; 32]);
    outputs(&mut newcomer);
    newcomer.pause();
    hear(&mut newcomer, at(6000), author, 7);
    assert_eq!((told(&mut newcomer), newcomer.next_deadline()), ((vec![], vec![]), None), "it waits for the history");

    newcomer.resume(at(90_000), [[3; 32]]);
    let asked = outputs(&mut newcomer);
    assert!(asked.iter().any(|it| matches!(it, Output::Ask { wanted, .. } if wanted.last == 2)), "{asked:?}");
    for number in [5, 6] {
        newcomer.replay(heard(author, number, at(10)), Some((author.author, number)));
    }
    newcomer.answered(at(90_100), [3; 32], true);
    assert_eq!(told(&mut newcomer), (vec![5, 6, 7], vec![]));
}

#[test]
fn after_a_pause_without_neighbors_nothing_waits_for_the_history_forever() {
    let (author, mut newcomer) = (voice(2, 6000), talk(1, 5000, DeliveryConfig::builder().history(3)));
    newcomer.neighbor_up(at(5000), [3; 32]);
    newcomer.pause();
    hear(&mut newcomer, at(6000), author, 0);
    newcomer.neighbor_down(&[3; 32]);
    newcomer.resume(at(90_000), []);
    pass(&mut newcomer, 90_000, 119_000);
    assert_eq!(told(&mut newcomer), (vec![], vec![]));
    pass(&mut newcomer, 119_000, 121_000);
    assert_eq!(told(&mut newcomer), (vec![0], vec![]));
}

#[test]
fn who_joins_receives_what_was_said_a_moment_ago() {
    let config = DeliveryConfig::builder().gap_wait(Duration::from_secs(2)).build();
    let mut newcomer = Talk::new(voice(1, 5000), &config, 1, at(5000));
    newcomer.neighbor_up(at(5400), [3; 32]);
    let asked = outputs(&mut newcomer);
    // What was said while it looked for a neighbor counts as well.
    assert!(
        matches!(&asked[..], [Output::Ask { wanted, .. }] if wanted.last == 0 && wanted.last_ms == 3400),
        "{asked:?}"
    );
    newcomer.replay(heard(voice(2, 4000), 0, at(4900)), Some(([2; 32], 0)));
    newcomer.replay(heard(voice(1, 100), 7, at(4900)), Some(([1; 32], 7)));
    newcomer.answered(at(5450), [3; 32], true);
    assert_eq!(outputs(&mut newcomer), [Output::Message(([2; 32], 0))], "no history was asked for, so it has no end");
    hear(&mut newcomer, at(5500), voice(2, 4000), 1);
    assert_eq!(told(&mut newcomer), (vec![1], vec![]));
    // Nobody answers: new messages do not wait for long.
    let mut newcomer = Talk::new(voice(1, 5000), &config, 1, at(5000));
    newcomer.neighbor_up(at(5000), [3; 32]);
    hear(&mut newcomer, at(5100), voice(2, 6000), 0);
    pass(&mut newcomer, 5100, 6100);
    assert_eq!(told(&mut newcomer), (vec![0], vec![]));
}

#[test]
fn what_was_said_a_moment_ago_holds_nothing_up_while_it_comes_slowly() {
    let config = DeliveryConfig::builder().gap_wait(Duration::from_secs(2)).build();
    let mut newcomer = Talk::new(voice(1, 5000), &config, 1, at(5000));
    newcomer.neighbor_up(at(5000), [3; 32]);
    hear(&mut newcomer, at(5100), voice(3, 6000), 0);
    for number in 0..2 {
        newcomer.replay(heard(voice(2, 4000), number, at(4900)), Some(([2; 32], number)));
        pass(&mut newcomer, 5200 + number * 400, 5600 + number * 400);
    }
    assert_eq!(told(&mut newcomer), (vec![], vec![]));
    pass(&mut newcomer, 6000, 6010);
    assert_eq!(told(&mut newcomer), (vec![0, 1, 0], vec![]));
    // The rest follows.
    newcomer.replay(heard(voice(2, 4000), 2, at(4950)), Some(([2; 32], 2)));
    newcomer.answered(at(6500), [3; 32], true);
    assert_eq!(told(&mut newcomer), (vec![2], vec![]));
}

#[test]
fn a_slow_history_shows_where_a_session_begins_if_it_reaches_back_to_the_join() {
    for (published, expected) in [(4900, vec![7, 8, 9]), (5050, vec![])] {
        let (author, neighbor) = (voice(2, 0), [3; 32]);
        let mut newcomer = Talk::new(voice(1, 5000), &DeliveryConfig::builder().build(), 1, at(5000));
        newcomer.neighbor_up(at(5000), neighbor);
        hear(&mut newcomer, at(5100), author, 9);
        pass(&mut newcomer, 5100, 6500);
        assert_eq!(told(&mut newcomer), (vec![], vec![]));
        for number in 7..9 {
            newcomer.replay(heard(author, number, at(published)), Some((author.author, number)));
        }
        newcomer.answered(at(6500), neighbor, true);
        assert_eq!(told(&mut newcomer), (expected, vec![]));
    }
}

#[test]
fn what_precedes_the_history_is_not_missed_although_its_authors_clock_was_ahead() {
    let (author, neighbor) = (voice(2, 0), [3; 32]);
    let mut newcomer = Talk::new(voice(1, 50_000), &DeliveryConfig::builder().build(), 1, at(50_000));
    newcomer.neighbor_up(at(50_000), neighbor);
    newcomer.replay(heard(author, 6, at(49_000)), Some((author.author, 6)));
    newcomer.answered(at(50_100), neighbor, true);
    newcomer.hear(at(60_000), neighbor, heard(author, 0, at(300_000)), Some((author.author, 0)));
    assert_eq!(told(&mut newcomer), (vec![6], vec![]));
}

#[test]
fn a_repaired_message_does_not_displace_the_newest_from_a_history() {
    let (author, mut member) = (voice(2, 10), talk(1, 0, DeliveryConfig::builder()));
    for number in [0, 2, 3, 1] {
        let heard = Heard { bytes: vec![number as u8].into(), ..heard(author, number, at(20)) };
        assert!(member.hear(at(20), [2; 32], heard, Some(([2; 32], number))));
    }
    let last = member.answer(at(30), [3; 32], &crate::wire::v2::Wanted { last: 2, ..Default::default() });
    assert_eq!(last, [vec![2], vec![3]]);
}

#[test]
fn a_history_has_an_authors_sessions_in_order_however_they_were_answered() {
    let (first, second, third, other) = (voice(2, 0), voice(2, 10), voice(2, 20), voice(5, 0));
    let mut newcomer = talk(1, 5000, DeliveryConfig::builder().history(6));
    newcomer.neighbor_up(at(5000), [3; 32]);
    outputs(&mut newcomer);
    // The second number tells the messages apart.
    let answer = [(third, 0, 4), (other, 0, 0), (first, 7, 1), (second, 0, 3), (first, 8, 2), (other, 1, 5)];
    for (voice, number, mark) in answer {
        newcomer.replay(heard(voice, number, at(30)), Some((voice.author, mark)));
    }
    newcomer.answered(at(5100), [3; 32], true);
    assert_eq!(told(&mut newcomer), (vec![0, 1, 2, 3, 4, 5], vec![]));
}

#[test]
fn a_recent_history_is_answered_with_the_whole_end_of_a_session_before_the_next_one() {
    let (earlier, later, mut member) = (voice(2, 0), voice(2, 10), talk(1, 0, DeliveryConfig::builder()));
    for (time, voice, number, mark) in
        [(100, earlier, 0, 0), (100, earlier, 2, 2), (900, later, 0, 3), (950, earlier, 1, 1)]
    {
        let heard = Heard { bytes: vec![mark].into(), ..heard(voice, number, at(time)) };
        assert!(member.hear(at(time), voice.author, heard, Some((voice.author, number))));
    }
    let wanted = crate::wire::v2::Wanted { last_ms: 500, ..Default::default() };
    assert_eq!(member.answer(at(1000), [3; 32], &wanted).concat(), [2, 1, 3]);
}
