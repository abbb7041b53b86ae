//! A few seeds that every run of the tests checks. Each asserts what it is here for. Campaigns run new ones.
#![cfg(target_os = "linux")]

#[allow(dead_code, reason = "these tests only draw features")]
#[path = "../src/scenario/features.rs"]
mod features;

use std::{collections::BTreeSet, process::Command};

use features::Feature;

/// Whether the seed passes, and its output.
fn simulate(seed: u64, options: &[&str]) -> (bool, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dtt-lab-delivery"));
    let output = command.arg(seed.to_string()).args(options).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.success(), text)
}

fn run(seed: u64) -> String {
    let (passes, text) = simulate(seed, &[]);
    assert!(passes, "{text}repeat it: cargo run --package dtt-lab-delivery -- {seed} --trace");
    text
}

/// With a bug of `src/bugs.rs`, each seed fails with this violation.
fn assert_caught(seeds: &[u64], bug: &str, violation: &str) {
    for seed in seeds {
        let (passes, text) = simulate(*seed, &["--bug", bug]);
        assert!(!passes && text.contains(violation), "{text}seed {seed} does not catch {bug}");
    }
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
fn each_feature_is_drawn_by_a_pinned_seed() {
    let drawn: BTreeSet<Feature> = PINNED.concat().into_iter().flat_map(Feature::draw).collect();
    let missing: Vec<Feature> = Feature::all().filter(|feature| !drawn.contains(feature)).collect();
    assert_eq!(missing, []);
}

/// Makes a test of each entry, and lists all seeds in `PINNED`.
macro_rules! pin {
    ($($name:ident: $seeds:expr, $expected:literal $(, $bug:ident => $violation:literal)*;)*) => {
        const PINNED: &[&[u64]] = &[$(&$seeds),*];
        $(
            #[test]
            fn $name() {
                assert_cover(&$seeds, $expected);
                $(assert_caught(&$seeds, stringify!($bug), $violation);)*
            }
        )*
    };
}

pin! {
    unordered_members_do_not_wait_for_each_other_beside_a_weak_author: [24001621], "WeakLink Unordered";

    a_download_behind_a_deep_queue_finishes_its_pieces: [25000745], "WeakLink";

    the_answers_are_true_while_members_come_and_go: [665, 6827],
        "Absence Outbox Replacement Confirm Sync SmallLog SmallQueue SlowReader SlowLink";

    the_guarantees_hold_with_each_option: [9614, 1904, 2649],
        "Managed Light Skip Unordered SingleSignatures History HistoryAge LargePayloads Pause Suspension WrongClock";

    the_guarantees_hold_after_crashes: [823, 53],
        "Kill PowerLoss PowerCut Departure redo_replayed";

    the_guarantees_hold_when_single_files_are_harmed: [8975, 19340],
        "FileDeletion FileDamage FileRenaming OlderFile log_replaced side_file_gone";

    a_damaged_page_is_reported_and_a_log_without_its_list_serves_nobody: [500146, 8400414],
        "PageDamage LostList page_damaged list_lost";

    a_moved_log_loses_no_message_and_no_removal: [10510, 324],
        "MovedLog Backups Removal";

    a_log_that_is_copied_without_its_side_files_reports_the_loss: [8500459],
        "MovedLog";

    readers_are_told_before_a_log_without_its_index_repeats_messages: [8600186],
        "PageDamage ShortKeep";

    a_log_that_has_lost_its_own_messages_reports_them_and_gets_their_receipts: [9100181, 9100394],
        "FileRenaming MovedLog Sync";

    an_idle_topic_with_a_full_light_member_becomes_quiet: [8500721],
        "Light Values";

    requests_keep_their_guarantees_under_faults: [4615, 310],
        "Requests RequestAny Nat Extension Restore";

    nothing_that_a_faulty_member_forges_is_accepted: [4, 140, 145],
        "forged_gossip forged_entry wrong_pushed_payload wrong_header false_have Values SmallTable forged_value false_claim_of_values";

    the_guarantees_hold_under_the_rare_workloads: [7286, 11344, 872, 5670, 2204],
        "PassingLogs ManyTopics Flood Sensors Hours";

    a_log_remembers_what_a_named_keeper_has_missed: [91000491],
        "NamedKeepers Hours empty_sessions";

    a_history_that_comes_late_has_no_silent_gap: [94000022],
        "Newcomers FlippedBit claim_abandoned";

    a_fleet_without_a_dht_heals_after_power_cuts: [4231],
        "Fleets contact_dialed";

    a_fleet_keeps_the_contract_while_disks_fail_and_readers_pass: [25, 3349],
        "ShortRuns LostKeeperDisk FullKeeperDisk RebuiltOutbox AbsentKeepers PassingReaders";

    a_reader_with_a_small_log_gets_its_history: [1191],
        "LongHistory";

    a_team_of_sleeping_phones_keeps_the_contract: [258],
        "Teams Albums";

    a_reader_resumes_after_its_commit_through_kills_power_cuts_and_restores: [29363],
        "Commits Kill PowerCut Restore",
        CommitSavesNothing => "was committed, and comes again";

    a_slow_reader_has_to_get_what_it_had_not_read_at_a_kill: [45303],
        "Commits Kill SlowReader",
        ReaderStartsAtEnd => "its reader never gets it";

    a_log_keeps_a_confirmed_backlog_its_only_copies_and_what_its_saved_limits_keep: [20107, 20370, 20029],
        "Backlog SmallDefaults SavedLimits";

    a_program_with_a_log_has_to_get_the_messages_of_its_downtime: [614],
        "Absence",
        FirstSubscriberStartsAtPresent => "contract 9: the program of member";

    a_job_has_to_deliver_before_its_close_succeeds: [10],
        "Jobs",
        CloseSkipsWait => "closes, and no other member has";

    damage_excuses_only_what_was_written_before: [6164],
        "FlippedBit",
        DamagedLogSkipsFlush => "is confirmed, and 0 connected keepers";

    a_full_log_has_to_write_what_it_confirms: [9014],
        "SmallLog",
        FullLogSkipsFlush => "is confirmed, and 0 connected keepers";

    a_small_log_has_to_serve_what_it_keeps: [4161],
        "SmallLog",
        SmallLogServesNothing => "is missing at the end of the history";

    no_answer_rests_on_a_lost_keeper: [4456],
        "LostKeepers",
        ConfirmCountsLostKeepers => "is confirmed, and 0 connected keepers",
        SyncForgetsLostNeighbor => "succeeds without its only keeper";

    a_newcomer_has_to_ask_a_keeper_that_nobody_has_missed: [495],
        "Together",
        SyncSkipsSearch => "is missing after sync";

    an_eviction_excuses_no_answer: [10723],
        "Jobs Values",
        ValuesEvictsNeighbors => "is missing after a catch-up";

    a_small_index_excuses_no_loss_of_a_recent_message: [1111],
        "index_sessions",
        LaggedReplacesMessage => "lagged without a cause";

    a_history_has_to_be_whole_after_an_unknown_cursor: [9964],
        "Restore",
        LaggedEndsHistory => "is missing at the end of the history";
}
