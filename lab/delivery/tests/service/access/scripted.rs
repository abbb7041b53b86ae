//! Each check and each error of managed topics.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use dtt_core::{
    ErrorKind, Event, JoinOptions, KeptHistory, Result, Role, Ticket, TopicConfig,
    simulation::{
        access::{Command, Entry, Reply, Request},
        replication::Frame,
    },
};
use tokio::time::{sleep, timeout};

use crate::{
    machine::{Place, Tamper, lock},
    script::*,
    world::*,
};

const ROGUE: &[&str] = &["role", "admission"];
pub(super) const ACCESS: u8 = 10;

/// An owner, and members with these roles that have each other as neighbors.
pub(crate) async fn team<const N: usize>(world: &mut World, roles: &[Role]) -> ([Machine; N], [Member; N]) {
    let machines: [Machine; N] = std::array::from_fn(|_| Machine::new(world));
    let mut members = vec![accept(&machines[0], &Ticket::managed(machines[0].id())).await.unwrap()];
    for (machine, role) in machines[1..].iter().zip(roles) {
        members.push(accept(machine, &invite(&members[0], *role).await.unwrap()).await.unwrap());
    }
    sleep(seconds(10.0)).await;
    (machines, members.try_into().ok().unwrap())
}

pub(super) async fn accept(machine: &Machine, ticket: &Ticket) -> Result<Member> {
    accept_with(machine.start().await, ticket, with_log()).await
}

pub(super) async fn accept_with(peer: Peer, ticket: &Ticket, options: JoinOptions) -> Result<Member> {
    let (node, ticket) = (peer.node.clone(), ticket.to_text().parse().unwrap());
    Ok(Member { topic: peer.run(async move { node.accept(&ticket, options).await }).await?, peer })
}

pub(super) async fn invite(by: &Member, role: Role) -> Result<Ticket> {
    by.call(|topic| async move { topic.invite(role, seconds(100.0)).await }).await
}

pub(crate) async fn remove(by: &Member, member: &Member) -> Result<()> {
    let id = member.id();
    by.call(|topic| async move { topic.remove(id).await }).await
}

pub(super) async fn fails<T>(call: impl Future<Output = Result<T>>, kind: ErrorKind, cause: &str) {
    let error = timeout(seconds(10.0), call).await.expect(cause).err().expect(cause);
    assert!(error.kind() == kind && error.to_string().contains(cause), "{cause}: {error:?}");
}

struct Rewrite<F>(F);

impl<F> std::fmt::Debug for Rewrite<F> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Rewrite")
    }
}

impl<F: Fn(Place, &[u8]) -> Option<Vec<u8>> + Send + Sync> Tamper for Rewrite<F> {
    fn spoils_header(&self) -> bool {
        false
    }

    fn rewrite(&self, place: Place, frame: Vec<u8>) -> Vec<Vec<u8>> {
        vec![self.0(place, &frame).unwrap_or(frame)]
    }
}

/// Replaces the frames of a process for which `rewrite` gives one.
pub(crate) fn tamper(peer: &Peer, rewrite: impl Fn(Place, &[u8]) -> Option<Vec<u8>> + Send + Sync + 'static) {
    peer.process.set_tamper(Arc::new(Rewrite(rewrite)));
}

#[test]
fn each_refusal_is_quick_and_names_its_cause() {
    simulate(async |mut world| {
        let (machines, [owner, admin, reader]) = team(&mut world, &[Role::Admin, Role::Reader]).await;
        let (refused, invalid, id) = (ErrorKind::Refused, ErrorKind::InvalidArgument, admin.id());
        fails(reader.call(|it| async move { it.broadcast("x").await }), refused, "is a reader").await;
        fails(invite(&reader, Role::Reader), refused, "only the owner and admins").await;
        fails(remove(&admin, &owner), refused, "owner cannot be removed").await;
        fails(owner.call(|it| async move { it.grant(&[id], Role::Reader).await }), refused, "lowered").await;
        admin.call(|it| async move { it.grant(&[id; 256], Role::Admin).await }).await.unwrap();
        fails(admin.topic.grant(&[id; 257], Role::Admin), invalid, "keys: 257, at most 256").await;
        for lifetime in [0.999, 365.0 * 86_400.0 + 1.0] {
            fails(owner.topic.invite(Role::Reader, seconds(lifetime)), invalid, "1 s to 365 days").await;
        }
        let (used, expired) = (invite(&admin, Role::Admin).await.unwrap(), invite(&admin, Role::Reader).await.unwrap());
        fails(accept_with(world.peer().await, &used, JoinOptions::default()), invalid, "state_dir").await;
        let unsigned = JoinOptions::default().config(TopicConfig::builder().unsigned_messages(true).build());
        fails(accept_with(world.peer().await, &used, unsigned), invalid, "unsigned_messages").await;
        let second = accept(&Machine::new(&mut world), &used).await.unwrap();
        let orphaned = invite(&second, Role::Reader).await.unwrap();
        remove(&admin, &second).await.unwrap();
        let id = second.id();
        fails(owner.call(|it| async move { it.grant(&[id], Role::Admin).await }), refused, "removed for good").await;
        sleep(seconds(100.0)).await;
        for (invitation, cause) in [(used, "been used"), (expired, "expired"), (orphaned, "canceled")] {
            fails(accept(&Machine::new(&mut world), &invitation), refused, cause).await;
        }
        let late = invite(&admin, Role::Reader).await.unwrap();
        machines[0].set_cut_off(true);
        fails(remove(&admin, &reader), ErrorKind::NotAMember, "owner cannot be reached").await;
        fails(accept(&Machine::new(&mut world), &late), ErrorKind::NotAMember, "owner cannot be reached").await;
    });
}

#[test]
fn a_ticket_alone_admits_nobody_until_its_key_is_granted() {
    simulate(async |mut world| {
        let ((_, [owner]), frames) = (team(&mut world, &[]).await, Arc::new(Mutex::new(0)));
        let (count, mut requests) = (frames.clone(), owner.topic.requests().unwrap());
        tamper(&owner.peer, move |place, _| {
            *lock(&count) += usize::from(place.request != Some(ACCESS));
            None
        });
        let stranger = accept(&Machine::new(&mut world), &owner.invitation()).await.unwrap();
        *lock(&stranger.peer.process.ignored) = ROGUE;
        let (id, mut events) = (stranger.id(), owner.topic.subscribe());
        fails(
            stranger.call(|it| async move { it.joined_within(seconds(5.0)).await }),
            ErrorKind::Timeout,
            "on its list",
        )
        .await;
        assert!(stranger.ask(owner.id(), Vec::new()).await.is_err() && owner.ask(id, vec![1]).await.is_err());
        assert!(timeout(seconds(1.0), requests.next()).await.is_err());
        assert!(!events.next_batch(100).await.contains(&Event::NeighborUp(id)));
        assert_eq!((*lock(&frames), stranger.topic.access().unwrap().version), (0, 0));
        *lock(&stranger.peer.process.ignored) = &[];
        owner.call(|it| async move { it.grant(&[id], Role::Writer).await }).await.unwrap();
        timeout(seconds(70.0), stranger.topic.joined()).await.unwrap().unwrap();
        stranger.publish(numbered(0..1, 4)).await;
        receives(&mut events, 0..1).await;
    });
}

#[test]
fn nothing_of_a_reader_is_delivered_or_reported() {
    simulate(async |mut world| {
        let (_, [owner, reader]) = team(&mut world, &[Role::Reader]).await;
        *lock(&reader.peer.process.ignored) = ROGUE;
        reader.publish(numbered(0..3, 4)).await;
        let mut events = owner.topic.subscribe();
        receives_no_more(&mut events).await;
    });
}

#[test]
fn a_removed_member_is_told_also_when_it_returns_and_its_history_stays() {
    simulate(async |mut world| {
        let (machines, [owner, online, away]) = team(&mut world, &[Role::Writer; 2]).await;
        online.publish(numbered(0..3, 6000)).await;
        let cursor = receives(&mut owner.subscribe_after(0).await, 0..3).await.cursor.unwrap();
        away.exit().await;
        remove(&owner, &away).await.unwrap();
        remove(&owner, &online).await.unwrap();
        let ticket = owner.invitation();
        for member in [online, accept(&machines[2], &ticket).await.unwrap()] {
            fails(member.topic.access_after(u64::MAX), ErrorKind::Refused, "was removed").await;
            fails(member.topic.broadcast("x"), ErrorKind::Refused, "was removed").await;
        }
        owner.kill();
        let owner = accept(&machines[0], &ticket).await.unwrap();
        let newcomer = accept(&Machine::new(&mut world), &invite(&owner, Role::Writer).await.unwrap()).await.unwrap();
        receives(&mut newcomer.subscribe_after(0).await, 0..3).await;
        newcomer.publish(numbered(3..4, 4)).await;
        receives(&mut owner.subscribe_after(cursor).await, 3..4).await;
    });
}

#[test]
fn streams_that_are_open_end_with_the_removal() {
    simulate(async |mut world| {
        let (_, [owner, victim]) = team(&mut world, &[Role::Writer]).await;
        *lock(&victim.peer.process.ignored) = ROGUE;
        [&owner, &victim].into_iter().for_each(|member| member.echo(seconds(2.0)));
        let (from, to) = (victim.ask(owner.id(), vec![1]), owner.ask(victim.id(), vec![1]));
        sleep(seconds(1.0)).await;
        remove(&owner, &victim).await.unwrap();
        owner.publish(numbered(0..1, 4)).await;
        assert!(from.await.is_err() && to.await.is_err());
        assert!(owner.topic.neighbors().is_empty());
        receives_no_more(&mut victim.topic.subscribe()).await;
        assert_eq!(victim.topic.access().unwrap().version, 1);
        let (mut events, id) = (owner.topic.subscribe_beside(), owner.id());
        for _ in 0..3 {
            victim.call(|it| async move { it.join_peers([id]).await }).await.unwrap();
            sleep(seconds(5.0)).await;
        }
        assert!(!events.next_batch(100).await.contains(&Event::NeighborUp(victim.id())), "new streams are not read");
    });
}

#[test]
fn a_member_that_is_slow_to_install_a_removal_passes_nothing_on() {
    simulate(async |mut world| {
        let (machines, [owner, slow, victim]) = team(&mut world, &[Role::Writer; 2]).await;
        victim.publish(numbered(0..1, 4)).await;
        let mut events = owner.topic.subscribe();
        receives(&mut events, 0..1).await;
        *lock(&victim.peer.process.ignored) = ROGUE;
        lock(&machines[1].disk).is_slow = true;
        let id = victim.id();
        owner.call(|it| async move { it.remove_with(id, KeptHistory::OwnerOnly, LONG).await }).await.unwrap();
        victim.publish(numbered(1..2, 4)).await;
        owner.publish(numbered(2..3, 4)).await;
        receives(&mut slow.topic.subscribe(), 0..3).await;
        receives_no_more(&mut victim.topic.subscribe()).await;
        assert!(matches!(next_delivery(&mut events).await, Event::Missed { first: 1, count: 1, .. }));
    });
}

#[test]
fn a_response_that_is_under_way_stops_with_the_removal() {
    simulate(async |mut world| {
        let (machines, [owner, victim]) = team(&mut world, &[Role::Writer]).await;
        victim.exit().await;
        owner.publish(numbered(0..40, 100_000)).await;
        machines[1].set_rate(500_000);
        let victim = machines[1].meet(&owner).await;
        *lock(&victim.peer.process.ignored) = ROGUE;
        next_message(&mut victim.subscribe_after(0).await).await;
        remove(&owner, &victim).await.unwrap();
        sleep(seconds(20.0)).await;
        assert!(victim.stored_after(0).await.iter().filter(|it| matches!(it, Event::Received(_))).count() < 30);
    });
}

#[test]
fn lists_and_notices_count_only_with_the_owners_signature() {
    simulate(async |mut world| {
        for forges_notice in [false, true] {
            let (machines, [owner, liar, member]) = team(&mut world, &[Role::Reader; 2]).await;
            member.exit().await;
            let id = liar.id();
            owner.call(|it| async move { it.grant(&[id], Role::Writer).await }).await.unwrap();
            sleep(seconds(1.0)).await;
            owner.exit().await;
            tamper(&liar.peer, move |place, frame| {
                let Reply::List(mut list) = Reply::from_bytes(frame).filter(|_| place.request == Some(ACCESS))? else {
                    return None;
                };
                list.entries.insert(*id.as_bytes(), Entry::Member(Role::Admin));
                Some(if forges_notice { Reply::Notice(list.signature) } else { Reply::List(list) }.to_bytes())
            });
            let member = accept(&machines[2], &liar.invitation()).await.unwrap();
            sleep(seconds(10.0)).await;
            assert_eq!(member.topic.access().unwrap().role(id), Some(Role::Reader));
            assert!(liar.topic.neighbors().is_empty(), "the member has not installed its list");
        }
    });
}

#[test]
fn a_notice_of_removal_closes_no_other_members_topic() {
    simulate(async |mut world| {
        let (machines, [owner, liar, member, victim]) = team(&mut world, &[Role::Reader; 3]).await;
        let notice = Arc::new(Mutex::new(None));
        let seen = notice.clone();
        tamper(&owner.peer, move |place, frame| {
            if let Some(Reply::Notice(proof)) = Reply::from_bytes(frame).filter(|_| place.request == Some(ACCESS)) {
                *lock(&seen) = Some(proof);
            }
            None
        });
        member.exit().await;
        remove(&owner, &victim).await.unwrap();
        sleep(seconds(5.0)).await;
        owner.exit().await;
        let notice = lock(&notice).expect("the owner has told the removed member");
        tamper(&liar.peer, move |place, frame| {
            let is_list = place.request == Some(ACCESS) && matches!(Reply::from_bytes(frame), Some(Reply::List(_)));
            is_list.then(|| Reply::Notice(notice).to_bytes())
        });
        let member = accept(&machines[2], &liar.invitation()).await.unwrap();
        sleep(seconds(10.0)).await;
        assert_eq!(member.topic.access().unwrap().removed.len(), 0, "it has got the notice in place of the list");
    });
}

#[test]
fn an_unlisted_peer_gains_nothing_by_repeating_the_digest_or_by_commanding_an_admin() {
    simulate(async |mut world| {
        let (_, [owner, admin]) = team(&mut world, &[Role::Admin]).await;
        let digest = Arc::new(Mutex::new(None));
        let seen = digest.clone();
        tamper(&admin.peer, move |place, frame| {
            if let Some(Reply::Digest(digest)) = Reply::from_bytes(frame).filter(|_| place.request == Some(ACCESS)) {
                *lock(&seen) = Some(digest);
            }
            None
        });
        let peer = world.peer().await;
        let keys = vec![*peer.node.id().as_bytes()];
        *lock(&peer.process.ignored) = ROGUE;
        tamper(&peer, move |place, _| match (place.request?, place.is_response) {
            (ACCESS, true) => Some(Reply::Digest((*lock(&digest))?).to_bytes()),
            (ACCESS, false) => {
                let grant = Request::Command(Command::Grant { keys: keys.clone(), role: Role::Admin });
                Some(
                    [vec![ACCESS], if lock(&digest).is_some() { grant } else { Request::Compare([0; 32]) }.to_bytes()]
                        .concat(),
                )
            }
            _ => None,
        });
        let stranger = accept_with(peer, &admin.invitation(), with_log()).await.unwrap();
        assert!(timeout(seconds(60.0), stranger.topic.joined()).await.is_err());
        assert_eq!(owner.topic.access().unwrap().version, 1);
    });
}

#[test]
fn a_guest_needs_to_find_only_some_member() {
    simulate(async |mut world| {
        let (machines, [owner, reader]) = team(&mut world, &[Role::Reader]).await;
        machines[0].network.disturb_dht();
        let invitation = invite(&owner, Role::Writer).await.unwrap().with_nodes([reader.peer.node.addr()]).unwrap();
        let guest = accept(&Machine::new(&mut world), &invitation).await.unwrap();
        guest.publish(numbered(0..1, 4)).await;
        receives(&mut owner.topic.subscribe(), 0..1).await;
    });
}

#[test]
fn without_the_dht_and_the_owner_members_meet_after_restarts_even_if_the_removed_one_comes_first() {
    simulate(async |mut world| {
        let (machines, [owner, informed, away, victim, other]) = team(&mut world, &[Role::Writer; 4]).await;
        let ticket = owner.topic.ticket(false).unwrap();
        let others = [&informed, &victim].map(|it| it.peer.node.addr());
        away.call(|it| async move { it.join_peers(others).await }).await.unwrap();
        sleep(seconds(1.0)).await;
        *lock(&victim.peer.process.ignored) = ROGUE;
        away.kill();
        remove(&owner, &victim).await.unwrap();
        sleep(seconds(1.0)).await;
        [owner, informed].iter().for_each(Member::kill);
        machines[0].network.disturb_dht();
        // Each side has a neighbor, which ends the search of an ordinary topic.
        machines[1].network.partition([1, 4].into());
        let (informed, away) = (machines[1].meet(&other).await, accept(&machines[2], &ticket).await.unwrap());
        sleep(seconds(30.0)).await;
        assert_eq!(away.topic.neighbors(), [victim.id()].into());
        informed.publish(numbered(0..1, 4)).await;
        machines[1].set_cut_off(false);
        receives(&mut away.topic.subscribe(), 0..1).await;
        sleep(seconds(60.0)).await;
        assert!(away.topic.is_joined() && !away.topic.neighbors().contains(&victim.id()));
        receives_no_more(&mut victim.topic.subscribe()).await;
    });
}

#[test]
fn a_crash_at_any_write_of_a_redemption_admits_one_key() {
    simulate(async |mut world| {
        for changes in 0.. {
            let ([machine], [owner]) = team(&mut world, &[]).await;
            let invitation = invite(&owner, Role::Reader).await.unwrap();
            lock(&machine.disk).crash = Some((changes, owner.peer.process.clone()));
            let (first, second) = (world.peer().await, world.peer().await);
            if accept_with(first.clone(), &invitation, with_log()).await.is_ok() {
                return assert!(changes > 2, "the crash comes after the redemption's last write");
            }
            lock(&machine.disk).crash = None;
            lock(&machine.disk).lose_power();
            let owner = accept(&machine, &invitation).await.unwrap();
            let results =
                [accept_with(second, &invitation, with_log()).await, accept_with(first, &invitation, with_log()).await];
            assert_eq!((results.iter().flatten().count(), owner.topic.access().unwrap().members.len()), (1, 2));
        }
    });
}

#[test]
fn a_change_that_the_disk_refuses_has_no_effect() {
    simulate(async |mut world| {
        let (machines, [owner, reader]) = team(&mut world, &[Role::Reader]).await;
        lock(&machines[0].disk).is_full = true;
        lock(&machines[0].disk).is_copy_on_write = true;
        fails(remove(&owner, &reader), ErrorKind::System, "access list").await;
        owner.kill();
        lock(&machines[0].disk).is_full = false;
        assert_eq!(machines[0].meet(&reader).await.topic.access().unwrap(), owner.topic.access().unwrap());
    });
}

#[test]
fn an_app_resumes_with_the_list_that_its_extension_has_installed() {
    simulate(async |mut world| {
        let (machines, [owner, app, victim]) = team(&mut world, &[Role::Reader; 2]).await;
        let node = app.peer.node.clone();
        app.peer.run(async move { node.suspend().await }).await;
        remove(&owner, &victim).await.unwrap();
        machines[1].meet(&owner).await.exit().await;
        owner.kill();
        app.set_paused(false).await;
        assert_eq!(app.topic.access().unwrap().removed, [victim.id()]);
    });
}

/// Five members cannot all have three neighbors.
#[test]
fn members_with_few_slots_stop_replacing_their_neighbors() {
    simulate(async |mut world| {
        let mut members: Vec<Member> = Vec::new();
        for _ in 0..5 {
            let mut machine = Machine::new(&mut world);
            machine.neighbors = 3;
            let ticket = match members.first() {
                Some(owner) => invite(owner, Role::Writer).await.unwrap(),
                None => Ticket::managed(machine.id()),
            };
            members.push(accept(&machine, &ticket).await.unwrap());
        }
        let neighbors = || members.iter().map(|it| BTreeSet::from_iter(it.topic.neighbors())).collect::<Vec<_>>();
        sleep(seconds(30.0)).await;
        let settled = neighbors();
        assert!(settled.iter().all(|neighbors| neighbors.len() >= 2), "{settled:?}");
        for _ in 0..10 {
            sleep(seconds(1.0)).await;
            assert_eq!(neighbors(), settled);
        }
    });
}

#[test]
fn a_leaf_and_two_keepers_of_a_managed_topic_come_to_rest() {
    simulate(async |mut world| {
        let (_, [owner, _keeper]) = team(&mut world, &[Role::Writer]).await;
        let options = with_options(&format!("{JOB},log.path=/log"));
        let ticket = invite(&owner, Role::Writer).await.unwrap();
        let leaf = accept_with(world.peer().await, &ticket, options).await.unwrap();
        sleep(seconds(600.0)).await;
        let mut events = leaf.topic.subscribe();
        while events.try_next().is_some() {}
        sleep(seconds(600.0)).await;
        let joins = std::iter::from_fn(|| events.try_next()).filter(|it| matches!(it, Event::NeighborUp(_))).count();
        assert!(joins <= 2 && leaf.topic.neighbors().len() == 1, "{joins}");
    });
}
