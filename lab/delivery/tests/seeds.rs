//! The seeds of `make test`. `make soak` runs new ones.
#![cfg(target_os = "linux")]

use std::process::Command;

fn run(seed: u64) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_dtt-lab-delivery")).arg(seed.to_string()).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{text}repeat it: cargo run --package dtt-lab-delivery -- {seed} --trace");
    text
}

fn run_all(seeds: &[u64]) {
    seeds.iter().for_each(|seed| assert!(run(*seed).contains(" 0 violations")));
}

#[test]
fn a_seed_gives_the_same_trace_again() {
    assert_eq!(run(7), run(7));
}

#[test]
fn nothing_comes_twice_or_out_of_order() {
    run_all(&[1, 8, 9, 23, 32]);
}

#[test]
fn nothing_is_late_while_the_log_of_its_author_may_come_back() {
    run_all(&[24, 74]);
}

/// A neighbor has got an author's sessions in the wrong order, and a member that restarts asks it for what is recent.
#[test]
fn a_history_has_an_authors_sessions_in_order() {
    run_all(&[305664]);
}

/// The member's clock has gone back, and its log lacks its last session: it is from a backup, or the session had no message.
#[test]
fn a_session_is_not_repeated() {
    run_all(&[401261, 92605]);
}

#[test]
fn a_damaged_index_does_not_bring_trimmed_messages_back() {
    run_all(&[308500]);
}

#[test]
fn limits_hold_and_gaps_are_reported() {
    run_all(&[3, 12, 27, 31, 300, 362]);
}

#[test]
fn wrong_clocks_and_failing_disks_lose_nothing() {
    run_all(&[75, 95, 141, 160]);
}

/// An author's clock makes old messages look new to a member without a log, or new ones old.
#[test]
fn an_authors_clock_does_not_decide_what_a_member_is_owed() {
    run_all(&[706307, 708509]);
}

/// In each, all members but the first are behind NATs, or some of them.
#[test]
fn the_guarantees_hold_behind_nats() {
    run_all(&[2005, 2010, 2011]);
}

/// The newcomer's neighbors have smaller logs, which have dropped what other members still hold.
#[test]
fn small_logs_do_not_hide_larger_ones() {
    run_all(&[20030]);
}

/// Two swarms without logs become one, long after a message.
#[test]
fn news_spreads_without_gossip() {
    run_all(&[20576]);
}

/// The only way between two members leads through a newcomer, which knows of a message and does not hold it.
#[test]
fn a_newcomer_does_not_hide_what_its_neighbors_have() {
    run_all(&[54520]);
}

/// A log gets messages from a cache that all other logs have trimmed. They were published before another log's member came back.
#[test]
fn what_a_log_gets_from_a_cache_reaches_other_logs() {
    run_all(&[91423]);
}

/// A member can ask nobody when it meets a session, and the author's clock was wrong at the first message. In the second seed, the
/// beginning was published before the member came, and is no loss.
#[test]
fn the_beginning_of_a_session_is_not_lost_in_silence() {
    run_all(&[90970, 101925]);
}

/// The forwarder closes, and one end has no connection to the other reachable member yet.
#[test]
fn requests_outlast_the_forwarder() {
    run_all(&[93251]);
}

/// Two logs are behind NATs, and one of them has no connection to the only reachable member.
#[test]
fn logs_behind_nats_find_a_forwarder() {
    run_all(&[121086]);
}

/// A dial that was still under way reaches the member's next process.
#[test]
fn requests_do_not_outlast_a_member_that_is_back() {
    run_all(&[101611, 122377]);
}

#[test]
fn what_a_full_disk_has_held_up_is_passed_on_afterward() {
    run_all(&[20815]);
}

/// In the first one, a forwarder is also killed just before requests go through it.
#[test]
fn a_member_that_is_back_with_its_key_gets_requests() {
    run_all(&[20521, 21063]);
}

/// A member is isolated soon after its join. Its next neighbor has started later, and lacks the beginning of a session.
#[test]
fn a_later_neighbor_does_not_decide_where_a_session_begins() {
    run_all(&[21465, 110455]);
}

/// A log gets messages of an author that is gone from a cache, and holds them back for two minutes. Another log joins meanwhile.
#[test]
fn what_has_waited_for_its_author_is_passed_on_afterward() {
    run_all(&[51298]);
}

/// An author comes back without a payload that nobody has. The members that fetch it must not wait for each other.
#[test]
fn a_payload_that_its_author_has_lost_is_given_up_soon() {
    run_all(&[53692]);
}

/// Two members have a payload in their logs, and each fetches it from the other.
#[test]
fn a_fetch_does_not_hide_a_stored_payload() {
    run_all(&[601094]);
}

/// A member is killed in the middle of the last comparison, and comes back under another key.
#[test]
fn the_history_ends_after_an_interrupted_comparison() {
    run_all(&[615654]);
}

/// The last one has 70 topics between two nodes.
#[test]
fn requests_and_presence_keep_their_guarantees_under_faults() {
    run_all(&[1003, 1007, 1011, 1031]);
}

/// The answers to a killed member are never acknowledged. Later requests must not count as nested in those.
#[test]
fn a_request_that_was_answered_has_no_nested_ones() {
    run_all(&[201421]);
}

/// Without the reserve for nested requests, both deadlock. Without draining, the second one loses answers.
#[test]
fn nested_requests_end_and_closing_drains() {
    run_all(&[1103, 1151]);
}

#[test]
fn the_guarantees_hold_in_each_kind_of_use() {
    let themes: &[(&str, &[u64])] = &[
        ("Plain", &[1000142]),
        ("OneShot", &[1000138]),
        ("Phones", &[1000002, 1000035, 1000086]),
        ("Flood", &[1000178]),
        ("Steady", &[1000122]),
        ("SlowLink", &[1000100]),
        ("History", &[1000018, 1000059, 1000119, 1000154]),
        ("PowerCut", &[1000022, 1000043, 1000046, 1000147]),
        ("Unsigned", &[1000036]),
        ("LargePayloads", &[1000040]),
        ("Hours", &[1000074, 1000077, 1000112]),
    ];
    for (theme, seeds) in themes {
        seeds.iter().for_each(|seed| assert!(run(*seed).contains(theme), "seed {seed} is not {theme}"));
    }
}

#[test]
fn nothing_that_a_faulty_member_forges_is_accepted() {
    let output = [1000003, 1000047, 1000058, 1000064, 1000071, 1000105, 1000116, 1000134].map(run).concat();
    for lie in [
        "wrong_header",
        "forged_gossip",
        "wrong_pushed_payload",
        "forged_entry",
        "wrong_stored_payload",
        "wrong_piece",
        "forged_presence_record",
        "false_have",
    ] {
        assert!(output.contains(lie), "no seed has a {lie}");
    }
}

/// The members that have delivered the last message come back with their keys, and without it.
#[test]
fn a_confirmed_message_stays_confirmed() {
    run_all(&[1000009, 1000075]);
}

/// A small log gets the end of a session from one cache, and the beginning from another one afterward.
#[test]
fn backfill_does_not_evict_newer_messages() {
    run_all(&[1000252]);
}

/// The faulty member declares its neighbors lost, with the highest possible session and number.
#[test]
fn a_false_report_of_a_lost_member_costs_little() {
    run_all(&[1000037]);
}

/// The reorder buffer is full, and only peers whose earlier requests were in vain offer the head of the gap.
#[test]
fn the_offer_that_keeps_a_gap_open_is_requested() {
    run_all(&[1000645]);
}

/// Indexes are at their limit. In the second seed, a faulty member says that new sessions are old.
#[test]
fn dropped_sessions_cause_neither_traffic_nor_duplicates() {
    run_all(&[1000655, 2000440]);
}

/// An author's log is back after its requests have timed out, or with messages in the journal and a full disk.
#[test]
fn nothing_is_given_up_that_a_returning_log_has() {
    run_all(&[2000894, 2002117]);
}

#[test]
fn a_member_without_a_log_serves_the_payloads_that_it_got_from_one() {
    run_all(&[2001836]);
}

/// The only way to the author leads through a member that declines the payload.
#[test]
fn a_member_finds_an_author_that_it_has_never_met() {
    run_all(&[5001388]);
}
