//! The deterministic simulation. Whole nodes run in one thread with virtual time. A seed draws the members, the workload and the
//! faults, and a checker holds what their programs saw against the guarantees.
//!
//! `dtt-lab-delivery SEED [--trace]` runs one seed, and `dtt-lab-delivery FIRST..END` many. `RUST_LOG` shows the engine's logging.

mod checker;
mod entropy;
mod machine;
mod program;
mod scenario;
mod service;
mod trace;
mod world;

use std::{
    fmt,
    ops::Range,
    process::{Command, ExitCode},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    thread,
};

use scenario::Scenario;
use tracing_subscriber::{EnvFilter, fmt::format::Writer};

/// Violations that are shown of one seed.
const SHOWN: usize = 5;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let seeds = arguments.first().map_or("", String::as_str);
    let range = seeds.split_once("..").and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?));
    let passed = match (seeds.parse(), range) {
        (Ok(seed), _) => run_one(seed, arguments.iter().any(|argument| argument == "--trace")),
        (_, Some(seeds)) => run_many(seeds),
        _ => {
            eprintln!("usage: dtt-lab-delivery SEED [--trace] | FIRST..END");
            return ExitCode::from(2);
        }
    };
    ExitCode::from(u8::from(!passed))
}

fn run_one(seed: u64, shows_trace: bool) -> bool {
    // Tokio would let the other tasks go on.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::exit(1);
    }));
    let timer: fn(&mut Writer<'_>) -> fmt::Result = |line| {
        let (at, member) = machine::RUNNING.get();
        write!(line, "{:8.3} member {member}", at.as_secs_f64())
    };
    tracing_subscriber::fmt().with_env_filter(EnvFilter::from_default_env()).with_timer(timer).with_ansi(false).init();
    entropy::seed(seed);
    // A new thread draws its hash seeds and its generator anew.
    let simulate = move || {
        let scenario = Scenario::draw(seed);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("a runtime without I/O needs nothing of the system");
        let trace = runtime.block_on(world::run(&scenario));
        std::mem::forget(runtime);
        (scenario, trace)
    };
    let (scenario, trace) = thread::spawn(simulate).join().expect("a panic ends the process");
    if shows_trace {
        trace.print(&scenario);
    }
    let violations = checker::check(&scenario, &trace);
    violations.iter().take(SHOWN).for_each(|violation| println!("{violation}"));
    let (members, messages) = (scenario.members.len(), trace.published.len());
    let digest = &blake3::hash(format!("{trace:?}").as_bytes()).to_hex()[..16];
    println!(
        "seed {seed}: {members} members, {messages} messages, {} requests, {} violations, trace {digest}",
        trace.calls.len(),
        violations.len()
    );
    violations.is_empty()
}

/// Each seed has a process of its own, since the engine and its dependencies have counters that last as long as a process.
fn run_many(seeds: Range<u64>) -> bool {
    let program = std::env::current_exe().expect("this program has a path");
    let (next, failed) = (AtomicU64::new(seeds.start), Mutex::new(Vec::new()));
    let work = || {
        while let Some(seed) = Some(next.fetch_add(1, Ordering::Relaxed)).filter(|seed| *seed < seeds.end) {
            let output = Command::new(&program).arg(seed.to_string()).output().expect("this program can be started");
            if !output.status.success() {
                let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
                println!("{text}repeat it: cargo run --package dtt-lab-delivery -- {seed} --trace\n");
                failed.lock().expect("no thread panics").push(seed);
            }
        }
    };
    thread::scope(|scope| {
        (0..thread::available_parallelism().map_or(1, usize::from)).for_each(|_| drop(scope.spawn(work)))
    });
    let failed = failed.into_inner().expect("no thread panics");
    println!("{} seeds, {} with violations {failed:?}", seeds.end - seeds.start, failed.len());
    failed.is_empty()
}
