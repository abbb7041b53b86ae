//! What a member knows after a restart.

use std::sync::{Arc, Mutex};

use dtt_core::{ErrorKind, Event, JoinOptions, Result, Role, Ticket};
use tokio::time::sleep;

use super::scripted::{ACCESS, accept, accept_with, fails, invite, remove, tamper, team};
use crate::{
    damage::{pages_of, zero},
    machine::{Nat, lock},
    script::*,
    world::*,
};

/// With the shared folder, and perhaps a log.
fn places(log: Option<&str>) -> JoinOptions {
    log.map_or_else(JoinOptions::default, |log| with_options(&format!("log.path={log}"))).access_dir("/state".into())
}

fn only_log(log: &str) -> JoinOptions {
    with_options(&format!("log.path={log}"))
}

async fn start(machine: &Machine, ticket: &Ticket, options: JoinOptions) -> Result<Member> {
    accept_with(machine.start().await, ticket, options).await
}

/// Another key with the same disk.
fn beside(machine: &Machine, world: &mut World) -> Machine {
    let mut other = Machine::new(world);
    other.disk = machine.disk.clone();
    other
}

async fn has_received(member: &Member) -> bool {
    member.stored_after(0).await.iter().any(|event| matches!(event, Event::Received(_)))
}

#[test]
fn a_removal_and_its_manifest_pass_from_any_place_to_any_other_whichever_key_starts() {
    simulate(async |mut world| {
        let (_, [owner, victim]) = team(&mut world, &[Role::Writer]).await;
        let (machine, ticket) = (Machine::new(&mut world), owner.ticket());
        let member = start(&machine, &invite(&owner, Role::Writer).await.unwrap(), places(None)).await.unwrap();
        let reader = Machine::new(&mut world);
        accept(&reader, &invite(&owner, Role::Reader).await.unwrap()).await.unwrap().exit().await;
        victim.publish(numbered(0..3, 4)).await;
        sleep(seconds(5.0)).await;
        remove(&owner, &victim).await.unwrap();
        sleep(seconds(5.0)).await;
        let list = owner.topic.access().unwrap();
        member.kill();
        machine.set_cut_off(true);
        let other = beside(&machine, &mut world);
        owner.exit().await;
        let runs = [
            (&machine, places(Some("/first"))),
            (&other, only_log("/first").access_dir("/other".into())),
            (&other, only_log("/second").access_dir("/other".into())),
            (&machine, only_log("/second")),
        ];
        for (machine, options) in runs {
            let run = start(machine, &ticket, options).await.unwrap();
            assert_eq!(run.topic.access().unwrap(), list);
            run.kill();
            lock(&machine.disk).lose_power();
        }
        let offline = start(&machine, &ticket, only_log("/second")).await.unwrap();
        offline.publish(numbered(3..4, 4)).await;
        machine.set_cut_off(false);
        let manifests = Arc::new(Mutex::new(0));
        let sent = manifests.clone();
        tamper(&offline.peer, move |place, frame| {
            // A salt and three fingerprints.
            *lock(&sent) += usize::from(place.request == Some(ACCESS) && frame.len() == 32 + 3 * 16);
            None
        });
        let reader = reader.meet(&offline).await;
        receives(&mut reader.subscribe_after(0).await, 3..4).await;
        assert_eq!((reader.topic.access().unwrap(), *lock(&manifests)), (list, 1));
    });
}

#[test]
fn processes_that_share_a_folder_lose_nothing_of_each_other() {
    simulate(async |mut world| {
        let (_, [owner]) = team(&mut world, &[]).await;
        let (first, ticket) = (Machine::new(&mut world), owner.ticket());
        let machines = [beside(&first, &mut world), beside(&first, &mut world), beside(&first, &mut world), first];
        let mut members = Vec::new();
        for machine in &machines {
            members.push(start(machine, &invite(&owner, Role::Reader).await.unwrap(), places(None)).await.unwrap());
        }
        sleep(seconds(5.0)).await;
        // Each gets only its own notice, and all write at about the same time.
        lock(&machines[0].disk).is_slow = true;
        futures_util::future::try_join_all(members.iter().map(|member| remove(&owner, member))).await.unwrap();
        sleep(seconds(120.0)).await;
        lock(&machines[0].disk).is_slow = false;
        owner.kill();
        members.iter().for_each(Member::kill);
        for machine in &machines {
            fails(start(machine, &ticket, places(None)), ErrorKind::Refused, "was removed").await;
        }
    });
}

#[test]
fn a_removed_member_stays_removed_and_another_key_with_its_folder_refuses_it() {
    simulate(async |mut world| {
        let (_, [owner]) = team(&mut world, &[]).await;
        let (machine, ticket) = (Machine::new(&mut world), owner.ticket());
        let other = beside(&machine, &mut world);
        start(&other, &invite(&owner, Role::Writer).await.unwrap(), only_log("/other")).await.unwrap().exit().await;
        let invitation = invite(&owner, Role::Writer).await.unwrap();
        let victim = start(&machine, &invitation, places(Some("/log"))).await.unwrap();
        victim.exit().await;
        start(&other, &ticket, places(Some("/other"))).await.unwrap().exit().await;
        start(&machine, &invitation, only_log("/copy")).await.unwrap().exit().await;
        remove(&owner, &victim).await.unwrap();
        let victim = start(&machine, &owner.invitation(), places(Some("/log"))).await.unwrap();
        fails(victim.topic.access_after(u64::MAX), ErrorKind::Refused, "was removed").await;
        [victim, owner].iter().for_each(Member::kill);
        lock(&machine.disk).lose_power();
        for options in [only_log("/log"), places(None), places(Some("/new"))] {
            fails(start(&machine, &ticket, options), ErrorKind::Refused, "was removed").await;
        }
        let neighbor = start(&other, &ticket, places(Some("/other"))).await.unwrap();
        let with_old_list = start(&machine, &neighbor.invitation(), only_log("/copy")).await.unwrap();
        neighbor.publish(numbered(0..1, 4)).await;
        sleep(seconds(30.0)).await;
        assert!(neighbor.topic.neighbors().is_empty() && !has_received(&with_old_list).await);
    });
}

#[test]
fn an_invitation_that_was_canceled_with_one_log_stays_canceled_with_an_older_one() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let ticket = Ticket::managed(machine.id());
        let owner = start(&machine, &ticket, places(Some("/old"))).await.unwrap();
        let invitation = invite(&owner, Role::Reader).await.unwrap();
        owner.exit().await;
        let owner = start(&machine, &ticket, places(Some("/new"))).await.unwrap();
        let canceled = invitation.clone();
        owner.call(|it| async move { it.cancel_invitation(&canceled).await }).await.unwrap();
        owner.exit().await;
        let _owner = start(&machine, &ticket, places(Some("/old"))).await.unwrap();
        fails(accept(&Machine::new(&mut world), &invitation), ErrorKind::Refused, "canceled").await;
    });
}

/// From now on, each change of the list leaves the member's log without one.
fn lose_list(member: &Member) {
    *lock(&member.peer.process.ignored) = &["record"];
}

#[test]
fn a_log_with_messages_and_no_list_takes_one_only_from_the_owner_or_a_named_member() {
    simulate(async |mut world| {
        let (machines, [owner, keeper, victim]) = team(&mut world, &[Role::Writer; 2]).await;
        victim.exit().await;
        keeper.exit().await;
        start(&machines[1], &owner.ticket(), places(Some("/log"))).await.unwrap().exit().await;
        let keeper = machines[1].meet(&owner).await;
        lose_list(&keeper);
        remove(&owner, &victim).await.unwrap();
        owner.publish(numbered(0..1, 4)).await;
        sleep(seconds(10.0)).await;
        keeper.exit().await;
        owner.exit().await;
        let victim = accept(&machines[2], &owner.ticket()).await.unwrap();
        // The folder has the list from before the removal.
        for options in [with_log(), places(Some("/log")), with_log()] {
            let keeper = start(&machines[1], &victim.invitation(), options).await.unwrap();
            sleep(seconds(30.0)).await;
            assert!(keeper.topic.lacks_access_list() && keeper.topic.neighbors().is_empty());
            fails(keeper.call(|it| async move { it.broadcast("x").await }), ErrorKind::Refused, "no access list").await;
            keeper.exit().await;
        }
        assert!(!has_received(&victim).await);
        victim.exit().await;
        let owner = accept(&machines[0], &owner.ticket()).await.unwrap();
        let keeper = machines[1].meet(&owner).await;
        assert_eq!(keeper.topic.access().unwrap().removed, [victim.id()]);

        lose_list(&owner);
        invite(&owner, Role::Reader).await.unwrap();
        owner.exit().await;
        let owner = accept(&machines[0], &keeper.invitation()).await.unwrap();
        sleep(seconds(30.0)).await;
        fails(invite(&owner, Role::Reader), ErrorKind::Refused, "no access list").await;
        fails(owner.call(|it| async move { it.broadcast("x").await }), ErrorKind::Refused, "no access list").await;
        owner.exit().await;
        let owner = start(&machines[0], &owner.ticket(), with_log().access_source(keeper.id())).await.unwrap();
        owner.topic.joined().await.unwrap();
        assert_eq!(owner.topic.access().unwrap(), keeper.topic.access().unwrap());
    });
}

#[test]
fn an_owner_gets_its_lost_list_from_a_member_behind_a_nat_once_that_member_dials() {
    simulate(async |mut world| {
        // With enough neighbors, the keeper has no reason of its own to dial the owner.
        let ([machine, ..], members) = team::<6>(&mut world, &[Role::Writer; 5]).await;
        let [owner, keeper, ..] = &members;
        owner.publish(numbered(0..1, 4)).await;
        lose_list(owner);
        invite(owner, Role::Reader).await.unwrap();
        owner.exit().await;
        keeper.peer.process.set_nat(Some(Nat::Symmetric));
        sleep(seconds(300.0)).await;
        let owner = start(&machine, &keeper.invitation(), with_log().access_source(keeper.id())).await.unwrap();
        sleep(seconds(1.0)).await;
        assert!(owner.topic.lacks_access_list());
        let address = owner.peer.node.addr();
        keeper.call(|topic| async move { topic.join_peers([address]).await.unwrap() }).await;
        sleep(seconds(1.0)).await;
        assert!(!owner.topic.lacks_access_list());
        assert_eq!(owner.topic.access().unwrap(), keeper.topic.access().unwrap());
    });
}

/// The folder's list may lack a removal, so the owner must sign none that follows it.
#[test]
fn an_owner_whose_log_lacks_its_list_admits_no_guest_and_collects_nothing() {
    simulate(async |mut world| {
        let (machine, guest) = (Machine::new(&mut world), Machine::new(&mut world));
        let (ticket, id) = (Ticket::managed(machine.id()), guest.id());
        let owner = start(&machine, &ticket, places(Some("/log"))).await.unwrap();
        owner.publish(numbered(0..1, 4)).await;
        lose_list(&owner);
        let invitation = invite(&owner, Role::Reader).await.unwrap();
        owner.exit().await;
        let owner = start(&machine, &ticket, places(Some("/log"))).await.unwrap();
        let refusal = accept(&guest, &invitation).await.err().map(|error| error.kind());
        assert_eq!((refusal, owner.topic.access().unwrap().role(id)), (Some(ErrorKind::NotAMember), None));
        let collecting = owner.call(|it| async move { it.collect_history(id, &[]).await });
        fails(collecting, ErrorKind::Refused, "no access list").await;
    });
}

#[test]
fn a_log_with_damaged_messages_lacks_its_list_exactly_if_both_tables_with_the_list_are_damaged_too() {
    simulate(async |mut world| {
        for (tables, lacks_list) in [(&["copies"][..], false), (&["records"], false), (&["copies", "records"], true)] {
            let machine = Machine::new(&mut world);
            let ticket = Ticket::managed(machine.id());
            let owner = start(&machine, &ticket, only_log("/log")).await.unwrap();
            owner.publish(numbered(0..24, 900)).await;
            owner.exit().await;

            let mut pages = vec![pages_of(&machine, "entries")[1]];
            pages.extend(tables.iter().flat_map(|table| pages_of(&machine, table)));
            pages.into_iter().for_each(|page| zero(&machine, page));
            let owner = start(&machine, &ticket, only_log("/log")).await.unwrap();
            assert_eq!((owner.topic.lacks_access_list(), has_received(&owner).await), (lacks_list, true), "{tables:?}");
        }
    });
}

/// That folder may tell of a removal which the log lacks.
#[test]
fn a_join_needs_one_of_the_two_copies_in_its_folder_even_if_it_has_a_log() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let ticket = Ticket::managed(machine.id());
        for copy in [".0", ".1"] {
            start(&machine, &ticket, places(Some("/log"))).await.unwrap().exit().await;
            let disk = &mut *lock(&machine.disk);
            let path = disk.paths().find(|path| path.to_string_lossy().ends_with(copy)).unwrap().clone();
            disk.flip_bit_at(&path, 30);
        }
        fails(start(&machine, &ticket, places(Some("/log"))), ErrorKind::System, "both copies are damaged").await;
    });
}

#[test]
fn an_app_closes_its_topic_when_it_resumes_after_its_extension_was_told_of_the_removal() {
    simulate(async |mut world| {
        let (machines, [owner, app]) = team(&mut world, &[Role::Reader]).await;
        let node = app.peer.node.clone();
        app.peer.run(async move { node.suspend().await }).await;
        remove(&owner, &app).await.unwrap();
        let extension = accept(&machines[1], &owner.invitation()).await.unwrap();
        fails(extension.topic.access_after(u64::MAX), ErrorKind::Refused, "was removed").await;
        extension.exit().await;
        owner.kill();
        app.set_paused(false).await;
        sleep(seconds(1.0)).await;
        assert!(app.topic.state().is_none());
    });
}

#[test]
fn a_topic_that_closes_during_a_change_of_the_list_stores_that_change() {
    simulate(async |mut world| {
        let ([machine], [owner]) = team(&mut world, &[]).await;
        let (ticket, id) = (owner.ticket(), Machine::new(&mut world).id());
        // The transaction's first read takes at least 200 ms, and closing the log at most 20 ms.
        lock(&machine.disk).is_slow = true;
        let granting = owner.call(|it| async move { it.grant(&[id], Role::Reader).await });
        sleep(seconds(0.001)).await;
        lock(&machine.disk).is_slow = false;
        owner.close(false).await;
        // The caller is told that the topic has closed, whatever becomes of the change.
        let _ = granting.await;
        owner.kill();
        assert_eq!(accept(&machine, &ticket).await.unwrap().topic.access().unwrap().role(id), Some(Role::Reader));
    });
}

#[test]
fn an_owner_without_members_keeps_its_log_and_can_go_on_without_a_list() {
    simulate(async |mut world| {
        let ([machine], [owner]) = team(&mut world, &[]).await;
        owner.publish(numbered(0..1, 4)).await;
        owner.exit().await;
        let owner = accept(&machine, &owner.ticket()).await.unwrap();
        owner.publish(numbered(1..2, 4)).await;
        lose_list(&owner);
        invite(&owner, Role::Reader).await.unwrap();
        owner.exit().await;
        for (options, lacks_list) in
            [(with_log(), true), (with_log().access_source(owner.id()), false), (with_log(), false)]
        {
            let run = start(&machine, &owner.ticket(), options).await.unwrap();
            assert_eq!(run.topic.lacks_access_list(), lacks_list);
            run.exit().await;
        }
    });
}
