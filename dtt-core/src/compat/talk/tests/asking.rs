//! Whom a node asks for what it lacks, and how often.

use super::*;

#[test]
fn a_question_that_cannot_list_every_session_asks_for_what_was_said_since_the_others_spoke() {
    let mut talk = talk(1, 0, DeliveryConfig::builder());
    talk.say(at(10), 0, Bytes::from_static(b"mine"));
    for author in 0..1000u32 {
        let voice = Voice { author: std::array::from_fn(|at| author.to_le_bytes()[at % 4]), ..voice(2, 10) };
        assert!(hear(&mut talk, at(1000 + u64::from(author)), voice, 0));
    }
    outputs(&mut talk);
    talk.neighbor_up(at(60_000), [3; 32]);
    let [Output::Ask { wanted, .. }] = &outputs(&mut talk)[..] else { panic!("no question") };
    let listed = wanted.sessions.len() as u64;
    assert!((200..400).contains(&listed), "{listed}");
    assert_eq!(wanted.sessions[0].author, [1; 32], "otherwise its own messages would come back");
    assert_eq!(wanted.since_ms, 60_000 - (2000 - listed) + 250);
}

#[test]
fn two_messages_with_one_number_are_noticed_where_both_are_seen() {
    let (author, mut talk) = (voice(2, 10), talk(1, 0, DeliveryConfig::builder()));
    let other = |number| Heard { bytes: Bytes::from_static(b"something else"), ..heard(author, number, at(30)) };
    for number in 0..3 {
        hear(&mut talk, at(20), author, number);
        assert!(!hear(&mut talk, at(20), author, number), "it came before");
    }
    assert_eq!(talk.contradictions(), 0);
    assert!(!talk.hear(at(30), [3; 32], other(1), Some(([2; 32], 1))));
    assert_eq!((talk.contradictions(), told(&mut talk)), (1, (vec![0, 1, 2], vec![])));
    // Anybody can claim to be the author.
    let claimed = Voice { signed: false, ..author };
    hear(&mut talk, at(40), claimed, 0);
    talk.hear(at(40), [3; 32], Heard { voice: claimed, ..other(0) }, Some(([2; 32], 0)));
    // The last message is kept for longer than the others.
    pass(&mut talk, 40, 700_000);
    talk.hear(at(700_000), [3; 32], other(0), Some(([2; 32], 0)));
    assert_eq!(talk.contradictions(), 1);
    talk.hear(at(700_000), [3; 32], other(2), Some(([2; 32], 2)));
    assert_eq!(talk.contradictions(), 2);
}

#[test]
fn two_neighbors_with_different_histories_are_noticed() {
    let (author, mut newcomer) = (voice(2, 0), talk(1, 5000, DeliveryConfig::builder().history(3)));
    newcomer.neighbor_up(at(5000), [3; 32]);
    newcomer.replay(heard(author, 9, at(10)), Some(([2; 32], 9)));
    newcomer.replay(heard(author, 9, at(10)), Some(([2; 32], 9)));
    assert_eq!(newcomer.contradictions(), 0);
    let other = Heard { bytes: Bytes::from_static(b"something else"), ..heard(author, 9, at(10)) };
    assert!(!newcomer.replay(other, Some(([2; 32], 9))));
    assert_eq!(newcomer.contradictions(), 1);
}

#[test]
fn a_gap_that_a_pause_interrupts_is_asked_for_again() {
    let (author, mut talk) = (voice(2, 10), talk(1, 0, DeliveryConfig::builder()));
    talk.neighbor_up(at(0), [3; 32]);
    assert!([0, 2].into_iter().all(|number| hear(&mut talk, at(1000), author, number)));
    pass(&mut talk, 1000, 1500);
    outputs(&mut talk);
    talk.pause();
    talk.resume(at(90_000), [[3; 32]]);
    talk.handle_timeout(at(90_000));
    pass(&mut talk, 90_000, 90_500);
    let asked = outputs(&mut talk);
    assert!(asked.iter().any(|it| matches!(it, Output::Ask { .. })), "{asked:?}");
    hear(&mut talk, at(90_600), author, 1);
    assert_eq!(told(&mut talk), (vec![1, 2], vec![]));
}

#[test]
fn after_a_pause_a_gap_waits_for_a_new_neighbor_but_not_forever() {
    for comes_back in [true, false] {
        let (author, mut talk) = (voice(2, 10), talk(1, 0, DeliveryConfig::builder()));
        talk.neighbor_up(at(0), [3; 32]);
        talk.pause();
        assert!([0, 2].into_iter().all(|number| hear(&mut talk, at(1000), author, number)));
        talk.neighbor_down(&[3; 32]);
        outputs(&mut talk);
        talk.resume(at(90_000), []);
        talk.handle_timeout(at(90_000));
        pass(&mut talk, 90_000, 110_000);
        assert_eq!(told(&mut talk), (vec![], vec![]));
        if comes_back {
            talk.neighbor_up(at(110_000), [3; 32]);
            let asked = outputs(&mut talk);
            assert!(matches!(&asked[..], [Output::Ask { wanted, .. }] if wanted.sessions.len() == 1), "{asked:?}");
            assert!(hear(&mut talk, at(110_100), author, 1));
            assert_eq!(told(&mut talk), (vec![1, 2], vec![]));
        } else {
            pass(&mut talk, 110_000, 123_000);
            assert_eq!(told(&mut talk), (vec![2], vec![(1, 1)]));
        }
    }
}

#[test]
fn a_question_that_was_lost_with_its_connection_is_asked_again() {
    let mut talk = talk(1, 0, DeliveryConfig::builder());
    hear(&mut talk, at(20), voice(2, 10), 0);
    let asks = |talk: &mut Talk<Said>| outputs(talk).iter().filter(|it| matches!(it, Output::Ask { .. })).count();
    talk.neighbor_up(at(100_000), [3; 32]);
    assert_eq!(asks(&mut talk), 1);
    talk.answered(at(101_000), [3; 32], false);
    talk.neighbor_down(&[3; 32]);
    talk.neighbor_up(at(102_000), [3; 32]);
    assert_eq!(asks(&mut talk), 0, "it was asked a moment ago");
    pass(&mut talk, 102_000, 105_500);
    assert_eq!(asks(&mut talk), 1);
}

#[test]
fn who_begins_ever_new_sessions_in_their_middle_makes_nobody_ask_all_the_time() {
    let mut talk = talk(1, 9_000, DeliveryConfig::builder());
    talk.neighbor_up(at(9_000), [3; 32]);
    let (mut asked, mut told) = (0, 0);
    for session in 0..4_000 {
        let now = at(9_100 + session);
        talk.hear(now, [3; 32], heard(voice(2, session), 1, now), Some(([2; 32], 1)));
        for output in outputs(&mut talk) {
            match output {
                Output::Ask { .. } => {
                    asked += 1;
                    talk.answered(now, [3; 32], false);
                }
                Output::Message(_) => told += 1,
                _ => {}
            }
        }
        talk.handle_timeout(now);
    }
    assert!((50..=100).contains(&asked), "{asked} questions in four seconds");
    assert!(told > 2_500, "{told} messages");
}

#[test]
fn many_gaps_are_few_questions() {
    let mut talk = talk(1, 0, DeliveryConfig::builder());
    (2..6).for_each(|peer| talk.neighbor_up(at(0), [peer; 32]));
    let mut asked = 0;
    for number in 0..1000 {
        let now = 10 + 4 * number;
        hear(&mut talk, at(now), voice(2, 10), 2 * number);
        pass(&mut talk, now, now + 4);
        asked += outputs(&mut talk).iter().filter(|output| matches!(output, Output::Ask { .. })).count();
    }
    assert!((1..=50).contains(&asked), "{asked} questions in four seconds");
}

#[test]
fn if_the_neighbors_lack_it_the_author_is_asked_and_then_others_that_live() {
    let (author, mut talk) = (voice(2, 10), talk(1, 0, DeliveryConfig::builder()));
    talk.neighbor_up(at(0), [3; 32]);
    (4..6).for_each(|other| assert!(hear(&mut talk, at(900), voice(other, 10), 0)));
    assert!([0, 2].into_iter().all(|number| hear(&mut talk, at(1000), author, number)));
    let mut asked = Vec::new();
    for step in 0..20 {
        pass(&mut talk, 1000 + step * 100, 1100 + step * 100);
        for output in outputs(&mut talk) {
            if let Output::Ask { peer, .. } = output {
                asked.push(peer[0]);
                talk.answered(at(1100 + step * 100), peer, false);
            }
        }
    }
    assert_eq!(asked[..2], [3, 2], "a neighbor, and the author");
    assert!(asked.contains(&5) || asked.contains(&4), "{asked:?}");
}

fn asked(talk: &mut Talk<Said>) -> Vec<u8> {
    let peer = |output| if let Output::Ask { peer, .. } = output { Some(peer[0]) } else { None };
    outputs(talk).into_iter().filter_map(peer).collect()
}

#[test]
fn neighbors_hear_of_a_last_message_that_gossip_has_not_brought() {
    for comes_by_gossip in [false, true] {
        let (author, mut talk) = (voice(2, 10), talk(1, 0, DeliveryConfig::builder()));
        (3..6).for_each(|peer| talk.neighbor_up(at(0), [peer; 32]));
        assert!(hear_logged(&mut talk, at(9000), [3; 32], author, 0));
        if comes_by_gossip {
            hear(&mut talk, at(9100), author, 0);
        }
        pass(&mut talk, 9100, 9400);
        assert_eq!(asked(&mut talk), if comes_by_gossip { vec![] } else { vec![3, 4, 5] });
    }
}

#[test]
fn a_member_that_has_more_is_asked_back_once_unless_that_was_on_its_way() {
    let (author, mut one, mut other) =
        (voice(2, 10), talk(1, 0, DeliveryConfig::builder()), talk(3, 0, DeliveryConfig::builder()));
    one.neighbor_up(at(0), [3; 32]);
    let mut asks_back = |number, now, comes| {
        hear(&mut other, at(now), author, number);
        one.answer(at(now), [3; 32], &other.everything(at(now)));
        if comes {
            hear(&mut one, at(now + 100), author, number);
        }
        pass(&mut one, now + 100, now + 400);
        asked(&mut one) == [3]
    };
    let asks =
        [asks_back(0, 9000, true), asks_back(1, 9500, false), asks_back(1, 10_000, false), asks_back(2, 10_500, false)];
    assert_eq!(asks, [false, true, false, true]);
}

#[test]
fn the_author_is_asked_once_if_a_member_names_a_message_and_does_not_send_it() {
    for is_sent in [false, true] {
        let (author, mut one, mut other) =
            (voice(2, 10), talk(1, 0, DeliveryConfig::builder()), talk(3, 0, DeliveryConfig::builder()));
        one.neighbor_up(at(0), [3; 32]);
        hear(&mut other, at(9000), author, 0);
        one.answer(at(9000), [3; 32], &other.everything(at(9000)));
        pass(&mut one, 9000, 9400);
        assert_eq!(asked(&mut one), [3]);
        if is_sent {
            hear_logged(&mut one, at(9500), [3; 32], author, 0);
        }
        (0..2).for_each(|_| one.answered(at(9500), [3; 32], false));
        assert_eq!(asked(&mut one), if is_sent { vec![] } else { vec![2] });
    }
}

#[test]
fn an_answer_that_overtakes_slow_gossip_starts_no_rumor() {
    let (author, mut talk) = (voice(2, 10), talk(1, 0, DeliveryConfig::builder()));
    talk.neighbor_up(at(0), [3; 32]);
    hear(&mut talk, at(9000), author, 0);
    assert!(hear_logged(&mut talk, at(10_000), [3; 32], author, 1));
    pass(&mut talk, 10_000, 11_000);
    assert_eq!(asked(&mut talk), [0; 0]);
}

#[test]
fn a_member_that_names_many_authors_makes_a_node_ask_four() {
    let (mut one, mut other) = (talk(1, 0, DeliveryConfig::builder()), talk(3, 0, DeliveryConfig::builder()));
    one.neighbor_up(at(0), [3; 32]);
    (10..20).for_each(|author| assert!(hear(&mut other, at(9000), voice(author, author.into()), 0)));
    one.answer(at(9000), [3; 32], &other.everything(at(9000)));
    pass(&mut one, 9000, 9400);
    assert_eq!(asked(&mut one), [3]);
    one.answered(at(9500), [3; 32], false);
    assert_eq!(asked(&mut one), [16, 17, 18, 19], "those that began last");
}

#[test]
fn neighbors_hear_of_a_long_answer_once_when_it_has_ended() {
    let (author, mut talk) = (voice(2, 10), talk(1, 0, DeliveryConfig::builder()));
    (3..6).for_each(|peer| talk.neighbor_up(at(0), [peer; 32]));
    for number in 0..20 {
        let now = 9000 + 100 * number;
        assert!(hear_logged(&mut talk, at(now), [3; 32], author, number));
        pass(&mut talk, now, now + 100);
    }
    assert_eq!(asked(&mut talk), [0; 0]);
    pass(&mut talk, 11_000, 11_400);
    assert_eq!(asked(&mut talk), [3, 4, 5]);
}

#[test]
fn a_node_passes_on_once_where_sessions_stand_that_ended_before_it_came() {
    for (sessions, named) in [(1, 1), (64, 64), (65, 64)] {
        let (mut late, mut holder) = (talk(1, 5000, DeliveryConfig::builder()), talk(3, 0, DeliveryConfig::builder()));
        [3, 4].into_iter().for_each(|peer| late.neighbor_up(at(5000), [peer; 32]));
        (0..sessions).for_each(|author| assert!(hear(&mut holder, at(1000), voice(10 + author, 10), 0)));
        for (now, peer, expected) in [(9000, [3; 32], vec![named; 2]), (12_000, [5; 32], vec![])] {
            late.answer(at(now), peer, &holder.everything(at(now)));
            pass(&mut late, now, now + 400);
            assert_eq!(asked(&mut late), [peer[0]]);
            late.answered(at(now + 500), peer, false);
            let authors = asked(&mut late);
            assert!(authors.len() == usize::from(sessions.min(4)) && authors[0] >= 10, "{authors:?}");
            pass(&mut late, now + 500, now + 900);
            let sessions = |it| if let Output::Ask { wanted, .. } = it { wanted.sessions.len() } else { 0 };
            assert_eq!(outputs(&mut late).into_iter().map(sessions).collect::<Vec<_>>(), expected);
        }
        assert_eq!(late.everything(at(13_000)).sessions, [], "it still wants what was published since it came");
        assert_eq!([600_000, 610_000].map(|now| late.everything_and_relayed(at(now)).sessions.len()), [named, 0]);
    }
}
