//! Hosts forward for leaves, and leaves forward for nobody.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use tokio::time::sleep;

use super::found_without_dht;
use crate::{access::tamper, machine::Nat, script::*, world::*};

/// The kinds of the requests for a tunnel and for a reservation.
const OF_FORWARDERS: [u8; 2] = [16, 18];

async fn leaf_behind(world: &mut World, nat: Nat, host: &Member) -> Member {
    let peer = world.peer().await;
    peer.process.set_nat(Some(nat));
    peer.meet_with(host, with_options(JOB)).await
}

#[test]
fn a_request_reaches_a_leaf_behind_a_firewall_through_its_host() {
    simulate(async |mut world| {
        let (_, keeper) = found_without_dht(&mut world).await;
        let device = leaf_behind(&mut world, Nat::Firewall, &keeper).await;
        device.echo(Duration::ZERO);

        for options in [JOB, "delivery.publish_only=false"] {
            let office = world.peer().await.meet_with(&keeper, with_options(options)).await;
            assert_eq!(office.ask(device.id(), vec![7]).await.unwrap(), [7], "{options}");
        }
    });
}

#[test]
fn no_leaf_is_asked_to_forward() {
    simulate(async |mut world| {
        let (_, keeper) = found_without_dht(&mut world).await;
        let idle = world.peer().await.meet_with(&keeper, with_options(JOB)).await;
        let answers = Arc::new(AtomicUsize::new(0));
        let counter = answers.clone();
        tamper(&idle.peer, move |place, _| {
            if place.request.is_some_and(|kind| OF_FORWARDERS.contains(&kind)) {
                counter.fetch_add(1, Ordering::Relaxed);
            }
            None
        });

        let second = Machine::new(&mut world).meet(&keeper).await;
        let device = leaf_behind(&mut world, Nat::Symmetric, &second).await;
        device.echo(Duration::ZERO);
        assert_eq!(keeper.ask(device.id(), vec![7]).await.unwrap(), [7]);
        sleep(seconds(30.0)).await;

        assert_eq!(answers.load(Ordering::Relaxed), 0);
    });
}
