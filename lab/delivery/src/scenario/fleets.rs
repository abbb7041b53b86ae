//! A fleet on a network without a DHT: two keepers, devices that stay connected, and power cuts.

use std::time::Duration;

use rand::RngExt;

use super::{KEEPERS, Log, Member, Step, Which, WritePlan, draft::Draft, upkeep};
use crate::values::KEYS;

pub(crate) const LONGEST_CUT: Duration = Duration::from_secs(600);
/// What a device may have as `values.keys`.
const FILTERS: [&[&str]; 3] = [&["door"], &["slow/#"], &["light", "slow/+"]];
/// Milliseconds within which the machines of one cut lose their power.
const SPREAD: u64 = 20_000;
/// Milliseconds after a cut. It is more than a device has to find a keeper.
const RECOVERY: u64 = 100_000;

/// Gives the regular members their parts, before any step depends on who has a log.
pub(super) fn appoint_keepers(draft: &mut Draft) {
    for (who, member) in draft.scenario.members.iter_mut().enumerate() {
        let is_keeper = KEEPERS.contains(&who);
        member.log = is_keeper.then(Log::default);
        member.keeps_key |= is_keeper;
    }
    // If the ticket names one keeper, only the directory leads to the other.
    let named = draft.pick(&[1, 2]);
    draft.scenario.ticket_members = KEEPERS[..named].to_vec();
}

pub(super) fn make_keepers_public(draft: &mut Draft) {
    for nat in draft.scenario.nats.iter_mut().take(KEEPERS.len()) {
        *nat = None;
    }
}

pub(super) fn workload(draft: &mut Draft) {
    let devices: Vec<usize> = draft.times(2..6).map(|_| add_device(draft)).collect();
    draft.after(&[0], devices.iter().copied().map(Step::Start));
    // Devices may meet before they have a keeper.
    if draft.chance(0.3) {
        draft.after(&[0], [Step::Name(devices[0], devices[1])]);
    }
    draft.go_to_end();
    draft.after(&[0], KEEPERS.map(Step::Start));
    draft.at += 20_000;
    work(draft, &devices);
    // A seed with both power cuts and many events of upkeep would take a minute.
    let has_much_upkeep = draft.scenario.features.iter().filter(|it| it.concerns_fleets()).count() > 2;
    if has_much_upkeep {
        return upkeep::add(draft, &devices);
    }

    for _ in draft.times(1..3) {
        cut_power(draft, &devices);
        draft.at += RECOVERY;
        work(draft, &devices);
    }
    if draft.chance(0.6) {
        start_before_keepers(draft, &devices);
    }
    upkeep::add(draft, &devices);
}

/// All machines stop. The devices start first, and meet each other or a dashboard. Then one keeper is alone with them.
fn start_before_keepers(draft: &mut Draft, devices: &[usize]) {
    let everybody = 0..draft.scenario.members.len();
    draft.after(&[25_000], everybody.map(Step::Close));
    draft.after(&[3000], devices.iter().copied().map(Step::Start));
    draft.after(&[0], devices.iter().map(|device| Step::Publish(*device, vec![20])));

    let dashboard = draft.chance(0.6).then(|| draft.add(Member::default()));
    draft.after(&[0, 6000], dashboard.map(Step::Start));
    let hub = dashboard.unwrap_or(devices[0]);
    for device in devices.iter().copied().filter(|device| *device != hub) {
        draft.after(&[100], [Step::Name(device, hub)]);
    }

    // This overflows a small outbox and a small cache.
    draft.after(&[8000], [Step::Publish(devices[0], vec![3000; 12])]);
    work(draft, devices);
    draft.after(&[45_000], dashboard.map(Step::Depart));

    draft.after(&[0], [Step::Start(KEEPERS[0])]);
    draft.after(&[RECOVERY], [Step::Values(KEEPERS[0])]);
    draft.after(&[0], devices.iter().copied().map(Step::Sync));
    draft.after(&[25_000], KEEPERS.map(Step::Start));
}

fn add_device(draft: &mut Draft) -> usize {
    let is_outbox = draft.chance(0.4);
    let log = is_outbox.then(Log::default);
    let keeps_key = is_outbox || draft.chance(0.5);
    let value_filters = if draft.chance(0.5) { draft.pick(&FILTERS) } else { &[] };
    let starts_first = draft.chance(0.5);
    let named_keepers = KEEPERS[..draft.pick(&[0, 0, 1, 2])].to_vec();
    let is_reading_leaf = !is_outbox && value_filters.is_empty() && draft.chance(0.5);
    draft.add(Member {
        named_keepers,
        is_reading_leaf,
        log,
        is_outbox,
        keeps_key,
        value_filters,
        starts_first,
        only_publishes: true,
        ..Member::default()
    })
}

/// A setting goes down, and each device sends a reading.
fn work(draft: &mut Draft, devices: &[usize]) {
    let operator = draft.anyone();
    let key = draft.pick(&KEYS);
    draft.after(&[0], [Step::Write(operator, WritePlan { key, ..WritePlan::PLAIN })]);
    for device in devices.iter().copied() {
        draft.after(&[100, 2000], [Step::Publish(device, vec![20])]);
        let has_filters = draft.scenario.members[device].has_filters();
        let call = match draft.rng.random_range(0..5) {
            0 => Step::Confirm(device, draft.stores(), Which::Last),
            1 | 2 => Step::Sync(device),
            3 if has_filters => Step::Values(device),
            _ => continue,
        };
        draft.after(&[0], [call]);
    }
}

/// One keeper or both, and some other members, go down and return in any order. The rest work on.
fn cut_power(draft: &mut Draft, devices: &[usize]) {
    let begin = draft.at;
    let length = draft.pick(&[30_000, 60_000, 200_000, LONGEST_CUT.as_millis() as u64]);
    let keeper = draft.pick(&KEEPERS);
    let share = draft.pick(&[0.2, 0.5, 0.9]);
    for who in (0..draft.count).chain(devices.iter().copied()) {
        if who != keeper && !draft.chance(share) {
            continue;
        }
        draft.at = begin + draft.rng.random_range(0..SPREAD);
        draft.after(&[0], [Step::LosePower(who)]);
        let end = begin + length;
        draft.at = if draft.chance(0.3) { end } else { draft.rng.random_range(draft.at..end) };
        draft.after(&[0], [Step::Start(who)]);
    }
    draft.at = begin + draft.rng.random_range(0..length);
    work(draft, devices);
    draft.go_to_end();
}
