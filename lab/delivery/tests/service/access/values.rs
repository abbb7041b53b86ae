//! Guarantee 9 of retained values: only writers write, and a removal keeps what the owner or a keeper has.

use dtt_core::{ErrorKind, KeptHistory, Role};
use tokio::time::sleep;

use super::scripted::{accept, fails, invite, tamper, team};
use crate::{machine::lock, script::*, values::*, world::*};

#[test]
fn a_reader_cannot_write_even_if_it_ignores_its_role() {
    simulate(async |mut world| {
        let (_machines, [owner, reader]) = team(&mut world, &[Role::Reader]).await;
        fails(set(&reader, "key", "reader"), ErrorKind::Refused, "is a reader").await;
        *lock(&reader.peer.process.ignored) = &["role"];
        set(&reader, "key", "reader").await.unwrap();
        set(&owner, "other", "owner").await.unwrap();
        assert_eq!(values(&owner).await.unwrap(), "other=owner");
    });
}

#[test]
fn a_removal_keeps_the_values_that_it_collects_and_voids_the_others() {
    simulate(async |mut world| {
        for history in [KeptHistory::Reachable, KeptHistory::OwnerOnly] {
            let (machines, [owner, keeper, writer]) = team(&mut world, &[Role::Reader, Role::Writer]).await;
            set(&owner, "shared", "owner").await.unwrap();
            set_with(&writer, "early", "writer", stores(2)).await.unwrap();
            let (ticket, removed) = (owner.ticket(), writer.id());
            owner.exit().await;
            for key in ["shared", "late"] {
                set_with(&writer, key, "writer", stores(1)).await.unwrap();
            }
            writer.exit().await;
            let watch = keeper.topic.watch("#").unwrap();
            assert_eq!(watched(&watch), "early=writer late=writer shared=writer");

            // The owner removes the writer before it has met anybody.
            machines[0].set_cut_off(true);
            let owner = accept(&machines[0], &ticket).await.unwrap();
            owner.call(|it| async move { it.remove_with(removed, history, seconds(1.0)).await }).await.unwrap();
            owner.exit().await;
            machines[0].set_cut_off(false);
            let owner = machines[0].meet(&keeper).await;
            sleep(seconds(20.0)).await;
            let newcomer =
                accept(&Machine::new(&mut world), &invite(&owner, Role::Reader).await.unwrap()).await.unwrap();
            let all = "early=writer late=writer shared=writer";
            let expected = if history == KeptHistory::Reachable { all } else { "early=writer shared=owner" };
            for member in [&owner, &keeper, &newcomer] {
                assert_eq!(values(member).await.unwrap(), expected);
            }
            if history == KeptHistory::OwnerOnly {
                let changes = watched(&watch);
                assert!(changes.contains("late=(deleted)") && changes.contains("shared=owner"), "{changes}");
                keeper.exit().await;
                let keeper = machines[1].meet(&owner).await;
                assert_eq!(local(&keeper), expected);
                let from = [keeper.id()];
                owner.call(|it| async move { it.collect_history(removed, &from).await }).await.unwrap();
                sleep(seconds(5.0)).await;
                assert_eq!(local(&newcomer), all);
                keeper.kill();
            }
            [owner, keeper, newcomer].iter().for_each(Member::kill);
        }
    });
}

#[test]
fn no_value_is_voided_before_the_manifest_has_come() {
    simulate(async |mut world| {
        let (machines, [owner, keeper, writer]) = team(&mut world, &[Role::Reader, Role::Writer]).await;
        set_with(&writer, "named", "writer", stores(2)).await.unwrap();
        machines[0].set_cut_off(true);
        set_with(&writer, "unnamed", "writer", stores(1)).await.unwrap();
        let (ticket, removed) = (owner.ticket(), writer.id());
        writer.exit().await;
        let history = KeptHistory::OwnerOnly;
        owner.call(|it| async move { it.remove_with(removed, history, seconds(1.0)).await }).await.unwrap();
        // The manifest has a salt and one fingerprint, and is spoiled on its way.
        let is_manifest = |frame: &[u8]| frame.len() == 32 + 16;
        tamper(&owner.peer, move |at, frame| (at.request == Some(10) && is_manifest(frame)).then(|| vec![0; 48]));
        let watch = keeper.topic.watch("#").unwrap();
        let both = watched(&watch);
        machines[0].set_cut_off(false);
        let address = keeper.peer.node.addr();
        owner.call(|it| async move { it.join_peers([address]).await }).await.unwrap();
        sleep(seconds(20.0)).await;
        assert!(keeper.topic.access().unwrap().removed.contains(&removed));
        assert_eq!((local(&keeper), watched(&watch)), ("named=writer unnamed=writer".into(), String::new()));

        keeper.exit().await;
        tamper(&owner.peer, |_, _| None);
        machines[1].set_cut_off(true);
        let keeper = accept(&machines[1], &ticket).await.unwrap();
        assert_eq!(local(&keeper), both);
        machines[1].set_cut_off(false);
        let address = owner.peer.node.addr();
        keeper.call(|it| async move { it.join_peers([address]).await }).await.unwrap();
        sleep(seconds(20.0)).await;
        assert_eq!(local(&keeper), "named=writer");
    });
}
