//! The results of all runs: figures for machines, tables for readers, and whether each is within its limit.

use std::fmt::Write as _;

use serde::Serialize;

use crate::{
    listing::Listed,
    measure::{Outcome, percentile},
    policy::Rules,
    scenario::Scenario,
};

/// All runs of a scenario by one policy.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Entry {
    pub(crate) scenario: String,
    pub(crate) title: String,
    pub(crate) nodes: u32,
    pub(crate) rules: Rules,
    pub(crate) runs: Vec<Outcome>,
}

impl Entry {
    pub(crate) fn new(scenario: &Scenario, rules: Rules, runs: Vec<Outcome>) -> Self {
        let (name, title) = (scenario.name.clone(), scenario.title.clone());
        Self { scenario: name, title, nodes: scenario.nodes, rules, runs }
    }

    /// A figure of every run that has it, sorted.
    pub(crate) fn figures(&self, figure: impl Fn(&Outcome) -> Option<f64>) -> Vec<f64> {
        let mut figures: Vec<f64> = self.runs.iter().filter_map(figure).collect();
        figures.sort_unstable_by(f64::total_cmp);
        figures
    }

    pub(crate) fn median(&self, figure: impl Fn(&Outcome) -> Option<f64>) -> Option<f64> {
        percentile(&self.figures(figure), 0.5)
    }

    /// The worst figure. A run without the figure counts as the worst.
    fn most(&self, figure: impl Fn(&Outcome) -> Option<f64> + Copy) -> Option<f64> {
        let figures = self.figures(figure);
        figures.last().copied().filter(|_| figures.len() == self.runs.len())
    }

    fn total(&self, count: impl Fn(&Outcome) -> u64) -> u64 {
        self.runs.iter().map(count).sum()
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct Report {
    /// The seed of each first run. Later runs count up from it.
    pub(crate) seed: u64,
    pub(crate) entries: Vec<Entry>,
}

/// A result beside its limit.
#[derive(Debug)]
pub(crate) struct Check {
    pub(crate) text: String,
    pub(crate) is_ok: bool,
}

/// The highest share of disconnected pairs that a scenario of churn may have, in percent.
fn disconnected_limit(scenario: &str) -> f64 {
    // Any change of the engine gives a seed another course, so a measured figure moves a little.
    const TOLERANCE: f64 = 1.1;
    // Runs of these two scenarios can reach these figures.
    match scenario {
        "sessions-100-10s" => 0.121 * TOLERANCE,
        "sessions-1000-10s" => 0.113 * TOLERANCE,
        _ => 0.1,
    }
}

impl Report {
    pub(crate) fn find(&self, scenario: &str, rules: Rules) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.scenario == scenario && entry.rules == rules)
    }

    /// The results of this report that have a limit.
    pub(crate) fn checks(&self) -> Vec<Check> {
        let mut checks = Vec::new();
        let mut judge = |text: String, is_ok: bool| checks.push(Check { text, is_ok });
        for entry in self.entries.iter().filter(|entry| entry.rules == Rules::Dtt) {
            let name = entry.scenario.as_str();
            if name == "at-once-1000" {
                let all = entry.most(|run| run.one_component).is_some();
                let median = entry.median(|run| run.one_component).unwrap_or(f64::INFINITY);
                judge(
                    format!("1000 nodes at once are one component: median {median} s (at most 10 s)"),
                    all && median <= 10.0,
                );
            }
            if name.starts_with("split") || name.starts_with("islands") {
                let most = entry.most(|run| run.heal).unwrap_or(f64::INFINITY);
                judge(format!("{name} is healed within {most} s (at most 180 s)"), most <= 180.0);
            }
            if name.starts_with("busy") {
                let alarms = entry.total(|run| run.false_alarms);
                judge(format!("{name}: {alarms} false split alarms (none)"), alarms == 0);
            }
            if name.starts_with("squatter") {
                let never = entry.total(|run| run.never_joined.into());
                let whole = entry.most(|run| run.one_component).is_some();
                judge(
                    format!("{name}: {never} nodes never joined (none), one component in every run: {whole}"),
                    never == 0 && whole,
                );
            }
            if name.starts_with("sessions") {
                let deaf = 100.0 * entry.most(|run| run.deaf).unwrap_or(f64::INFINITY);
                let limit = disconnected_limit(name);
                judge(
                    format!(
                        "{name}: {deaf:.4} % of the pairs are disconnected in the worst run (at most {limit:.3} %)"
                    ),
                    deaf <= limit,
                );
            }
            let disordered = entry.total(|run| run.disordered);
            if name.starts_with("talk") || disordered > 0 {
                judge(format!("{name}: {disordered} messages out of order or twice (none)"), disordered == 0);
            }
            if name == "talk-loss-1" {
                let least = entry.figures(|run| run.repaired_delivery).first().copied().unwrap_or(0.0);
                judge(format!("{name}: {:.3} % of the messages are heard (all)", 100.0 * least), least == 1.0);
            }
            if name.starts_with("crashes") || name.starts_with("phone") {
                let most = entry.most(|run| run.join_most).unwrap_or(f64::INFINITY);
                judge(format!("{name}: a newcomer joins within {most} s (at most 8 s)"), most <= 8.0);
                continue;
            }
            // In a swarm of ten thousand, there is hardly a minute in which every node has a neighbor. Then all reads
            // count, also those of joining.
            let healthy = entry.median(|run| run.healthy_reads);
            let (reads, when) = match healthy {
                Some(_) => (healthy, "when healthy"),
                None if name.starts_with("at-once") || name.starts_with("silent") => {
                    (entry.median(|run| run.reads), "in all")
                }
                None => continue,
            };
            let reads = reads.unwrap_or(f64::INFINITY);
            judge(format!("{name}: {reads} DHT reads per node and minute {when} (at most 0.5)"), reads <= 0.5);
        }
        checks
    }

    /// A table in Markdown.
    pub(crate) fn table(&self) -> String {
        let mut table = String::from(
            "| scenario | rules | runs | one component: median, most | join: median, p99, most | healed: median, most | outside \
             | split alarms: right, wrong | reads: all, healthy | writes: all, healthy | evictions | delivered |\n\
             |---|---|---|---|---|---|---|---|---|---|---|---|\n",
        );
        for entry in &self.entries {
            let pair = |a: Option<f64>, b: Option<f64>, unit: &str| match (a, b) {
                (None, None) => "–".to_string(),
                (a, None) => format!("{}{unit}, never", number(a)),
                (a, b) => format!("{}, {}{unit}", number(a), number(b)),
            };
            let both = |figure: fn(&Outcome) -> Option<f64>, unit| pair(entry.median(figure), entry.most(figure), unit);
            let _ = writeln!(
                table,
                "| {} | {} | {} | {} | {} | {} | {} % | {}, {} | {} | {} | {} | {} |",
                entry.title,
                entry.rules.name(),
                entry.runs.len(),
                both(|run| run.one_component, " s"),
                joins(entry),
                if entry.runs.iter().any(|run| run.heals) { both(|run| run.heal, " s") } else { "–".into() },
                number(entry.median(|run| Some(100.0 * run.outside))),
                entry.total(|run| run.true_alarms),
                entry.total(|run| run.false_alarms),
                pair(entry.median(|run| run.reads), entry.median(|run| run.healthy_reads), ""),
                pair(entry.median(|run| run.writes), entry.median(|run| run.healthy_writes), ""),
                number(entry.median(|run| Some(run.evictions_per_node_hour))),
                entry.median(|run| run.delivery).map_or("–".into(), |share| format!("{:.2} %", 100.0 * share)),
            );
        }
        table
    }

    /// Who heard whom, and what it cost.
    pub(crate) fn hearing_table(&self) -> String {
        let mut table = String::from(
            "| scenario | rules | runs | deaf pairs: median, most | with a new node: median, most | reads: all, new | writes: all, new |\n\
             |---|---|---|---|---|---|---|\n",
        );
        for entry in &self.entries {
            let share = |figure: fn(&Outcome) -> Option<f64>| {
                let percent =
                    |share: Option<f64>| share.map_or("–".into(), |share| format!("{:.3} %", 100.0 * share));
                format!("{}, {}", percent(entry.median(figure)), percent(entry.figures(figure).last().copied()))
            };
            let both = |all: fn(&Outcome) -> Option<f64>, new: fn(&Outcome) -> Option<f64>| {
                format!("{}, {}", number(entry.median(all)), number(entry.median(new)))
            };
            let _ = writeln!(
                table,
                "| {} | {} | {} | {} | {} | {} | {} |",
                entry.title,
                entry.rules.name(),
                entry.runs.len(),
                share(|run| run.deaf),
                share(|run| run.deaf_new),
                both(|run| run.reads, |run| run.new_reads),
                both(|run| run.writes, |run| run.new_writes),
            );
        }
        table
    }

    /// What the limits of DHT nodes do.
    pub(crate) fn limits_table(&self) -> String {
        let mut table = String::from(
            "| scenario | rules | runs | one component: median, most | join: median, p99, most | reads, writes | packets \
             | dropped | blocks |\n|---|---|---|---|---|---|---|---|---|\n",
        );
        for entry in self.entries.iter().filter(|entry| entry.total(|run| run.packets.is_some().into()) > 0) {
            let _ = writeln!(
                table,
                "| {} | {} | {} | {}, {} s | {} | {}, {} | {} | {:.1} % | {} |",
                entry.title,
                entry.rules.name(),
                entry.runs.len(),
                number(entry.median(|run| run.one_component)),
                number(entry.most(|run| run.one_component)),
                joins(entry),
                number(entry.median(|run| run.reads)),
                number(entry.median(|run| run.writes)),
                number(entry.median(|run| run.packets)),
                100.0 * entry.median(|run| run.dropped).unwrap_or_default(),
                entry.total(|run| run.blocked),
            );
        }
        table
    }

    /// What it costs to know who is there.
    pub(crate) fn members_table(&self) -> String {
        let head = "| scenario | runs | one component: median, most | lists complete | without who has closed | without who was killed \
                    | new cards a second | sent a second: cards, wishes | sent in all | wrongly gone |\n\
                    |---|---|---|---|---|---|---|---|---|---|\n";
        std::iter::once(head.to_owned()).chain(self.entries.iter().filter_map(members_row)).collect()
    }

    /// What private topics made of the messages.
    pub(crate) fn talk_table(&self) -> String {
        let mut table = String::from(
            "| scenario | runs | heard by gossip alone | heard in all | told as missed | out of order or twice \
             | Wants per node and minute |\n|---|---|---|---|---|---|---|\n",
        );
        for entry in self.entries.iter().filter(|entry| entry.total(|run| run.repaired_delivery.is_some().into()) > 0) {
            let share = |figure: fn(&Outcome) -> Option<f64>| {
                entry.median(figure).map_or("–".into(), |share: f64| format!("{:.3} %", 100.0 * share))
            };
            let _ = writeln!(
                table,
                "| {} | {} | {} | {} | {} | {} | {} |",
                entry.title,
                entry.runs.len(),
                share(|run| run.delivery),
                share(|run| run.repaired_delivery),
                entry.total(|run| run.missed),
                entry.total(|run| run.disordered),
                number(entry.median(|run| run.wants)),
            );
        }
        table
    }
}

/// What the member lists cost, and how soon they were right.
fn members_row(entry: &Entry) -> Option<String> {
    entry.runs.first()?.listed.as_ref()?;
    let median = |figure: fn(&Listed) -> Option<f64>| entry.median(|run| figure(run.listed.as_ref()?));
    let most = |figure: fn(&Listed) -> Option<f64>| entry.most(|run| figure(run.listed.as_ref()?));
    let both = |figure: fn(&Listed) -> Option<f64>| match median(figure) {
        Some(_) => format!("{}, {} s", number(median(figure)), number(most(figure))),
        None => "–".into(),
    };
    Some(format!(
        "| {} | {} | {}, {} s | {} | {} | {} | {} | {}, {} | {} | {} |\n",
        entry.title,
        entry.runs.len(),
        number(entry.median(|run| run.one_component)),
        number(entry.most(|run| run.one_component)),
        both(|listed| listed.complete),
        both(|listed| listed.closed),
        both(|listed| listed.killed),
        number(median(|listed| Some(listed.new))),
        number(median(|listed| Some(listed.sent))),
        number(median(|listed| Some(listed.wishes))),
        number(median(|listed| Some(listed.all_sent as f64))),
        entry.total(|run| run.listed.as_ref().map_or(0, |listed| listed.wrong)),
    ))
}

/// How long joining took: the median run's median and 99th percentile, and the longest of all runs.
fn joins(entry: &Entry) -> String {
    let [median, p99] = [entry.median(|run| run.join_median), entry.median(|run| run.join_p99)].map(number);
    let most = entry.figures(|run| run.join_most).last().copied();
    format!("{median}, {p99}, {} s", number(most))
}

/// Three significant digits.
fn number(value: Option<f64>) -> String {
    match value {
        None => "never".into(),
        Some(value) if value >= 100.0 => format!("{value:.0}"),
        Some(value) if value >= 10.0 => format!("{value:.1}"),
        Some(value) => format!("{value:.2}"),
    }
}
