//! What members go through.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use rand::{RngExt, seq::IteratorRandom};

use super::{Place, Swarm};

/// How long members get until they all hear each other.
const LIMIT: Duration = Duration::from_secs(60);
const STEP: Duration = Duration::from_millis(50);

/// What came of [`beside`].
#[derive(Debug, Clone, Copy)]
pub struct Beside {
    /// Messages of members that stand, which others that stand have missed.
    pub missed: u64,
    /// The longest time between two messages of a member that stands, at another one.
    pub silence: Duration,
}

/// Some members stand and talk, twenty messages a second each. Beside them, others are killed 2 to 6 s after their start, and start again.
pub fn beside(program: &Path, place: Place, standing: usize, guests: usize, time: Duration) -> Result<Beside> {
    let mut swarm = Swarm::new(program, place, Duration::from_millis(50));
    let stand = (0..standing).map(|_| swarm.start()).collect::<Result<Vec<_>>>()?;
    let begin = Instant::now();
    while !swarm.all_have_heard_all() {
        ensure!(begin.elapsed() < LIMIT, "the members that stand do not hear each other");
        swarm.listen(STEP)?;
    }
    let life = || Duration::from_millis(rand::rng().random_range(2000..6000));
    let mut alive = Vec::new();
    let end = Instant::now() + time;
    while Instant::now() < end {
        while alive.len() < guests {
            alive.push((swarm.start_listener()?, Instant::now() + life()));
        }
        swarm.listen(STEP)?;
        alive.retain(|(name, until)| {
            let lives = Instant::now() < *until;
            if !lives {
                swarm.kill(name);
            }
            lives
        });
    }
    alive.iter().for_each(|(name, _)| swarm.kill(name));
    swarm.listen(Duration::from_secs(1))?;
    Ok(Beside { missed: swarm.missed(&stand), silence: swarm.longest_silence(&stand) })
}

/// What came of [`whole`], for each round.
#[derive(Debug, Clone, Default)]
pub struct Whole {
    /// How long after some were killed somebody was deaf.
    pub killed: Vec<Duration>,
    /// How long after the newcomers' start it took until everybody heard everybody.
    pub came: Vec<Duration>,
}

/// Members that greet twice a second. Again and again, some are killed, and as many newcomers come.
pub fn whole(program: &Path, place: Place, members: usize, changed: usize, rounds: usize) -> Result<Whole> {
    let mut swarm = Swarm::new(program, place, Duration::from_millis(500));
    (0..members).try_for_each(|_| swarm.start().map(drop))?;
    let mut outcome = Whole::default();
    settle(&mut swarm)?;
    for _ in 0..rounds {
        let since = Instant::now();
        for name in swarm.names().into_iter().sample(&mut rand::rng(), changed) {
            swarm.kill(&name);
        }
        swarm.listen(Duration::from_secs(6))?;
        outcome.killed.push(settle(&mut swarm)?.max(swarm.deaf_until(since)));
        let since = Instant::now();
        (0..changed).try_for_each(|_| swarm.start().map(drop))?;
        settle(&mut swarm)?;
        swarm.listen(Duration::from_secs(4))?;
        outcome.came.push(swarm.deaf_until(since));
    }
    Ok(outcome)
}

/// Waits until everybody hears everybody. Returns how long that took.
fn settle(swarm: &mut Swarm) -> Result<Duration> {
    let begin = Instant::now();
    while !swarm.all_have_heard_all() || swarm.deaf_until(begin) + STEP * 4 >= begin.elapsed() {
        ensure!(begin.elapsed() < LIMIT, "not everybody hears everybody. Deaf: {}", swarm.deaf());
        swarm.listen(STEP)?;
    }
    Ok(swarm.deaf_until(begin))
}

/// What came of [`together`], for each round.
#[derive(Debug, Clone, Default)]
pub struct Together {
    /// From the last `joined` until everybody has heard everybody.
    pub after_joined: Vec<Duration>,
    /// The same from the start of the processes on.
    pub after_start: Vec<Duration>,
    /// Messages that somebody was told to have missed.
    pub missed: u64,
}

/// Members that start at once, and greet twice a second.
pub fn together(program: &Path, place: Place, members: usize, rounds: usize) -> Result<Together> {
    let mut swarm = Swarm::new(program, place, Duration::from_millis(500));
    let mut outcome = Together::default();
    for _ in 0..rounds {
        swarm.begin_anew();
        let begin = Instant::now();
        (0..members).try_for_each(|_| swarm.start().map(drop))?;
        while !swarm.all_have_heard_all() || swarm.last_joined().is_none() {
            ensure!(begin.elapsed() < LIMIT, "not everybody has heard everybody. Deaf: {}", swarm.deaf());
            swarm.listen(STEP)?;
        }
        let heard = swarm.last_first_heard().unwrap_or(begin);
        let joined = swarm.last_joined().unwrap_or(begin);
        outcome.after_joined.push(heard.saturating_duration_since(joined));
        outcome.after_start.push(heard - begin);
        outcome.missed += swarm.missed(&swarm.names());
    }
    Ok(outcome)
}
