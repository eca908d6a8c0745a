//! Runs simulations from the command line; `cargo xtask sim` calls it.
//!
//! Owns:       the standard streams and the exit code of the process.
//! Uses:       the `sim` library.
//! Never:      influences the result of a simulation run.
//! Invariants: a failure is printed with the command that repeats the run.
//! Source:     docs/internals/simulation.md.

use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use planted::Bug;
use sim::{Config, Shape, Stats, known_bugs, run};

/// The system's allocator takes a sixth of the time of a run.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const USAGE: &str = "\
usage: sim [--seeds N | --hours H | --seed S] [--from S] [--threads N] [--outside-only] [--trace]
           [--shape any|single|three|changing|pair|old-directory|damage|long|tight|stalls|elections|renewals|auto|volumes|reinstalled]
           [--plant BUG]
docs/internals/simulation.md lists the bugs. Only `.ci/planted` can run them.";

/// Without `--shape`, every nth run of `--hours` is a long one.
const LONG_RUN_EVERY: u64 = 32;
/// Likewise for clusters with tight limits.
const TIGHT_RUN_EVERY: u64 = 4;

struct Arguments {
    from: u64,
    seeds: u64,
    time_limit: Duration,
    threads: usize,
    shape: Option<Shape>,
    plant: Option<Bug>,
    outside_only: bool,
    trace: bool,
}

fn main() -> ExitCode {
    let Some(arguments) = parse(std::env::args().skip(1)) else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    let (began, started) = (Instant::now(), AtomicU64::new(0));
    let next_config = || {
        let number = started.fetch_add(1, Ordering::Relaxed);
        let is_long = arguments.time_limit < Duration::MAX && number % LONG_RUN_EVERY == 0;
        let mixed = match number % TIGHT_RUN_EVERY {
            _ if is_long => Shape::Long,
            1 if arguments.time_limit < Duration::MAX => Shape::Tight,
            _ => Shape::Any,
        };
        (number < arguments.seeds && began.elapsed() < arguments.time_limit).then(|| Config {
            plant: arguments.plant,
            outside_only: arguments.outside_only,
            verbose: arguments.trace,
            ..Config::new(arguments.from.wrapping_add(number), arguments.shape.unwrap_or(mixed))
        })
    };
    let (mut stats, mut simulated, mut seeds, mut failed) =
        (Stats::default(), Duration::ZERO, 0, 0);
    std::thread::scope(|scope| {
        let (sender, results) = mpsc::sync_channel(arguments.threads);
        for sender in std::iter::repeat_n(sender, arguments.threads) {
            let configs = std::iter::from_fn(next_config);
            scope.spawn(move || configs.for_each(|config| drop(sender.send(run(&config)))));
        }
        for result in results {
            seeds += 1_u64;
            let Ok(outcome) = result.inspect_err(|failure| println!("{failure}")) else {
                failed += 1_u64;
                continue;
            };
            if arguments.trace {
                println!("{}\ntrace {:016x}", outcome.lines.join("\n"), outcome.trace);
            }
            stats.merge(&outcome.stats);
            simulated += Duration::from_micros(outcome.simulated_us);
        }
    });
    let hours = simulated.as_secs_f64() / 3_600.0;
    let years_per_day = simulated.div_duration_f64(began.elapsed()) / 365.0;
    println!("{stats}{failed} of {seeds} seeds failed");
    println!("{hours:.2} hours simulated, {years_per_day:.2} years per day of this machine");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn parse(mut args: impl Iterator<Item = String>) -> Option<Arguments> {
    let mut parsed = Arguments {
        from: 0,
        seeds: 100,
        time_limit: Duration::MAX,
        threads: std::thread::available_parallelism().map_or(1, usize::from),
        shape: None,
        plant: None,
        outside_only: false,
        trace: false,
    };
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--seeds" => parsed.seeds = args.next()?.parse().ok()?,
            "--from" => parsed.from = args.next()?.parse().ok()?,
            "--seed" => (parsed.from, parsed.seeds) = (args.next()?.parse().ok()?, 1),
            "--hours" => {
                let hours: f64 = args.next()?.parse().ok()?;
                parsed.time_limit = Duration::try_from_secs_f64(hours * 3_600.0).ok()?;
                parsed.seeds = u64::MAX;
            }
            "--threads" => parsed.threads = args.next()?.parse().ok().filter(|count| *count > 0)?,
            "--shape" => {
                let name = args.next()?;
                parsed.shape = Some(Shape::ALL.iter().find(|(known, _)| *known == name)?.1);
            }
            "--plant" if planted::AVAILABLE => {
                let name = args.next()?;
                let mut bugs = known_bugs::ALL.iter().map(|known| known.0);
                parsed.plant = Some(bugs.find(|bug| known_bugs::name(*bug) == name)?);
            }
            "--outside-only" => parsed.outside_only = true,
            "--trace" => parsed.trace = true,
            _ => return None,
        }
    }
    Some(parsed)
}
