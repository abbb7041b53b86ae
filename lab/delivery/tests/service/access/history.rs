//! What becomes of a removed writer's messages.

use std::sync::{Arc, Mutex};

use dtt_core::{
    EndpointId, ErrorKind, Event, KeptHistory, Removal, Result, Role, Ticket,
    simulation::replication::{Envelopes, Frame, GetVoided, Update},
};
use tokio::time::sleep;

use super::scripted::{accept, accept_with, fails, invite, remove, tamper, team};
use crate::{machine::lock, script::*, world::*};

const WATCH: u8 = 7;
const WANT: u8 = 8;
const VOIDED: u8 = 11;

/// The owner has the writer's messages 0..3. The keeper also has 3..10 of that session, and 10..15 of another one. Both sessions are old,
/// and only the keeper and an admin without a log run.
struct Scene {
    machines: [Machine; 3],
    ticket: Ticket,
    keeper: Member,
    admin: Member,
    writer: EndpointId,
}

impl Scene {
    async fn new(world: &mut World) -> Self {
        let (machines, [owner, keeper, writer]) = team(world, &[Role::Reader, Role::Writer]).await;
        let (ticket, admin) = (owner.ticket(), Machine::new(world));
        let id = admin.id();
        owner.call(|it| async move { it.grant(&[id], Role::Admin).await }).await.unwrap();
        writer.publish(numbered(0..3, 4)).await;
        receives(&mut owner.subscribe_after(0).await, 0..3).await;
        owner.exit().await;
        let mut stored = keeper.subscribe_after(0).await;
        writer.publish(numbered(3..10, 6000)).await;
        receives(&mut stored, 0..10).await;
        writer.exit().await;
        let writer = machines[2].meet(&keeper).await;
        writer.publish(numbered(10..15, 4)).await;
        receives(&mut stored, 10..15).await;
        writer.exit().await;
        sleep(seconds(700.0)).await;
        let options = dtt_core::JoinOptions::default().access_dir("/state".into());
        let admin = admin.start().await.meet_with(&keeper, options).await;
        Self { machines, ticket, keeper, admin, writer: writer.id() }
    }

    /// The owner removes the writer before it has met anybody, and then meets the keeper.
    async fn remove_offline(&self, history: KeptHistory) -> (Member, Removal) {
        self.machines[0].set_cut_off(true);
        let owner = accept(&self.machines[0], &self.ticket).await.unwrap();
        let removal = remove_with(&owner, self.writer, history).await.unwrap();
        owner.kill();
        self.machines[0].set_cut_off(false);
        let owner = self.machines[0].meet(&self.keeper).await;
        sleep(seconds(10.0)).await;
        (owner, removal)
    }
}

async fn remove_with(by: &Member, key: EndpointId, history: KeptHistory) -> Result<Removal> {
    by.call(|it| async move { it.remove_with(key, history, seconds(30.0)).await }).await
}

async fn collect(by: &Member, key: EndpointId, keepers: Vec<EndpointId>) -> Result<Removal> {
    by.call(|it| async move { it.collect_history(key, &keepers).await }).await
}

fn summary(removal: Removal) -> (u64, Vec<EndpointId>, bool) {
    (removal.kept, removal.unanswered, removal.is_pending)
}

async fn newcomer(machine: &Machine, by: &Member) -> Member {
    let member = accept(machine, &invite(by, Role::Reader).await.unwrap()).await.unwrap();
    sleep(seconds(60.0)).await;
    member
}

/// The sorted numbers of the messages in a log, and how many its gaps name.
async fn stored(member: &Member) -> (Vec<u32>, u64) {
    let (mut numbers, mut missed) = (Vec::new(), 0);
    for event in member.stored_after(0).await {
        match event {
            Event::Received(message) => numbers.push(number(&message)),
            Event::Missed { count, .. } => missed += count,
            _ => {}
        }
    }
    numbers.sort_unstable();
    (numbers, missed)
}

#[test]
fn an_owner_that_has_not_caught_up_collects_once_it_reaches_a_member_also_after_a_restart() {
    simulate(async |mut world| {
        let scene = Scene::new(&mut world).await;
        let (owner, removal) = scene.remove_offline(KeptHistory::Reachable).await;
        assert_eq!(summary(removal), (3, vec![], true));
        let removal = remove_with(&scene.admin, scene.writer, KeptHistory::Reachable).await.unwrap();
        assert_eq!(summary(removal), (15, vec![], false));
        let newcomer = newcomer(&Machine::new(&mut world), &owner).await;
        assert_eq!(stored(&newcomer).await, ((0..15).collect(), 0));
    });
}

#[test]
fn the_owners_log_size_does_not_limit_the_history() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let small = with_options("log.path=/log,log.size=200KiB");
        let owner = accept_with(machine.start().await, &Ticket::managed(machine.id()), small).await.unwrap();
        let keeper = newcomer(&Machine::new(&mut world), &owner).await;
        let writer = accept(&Machine::new(&mut world), &invite(&owner, Role::Writer).await.unwrap()).await.unwrap();
        writer.publish(numbered(0..40, 10_000)).await;
        sleep(seconds(30.0)).await;
        assert!(stored(&owner).await.0.len() < 30);
        remove(&owner, &writer).await.unwrap();
        sleep(seconds(5.0)).await;
        assert_eq!(stored(&newcomer(&Machine::new(&mut world), &owner).await).await, stored(&keeper).await);
        assert_eq!(stored(&keeper).await, ((0..40).collect(), 0));
    });
}

#[test]
fn voided_messages_are_not_offered_and_are_reported_once_until_an_admin_collects_them() {
    simulate(async |mut world| {
        let scene = Scene::new(&mut world).await;
        let (owner, removal) = scene.remove_offline(KeptHistory::OwnerOnly).await;
        assert_eq!(summary(removal), (3, vec![], false));
        let repeated = remove_with(&owner, scene.writer, KeptHistory::Reachable).await.unwrap();
        assert_eq!(summary(repeated), (3, vec![], false), "a repeated removal collects nothing");
        scene.keeper.exit().await;
        let (keeper, most_offered) = (scene.machines[1].meet(&owner).await, Arc::new(Mutex::new(0)));
        let offered = most_offered.clone();
        tamper(&keeper.peer, move |place, frame| {
            let is_update = place.request == Some(WATCH) && place.is_response;
            if let Some(Update::Haves(haves, ..)) = Update::from_bytes(frame).filter(|_| is_update) {
                let mut most = lock(&offered);
                *most = haves.iter().map(|have| have.held.count()).fold(*most, u64::max);
            }
            None
        });
        let machine = Machine::new(&mut world);
        let first_run = newcomer(&machine, &owner).await;
        assert_eq!(stored(&first_run).await, (vec![0, 1, 2], 12));
        first_run.exit().await;
        let newcomer = machine.meet(&keeper).await;
        sleep(seconds(60.0)).await;
        assert_eq!((stored(&newcomer).await, *lock(&most_offered)), ((vec![0, 1, 2], 12), 3));
        assert_eq!(summary(collect(&owner, scene.writer, vec![]).await.unwrap()), (15, vec![], false));
        sleep(seconds(10.0)).await;
        assert_eq!(stored(&newcomer).await.0, Vec::from_iter(0..15));
    });
}

#[test]
fn a_keeper_sends_voided_messages_to_no_member_that_asks_for_them() {
    simulate(async |mut world| {
        let scene = Scene::new(&mut world).await;
        let (owner, _) = scene.remove_offline(KeptHistory::OwnerOnly).await;
        let sent = Arc::new(Mutex::new(0));
        let count = sent.clone();
        // With these Haves, a member asks for all that the keeper has.
        tamper(&scene.keeper.peer, move |place, frame| {
            *lock(&count) += usize::from(place.is_response && matches!(place.request, Some(WANT | VOIDED)));
            let is_update = place.request == Some(WATCH) && place.is_response;
            let Update::Haves(mut haves, ..) = Update::from_bytes(frame).filter(|_| is_update)? else { return None };
            haves.iter_mut().for_each(|have| have.held = have.confirmed.clone());
            Some(Update::Haves(haves, Default::default(), Default::default(), Default::default()).to_bytes())
        });
        let member = newcomer(&Machine::new(&mut world), &owner).await;
        assert_eq!((stored(&member).await.0.len(), member.topic.stats().messages_refused.scope), (3, 0));
        let request = [vec![VOIDED], GetVoided { author: *scene.writer.as_bytes() }.to_bytes()].concat();
        let asked = Arc::new(Mutex::new(0));
        *lock(&sent) = 0;
        let count = asked.clone();
        tamper(&member.peer, move |place, frame| {
            let is_want = place.request == Some(WANT) && !place.is_response && frame.first() == Some(&WANT);
            *lock(&count) += usize::from(is_want);
            is_want.then(|| request.clone())
        });
        sleep(seconds(300.0)).await;
        assert_eq!((*lock(&asked) > 0, *lock(&sent)), (true, 0));
    });
}

#[test]
fn a_keeper_that_is_away_is_named_and_adds_nothing_until_an_admin_names_it() {
    simulate(async |mut world| {
        let Scene { machines, keeper, admin, writer, .. } = Scene::new(&mut world).await;
        sleep(seconds(5.0)).await;
        keeper.kill();
        let owner = machines[0].meet(&admin).await;
        fails(collect(&admin, writer, vec![]), ErrorKind::Refused, "has not been removed").await;
        let (kept, unanswered, is_pending) =
            summary(remove_with(&admin, writer, KeptHistory::Reachable).await.unwrap());
        assert!(kept < 15 && unanswered == [keeper.id()] && !is_pending, "{kept} {unanswered:?} {is_pending}");
        let keeper = machines[1].meet(&owner).await;
        sleep(seconds(60.0)).await;
        assert_eq!(remove_with(&owner, writer, KeptHistory::Reachable).await.unwrap().kept, kept);
        fails(collect(&keeper, writer, vec![]), ErrorKind::Refused, "only the owner and admins").await;
        fails(collect(&admin, writer, vec![keeper.id(); 9]), ErrorKind::InvalidArgument, "keepers: 9, at most 8").await;
        fails(remove_with(&admin, admin.id(), KeptHistory::Reachable), ErrorKind::InvalidArgument, "own").await;
        assert_eq!(summary(collect(&admin, writer, vec![keeper.id(); 8]).await.unwrap()), (15, vec![], false));
    });
}

#[test]
fn the_owner_collects_only_what_the_removed_key_has_signed() {
    simulate(async |mut world| {
        let scene = Scene::new(&mut world).await;
        tamper(&scene.keeper.peer, |place, frame| {
            let mut batch =
                Envelopes::from_bytes(frame).filter(|_| place.request == Some(VOIDED) && place.is_response)?;
            batch.0.iter_mut().for_each(|envelope| *envelope.last_mut().unwrap() ^= 1);
            Some(batch.to_bytes())
        });
        let (owner, _) = scene.remove_offline(KeptHistory::Reachable).await;
        let removal = remove_with(&owner, scene.writer, KeptHistory::Reachable).await.unwrap();
        assert_eq!(summary(removal), (3, vec![scene.keeper.id()], false));
    });
}

#[test]
fn the_owners_own_outage_ends_no_collection() {
    simulate(async |mut world| {
        let (machines, [owner, _keeper, writer]) = team(&mut world, &[Role::Reader, Role::Writer]).await;
        machines[0].set_cut_off(true);
        assert!(remove_with(&owner, writer.id(), KeptHistory::Reachable).await.unwrap().is_pending);
        machines[0].set_cut_off(false);
        sleep(seconds(120.0)).await;
        let removal = remove_with(&owner, writer.id(), KeptHistory::Reachable).await.unwrap();
        assert_eq!(summary(removal), (0, vec![], false));
    });
}

#[test]
fn a_removal_for_a_stolen_key_stops_a_collection_that_is_under_way() {
    simulate(async |mut world| {
        let scene = Scene::new(&mut world).await;
        scene.machines[0].set_cut_off(true);
        let owner = accept(&scene.machines[0], &scene.keeper.invitation()).await.unwrap();
        remove_with(&owner, scene.writer, KeptHistory::Reachable).await.unwrap();
        let (is_asked, disk) = (Arc::new(tokio::sync::Notify::new()), scene.machines[1].disk.clone());
        let asks = is_asked.clone();
        tamper(&owner.peer, move |place, _| {
            if place.request == Some(VOIDED) {
                lock(&disk).is_slow = true;
                asks.notify_one();
            }
            None
        });
        scene.machines[0].set_cut_off(false);
        is_asked.notified().await;
        remove_with(&owner, scene.writer, KeptHistory::OwnerOnly).await.unwrap();
        sleep(seconds(30.0)).await;
        assert_eq!(remove_with(&owner, scene.writer, KeptHistory::OwnerOnly).await.unwrap().kept, 3);
    });
}

/// Such a keeper offers all that it has, and says so only at the start of a watch.
#[test]
fn a_keeper_that_offers_voided_messages_is_asked_for_nothing_until_there_is_a_manifest() {
    simulate(async |mut world| {
        let (machines, [owner, keeper, writer]) = team(&mut world, &[Role::Reader, Role::Writer]).await;
        owner.exit().await;
        writer.publish(numbered(0..3, 4)).await;
        receives(&mut keeper.subscribe_after(0).await, 0..3).await;
        writer.exit().await;
        sleep(seconds(10.0)).await;
        let answers = Arc::new(Mutex::new(0));
        let count = answers.clone();
        tamper(&keeper.peer, move |place, frame| {
            *lock(&count) += usize::from(place.request == Some(WANT) && place.is_response);
            let is_update = place.request == Some(WATCH) && place.is_response;
            let Update::Haves(mut haves, ..) = Update::from_bytes(frame).filter(|_| is_update)? else { return None };
            haves.iter_mut().for_each(|have| have.held = have.confirmed.clone());
            haves.retain(|_| place.index <= 3);
            Some(Update::Haves(haves, Default::default(), Default::default(), Default::default()).to_bytes())
        });
        machines[0].set_cut_off(true);
        let owner = accept(&machines[0], &keeper.invitation()).await.unwrap();
        assert_eq!(remove_with(&owner, writer.id(), KeptHistory::OwnerOnly).await.unwrap().kept, 0);
        machines[0].set_cut_off(false);
        sleep(seconds(60.0)).await;
        assert_eq!((owner.topic.is_joined(), *lock(&answers)), (true, 0));
        collect(&owner, writer.id(), vec![]).await.unwrap();
        sleep(seconds(10.0)).await;
        assert_eq!(stored(&owner).await.0, [0, 1, 2]);
    });
}

#[test]
fn a_folder_from_before_a_removal_for_a_stolen_key_starts_no_collection() {
    simulate(async |mut world| {
        let scene = Scene::new(&mut world).await;
        let with_folder = || with_log().access_dir("/state".into());
        scene.machines[0].set_cut_off(true);
        for (options, history) in [(with_folder(), KeptHistory::Reachable), (with_log(), KeptHistory::OwnerOnly)] {
            let owner = accept_with(scene.machines[0].start().await, &scene.ticket, options).await.unwrap();
            remove_with(&owner, scene.writer, history).await.unwrap();
            owner.exit().await;
        }
        scene.machines[0].set_cut_off(false);
        let owner = scene.machines[0].start().await.meet_with(&scene.keeper, with_folder()).await;
        let removal = remove_with(&owner, scene.writer, KeptHistory::Reachable).await.unwrap();
        assert_eq!(summary(removal), (3, vec![], false));
    });
}
