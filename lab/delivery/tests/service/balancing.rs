//! Requests to any member.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use dtt_core::{DeliveryConfig, EndpointId, ErrorKind, Event, RequestAnyOptions, Result};
use futures_util::{FutureExt, future::join_all};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};

use crate::{
    script::with,
    world::{LONG, Member, seconds, simulate},
};

/// Sends a request at once, and returns who answered.
fn ask_with(
    caller: &Member,
    limit: Duration,
    options: RequestAnyOptions,
) -> impl Future<Output = Result<EndpointId>> + use<> {
    caller.call(move |topic| async move { Ok(topic.request_any_with("job", limit, options).await?.member) })
}

fn ask(caller: &Member) -> impl Future<Output = Result<EndpointId>> + use<> {
    ask_with(caller, LONG, RequestAnyOptions::default())
}

#[derive(Default)]
struct Counts {
    started: AtomicUsize,
    declined: AtomicUsize,
}

/// Runs up to `slots` jobs of `time` seconds at once, and answers `BUSY` beyond that.
fn work(member: &Member, slots: usize, time: f64) -> Arc<Counts> {
    let (counts, slots) = (Arc::<Counts>::default(), Arc::new(Semaphore::new(slots)));
    let shared = counts.clone();
    member.serve(move |request| {
        let slot = slots.clone().try_acquire_owned();
        (if slot.is_ok() { &shared.started } else { &shared.declined }).fetch_add(1, Relaxed);
        async move {
            let Ok(_slot) = slot else { return drop(request.refuse_as_busy()) };
            sleep(seconds(time)).await;
            let _ = request.answer("done");
        }
    });
    counts
}

#[test]
fn workers_take_turns_and_other_members_cost_nothing() {
    simulate(async |mut world| {
        let [caller, others @ ..] = world.swarm::<12>().await;
        let workers = &others[8..];
        workers.iter().for_each(|worker| worker.echo(Duration::ZERO));
        let (mut answered, mut events) = (Vec::new(), caller.topic.subscribe_beside());
        for call in 0..30 {
            let begin = Instant::now();
            answered.push(ask(&caller).await.unwrap());
            assert!(begin.elapsed() < seconds(1.0), "call {call}: {:?}", begin.elapsed());
        }
        for worker in workers {
            assert_eq!(answered.iter().filter(|id| **id == worker.id()).count(), 10);
        }
        while let Some(event) = events.next().now_or_never() {
            assert!(!matches!(event.unwrap(), Event::MemberJoined(_)), "presence events stay off");
        }
    });
}

#[test]
fn a_worker_with_open_requests_is_passed_over() {
    simulate(async |mut world| {
        let [caller, slow, fast] = world.swarm().await;
        let counts = [work(&slow, 100, 60.0), work(&fast, 100, 0.0)];
        for _ in 0..20 {
            drop(ask(&caller));
            sleep(seconds(1.0)).await;
        }
        assert_eq!(counts.map(|counts| counts.started.load(Relaxed)), [1, 19]);
    });
}

#[test]
fn a_long_queue_keeps_workers_occupied_without_flooding_them() {
    simulate(async |mut world| {
        let [first, second, workers @ ..] = world.swarm::<5>().await;
        let (counts, begin) = (workers.each_ref().map(|worker| work(worker, 1, 1.0)), Instant::now());
        assert!(join_all((0..75).flat_map(|_| [ask(&first), ask(&second)])).await.iter().all(Result::is_ok));
        let declined: usize = counts.iter().map(|counts| counts.declined.load(Relaxed)).sum();
        println!("50 s of work took {:?}, with {declined} answers of BUSY", begin.elapsed());
        assert_eq!(counts.iter().map(|counts| counts.started.load(Relaxed)).sum::<usize>(), 150);
        assert!(begin.elapsed() < seconds(56.0) && declined < 15 * 150);
    });
}

#[test]
fn a_killed_worker_fails_only_the_jobs_that_it_runs() {
    simulate(async |mut world| {
        for (slots, killed_after) in [(1, 2.0), (3, 6.0)] {
            let [caller, workers @ ..] = world.swarm::<4>().await;
            let counts = workers.each_ref().map(|worker| work(worker, slots, 4.0));
            // The first call waits for presence, which would shift the kill against the jobs.
            ask(&caller).await.unwrap();
            let calls: Vec<_> = (0..20 * slots).map(|_| ask(&caller)).collect();
            sleep(seconds(killed_after)).await;
            // A request that is on its way at the moment of death is lost in any case, so the kill comes between two probes.
            let declined = counts[0].declined.load(Relaxed);
            while counts[0].declined.load(Relaxed) == declined {
                sleep(seconds(0.01)).await;
            }
            sleep(seconds(0.2)).await;
            workers[0].kill();
            let failures: Vec<_> = join_all(calls).await.into_iter().filter_map(Result::err).collect();
            assert_eq!(failures.len(), slots, "{failures:?}");
            assert!(failures.iter().all(|error| error.kind() == ErrorKind::Lost), "{failures:?}");
            let started: usize = counts.iter().map(|counts| counts.started.load(Relaxed)).sum();
            assert_eq!(started, 1 + 20 * slots, "each job has begun once");
        }
    });
}

#[test]
fn a_worker_that_was_busy_gets_more_while_a_long_job_runs() {
    simulate(async |mut world| {
        let [caller, other, worker] = world.swarm().await;
        let counts = work(&worker, 2, 60.0);
        drop(ask(&other));
        sleep(seconds(30.0)).await;
        drop([ask(&caller), ask(&caller)]);
        sleep(seconds(35.0)).await;
        assert_eq!(counts.started.load(Relaxed), 3, "the slot of the other caller's job is used again");
    });
}

#[test]
fn a_member_that_has_stopped_serving_is_skipped_until_it_may_have_resumed() {
    simulate(async |mut world| {
        let [caller, worker, stopped] = world.swarm().await;
        worker.echo(Duration::ZERO);
        drop(stopped.topic.requests());
        let begin = Instant::now();
        for _ in 0..20 {
            assert_eq!(ask(&caller).await.unwrap(), worker.id());
        }
        assert!(begin.elapsed() < seconds(3.0), "{:?}", begin.elapsed());
        stopped.echo(Duration::ZERO);
        sleep(seconds(10.0)).await;
        assert_eq!(ask(&caller).await.unwrap(), stopped.id());
    });
}

#[test]
fn a_request_on_which_a_handler_may_have_acted_goes_nowhere_else() {
    simulate(async |mut world| {
        for kind in [ErrorKind::Refused, ErrorKind::Timeout, ErrorKind::Lost] {
            let [caller, first, spare] = world.swarm().await;
            first.serve(|request| async move {
                sleep(seconds(20.0)).await;
                let _ = request.refuse("no");
            });
            let limit = if kind == ErrorKind::Timeout { seconds(10.0) } else { LONG };
            let call = ask_with(&caller, limit, RequestAnyOptions::default().wait(LONG));
            sleep(seconds(3.0)).await;
            let counts = work(&spare, 1, 0.0);
            if kind == ErrorKind::Lost {
                first.kill();
            }
            let error = call.await.unwrap_err();
            assert_eq!((error.kind(), counts.started.load(Relaxed)), (kind, 0));
            assert_eq!(error.to_string().contains(&first.id().fmt_short().to_string()), kind == ErrorKind::Refused);
            assert_eq!(ask(&caller).await.unwrap(), spare.id());
        }
    });
}

#[test]
fn a_job_whose_response_is_too_large_is_not_run_again() {
    simulate(async |mut world| {
        let [first, second] = world.swarm().await;
        let caller = world.peer().await.meet_with(&first, with(DeliveryConfig::builder().max_payload(16_384))).await;
        let runs = Arc::new(AtomicUsize::new(0));
        for worker in [&first, &second] {
            let runs = runs.clone();
            worker.serve(move |request| {
                runs.fetch_add(1, Relaxed);
                async move { drop(request.answer(vec![0; 20_000])) }
            });
        }
        caller.members().await;
        sleep(seconds(5.0)).await;
        assert_eq!((ask(&caller).await.unwrap_err().kind(), runs.load(Relaxed)), (ErrorKind::TooLarge, 1));
    });
}

/// `BUSY` would tell the caller that no handler has run.
#[test]
fn a_timeout_after_a_busy_worker_is_a_timeout() {
    simulate(async |mut world| {
        let [caller, busy, slow] = world.swarm().await;
        let declined = work(&busy, 0, 0.0);
        let call = ask_with(&caller, seconds(20.0), RequestAnyOptions::default());
        sleep(seconds(3.0)).await;
        let started = work(&slow, 1, 100.0);
        assert_eq!(call.await.unwrap_err().kind(), ErrorKind::Timeout);
        assert!(declined.declined.load(Relaxed) > 0 && started.started.load(Relaxed) == 1);
    });
}

#[test]
fn a_worker_that_closes_fails_no_request() {
    simulate(async |mut world| {
        let [caller, leaving, staying] = world.swarm().await;
        let (counts, mut calls) = ([work(&leaving, 100, 0.3), work(&staying, 100, 0.3)], Vec::new());
        for number in 0..100 {
            calls.push(ask(&caller));
            sleep(seconds(0.03)).await;
            if number == 50 {
                drop(leaving.close(false));
            }
        }
        let outcomes = join_all(calls).await;
        assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
        assert_eq!(counts.iter().map(|counts| counts.started.load(Relaxed)).sum::<usize>(), 100);
    });
}

#[test]
fn a_call_waits_for_a_worker_and_says_why_none_accepted() {
    simulate(async |mut world| {
        let [caller, busy] = world.swarm().await;
        let (begin, options) = (Instant::now(), RequestAnyOptions::default);
        assert_eq!(ask_with(&caller, seconds(5.0), options()).await.unwrap_err().kind(), ErrorKind::Unsupported);
        assert_eq!(begin.elapsed().as_secs(), 5);
        let counts = work(&busy, 0, 0.0);
        sleep(seconds(1.0)).await;
        assert_eq!(ask_with(&caller, LONG, options().wait(Duration::ZERO)).await.unwrap_err().kind(), ErrorKind::Busy);
        assert_eq!(counts.declined.load(Relaxed), 1);
        for outcome in join_all((0..50).map(|_| ask_with(&caller, LONG, options().wait(seconds(5.0))))).await {
            assert_eq!(outcome.unwrap_err().kind(), ErrorKind::Busy);
        }
        // It outlasts the lease of presence.
        let call = ask_with(&caller, Duration::MAX, options().nick("late"));
        busy.echo(Duration::ZERO);
        sleep(seconds(700.0)).await;
        let late = world.peer().await.meet(&busy).await;
        late.topic.set_nick("late").unwrap();
        late.echo(Duration::ZERO);
        assert_eq!(call.await.unwrap(), late.id());
        sleep(seconds(1300.0)).await;
        ask_with(&caller, LONG, options().wait(Duration::ZERO)).await.expect("presence is turned on again");
    });
}

#[test]
fn a_large_request_finds_the_worker_that_takes_it() {
    simulate(async |mut world| {
        let [caller, large] = world.swarm().await;
        let options = with(DeliveryConfig::builder().max_payload(16_384));
        let small = world.peer().await.join_with(&caller.invitation(), options).await;
        small.echo(Duration::ZERO);
        let ask = || caller.call(|topic| async move { topic.request_any(vec![0; 20_000], Duration::MAX).await });
        assert!(ask().await.unwrap_err().to_string().contains("at most 16384 bytes"));
        large.echo(Duration::ZERO);
        sleep(seconds(1.0)).await;
        for _ in 0..4 {
            assert_eq!(ask().await.unwrap().member, large.id());
        }
    });
}
