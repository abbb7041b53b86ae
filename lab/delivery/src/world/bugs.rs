//! Plants bugs in a member's disk and streams.

use std::sync::Arc;

use super::World;
use crate::{
    bugs::Bug,
    machine::{Place, Process, Tamper, lock},
    scenario::Member,
    trace::Harm,
};

/// The control request that fetches messages.
const WANT: u8 = 8;

impl World<'_> {
    pub(super) fn plant_in_disks(&self) {
        let Some(bug) = self.scenario.bug else { return };
        let trace = lock(&self.trace);
        let published: usize = trace.published.values().map(|it| it.size).sum();
        for (who, machine) in self.machines.iter().enumerate() {
            let size = self.scenario.members[who].log.and_then(|log| log.size);
            lock(&machine.disk).skips_flushes = match bug {
                Bug::DamagedLogSkipsFlush => trace.harms(who).any(|it| it.harm == Harm::Entry),
                Bug::FullLogSkipsFlush => size.is_some_and(|size| published > size),
                _ => false,
            };
        }
    }
}

pub(super) fn plant_in_process(bug: Option<Bug>, member: &Member, process: &Process) {
    if bug == Some(Bug::SmallLogServesNothing) && member.log.is_some_and(|log| !log.is_ample()) {
        process.set_tamper(Arc::new(ServesNothing));
    }
}

#[derive(Debug)]
struct ServesNothing;

impl Tamper for ServesNothing {
    fn spoils_header(&self) -> bool {
        false
    }

    fn rewrite(&self, place: Place, frame: Vec<u8>) -> Vec<Vec<u8>> {
        if place.is_response && place.request == Some(WANT) { Vec::new() } else { vec![frame] }
    }
}
