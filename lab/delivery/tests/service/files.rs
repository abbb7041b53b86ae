//! `send_file`, `unconfirmed` and `save_piece`: what a file survives, and when a keeper counts as having it.

use std::{
    collections::BTreeSet,
    path::Path,
    sync::{Arc, Mutex},
};

use dtt_core::{Error, ErrorKind, Event, SyncOutcome, Ticket, Topic, Upload};
use tokio::time::{sleep, timeout};

use crate::{machine::lock, script::*, world::*};

const PIECE: usize = 256 << 10;
const VIDEO: &str = "/video";
const FOLDER: &str = "/incoming";
const LOG: &str = "log.path=/log";
/// It holds a file of 5 pieces, and none of 6.
const SMALL_LOG: &str = "log.path=/log,log.size=2MiB";

/// Puts a file on a machine's disk. No two of its pieces are alike.
fn record(machine: &Machine, path: &str, size: usize) -> Vec<u8> {
    let content: Vec<u8> = (0..size).map(|at| (at % 251) as u8).collect();
    lock(&machine.disk).overwrite(path.as_ref(), &content);
    content
}

async fn start(machine: &Machine, ticket: &Ticket, options: &str) -> Member {
    machine.start().await.join_with(ticket, with_options(options)).await
}

async fn meet(machine: &Machine, other: &Member, options: &str) -> Member {
    machine.start().await.meet_with(other, with_options(options)).await
}

fn send(member: &Member, path: &'static str) -> impl Future<Output = dtt_core::Result<()>> + use<> {
    member.call(move |topic| async move { topic.send_file(path, path).await })
}

async fn unconfirmed(member: &Member) -> Vec<Upload> {
    member.call(|topic| async move { topic.unconfirmed(100).await.unwrap() }).await
}

/// The note, the published bytes and the stored bytes of each row.
async fn progress(member: &Member) -> Vec<(String, usize, usize)> {
    let row = |it: Upload| (String::from_utf8(it.note.into()).unwrap(), it.published as usize, it.stored as usize);
    unconfirmed(member).await.into_iter().map(row).collect()
}

async fn logged_messages(member: &Member) -> usize {
    member.stored_after(0).await.iter().filter(|event| matches!(event, Event::Received(_))).count()
}

/// Sends the video, and gives up once so many messages have been published in this run.
async fn send_and_cancel(member: &Member, pieces: u64) {
    let cancel = move |topic: Topic| async move {
        let published = async {
            while topic.stats().sent < pieces {
                sleep(seconds(0.0001)).await;
            }
        };
        tokio::select! {
            biased;
            () = published => {}
            sent = topic.send_file(VIDEO, VIDEO) => panic!("the call has ended with {sent:?}"),
        }
    };
    member.call(cancel).await;
}

/// The contents of the files whose paths a reader has got, each read at the moment when its path came.
type Arrived = Arc<Mutex<Vec<Vec<u8>>>>;

/// The obvious program: a loop over the events, without a commit.
fn receive(member: &Member, machine: &Machine, arrived: &Arrived) {
    let (disk, arrived) = (machine.disk.clone(), arrived.clone());
    drop(member.call(|topic| async move {
        let mut events = topic.subscribe();
        while let Some(event) = events.next().await {
            let Event::Received(message) = event else { continue };
            if let Some(path) = topic.save_piece(&message, FOLDER).await.unwrap().unwrap().path {
                let content = lock(&disk).read(&path).unwrap().to_vec();
                lock(&arrived).push(content);
            }
        }
    }));
}

/// The files that a new reader with a large log gets from a member.
async fn fetch(world: &mut World, from: &Member) -> Vec<Vec<u8>> {
    let (machine, arrived) = (Machine::new(world), Arrived::default());
    let reader = meet(&machine, from, "log.path=/log,log.reader=office").await;
    receive(&reader, &machine, &arrived);
    sleep(seconds(30.0)).await;
    std::mem::take(&mut lock(&arrived))
}

#[track_caller]
fn assert_names(error: Error, kind: ErrorKind, text: &str) {
    assert!(error.kind() == kind && error.to_string().contains(text), "{error}");
}

#[test]
fn a_file_arrives_whole_and_no_piece_twice_although_each_side_is_killed_again_and_again() {
    const PIECES: usize = 16;

    simulate_seeds(1..3, async |mut world| {
        let [phone, server, office] = [(); 3].map(|()| Machine::new(&mut world));
        let video = record(&phone, VIDEO, PIECES * PIECE - 1000);
        phone.set_rate(100_000);
        let arrived = Arrived::default();

        let mut keeper = start(&server, &Ticket::random(), LOG).await;
        let ticket = keeper.invitation();
        let mut reader = start(&office, &ticket, LOG).await;
        receive(&reader, &office, &arrived);
        let mut sender = start(&phone, &ticket, OUTBOX).await;
        drop(send(&sender, VIDEO));

        for round in 0..9 {
            sleep(seconds(rand::random_range(0.01..6.0))).await;
            let victim = [(&sender, &phone), (&reader, &office), (&keeper, &server)][round % 3];
            victim.0.kill();
            // The phone's journal may lose a piece with the power. Publishing that piece again is right, and would spoil the count.
            if round % 3 > 0 {
                lock(&victim.1.disk).lose_power();
            }

            match round % 3 {
                0 => {
                    sender = start(&phone, &ticket, OUTBOX).await;
                    drop(send(&sender, VIDEO));
                }
                1 => {
                    reader = start(&office, &ticket, LOG).await;
                    receive(&reader, &office, &arrived);
                }
                _ => keeper = start(&server, &ticket, LOG).await,
            }
        }
        assert!(lock(&arrived).is_empty(), "the kills come during the transfer");

        sleep(seconds(300.0)).await;
        assert_eq!(sync_outcome(&sender).await, SyncOutcome::Complete);
        assert_eq!((progress(&sender).await, logged_messages(&keeper).await), (Vec::new(), PIECES));
        assert!(*lock(&arrived) == [video]);
    });
}

#[test]
fn a_reader_that_loses_power_at_any_step_gets_the_whole_file_and_never_a_part() {
    simulate(async |mut world| {
        let server = Machine::new(&mut world);
        let video = record(&server, VIDEO, 2 * PIECE + 5);
        let keeper = start(&server, &Ticket::random(), LOG).await;
        let (office, arrived) = (Machine::new(&mut world), Arrived::default());
        let reader = meet(&office, &keeper, LOG).await;
        drop(reader.call(|topic| async move { topic.subscribe() }).await);
        send(&keeper, VIDEO).await.unwrap();
        assert!(sync(&keeper).await);
        reader.exit().await;

        let mut kills = 0;
        while lock(&arrived).is_empty() {
            let reader = start(&office, &keeper.ticket(), LOG).await;
            receive(&reader, &office, &arrived);
            sleep(seconds(0.001) * kills).await;
            reader.kill();
            lock(&office.disk).lose_power();
            kills += 1;

            let disk = lock(&office.disk);
            let mut finished = disk.paths().filter(|path| path.parent() == Some(Path::new(FOLDER)));
            assert!(finished.all(|path| disk.read(path) == Some(&video)));
        }
        assert!(kills > 3 && lock(&arrived).iter().all(|content| *content == video));
    });
}

#[test]
fn the_list_has_a_row_for_each_message_and_file_also_offline_and_after_a_restart() {
    simulate(async |mut world| {
        let (phone, ticket) = (Machine::new(&mut world), Ticket::random());
        let size = record(&phone, VIDEO, 4 * PIECE + 1).len();
        let sender = start(&phone, &ticket, OUTBOX).await;
        post(&sender, "before").await;
        send_and_cancel(&sender, 3).await;
        let between = post(&sender, "between").await;
        let row = |note: &str, published| (note.to_owned(), published, 0);
        assert_eq!(progress(&sender).await, [row("before", 6), row(VIDEO, 2 * PIECE), row("between", 7)]);
        let rows = unconfirmed(&sender).await;
        assert_eq!((rows[1].size, rows[2].id), (size as u64, between));

        sender.kill();
        let sender = start(&phone, &ticket, OUTBOX).await;
        assert_eq!(unconfirmed(&sender).await, rows);
        for _ in 0..2 {
            send(&sender, VIDEO).await.unwrap();
        }
        assert_eq!(progress(&sender).await, [row("before", 6), row(VIDEO, size), row("between", 7)]);
        assert_eq!(sender.topic.stats().unconfirmed_messages, 2 + 5);

        let rows = unconfirmed(&sender).await;
        sender.exit().await;
        let sender = start(&phone, &ticket, OUTBOX).await;
        sender.set_suspended(true).await;
        assert_eq!(unconfirmed(&sender).await, rows);
    });
}

#[test]
fn an_unfinished_file_stays_listed_when_a_keeper_has_all_of_its_pieces() {
    simulate(async |mut world| {
        let keeper = start(&Machine::new(&mut world), &Ticket::random(), LOG).await;
        let phone = Machine::new(&mut world);
        record(&phone, VIDEO, 4 * PIECE);
        let sender = meet(&phone, &keeper, OUTBOX).await;
        send_and_cancel(&sender, 2).await;
        assert!(sync(&sender).await);
        assert_eq!(progress(&sender).await, [(VIDEO.to_owned(), 2 * PIECE, 2 * PIECE)]);

        for copies in 1..3 {
            send(&sender, VIDEO).await.unwrap();
            assert!(sync(&sender).await);
            assert_eq!((progress(&sender).await, logged_messages(&keeper).await), (Vec::new(), 4 * copies));
        }
    });
}

#[test]
fn the_progress_counts_what_a_keeper_has_and_a_kill_takes_back_at_most_two_seconds() {
    simulate(async |mut world| {
        let (server, phone) = (Machine::new(&mut world), Machine::new(&mut world));
        let keeper = start(&server, &Ticket::random(), LOG).await;
        record(&phone, VIDEO, 12 * PIECE);
        phone.set_rate(200_000);
        let sender = start(&phone, &keeper.invitation(), OUTBOX).await;
        send(&sender, VIDEO).await.unwrap();

        sleep(seconds(8.0)).await;
        let (_, _, stored) = progress(&sender).await[0];
        assert!(stored > 0 && stored <= logged_messages(&keeper).await * PIECE, "{stored}");
        sleep(seconds(2.0)).await;
        sender.kill();

        phone.set_cut_off(true);
        let (_, _, after_kill) = progress(&start(&phone, &keeper.ticket(), OUTBOX).await).await[0];
        assert!((stored..12 * PIECE).contains(&after_kill), "{after_kill} after {stored}");
    });
}

#[test]
fn a_file_that_the_senders_log_has_trimmed_leaves_the_list_and_is_reported_as_lost() {
    simulate(async |mut world| {
        let (phone, ticket) = (Machine::new(&mut world), Ticket::random());
        record(&phone, VIDEO, 2 * PIECE);
        let sender = start(&phone, &ticket, &format!("{OUTBOX},log.size=2MiB")).await;
        send(&sender, VIDEO).await.unwrap();
        sender.publish(numbered(0..3, 800_000)).await;
        sleep(seconds(1.0)).await;
        assert!(unconfirmed(&sender).await.iter().all(|row| row.note != VIDEO));

        // A keeper would still get the pieces from the memory of this run.
        sender.exit().await;
        let sender = start(&phone, &ticket, &format!("{OUTBOX},log.size=2MiB")).await;
        let _keeper = meet(&Machine::new(&mut world), &sender, LOG).await;
        sleep(seconds(30.0)).await;
        assert_eq!(sync_outcome(&sender).await, SyncOutcome::MessagesLost);
    });
}

#[test]
fn the_upload_needs_no_original_even_if_the_power_fails_when_the_call_returns() {
    simulate(async |mut world| {
        let (phone, ticket) = (Machine::new(&mut world), Ticket::random());
        let video = record(&phone, VIDEO, 3 * PIECE + 1);
        let sender = start(&phone, &ticket, OUTBOX).await;
        let (victim, disk) = (sender.clone(), phone.disk.clone());
        let send_and_fail = async move |topic: Topic| {
            topic.send_file(VIDEO, "").await.unwrap();
            victim.kill();
            lock(&disk).lose_power();
            lock(&disk).delete(VIDEO.as_ref());
        };
        sender.call(send_and_fail).await;

        let sender = start(&phone, &ticket, OUTBOX).await;
        assert!(fetch(&mut world, &sender).await == [video]);
    });
}

#[test]
fn nothing_is_published_if_the_senders_log_or_that_of_each_connected_keeper_is_too_small() {
    simulate(async |mut world| {
        let phone = Machine::new(&mut world);
        for (path, pieces) in [(VIDEO, 6), ("/photo", 4), ("/other", 2)] {
            record(&phone, path, pieces * PIECE);
        }

        let small = start(&phone, &Ticket::random(), SMALL_LOG).await;
        assert_names(send(&small, VIDEO).await.unwrap_err(), ErrorKind::System, "log.size");
        send(&small, "/photo").await.unwrap();
        assert_names(send(&small, "/other").await.unwrap_err(), ErrorKind::System, "log.size");
        assert_eq!(logged_messages(&small).await, 4);
        small.exit().await;

        let keeper = start(&Machine::new(&mut world), &Ticket::random(), SMALL_LOG).await;
        let sender = meet(&phone, &keeper, LOG).await;
        sleep(seconds(5.0)).await;
        assert_names(send(&sender, VIDEO).await.unwrap_err(), ErrorKind::System, "log.size");
        assert_eq!(logged_messages(&sender).await, 0);

        let _large = meet(&Machine::new(&mut world), &sender, LOG).await;
        sleep(seconds(5.0)).await;
        send(&sender, VIDEO).await.unwrap();
        assert_eq!((sync_outcome(&sender).await, progress(&sender).await), (SyncOutcome::Complete, Vec::new()));
    });
}

#[test]
fn a_keeper_with_too_small_a_log_never_counts_and_the_file_arrives_once_that_is_mended() {
    simulate(async |mut world| {
        let (server, phone, ticket) = (Machine::new(&mut world), Machine::new(&mut world), Ticket::random());
        let video = record(&phone, VIDEO, 10 * PIECE);
        let sender = start(&phone, &ticket, OUTBOX).await;
        send(&sender, VIDEO).await.unwrap();
        sender.kill();

        let keeper = start(&server, &ticket, SMALL_LOG).await;
        let sender = meet(&phone, &keeper, OUTBOX).await;
        sleep(seconds(30.0)).await;
        assert_eq!(progress(&sender).await, [(VIDEO.to_owned(), video.len(), 0)]);
        let failure = sync_failure(&sender).await;
        assert!(failure.contains("log.size of 2097152 bytes"), "{failure}");

        // The larger log does not take back what the keeper has trimmed.
        keeper.exit().await;
        let keeper = start(&server, &ticket, "log.path=/log,log.size=64MiB").await;
        sleep(seconds(120.0)).await;
        let (_, _, stored) = progress(&sender).await[0];
        assert!((1..video.len()).contains(&stored), "{stored}");

        send(&sender, VIDEO).await.unwrap();
        assert_eq!((sync_outcome(&sender).await, progress(&sender).await), (SyncOutcome::Complete, Vec::new()));
        sender.exit().await;
        assert!(BTreeSet::from_iter(fetch(&mut world, &keeper).await) == [video].into());
    });
}

async fn sync_failure(member: &Member) -> String {
    let node = member.peer.node.clone();
    member.peer.run(async move { node.sync(seconds(60.0)).await }).await.unwrap_err().to_string()
}

#[test]
fn a_limit_that_was_raised_meanwhile_is_not_blamed() {
    simulate(async |mut world| {
        let (server, phone, ticket) = (Machine::new(&mut world), Machine::new(&mut world), Ticket::random());
        record(&phone, VIDEO, 10 * PIECE);
        let sender = start(&phone, &ticket, OUTBOX).await;
        send(&sender, VIDEO).await.unwrap();
        let keeper = meet(&server, &sender, SMALL_LOG).await;
        sleep(seconds(30.0)).await;

        keeper.exit().await;
        let _keeper = meet(&server, &sender, "log.path=/log,log.size=64MiB").await;
        sleep(seconds(30.0)).await;
        let failure = sync_failure(&sender).await;
        assert!(failure.contains("before its log.size was raised"), "{failure}");
    });
}

#[test]
fn a_small_named_keeper_does_not_count_although_another_keeper_has_stored_the_file_before_the_next_one() {
    simulate(async |mut world| {
        let (server, phone, ticket) = (Machine::new(&mut world), Machine::new(&mut world), Ticket::random());
        record(&phone, VIDEO, 10 * PIECE);
        record(&phone, "/form", 1000);
        let sender = start(&phone, &ticket, &format!("{OUTBOX},delivery.keepers={}", server.id())).await;
        send(&sender, VIDEO).await.unwrap();
        let laptop = meet(&Machine::new(&mut world), &sender, LOG).await;
        sleep(seconds(30.0)).await;
        assert_eq!(progress(&sender).await, []);
        laptop.exit().await;
        send(&sender, "/form").await.unwrap();

        let _keeper = meet(&server, &sender, SMALL_LOG).await;
        sleep(seconds(30.0)).await;
        let failure = sync_failure(&sender).await;
        assert!(failure.contains("log.size of 2097152 bytes"), "{failure}");
    });
}

#[test]
fn the_receipt_of_an_ordinary_message_costs_no_flush() {
    simulate(async |mut world| {
        let sensor = Machine::new(&mut world);
        let author = start(&sensor, &Ticket::random(), OUTBOX).await;
        let flushes_of_ten = async || {
            let before = lock(&sensor.disk).flushes.len();
            for _ in 0..10 {
                post(&author, "reading").await;
                sleep(seconds(3.0)).await;
            }
            lock(&sensor.disk).flushes.len() - before
        };
        let offline = flushes_of_ten().await;

        let _keeper = meet(&Machine::new(&mut world), &author, LOG).await;
        sleep(seconds(60.0)).await;
        let online = flushes_of_ten().await;
        assert!(online < offline + 5, "{online} against {offline}");
    });
}

#[test]
fn a_member_without_a_log_does_not_confirm_a_file_in_place_of_a_small_keeper() {
    simulate(async |mut world| {
        let phone = Machine::new(&mut world);
        record(&phone, VIDEO, 10 * PIECE);
        let sender = start(&phone, &Ticket::random(), LOG).await;
        let _dashboard = world.peer().await.meet(&sender).await;
        send(&sender, VIDEO).await.unwrap();

        let _keeper = meet(&Machine::new(&mut world), &sender, SMALL_LOG).await;
        sleep(seconds(30.0)).await;
        assert_eq!(sync_outcome(&sender).await, SyncOutcome::MessagesLost);
    });
}

#[test]
fn a_file_that_changes_fails_before_a_wrong_piece_and_can_be_continued_once_it_is_restored() {
    simulate(async |mut world| {
        for grows in [false, true] {
            let phone = Machine::new(&mut world);
            let video = record(&phone, VIDEO, 4 * PIECE);
            let sender = start(&phone, &Ticket::random(), LOG).await;
            let sending = send(&sender, VIDEO);
            while sender.topic.stats().sent == 0 {
                sleep(seconds(0.0001)).await;
            }

            let mut changed = video.clone();
            if grows {
                changed.push(0)
            } else {
                changed[2 * PIECE] ^= 1
            }
            lock(&phone.disk).overwrite(VIDEO.as_ref(), &changed);
            assert_names(sending.await.unwrap_err(), ErrorKind::InvalidArgument, "has changed");
            assert!(logged_messages(&sender).await <= 2);

            lock(&phone.disk).overwrite(VIDEO.as_ref(), &video);
            send(&sender, VIDEO).await.unwrap();
            assert_eq!(logged_messages(&sender).await, 4);
            assert!(fetch(&mut world, &sender).await == [video]);
        }
    });
}

#[test]
fn a_full_disk_fails_each_piece_and_a_second_attempt_saves_it() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let video = record(&machine, VIDEO, 2 * PIECE + 5);
        let member = start(&machine, &Ticket::random(), LOG).await;
        send(&member, VIDEO).await.unwrap();

        let mut path = None;
        for event in member.stored_after(0).await.into_iter().rev() {
            let Event::Received(message) = event else { panic!("{event:?}") };
            let save = || {
                let message = message.clone();
                member.call(|topic| async move { topic.save_piece(&message, FOLDER).await })
            };
            lock(&machine.disk).is_full = true;
            assert_names(save().await.unwrap_err(), ErrorKind::System, "storage space");
            lock(&machine.disk).is_full = false;

            assert_eq!(path, None);
            path = save().await.unwrap().unwrap().path;
        }
        assert!(lock(&machine.disk).read(&path.unwrap()) == Some(&video));
    });
}

#[test]
fn a_reader_with_a_cursor_queues_at_most_eight_mebibytes_and_one_batch() {
    simulate(async |mut world| {
        let member = start(&Machine::new(&mut world), &Ticket::random(), LOG).await;
        member.publish(numbered(0..48, PIECE)).await;
        let mut events = member.subscribe_after(0).await;
        sleep(seconds(10.0)).await;

        let queued = timeout(LONG, events.next_batch(1000)).await.unwrap();
        let pieces = queued.iter().filter(|event| matches!(event, Event::Received(_))).count() as u32;
        assert!((32..=36).contains(&pieces), "{pieces}");
        receives(&mut events, pieces..48).await;
    });
}

#[test]
fn a_message_on_a_second_topic_does_not_wait_for_an_upload() {
    simulate(async |mut world| {
        let (server, phone) = (Machine::new(&mut world), Machine::new(&mut world));
        let files_keeper = start(&server, &Ticket::random(), LOG).await;
        let forms_keeper = files_keeper.peer.join_with(&Ticket::random(), with_options(LOG)).await;
        record(&phone, VIDEO, 32 * PIECE);
        phone.set_weak_link(2_000_000, 0.1);
        let files = meet(&phone, &files_keeper, OUTBOX).await;
        let forms = files.peer.meet_with(&forms_keeper, with_options(OUTBOX)).await;

        drop(send(&files, VIDEO));
        sleep(seconds(2.0)).await;
        let form = post(&forms, "form").await;
        assert_within(millis(async { confirm(&forms, form, 1).await.unwrap() }).await, 0..1000);
        assert_eq!(progress(&files).await.len(), 1, "the upload is still running");
    });
}
