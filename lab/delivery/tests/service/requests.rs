//! Requests.

use std::{collections::BTreeSet, time::Duration};

use dtt_core::{ErrorKind, Event, JoinOptions, Ticket, generate_secret_key};
use futures_util::{FutureExt, future::join_all};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    machine::Status,
    script::{assert_within, millis, numbered, receives},
    world::{LONG, Member, seconds, simulate},
};

#[test]
fn slow_requests_hold_up_neither_other_topics_nor_messages() {
    simulate(async |mut world| {
        let [a, b] = world.swarm().await;
        let control = a.peer.join(&Ticket::random()).await;
        let controlled = b.peer.meet(&control).await;
        b.echo(seconds(10.0));
        controlled.echo(Duration::ZERO);
        for (count, size) in [(200, 1), (6, 1 << 20)] {
            let slow = join_all((0..count).map(|_| a.ask(b.id(), vec![0; size])));
            sleep(seconds(3.0)).await;
            let (begin, mut events) = (Instant::now(), b.topic.subscribe_beside());
            control.ask(b.id(), vec![1]).await.unwrap();
            let topic = a.topic.clone();
            a.peer.run(async move { topic.broadcast(vec![size as u8; 10_000]).await }).await.unwrap();
            while !matches!(events.next().await.unwrap(), Event::Received(_)) {}
            assert!(begin.elapsed() < seconds(1.0), "{:?}", begin.elapsed());
            assert!(slow.await.iter().all(Result::is_ok), "requests beyond the window wait");
        }
    });
}

/// Each request has the number of requests that are to be nested in it.
fn ask_back(member: &Member) {
    let topic = member.topic.clone();
    member.serve(move |request| {
        let topic = topic.clone();
        async move {
            let inner = match request.content[0] {
                0 => Ok(Default::default()),
                depth => topic.request(request.author, vec![depth - 1], LONG).await,
            };
            let _ = match inner {
                Ok(answer) => request.answer(answer),
                Err(error) => request.refuse(error.kind().name()),
            };
        }
    });
}

#[test]
fn nested_requests_do_not_deadlock() {
    simulate(async |mut world| {
        let [a, b] = world.swarm().await;
        ask_back(&a);
        ask_back(&b);
        for (count, depth) in [(1, 100), (200, 1), (200, 3)] {
            let begin = Instant::now();
            let answers = join_all((0..count).map(|_| a.ask(b.id(), vec![depth]))).await;
            assert!(answers.iter().all(Result::is_ok), "{count} of depth {depth}: {answers:?}");
            assert!(begin.elapsed() < seconds(5.0));
        }
        // These need more capacity than a member has.
        let begin = Instant::now();
        let answers = join_all((0..32).map(|_| a.ask(b.id(), vec![6]))).await;
        assert!(begin.elapsed() < seconds(11.0), "{:?}", begin.elapsed());
        assert!(answers.iter().any(Result::is_err));
        assert!(answers.iter().filter_map(|it| it.as_ref().err()).all(|error| error.kind() == ErrorKind::Refused));
        a.ask(b.id(), vec![6]).await.unwrap();
    });
}

#[test]
fn closing_delivers_the_answers_to_open_requests_and_takes_no_new_ones() {
    simulate(async |mut world| {
        for (size, work) in [(2, 0.0), (200_000, 0.0), (2, 0.8)] {
            for whole_node in [false, true] {
                let [a, b] = world.swarm().await;
                let mut requests = b.topic.requests().unwrap();
                let answer = a.ask(b.id(), vec![]);
                let request = requests.next().await.unwrap();
                let closed = b.close(whole_node);
                if work > 0.0 {
                    assert_eq!(a.ask(b.id(), vec![]).await.unwrap_err().kind(), ErrorKind::Unsupported);
                    sleep(seconds(work)).await;
                }
                request.answer(vec![7; size]).unwrap();
                closed.await;
                b.peer.process.set_status(Status::Killed);
                assert_eq!(answer.await.unwrap().len(), size);
                assert!(requests.next().await.is_none(), "no handler has seen the later request");
            }
        }
    });
}

#[test]
fn a_request_that_the_program_has_not_taken_from_a_dropped_stream_is_busy() {
    simulate(async |mut world| {
        let [a, b] = world.swarm().await;
        let mut requests = b.topic.requests().unwrap();
        let seen = a.ask(b.id(), vec![]);
        let request = requests.next().await.unwrap();
        let unseen = a.ask(b.id(), vec![]);
        sleep(seconds(1.0)).await;

        drop((requests, request));
        assert_eq!(seen.await.unwrap_err().kind(), ErrorKind::Refused);
        assert_eq!(unseen.await.unwrap_err().kind(), ErrorKind::Busy);
    });
}

#[test]
fn a_handler_that_closing_interrupts_is_lost_and_not_refused() {
    simulate(async |mut world| {
        for whole_node in [false, true] {
            let [a, b] = world.swarm().await;
            let mut requests = b.topic.requests().unwrap();
            let answers = [a.ask(b.id(), vec![]), a.ask(b.id(), vec![])];
            let (dropped, refused) = (requests.next().await.unwrap(), requests.next().await.unwrap());
            let begin = Instant::now();
            b.close(whole_node).await;
            assert!(begin.elapsed() < b.topic.close_timeout());
            drop(dropped);
            let _ = refused.refuse("canceled");
            for answer in answers {
                assert_eq!(answer.await.unwrap_err().kind(), ErrorKind::Lost);
            }
            assert_eq!(a.ask(b.id(), vec![]).await.unwrap_err().kind(), ErrorKind::NotAMember);
        }
    });
}

#[test]
fn joining_a_topic_that_drains_gives_a_new_one() {
    simulate(async |mut world| {
        let [a, b] = world.swarm().await;
        b.echo(seconds(0.5));
        let answer = a.ask(b.id(), vec![]);
        sleep(seconds(0.1)).await;
        let closed = b.close(false);
        let again = b.peer.join(&a.invitation()).await;
        closed.await;
        answer.await.unwrap();
        again.echo(Duration::ZERO);
        a.ask(b.id(), vec![]).await.unwrap();
    });
}

#[test]
fn any_member_can_be_asked_by_its_id() {
    simulate(async |mut world| {
        let [others @ .., asker] = world.swarm::<20>().await;
        others.iter().for_each(|member| member.echo(Duration::ZERO));
        let mut events = asker.topic.subscribe_beside();
        for answer in join_all(others.iter().map(|member| asker.ask(member.id(), vec![]))).await {
            answer.unwrap();
        }
        let nobody = generate_secret_key().public();
        assert_eq!(asker.ask(nobody, vec![]).await.unwrap_err().kind(), ErrorKind::NotAMember);
        while let Some(event) = events.next().now_or_never().flatten() {
            assert!(!matches!(event, Event::MemberJoined(_)), "the program has not asked for the members");
        }
    });
}

#[test]
fn requests_outlast_a_pause_and_fail_soon_after_a_kill() {
    simulate(async |mut world| {
        let [a, b] = world.swarm().await;
        b.echo(seconds(20.0));
        let answer = a.ask(b.id(), vec![]);
        for (status, time) in [(Status::Running, 5.0), (Status::Stopped, 3.0), (Status::Running, 0.0)] {
            b.peer.process.set_status(status);
            sleep(seconds(time)).await;
        }
        answer.await.unwrap();

        let answers = join_all((0..40).map(|_| a.ask(b.id(), vec![])));
        sleep(seconds(5.1)).await;
        b.peer.process.set_status(Status::Killed);
        let begin = Instant::now();
        let kinds: Vec<_> = answers.await.into_iter().map(|answer| answer.unwrap_err().kind()).collect();
        assert!(begin.elapsed() < seconds(7.0), "{:?}", begin.elapsed());
        let count = |kind| kinds.iter().filter(|it| **it == kind).count();
        assert_eq!((count(ErrorKind::Lost), count(ErrorKind::NotAMember)), (32, 8), "the last ones were not sent");
        let begin = Instant::now();
        let kind = a.ask(b.id(), vec![]).await.unwrap_err().kind();
        assert_eq!((kind, begin.elapsed()), (ErrorKind::NotAMember, seconds(6.0)), "it is dialed again");
    });
}

/// The other members' answers let the caller suspect the silent one sooner than it would alone.
#[test]
fn in_a_team_a_request_outlasts_a_pause_of_four_seconds_and_fails_soon_after_a_kill() {
    simulate(async |mut world| {
        for killed_after in [0.1, 5.1, 5.6] {
            let [a, b, c] = world.swarm().await;
            b.echo(seconds(20.0));
            let answer = a.ask(b.id(), vec![]);
            for (status, time) in [(Status::Running, 4.9), (Status::Stopped, 4.5), (Status::Running, 0.0)] {
                b.peer.process.set_status(status);
                sleep(seconds(time)).await;
            }
            answer.await.unwrap();

            let answer = a.ask(b.id(), vec![]);
            sleep(seconds(killed_after)).await;
            b.kill();
            let begin = Instant::now();
            assert_eq!(answer.await.unwrap_err().kind(), ErrorKind::Lost);
            assert_within(begin.elapsed().as_millis(), 0..7000);
            [a, c].iter().for_each(Member::kill);
        }
    });
}

#[test]
fn a_handler_of_the_join_answers_while_the_join_waits() {
    simulate(async |mut world| {
        let [a] = world.swarm().await;
        let peer = world.peer().await;
        let options = JoinOptions::default().timeout(LONG).on_request(|request| async move {
            request.answer("early").unwrap();
        });
        // The program comes to the result of its join only after the request.
        let (node, ticket) = (peer.node.clone(), a.invitation());
        let joining = peer.run(async move { node.join_ticket(&ticket, options).await });
        a.topic.joined().await.unwrap();
        assert_eq!(a.ask(peer.node.id(), vec![]).await.unwrap(), b"early");
        let topic = joining.await.unwrap();
        topic.on_request(|request| async move { request.answer("late").unwrap() }).unwrap();
        assert_eq!(a.ask(peer.node.id(), vec![]).await.unwrap(), b"late");
        Member { peer, topic: topic.clone() }.close(false).await;
        assert_eq!(topic.on_request(|_| async {}).unwrap_err().kind(), ErrorKind::Closed);
    });
}

#[test]
fn a_request_is_closed_when_its_caller_or_its_node_closes() {
    simulate(async |mut world| {
        for (caller_closes, whole_node) in [(true, false), (true, true), (false, true)] {
            let [a, b] = world.swarm().await;
            let mut requests = b.topic.requests().unwrap();
            let answer = a.ask(b.id(), vec![]);
            let request = requests.next().await.unwrap();
            assert!(timeout(seconds(30.0), request.closed()).await.is_err());
            (if caller_closes { &a } else { &b }).close(whole_node).await;
            timeout(seconds(0.1), request.closed()).await.unwrap();
            assert!(!request.is_open());
            let expected = if caller_closes { ErrorKind::Closed } else { ErrorKind::Lost };
            assert_eq!(answer.await.unwrap_err().kind(), expected);
        }
    });
}

#[test]
fn one_member_alone_gets_a_request_and_answers() {
    simulate(async |mut world| {
        let [a, b, c] = world.swarm().await;
        let (mut asked, mut bystander) = (b.topic.requests().unwrap(), c.topic.requests().unwrap());
        let (answer, begin) = (a.ask(b.id(), b"which?".into()), Instant::now());
        let request = asked.next().await.unwrap();
        assert_eq!((request.author, &request.content[..], request.is_open()), (a.id(), &b"which?"[..], true));
        request.answer("this one").unwrap();
        assert_eq!(request.answer("or that one").unwrap_err().kind(), ErrorKind::Closed, "the first answer counts");
        assert!(!request.is_open());
        assert_eq!(answer.await.unwrap(), b"this one");
        assert_within(begin.elapsed().as_millis(), 40..50);
        assert!(bystander.next().now_or_never().is_none());

        b.echo(Duration::ZERO);
        for length in [0, 1, (1 << 18) - 1, 1 << 18, (1 << 18) + 1, 1 << 20] {
            let content = vec![length as u8; length];
            assert!(a.ask(b.id(), content.clone()).await.unwrap() == content, "{length} bytes");
        }
        let error = a.ask(b.id(), vec![0; (1 << 20) + 1]).await.unwrap_err();
        assert_eq!(error.to_string(), "message: 1048577 bytes, the limit is 1048576 bytes");
        // More than may be open at once.
        for (number, answer) in
            join_all((0..200).map(|number| a.ask(b.id(), vec![number]))).await.into_iter().enumerate()
        {
            assert_eq!(answer.unwrap(), [number as u8]);
        }
    });
}

/// Sends a request at once that may take a second.
fn ask_briefly(asker: &Member, member: &Member) -> impl Future<Output = ErrorKind> + use<> {
    let (topic, id) = (asker.topic.clone(), member.id());
    asker.peer.run(async move { topic.request(id, "slow", seconds(1.0)).await.unwrap_err().kind() })
}

#[test]
fn each_reason_for_no_answer_is_an_error_of_its_own() {
    simulate(async |mut world| {
        let [a, b] = world.swarm().await;
        let error = || a.ask(b.id(), vec![]).map(Result::unwrap_err);
        assert_eq!(error().await.kind(), ErrorKind::Unsupported);
        let (mut elsewhere, mut requests) = (b.topic.requests().unwrap(), b.topic.requests().unwrap());
        assert!(elsewhere.next().await.is_none() && !elsewhere.is_closed(), "the last one takes them");
        for reason in [Some("it is late"), None] {
            let error = error();
            let request = requests.next().await.unwrap();
            reason.into_iter().for_each(|reason| request.refuse(reason).unwrap());
            drop(request);
            let (error, reason) = (error.await, reason.unwrap_or("the program gave no answer"));
            assert_eq!(error.kind(), ErrorKind::Refused);
            assert_eq!(error.to_string(), format!("the member refuses the request: {reason}"));
        }

        assert_within(millis(async { assert_eq!(ask_briefly(&a, &b).await, ErrorKind::Timeout) }).await, 1000..1002);
        let late = requests.next().await.unwrap();
        assert_within(millis(late.closed()).await, 20..25);
        assert!(!late.is_open());
        assert_eq!(late.answer("now").unwrap_err().kind(), ErrorKind::Closed, "nobody waits anymore");

        assert_eq!(a.ask(a.id(), vec![]).await.unwrap_err().kind(), ErrorKind::InvalidArgument);
        let v1 = a.peer.join_v1().await;
        assert_eq!(v1.request(b.id(), "v1", LONG).await.unwrap_err().kind(), ErrorKind::InvalidArgument);
        assert_eq!(v1.requests().unwrap_err().kind(), ErrorKind::InvalidArgument);

        let interrupted = error();
        let request = requests.next().await.unwrap();
        b.close(false).await;
        drop(request);
        assert!(requests.next().await.is_none() && requests.is_closed(), "the requests end with the topic");
        assert_eq!(interrupted.await.kind(), ErrorKind::Lost);
        assert_eq!(error().await.kind(), ErrorKind::NotAMember);
        b.close(true).await;
        assert_eq!(error().await.kind(), ErrorKind::NotAMember);
        a.close(false).await;
        assert_eq!(error().await.kind(), ErrorKind::Closed);
    });
}

#[test]
fn a_slow_program_holds_up_nobody_and_has_a_bounded_number_of_requests() {
    simulate(async |mut world| {
        let [a, b] = world.swarm().await;
        let (mut requests, mut events) = (b.topic.requests().unwrap(), a.topic.subscribe());
        a.echo(Duration::ZERO);
        let unanswered = join_all((0..100).map(|_| ask_briefly(&a, &b)));
        sleep(seconds(0.5)).await;
        let others = async {
            b.publish(numbered(0..1, 4)).await;
            receives(&mut events, 0..1).await;
            assert_eq!(b.ask(a.id(), vec![1]).await.unwrap(), [1]);
        };
        assert_within(millis(others).await, 60..150);
        let mut waiting = Vec::new();
        while let Ok(request) = timeout(seconds(0.01), requests.next()).await {
            waiting.push(request.unwrap());
        }
        assert_eq!(waiting.len(), 32);
        assert_eq!(unanswered.await, [ErrorKind::Timeout; 100]);
        sleep(seconds(0.025)).await;
        assert!(waiting.iter().all(|request| !request.is_open()));
        drop(waiting);
        b.echo(Duration::ZERO);
        assert_eq!(a.ask(b.id(), vec![1]).await.unwrap(), [1], "there is capacity again");
    });
}

#[test]
fn whoever_waits_for_the_answer_of_a_killed_member_is_told() {
    simulate(async |mut world| {
        let [a, b] = world.swarm().await;
        let (mut requests, mut events) = (b.topic.requests().unwrap(), a.topic.subscribe());
        assert_eq!(a.members().await.len(), 1);
        let answer = a.ask(b.id(), vec![]);
        let _unanswered = requests.next().await.unwrap();
        b.kill();
        let begin = Instant::now();
        assert_eq!(answer.await.unwrap_err().kind(), ErrorKind::Lost);
        assert_within(begin.elapsed().as_millis(), 0..7000);
        while !matches!(events.next().await.unwrap(), Event::MemberLeft(left) if left.id == b.id()) {}
        assert_within(begin.elapsed().as_millis(), 0..15_000);
    });
}

/// Two members of a swarm that are no neighbors, and when the second one's node began.
async fn strangers(world: &mut crate::world::World) -> (Vec<Member>, Member, Member, Instant) {
    let members = Vec::from(world.swarm::<9>().await);
    let (began, last) = (Instant::now(), world.peer().await.meet(&members[0]).await);
    sleep(seconds(30.0)).await;
    let other = members.iter().find(|member| !last.topic.neighbors().contains(&member.id())).unwrap().clone();
    (members, other, last, began)
}

/// The caller first checks its idle connection. That check can end just before the suspected member would count as dead.
#[test]
fn a_request_that_is_sent_at_the_end_of_a_pause_is_answered() {
    simulate(async |mut world| {
        let (_members, caller, handler, _) = strangers(&mut world).await;
        handler.echo(seconds(0.5));
        for step in 0..30 {
            caller.ask(handler.id(), vec![]).await.unwrap();
            sleep(seconds(4.1)).await;
            handler.peer.process.set_status(Status::Stopped);
            let answer = caller.ask(handler.id(), vec![]);
            sleep(seconds(3.2 + 0.05 * f64::from(step))).await;
            handler.peer.process.set_status(Status::Running);
            answer.await.unwrap();
        }
    });
}

#[test]
fn a_slow_handler_keeps_the_connection_to_a_member_that_is_no_neighbor() {
    simulate(async |mut world| {
        let (_members, caller, handler, _) = strangers(&mut world).await;
        handler.echo(seconds(100.0));
        assert_eq!(caller.ask(handler.id(), vec![1]).await.unwrap(), [1]);
    });
}

/// A node looks for idle connections every two seconds. Each request is on its way then.
#[test]
fn a_request_is_not_lost_while_its_idle_connection_is_being_closed() {
    simulate(async |mut world| {
        let (_members, caller, handler, began) = strangers(&mut world).await;
        handler.echo(Duration::ZERO);
        for idle in 0..12 {
            let checks = (began.elapsed().as_secs() / 2 + 1 + idle) as u32;
            tokio::time::sleep_until(began + seconds(2.0) * checks - seconds(0.01)).await;
            assert_eq!(caller.ask(handler.id(), vec![1]).await.unwrap(), [1], "after {idle} checks");
        }
    });
}

/// A dial can be canceled between its handshake and its first use. The other end has accepted the connection by then.
#[test]
fn a_request_is_not_lost_on_a_connection_whose_dial_is_abandoned() {
    simulate(async |mut world| {
        let [caller, handler] = world.swarm().await;
        handler.echo(Duration::ZERO);
        let abandoned = dtt_core::simulation::Host::connect(&*handler.peer.process, caller.id()).await.unwrap();
        sleep(seconds(0.5)).await;
        let answer = caller.ask(handler.id(), vec![1]);
        sleep(seconds(0.5)).await;
        abandoned.close(0, b"");
        assert_eq!(answer.await.unwrap(), [1]);
    });
}

/// A newcomer reconnects if its join has no answer for 1.5 s. Here the answer and a request are on their way then.
#[test]
fn a_request_is_not_lost_while_a_join_times_out() {
    simulate(async |mut world| {
        for stall in 140..160 {
            let [caller] = world.swarm().await;
            let newcomer = world.peer().await.join(&caller.invitation()).await;
            newcomer.echo(Duration::ZERO);
            sleep(seconds(0.05)).await;
            caller.peer.process.set_status(Status::Stopped);
            sleep(seconds(0.01) * stall).await;
            caller.peer.process.set_status(Status::Running);
            caller.topic.joined().await.unwrap();
            assert_eq!(caller.ask(newcomer.id(), vec![1]).await.unwrap(), [1], "after {stall}");
        }
    });
}

#[test]
fn a_request_waits_for_its_turn_on_a_saturated_link() {
    simulate(async |mut world| {
        let machine = crate::script::Machine::new(&mut world);
        let server = world.peer().await.join(&Ticket::random()).await;
        let caller = machine.start().await.meet(&server).await;
        server.serve(|request| async move { request.answer("done").unwrap() });
        sleep(seconds(10.0)).await;

        machine.set_rate(2000);
        let large = join_all((0..40).map(|_| caller.ask(server.id(), vec![0; 1000])));
        sleep(seconds(1.0)).await;
        caller.ask(server.id(), vec![0]).await.unwrap();
        for response in large.await {
            response.unwrap();
        }
    });
}

#[test]
fn a_request_to_a_suspected_member_reaches_its_next_process() {
    simulate(async |mut world| {
        let machine = crate::script::Machine::new(&mut world);
        machine.network.disturb_dht();
        let ticket = Ticket::random();
        let first_run = machine.start().await.join(&ticket).await;
        let caller = world.peer().await.meet(&first_run).await;
        sleep(seconds(10.0)).await;

        first_run.kill();
        let second_run = machine.start().await.join(&ticket).await;
        second_run.echo(Duration::ZERO);
        let early = caller.ask(machine.id(), vec![1]);
        while !caller.topic.neighbors().is_empty() {
            sleep(seconds(0.01)).await;
        }

        assert_eq!(caller.ask(machine.id(), vec![2]).await.unwrap(), [2]);
        assert_eq!(early.await.unwrap_err().kind(), ErrorKind::Lost);
    });
}

#[test]
fn a_request_to_a_member_that_rejoins_is_answered_or_finds_no_member() {
    simulate(async |mut world| {
        // This topic keeps the connection open while the member is away from the other one.
        let [one, other] = world.swarm().await;
        let caller = one.peer.join(&Ticket::random()).await;
        let mut member = other.peer.meet(&caller).await;

        let mut outcomes = BTreeSet::new();
        for delay_ms in (0..200).step_by(5) {
            member.close(false).await;
            sleep(seconds(1.0)).await;

            let response = caller.ask(other.id(), vec![1]);
            sleep(Duration::from_millis(delay_ms)).await;
            member = other.peer.join(&caller.invitation()).await;
            member.echo(Duration::ZERO);

            let response = response.await.inspect_err(|error| {
                assert_eq!(error.kind(), ErrorKind::NotAMember, "after {delay_ms} ms: {error}");
            });
            outcomes.insert(response.is_ok());
            sleep(seconds(1.0)).await;
        }
        assert_eq!(outcomes.len(), 2, "the joins come both before and after the request");
    });
}
