//! A few seeds that every run of the tests checks. Each asserts what it is here for. Campaigns run new ones.
#![cfg(target_os = "linux")]

use std::process::Command;

fn run(seed: u64) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_dtt-lab-delivery")).arg(seed.to_string()).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{text}repeat it: cargo run --package dtt-lab-delivery -- {seed} --trace");
    text
}

/// The seeds pass, and together they draw these features and reach these paths.
fn assert_cover(seeds: &[u64], expected: &str) {
    let output: String = seeds.iter().copied().map(run).collect();
    for word in expected.split_whitespace() {
        assert!(output.split([' ', '\n', '(', ')']).any(|it| it == word), "none of {seeds:?} has {word}");
    }
}

#[test]
fn a_seed_gives_the_same_trace_again() {
    assert_eq!(run(823), run(823));
}

#[test]
fn the_answers_are_true_while_members_come_and_go() {
    assert_cover(&[665, 6827], "Absence Outbox Replacement Confirm Sync SmallLog SmallQueue SlowReader SlowLink");
}

#[test]
fn the_guarantees_hold_with_each_option() {
    assert_cover(
        &[9614, 1904, 2649],
        "Managed Light Skip Unordered BatchSignatures History HistoryAge LargePayloads Pause Suspension WrongClock",
    );
}

#[test]
fn the_guarantees_hold_after_crashes() {
    assert_cover(&[823, 53], "Kill PowerLoss PowerCut Departure redo_replayed");
}

#[test]
fn the_guarantees_hold_when_single_files_are_harmed() {
    assert_cover(&[8975, 19340], "FileDeletion FileDamage FileRenaming OlderFile log_replaced side_file_gone");
}

#[test]
fn a_damaged_page_is_reported_and_a_log_without_its_list_serves_nobody() {
    assert_cover(&[500146, 8400414], "PageDamage LostList page_damaged list_lost");
}

#[test]
fn a_moved_log_loses_no_message_and_no_removal() {
    assert_cover(&[10510, 324], "MovedLog Backups Removal");
}

#[test]
fn a_log_that_is_copied_without_its_side_files_reports_the_loss() {
    assert_cover(&[8500459], "MovedLog");
}

#[test]
fn readers_are_told_before_a_log_without_its_index_repeats_messages() {
    assert_cover(&[8600186], "PageDamage ShortKeep");
}

#[test]
fn a_log_that_has_lost_its_own_messages_reports_them_and_gets_their_receipts() {
    assert_cover(&[9100181, 9100394], "FileRenaming MovedLog Sync");
}

#[test]
fn an_idle_topic_with_a_full_light_member_becomes_quiet() {
    assert_cover(&[8500721], "Light Values");
}

#[test]
fn requests_keep_their_guarantees_under_faults() {
    assert_cover(&[4615, 310], "Requests RequestAny Nat Extension Restore");
}

#[test]
fn nothing_that_a_faulty_member_forges_is_accepted() {
    assert_cover(
        &[4, 140, 145],
        "forged_gossip forged_entry wrong_pushed_payload wrong_header false_have Values SmallTable forged_value false_claim_of_values",
    );
}
