//! Runs a swarm whose options and steps are drawn from bytes. Each option and each step is drawn independently.

use std::time::Duration;

use super::{
    checker::Tally,
    hostile,
    input::Input,
    member::Member,
    swarm::{Options, Swarm},
};
use crate::{base::timeline::Millis, config::DeliveryConfig};

/// The steps of one run, and the time that they may take. It stays below the ten minutes for which members tell each other of sessions.
const MAX_STEPS: usize = 120;
const MAX_TIME: Millis = 240_000;
/// A log waits for an absent author for two minutes.
const SETTLING: Millis = 150_000;
const SMALL: usize = 10;
/// It is detached, and too large for some members.
const LARGE: usize = 5000;

/// Panics if the members break a guarantee. If `may_lie`, some steps are those of a faulty member. `trace` gets a line for each step.
pub fn play(bytes: &[u8], may_lie: bool, trace: &mut dyn FnMut(std::fmt::Arguments)) -> Tally {
    let input = &mut Input(bytes);
    let mut swarm = Swarm::new(input.byte().into());
    swarm.rescans = input.one_in(2);
    for at in 0..2 + input.below(4) {
        let options = options(input);
        trace(format_args!("{at}: {options:?}"));
        swarm.add(options);
        if at > 0 && !input.one_in(4) {
            let other = input.below(at);
            trace(format_args!("{at} Link({other})"));
            swarm.link(at, other);
        }
    }

    for _ in 0..MAX_STEPS {
        if input.0.is_empty() || swarm.now > MAX_TIME {
            break;
        }
        let at = input.below(swarm.size());
        let step = Step::draw(input, swarm.size(), may_lie);
        trace(format_args!("{} ms: {at} {step:?}", swarm.now));
        step.take(&mut swarm, at, input);
        swarm.wait(input.pick(&[0, 0, 3, 30, 150, 600]));
    }

    trace(format_args!("{} ms: all faults end", swarm.now));
    end(&mut swarm);
    swarm.checker.tally
}

fn options(input: &mut Input) -> Options {
    let delivery = DeliveryConfig::builder()
        .in_order(!input.one_in(8))
        .publish_only(input.one_in(8))
        .gap_wait(Duration::from_secs(input.pick(&[5, 5, 1])))
        .log_size(input.pick(&[1 << 20, 1 << 20, 1000, 0]))
        .log_age(Duration::from_secs(input.pick(&[600, 600, 2])))
        .max_payload(input.pick(&[1 << 20, 1 << 20, 1 << 20, LARGE - 1]))
        .history(input.pick(&[0, 0, 3, 1000]))
        .history_age(Duration::from_secs(input.pick(&[0, 0, 0, 30])))
        .recent(Duration::from_secs(input.pick(&[3, 3, 0])));
    Options {
        delivery: delivery.build(),
        log: input.pick(&[None, Some(usize::MAX), None, Some(usize::MAX), Some(2), Some(12)]),
        disk_delay: input.pick(&[5, 5, 400]),
        latency: input.pick(&[10, 1, 100]),
        clock_error: input.pick(&[0, 0, 200_000, -200_000]),
        ..Options::default()
    }
}

#[derive(Debug, Clone, Copy)]
enum Step {
    /// So many messages of a size.
    Publish(usize, usize),
    Wait(Millis),
    Link(usize),
    Unlink(usize),
    CutOff(bool),
    Loss(f64),
    Pause(bool),
    FailDisk(bool),
    LosePayloads(bool),
    Kill,
    Close,
    ReplaceLog,
    /// Starts the member unless it runs, and gives it this neighbor.
    Start(usize),
    /// For the message so many before the member's last one, and so many stores.
    Confirm(usize, usize),
    Sync,
    CancelCalls,
    Lie,
}

impl Step {
    fn draw(input: &mut Input, members: usize, may_lie: bool) -> Self {
        match input.below(if may_lie { 48 } else { 32 }) {
            0..=6 => Self::Publish(input.pick(&[1, 1, 3, 8]), input.pick(&[SMALL, SMALL, SMALL, LARGE])),
            7..=9 => Self::Wait(input.pick(&[300, 1200, 4000, 12_000])),
            10..=11 => Self::Link(input.below(members)),
            12 => Self::Unlink(input.below(members)),
            13..=14 => Self::CutOff(input.one_in(2)),
            15 => Self::Loss(input.pick(&[0.0, 0.3, 1.0])),
            16 => Self::Pause(input.one_in(2)),
            17 => Self::FailDisk(input.one_in(2)),
            18 => Self::LosePayloads(input.one_in(2)),
            19 => Self::Kill,
            20 => Self::Close,
            21 => Self::ReplaceLog,
            22..=25 => Self::Start(input.below(members)),
            26..=27 => Self::Confirm(input.pick(&[0, 0, 2, 9]), input.below(3)),
            28..=30 => Self::Sync,
            31 => Self::CancelCalls,
            _ => Self::Lie,
        }
    }

    fn take(self, swarm: &mut Swarm, at: usize, input: &mut Input) {
        match self {
            Self::Publish(count, size) => {
                for _ in 0..count {
                    _ = swarm.publish(at, size);
                }
            }
            Self::Wait(time) => swarm.wait(time),
            Self::Link(other) => swarm.link(at, other),
            Self::Unlink(other) => swarm.unlink(at, other),
            Self::CutOff(is_cut_off) => swarm.set_cut_off(at, is_cut_off),
            Self::Loss(loss) => swarm.loss = loss,
            Self::Pause(is_paused) => _ = swarm.with(at, |member, now| member.set_paused(now, is_paused)),
            Self::FailDisk(is_failing) => _ = swarm.with(at, |member, now| member.set_disk_failing(now, is_failing)),
            Self::LosePayloads(loses) => _ = swarm.with(at, |member, _| member.loses_payloads = loses),
            Self::Kill => swarm.kill(at),
            Self::Close => swarm.close(at),
            Self::ReplaceLog => swarm.replace_log(at),
            Self::Start(other) => {
                swarm.start(at);
                swarm.link(at, other);
            }
            Self::Confirm(before, stores) => {
                if let Some(message) = swarm.checker.messages_of(at).into_iter().nth_back(before) {
                    swarm.confirm(at, message, stores);
                }
            }
            Self::Sync => _ = swarm.sync(at),
            Self::CancelCalls => swarm.cancel_calls(at),
            Self::Lie => hostile::lie(swarm, at, input),
        }
    }
}

/// Ends all faults, connects the members in a line at least, and checks where they end up.
fn end(swarm: &mut Swarm) {
    let members = 0..swarm.size();
    swarm.loss = 0.0;
    for at in members.clone() {
        swarm.set_cut_off(at, false);
        swarm.start(at);
        swarm.with(at, |member: &mut Member, now| {
            member.loses_payloads = false;
            member.set_paused(now, false);
            member.set_disk_failing(now, false);
        });
        swarm.link(at, at.saturating_sub(1));
    }

    swarm.wait(SETTLING);
    swarm.checker.check_end(swarm.now);
    if swarm.checker.has_faulty_member {
        return;
    }

    let last: Vec<_> = members.map(|at| swarm.publish(at, SMALL).expect("no backpressure is left")).collect();
    // A gap that rested on claims alone is waited for once more when a later message proves it.
    swarm.wait(15_000);
    for message in &last {
        swarm.checker.check_delivered_to_all(message);
    }
}
