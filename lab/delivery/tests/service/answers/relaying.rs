//! A member without a log whose program reads nothing confirms only what has reached a reader.

use dtt_core::{ErrorKind, SetOptions, SyncOutcome, Ticket};
use futures_util::future::join_all;
use tokio::time::sleep;

use super::report;
use crate::{script::*, world::*};

async fn set_and_confirm(member: &Member, key: String) -> Result<(), ErrorKind> {
    let options = SetOptions::default().stores(0);
    member.call(|topic| async move { topic.set_with(&key, "on", options).await.map_err(|error| error.kind()) }).await
}

/// A reader and twelve workers. Most workers are no neighbors of the reader.
async fn twelve_workers(world: &mut World, options_of_reader: &str) -> (Member, Vec<Member>) {
    let mut workers = vec![world.peer().await.join(&Ticket::random()).await];
    for earlier in 0..11 {
        workers.push(world.peer().await.meet(&workers[earlier]).await);
    }
    let reader = world.peer().await.meet_with(&workers[11], with_options(options_of_reader)).await;
    sleep(seconds(10.0)).await;
    assert!(reader.topic.neighbors().len() < 6);
    (reader, workers)
}

#[test]
fn jobs_that_read_nothing_do_not_confirm_each_other() {
    simulate(async |mut world| {
        let jobs: [Member; 3] = world.swarm().await;
        let work = async |job: &Member| {
            let id = post(job, "reading").await;
            assert_eq!(confirm(job, id, 0).await, Err(ErrorKind::Timeout));
            assert_eq!(set_and_confirm(job, job.id().to_string()).await, Err(ErrorKind::Timeout));
            assert_eq!(report(job).await.0, SyncOutcome::TimedOut);
            assert_eq!(job.try_close(true).await.map_err(|error| error.kind()), Err(ErrorKind::Timeout));
        };
        join_all(jobs.iter().map(work)).await;
    });
}

#[test]
fn an_author_that_reads_gets_no_echo_of_its_own_copy() {
    simulate(async |mut world| {
        let [author, _one, _other] = world.swarm().await;
        let _events = author.topic.subscribe();
        sleep(seconds(5.0)).await;
        let id = post(&author, "reading").await;
        assert_eq!(confirm(&author, id, 0).await, Err(ErrorKind::Timeout));
        assert_eq!(set_and_confirm(&author, "lamp".into()).await, Err(ErrorKind::Timeout));
    });
}

#[test]
fn two_jobs_that_close_together_wait_for_a_late_keeper() {
    simulate(async |mut world| {
        let jobs: [Member; 2] = world.swarm().await;
        for (number, job) in (0..).zip(&jobs) {
            job.publish(numbered(number..number + 1, 4)).await;
        }
        let closings = join_all(jobs.iter().map(|job| job.try_close(true)));
        sleep(seconds(10.0)).await;

        let machine = Machine::new(&mut world);
        let keeper = machine.meet(&jobs[0]).await;
        assert!(closings.await.iter().all(Result::is_ok));
        sleep(seconds(2.0)).await;
        assert_eq!(machine.durable(&keeper.ticket()).await.len(), 2);
    });
}

#[test]
fn a_member_confirms_what_it_has_as_soon_as_its_program_subscribes() {
    simulate(async |mut world| {
        let [job, member] = world.swarm().await;
        job.publish(numbered(0..1, 4)).await;
        job.call(|topic| async move { topic.set("lamp", "on").await.unwrap() }).await;
        let synced = report(&job);
        sleep(seconds(30.0)).await;

        let mut events = member.topic.subscribe();
        assert_eq!(synced.await.0, SyncOutcome::Complete);
        receives(&mut events, 0..1).await;
    });
}

#[test]
fn a_member_that_reads_only_values_confirms_writes_and_no_messages() {
    simulate(async |mut world| {
        let [job, member] = world.swarm().await;
        assert_eq!(member.topic.get("lamp").unwrap(), None);
        assert_eq!(set_and_confirm(&job, "lamp".into()).await, Ok(()));
        let id = post(&job, "reading").await;
        assert_eq!(confirm(&job, id, 0).await, Err(ErrorKind::Timeout));
    });
}

#[test]
fn the_only_subscriber_confirms_through_twelve_workers() {
    simulate_seeds(1..3, async |mut world| {
        for options in ["", JOB] {
            let (reader, workers) = twelve_workers(&mut world, options).await;
            let _events = reader.topic.subscribe();
            let _watch = reader.call(|topic| async move { topic.watch("#").unwrap() }).await;
            sleep(seconds(5.0)).await;

            let work = async |worker: &Member| {
                let id = post(worker, "first").await;
                assert_eq!(confirm(worker, id, 0).await, Ok(()), "{options}");
                assert_eq!(set_and_confirm(worker, worker.id().to_string()).await, Ok(()), "{options}");
                post(worker, "second").await;
                assert_eq!(sync_outcome(worker).await, SyncOutcome::Complete, "{options}");
            };
            // A leaf confirms nothing itself, so its host depends on the confirmation that comes back from another worker.
            join_all(workers.iter().map(work)).await;
        }
    });
}

#[test]
fn twelve_workers_that_publish_and_exit_at_once_all_reach_the_subscriber() {
    simulate_seeds(1..5, async |mut world| {
        let (reader, workers) = twelve_workers(&mut world, "").await;
        let mut events = reader.topic.subscribe();
        let work = async |(number, worker): (u32, &Member)| {
            worker.publish(numbered(number..number + 1, 4)).await;
            worker.try_close(true).await.unwrap();
            worker.kill();
        };
        join_all((0..).zip(&workers).map(work)).await;

        let mut numbers = Vec::new();
        for _ in 0..12 {
            numbers.push(number(&next_message(&mut events).await));
        }
        numbers.sort_unstable();
        assert_eq!(numbers, Vec::from_iter(0..12));
    });
}

#[test]
fn a_message_that_a_late_subscriber_has_skipped_is_reported_as_lost() {
    simulate(async |mut world| {
        let (reader, workers) = twelve_workers(&mut world, "").await;
        reader.exit().await;
        for worker in &workers {
            post(worker, "unheard").await;
        }
        sleep(seconds(60.0)).await;

        let reader = world.peer().await.meet(&workers[0]).await;
        let _events = reader.topic.subscribe();
        sleep(seconds(5.0)).await;
        let work = async |worker: &Member| {
            post(worker, "heard").await;
            assert_eq!(report(worker).await.0, SyncOutcome::MessagesLost);
            assert!(sync(worker).await);
        };
        join_all(workers.iter().map(work)).await;
    });
}
