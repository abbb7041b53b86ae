//! The directory of keepers.

use super::swarms::*;
use crate::{delivery::harness::Swarm, wire::v2::replication::Update};

/// The members that a directory lists, and those among them that it suspects.
fn directory(swarm: &mut Swarm, at: usize) -> (Vec<usize>, Vec<usize>) {
    for update in swarm.updates(at) {
        if let Update::Keepers(listed, suspected, _) = update {
            let members = 0..swarm.size();
            return (
                members.clone().filter(|at| listed.iter().any(|it| it.keeper == swarm.id(*at))).collect(),
                members.filter(|at| suspected.iter().any(|(keeper, _)| *keeper == swarm.id(*at))).collect(),
            );
        }
    }
    Default::default()
}

#[test]
fn the_suspicion_of_a_keeper_that_cannot_be_dialed_spreads() {
    let (mut swarm, [gone, author, _, far]) = line([keeper(), plain(), plain(), plain()]);
    swarm.kill(gone);
    swarm.wait(10_000);
    assert_eq!(directory(&mut swarm, far), (vec![gone], vec![]));
    swarm.publish(author, SMALL);
    assert_eq!(swarm.synced(author), Some(true));
    swarm.wait(1000);
    assert_eq!(directory(&mut swarm, far), (vec![gone], vec![gone]));
}

#[test]
fn a_member_that_reaches_nobody_suspects_nobody() {
    let (mut swarm, [keeper, author]) = line([keeper(), plain()]);
    swarm.set_cut_off(author, true);
    swarm.wait(10_000);
    let message = swarm.publish(author, SMALL).unwrap();
    assert!(!swarm.is_confirmed(author, message, 1));
    assert_eq!(directory(&mut swarm, author), (vec![keeper], vec![]));
}

#[test]
fn a_keeper_stays_findable_however_many_logs_come_and_go() {
    let (mut swarm, [_, relay, author]) = line([keeper(), plain(), plain()]);
    for visitors in 1..=20 {
        let visitor = swarm.add(keeper());
        swarm.link(visitor, relay);
        swarm.wait(2000);
        swarm.kill(visitor);
        swarm.wait(5000);
        let message = swarm.publish(author, SMALL).unwrap();
        assert!(swarm.is_confirmed(author, message, 1), "after {visitors} logs");
    }
}

#[test]
fn a_keeper_that_returns_refutes_the_suspicion() {
    let (mut swarm, [away, author, far]) = line([keeper(), plain(), plain()]);
    swarm.kill(away);
    swarm.wait(10_000);
    swarm.publish(author, SMALL);
    assert_eq!(swarm.synced(author), Some(true));
    swarm.wait(1000);
    assert_eq!(directory(&mut swarm, far), (vec![away], vec![away]));
    swarm.restart(away, author);
    swarm.wait(5000);
    assert_eq!(directory(&mut swarm, far), (vec![away], vec![]));
}
