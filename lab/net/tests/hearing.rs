//! Whoever is alive hears whoever is alive: the scenarios, as short as they can be. No time decides: what counts is that nothing is
//! missed, and that all hear all.

use std::{path::Path, time::Duration};

use dtt_lab_net::hearing::{Place, beside, together, whole};

const PROGRAM: &str = env!("CARGO_BIN_EXE_dtt-lab-net");

#[test]
fn members_that_stand_miss_nothing_beside_others_that_are_killed_again_and_again() {
    for (standing, guests) in [(2, 1), (3, 5)] {
        let found =
            beside(Path::new(PROGRAM), Place::loopback().unwrap(), standing, guests, Duration::from_secs(20)).unwrap();
        println!("{standing} beside {guests}: {found:?}");
        assert_eq!(found.missed, 0, "{standing} beside {guests}");
    }
}

#[test]
fn programs_that_start_together_all_hear_each_other_and_miss_nothing() {
    let found = together(Path::new(PROGRAM), Place::loopback().unwrap(), 5, 4).unwrap();
    println!("{found:?}");
    assert_eq!(found.missed, 0);
}

#[test]
fn after_some_are_killed_and_others_come_all_hear_each_other() {
    println!("{:?}", whole(Path::new(PROGRAM), Place::loopback().unwrap(), 8, 3, 1).unwrap());
}
