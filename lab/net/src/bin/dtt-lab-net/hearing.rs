//! usage: dtt-lab-net hearing                                  a table of everything: 15 minutes, and as many more for root
//!        dtt-lab-net hearing beside STANDING GUESTS SECONDS   members that stand beside others that are killed again and again
//!        dtt-lab-net hearing whole MEMBERS CHANGED ROUNDS     some are killed, and as many come
//!        dtt-lab-net hearing together MEMBERS ROUNDS          members that start at once
//!        dtt-lab-net hearing listing MEMBERS ROUNDS           the same, and they list each other and ask one that is no neighbor
//!
//! With `net DELAY LOSS` before them, the last four run in the network lab (root): DELAY in milliseconds one way, LOSS in percent.

use std::{os::unix::fs::MetadataExt, path::PathBuf, time::Duration};

use anyhow::{Result, bail};
use dtt_lab_net::Link;
use dtt_lab_net::hearing::{Place, be_listed, be_member, beside, listing, together, whole};

/// The network, and how many times longer than on loopback things may take there.
const NETWORKS: [(u64, u32, f64); 2] = [(25, 2, 2.0), (150, 5, 4.0)];

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    if arguments.first().is_some_and(|first| first == "member") {
        return be_member(&arguments[1..]);
    }
    if arguments.first().is_some_and(|first| first == "listed") {
        return be_listed(&arguments[1..]);
    }
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let program = std::env::current_exe()?;
    println!("| network | what | measured | must |\n|---|---|---|---|");
    match words[..] {
        [] => all(program),
        ["net", delay, loss, ref rest @ ..] => {
            Lab { program, network: Some((delay.parse()?, loss.parse()?)) }.one(rest)
        }
        ref rest => Lab { program, network: None }.one(rest),
    }
}

fn all(program: PathBuf) -> Result<()> {
    let lab = Lab { program, network: None };
    for (standing, guests) in [(2, 1), (3, 1), (6, 1), (3, 20)] {
        lab.beside(standing, guests, 120)?;
    }
    lab.whole(12, 5, 20)?;
    for (members, rounds) in [(3, 20), (4, 20), (8, 20), (30, 5)] {
        lab.together(members, rounds)?;
    }
    lab.listing(30, 3)?;
    if std::fs::metadata("/proc/self")?.uid() != 0 {
        eprintln!("the rows of the network lab are left out: they need root");
        return Ok(());
    }
    for (delay, loss, _) in NETWORKS {
        let lab = Lab { program: lab.program.clone(), network: Some((delay, loss)) };
        lab.beside(2, 1, 120)?;
        lab.whole(12, 5, 10)?;
        for members in [3, 4, 8] {
            lab.together(members, 10)?;
        }
        lab.listing(8, 5)?;
    }
    Ok(())
}

/// Where it is measured.
struct Lab {
    program: PathBuf,
    /// The delay in milliseconds and the loss in percent; loopback if there is none.
    network: Option<(u64, u32)>,
}

impl Lab {
    fn one(&self, words: &[&str]) -> Result<()> {
        let numbers = words.iter().skip(1).map(|word| word.parse()).collect::<Result<Vec<u8>, _>>()?;
        match (words.first(), &numbers[..]) {
            (Some(&"beside"), [standing, guests, seconds]) => self.beside(*standing, *guests, *seconds),
            (Some(&"whole"), [members, changed, rounds]) => self.whole(*members, *changed, *rounds),
            (Some(&"together"), [members, rounds]) => self.together(*members, *rounds),
            (Some(&"listing"), [members, rounds]) => self.listing(*members, *rounds),
            _ => bail!(
                "usage: dtt-lab-net hearing [[net DELAY LOSS] beside STANDING GUESTS SECONDS | whole MEMBERS CHANGED ROUNDS | \
                 together MEMBERS ROUNDS | listing MEMBERS ROUNDS]"
            ),
        }
    }

    fn place(&self, members: u8) -> Result<Place> {
        match self.network {
            Some((delay, loss)) => Place::network(Link::new(delay, loss), members),
            None => Place::loopback(),
        }
    }

    fn beside(&self, standing: u8, guests: u8, seconds: u8) -> Result<()> {
        let time = Duration::from_secs(seconds.into());
        let found = beside(&self.program, self.place(standing + guests)?, standing.into(), guests.into(), time)?;
        let what = format!("{standing} members stand beside {guests} that are killed again and again, {seconds} s");
        let measured = format!("missed {}; longest silence {:.1} s", found.missed, found.silence.as_secs_f64());
        self.tell(&what, &measured, found.missed == 0, &[(found.silence, 2.0)]);
        Ok(())
    }

    fn whole(&self, members: u8, changed: u8, rounds: u8) -> Result<()> {
        let mut found = whole(&self.program, self.place(members)?, members.into(), changed.into(), rounds.into())?;
        let what = format!("{changed} of {members} are killed: until nobody is deaf");
        self.tell(
            &what,
            &spread(&mut found.killed),
            true,
            &[(at(&found.killed, 0.95), 2.0), (at(&found.killed, 1.0), 4.0)],
        );
        let what = format!("{changed} come: from their start until everybody hears everybody");
        self.tell(&what, &spread(&mut found.came), true, &[(at(&found.came, 0.95), 1.5), (at(&found.came, 1.0), 3.0)]);
        Ok(())
    }

    fn together(&self, members: u8, rounds: u8) -> Result<()> {
        let mut found = together(&self.program, self.place(members)?, members.into(), rounds.into())?;
        let what = format!("{members} start at once: from the last `joined` until all have heard all");
        let measured = format!("{}; missed {}", spread(&mut found.after_joined), found.missed);
        let limits = [(at(&found.after_joined, 0.9), 0.5), (at(&found.after_joined, 1.0), 2.0)];
        self.tell(&what, &measured, found.missed == 0, &limits);
        self.tell("the same, from the start of the processes", &spread(&mut found.after_start), true, &[]);
        Ok(())
    }

    fn listing(&self, members: u8, rounds: u8) -> Result<()> {
        let mut found = listing(&self.program, self.place(members)?, members.into(), rounds.into())?;
        let what = format!("{members} start at once: from the last `joined` until each has listed all");
        self.tell(&what, &spread(&mut found.complete), true, &[(at(&found.complete, 1.0), 2.0)]);
        for (what, times) in [("first", &mut found.first), ("again", &mut found.again)] {
            if !times.is_empty() {
                self.tell(&format!("a member that is no neighbor answers, {what}"), &spread(times), true, &[]);
            }
        }
        Ok(())
    }

    /// Prints a row. `limits` has times, and the seconds that they may take on loopback.
    fn tell(&self, what: &str, measured: &str, missed_nothing: bool, limits: &[(Duration, f64)]) {
        let name = self.network.map_or("loopback".into(), |(delay, loss)| format!("{delay} ms, {loss} %"));
        let factor = match self.network {
            None => Some(1.0),
            Some(here) => NETWORKS.iter().find(|(delay, loss, _)| (*delay, *loss) == here).map(|(.., factor)| *factor),
        };
        let limits: Vec<_> =
            limits.iter().zip(factor.iter().cycle()).map(|((time, must), factor)| (time, must * factor)).collect();
        let must = limits.iter().map(|(_, must)| format!("{must} s")).collect::<Vec<_>>().join(", worst ");
        let met = missed_nothing && limits.iter().all(|(time, must)| time.as_secs_f64() <= *must);
        let verdict = if met { "met" } else { "**missed**" };
        let must = if must.is_empty() { must } else { format!("{must}: {verdict}") };
        println!("| {name} | {what} | {measured} | {must} |");
    }
}

/// The median, and what 90 and 95 % stay below. It sorts the times.
fn spread(times: &mut [Duration]) -> String {
    times.sort();
    let at = |part| at(times, part).as_secs_f64();
    format!("median {:.2} s, 9 of 10 {:.2} s, 19 of 20 {:.2} s, worst {:.2} s", at(0.5), at(0.9), at(0.95), at(1.0))
}

/// What this part of the sorted times stays below.
fn at(times: &[Duration], part: f64) -> Duration {
    times[((times.len() as f64 * part).ceil() as usize).clamp(1, times.len()) - 1]
}
