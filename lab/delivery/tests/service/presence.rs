//! Presence.

use std::{
    collections::BTreeSet,
    time::{Duration, UNIX_EPOCH},
};

use dtt_core::{
    DeliveryConfig, ErrorKind, Event, Events, JoinOptions, Ticket, TopicConfig, generate_secret_key, simulation::Host,
};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    machine::Status,
    world::{Member, seconds, simulate},
};

/// Waits until a member lists these nicks, and these alone.
async fn lists(watcher: &Member, nicks: &[&str], limit: Duration) {
    let begin = Instant::now();
    loop {
        let mut listed: Vec<_> = watcher.members().await.into_iter().map(|member| member.nick).collect();
        listed.sort();
        assert!(begin.elapsed() <= limit, "{listed:?} instead of {nicks:?}");
        if listed == nicks {
            return;
        }
        sleep(seconds(0.1)).await;
    }
}

#[test]
fn only_the_first_list_waits() {
    simulate(async |mut world| {
        let [watcher] = world.swarm().await;
        watcher.members().await;
        let begin = Instant::now();
        assert_eq!((watcher.members().await, begin.elapsed()), (vec![], Duration::ZERO));
        let busy = world.peer().await.meet(&watcher).await;
        for frame in 0..20 {
            busy.topic.set_status(vec![frame]).unwrap();
            sleep(seconds(0.11)).await;
            let begin = Instant::now();
            watcher.members().await;
            assert_eq!(begin.elapsed(), Duration::ZERO);
        }
    });
}

#[test]
fn a_member_that_closes_and_joins_again_is_listed() {
    simulate(async |mut world| {
        let [watcher, mut member] = world.swarm().await;
        for round in 0..30 {
            member.close(false).await;
            if round % 3 > 0 {
                sleep(Duration::from_millis(2 * round)).await;
            }
            member = member.peer.join(&watcher.invitation()).await;
            member.topic.set_nick(round.to_string()).unwrap();
            lists(&watcher, &[&round.to_string()], seconds(5.0)).await;
        }
    });
}

#[test]
fn a_member_that_closes_is_gone_at_once() {
    simulate(async |mut world| {
        let [watcher, member] = world.swarm().await;
        for pause in [0.105, 0.5] {
            let member = member.peer.meet(&watcher).await;
            lists(&watcher, &[""], seconds(5.0)).await;
            // The first time, the last record follows another one closely.
            sleep(seconds(1.0)).await;
            member.topic.set_status("done").unwrap();
            sleep(seconds(pause)).await;
            member.close(false).await;
            lists(&watcher, &[], seconds(0.5)).await;
        }
    });
}

#[test]
fn a_restarted_member_is_listed_whatever_its_clock_says() {
    simulate(async |mut world| {
        let [watcher, other] = world.swarm().await;
        watcher.members().await;
        let key = generate_secret_key();
        // The clock's offset, whether the process closes its node, and the time until the next one starts.
        let runs = [(600, true, 1.0), (400, false, 0.0), (200, false, 30.0), (0, true, 30.0), (-300, false, 0.0)];
        for (offset, closes, pause) in runs {
            let member = world.peer_with(key.clone(), offset).await.meet(&other).await;
            let nick = offset.to_string();
            member.topic.set_nick(&*nick).unwrap();
            lists(&watcher, &["", &nick], seconds(5.0)).await;
            sleep(seconds(10.0)).await;
            lists(&watcher, &["", &nick], Duration::ZERO).await;
            if closes {
                member.close(true).await;
            }
            member.peer.process.set_status(Status::Killed);
            sleep(seconds(pause)).await;
        }
    });
}

#[test]
fn a_killed_member_is_gone_within_15_s() {
    simulate(async |mut world| {
        for (others, cache, quiet) in
            [(0, 1 << 20, 5.0), (0, 1 << 20, 6.1), (0, 0, 7.2), (6, 1 << 20, 5.0), (2, 0, 6.1)]
        {
            let config = TopicConfig::builder().delivery(DeliveryConfig::builder().log_size(cache).build()).build();
            let (mut members, mut ticket) = (Vec::new(), Ticket::random());
            for _ in 0..others + 2 {
                let member = world.peer().await.join_with(&ticket, JoinOptions::default().config(config.clone())).await;
                ticket = member.invitation();
                members.push(member);
                sleep(seconds(0.5)).await;
            }
            let (watcher, killed) = (&members[0], &members[others + 1]);
            killed.topic.set_nick("killed").unwrap();
            assert_eq!(watcher.members().await.len(), others + 1);
            sleep(seconds(quiet)).await;
            killed.peer.process.set_status(Status::Killed);
            let begin = Instant::now();
            lists(watcher, &vec![""; others], seconds(15.0)).await;
            println!("gone after {:?}", begin.elapsed());
            members.iter().for_each(|member| member.peer.process.set_status(Status::Killed));
        }
    });
}

/// The changes that come until there is none for a second, in alphabetical order.
async fn changes(events: &mut Events) -> Vec<String> {
    let mut changes = Vec::new();
    while let Ok(Some(event)) = timeout(seconds(1.0), events.next()).await {
        changes.push(match event {
            Event::MemberJoined(member) => format!("joined {}", member.nick),
            Event::MemberChanged(member) => format!("changed {}", member.nick),
            Event::MemberLeft(member) => format!("left {}", member.nick),
            other => panic!("{other:?}"),
        });
    }
    changes.sort();
    changes
}

#[test]
fn a_late_or_slow_subscriber_misses_no_member() {
    simulate(async |mut world| {
        let others: [Member; 3] = world.swarm().await;
        others.iter().zip(["a", "b", "c"]).for_each(|(member, nick)| member.topic.set_nick(nick).unwrap());
        let options = JoinOptions::default().config(TopicConfig::builder().event_capacity(1).build());
        let watcher = world.peer().await.join_with(&others[0].invitation(), options).await;
        watcher.topic.joined().await.unwrap();
        let mut first = watcher.topic.member_changes().unwrap();
        assert_eq!(changes(&mut first).await, ["joined a", "joined b", "joined c"]);
        let mut late = watcher.topic.member_changes().unwrap();
        assert_eq!(changes(&mut late).await, ["joined a", "joined b", "joined c"]);
        for nick in 0..10 {
            others[0].topic.set_nick(nick.to_string()).unwrap();
            assert_eq!(changes(&mut first).await, [format!("changed {nick}")]);
        }
        others[1].close(false).await;
        assert_eq!(changes(&mut first).await, ["left b"]);
        // One change is in its queue, and the rest is merged.
        assert_eq!(changes(&mut late).await, ["changed 0", "changed 9", "left b"]);
        watcher.close(false).await;
        assert_eq!(late.next().await, None);
        assert!(watcher.topic.member_changes().is_err());
    });
}

#[test]
fn every_member_lists_all_others_with_nick_and_status() {
    simulate(async |mut world| {
        let members: [Member; 12] = world.swarm().await;
        members.iter().enumerate().for_each(|(at, member)| member.topic.set_nick(at.to_string()).unwrap());
        members[3].topic.set_status("rendering 17").unwrap();
        members[5].echo(Duration::ZERO);
        join_all(members.iter().map(Member::members)).await;
        sleep(seconds(2.0)).await;
        for (own, member) in members.iter().enumerate() {
            let listed = member.members().await.into_iter().map(|it| (it.nick.parse().unwrap(), it.id, it.status));
            let status = |at| if at == 3 { "rendering 17" } else { "" };
            let others = (0..12).filter(|at| *at != own).map(|at| (at, members[at].id(), status(at).into()));
            assert_eq!(listed.collect::<BTreeSet<_>>(), others.collect());
            if own != 5 {
                assert_eq!(member.ask(members[5].id(), vec![1]).await.unwrap(), [1], "neighbor or not");
            }
        }
    });
}

#[test]
fn a_subscriber_is_told_who_comes_changes_and_goes() {
    simulate(async |mut world| {
        let [watcher, other] = world.swarm().await;
        watcher.members().await;
        let mut events = watcher.topic.subscribe_beside();
        let mut next = async || loop {
            match timeout(seconds(1.0), events.next()).await.unwrap().unwrap() {
                Event::MemberJoined(member) => break ("joined", member),
                Event::MemberChanged(member) => break ("changed", member),
                Event::MemberLeft(member) => break ("left", member),
                _ => {}
            }
        };
        other.topic.set_status("away").unwrap();
        let (change, member) = next().await;
        assert_eq!((change, member.id, &member.status[..]), ("changed", other.id(), &b"away"[..]));
        let third = world.peer().await.join(&watcher.invitation()).await;
        let joined_at = UNIX_EPOCH + third.peer.process.since_epoch();
        third.topic.set_nick("Cyd").unwrap();
        let (change, member) = next().await;
        assert_eq!((change, member.id, &*member.nick, member.since), ("joined", third.id(), "Cyd", Some(joined_at)));
        third.close(false).await;
        let (change, member) = next().await;
        assert_eq!((change, &*member.nick, watcher.members().await.len()), ("left", "Cyd", 1));

        let error = watcher.topic.set_nick("é".repeat(33)).unwrap_err();
        assert_eq!(error.to_string(), "nick: 66 bytes, at most 64 are allowed");
        assert_eq!(watcher.topic.set_status(vec![0; 1025]).unwrap_err().kind(), ErrorKind::InvalidArgument);
        let v1 = watcher.peer.join_v1().await;
        assert_eq!(v1.members().await.unwrap_err().kind(), ErrorKind::InvalidArgument);
    });
}

/// Of eight members, some hear of others only through a third one.
#[test]
fn expiring_proofs_cause_no_gap_and_no_false_event() {
    simulate(async |mut world| {
        let members: [Member; 8] = world.swarm().await;
        let [watcher, .., author] = &members;
        lists(watcher, &[""; 7], seconds(30.0)).await;
        sleep(seconds(30.0)).await;
        let mut events = watcher.topic.subscribe_beside();
        // A new queue begins with the present state.
        while events.try_next().is_some() {}

        // The proofs expire twice in these 80 minutes.
        for round in 0..960_u32 {
            let content = round.to_le_bytes().to_vec();
            let topic = author.topic.clone();
            let written = content.clone();
            let write = async move {
                topic.set_status(written.clone()).unwrap();
                topic.broadcast(written.clone()).await.unwrap();
                topic.set("round", written).await.unwrap();
            };
            author.peer.run(write).await;
            sleep(seconds(5.0)).await;

            let mut seen = Vec::new();
            while let Some(event) = events.try_next() {
                match event {
                    Event::Received(message) => seen.push(message.content.to_vec()),
                    Event::MemberChanged(member) => seen.push(member.status.to_vec()),
                    Event::NeighborUp(_) | Event::NeighborDown(_) => {}
                    other => panic!("round {round}: {other:?}"),
                }
            }
            seen.extend(watcher.topic.get("round").unwrap().and_then(|value| value.content).map(Vec::from));
            assert_eq!(seen, vec![content; 3], "round {round}");
        }
    });
}
