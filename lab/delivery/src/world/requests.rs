//! Lets the programs send requests: those of the workload, and the last ones after the faults.

use std::time::Duration;

use super::{CONVERGENCE, DISCOVERY, World};
use crate::{
    machine::lock,
    scenario::{Feature, PATIENT, Plan},
    service::Order,
    trace::{Call, Trace},
};

impl World<'_> {
    /// A member asks the last process of another one, living or not.
    pub(super) fn call(&self, who: usize, whom: usize, plan: Plan, is_last: bool) {
        let Trace { processes, calls, .. } = &mut *lock(&self.trace);
        let to = processes.iter().rposition(|process| process.member == whom);
        if let Some((from, to)) = self.machines[who].running.as_ref().map(|running| running.number).zip(to) {
            self.order(who, Order::Call(calls.len()));
            calls.push(Call::new(from, to, self.network.start.elapsed(), plan, is_last));
        }
    }

    /// Waits as long as the workload's requests make progress. Nested ones beyond all capacity fail in batches, which takes minutes.
    pub(super) async fn drain_requests(&mut self) {
        let count = |trace: &Trace| {
            let is_open = |call: &&Call| call.end.is_none() && trace.processes[call.from].killed.is_none();
            (trace.calls.iter().filter(is_open).count(), trace.calls.len())
        };
        let mut before = None;
        loop {
            let now = count(&lock(&self.trace));
            if now.0 == 0 || before.replace(now) == Some(now) {
                return;
            }
            self.wait(CONVERGENCE).await;
        }
    }

    /// Each member lists the members of each topic, and sends another one a request on each. Two send a full window of nested ones.
    pub(super) async fn try_service(&mut self) {
        let members = self.remaining();
        for pair in members.windows(2) {
            let reachable = if self.scenario.nats.is_empty() { pair[0] } else { 0 };
            let open = self.machines[reachable].running.as_ref().and_then(|running| lock(&running.open).clone());
            open.into_iter().for_each(|(node, _)| self.order(pair[1], Order::Join(node.addr())));
        }
        self.wait(CONVERGENCE).await;
        let work = Duration::ZERO;
        let plain = Plan { topic: 0, size: 8, work, timeout: PATIENT, refuses: false, depth: 0, is_to_any: false };
        for (place, who) in members.iter().copied().enumerate() {
            self.order(who, Order::List);
            let whom = members[(place + members.len() / 2) % members.len()];
            let window = if self.scenario.has(Feature::Requests) && place < 2 { 64 } else { 0 };
            for topic in (0..self.scenario.topics).chain(vec![0; window]) {
                self.call(who, whom, Plan { topic, depth: u8::from(topic == 0), ..plain }, true);
            }
            if self.scenario.has(Feature::RequestAny) {
                self.call(who, who, Plan { is_to_any: true, ..plain }, true);
            }
        }
        self.wait(DISCOVERY).await;

        // A full window of nested requests takes longer on a weak link, but no request outlasts its timeout.
        let began = tokio::time::Instant::now();
        let has_open_calls = |world: &Self| lock(&world.trace).calls.iter().any(|it| it.is_last && it.end.is_none());
        while self.scenario.weak_link.is_some() && has_open_calls(self) && began.elapsed() < PATIENT {
            self.wait(DISCOVERY).await;
        }
    }
}
