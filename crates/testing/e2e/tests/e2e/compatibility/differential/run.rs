//! Makes the run for one seed: sends the same operations to all servers at the same time, and
//! compares the replies of our server with those of each Go server.

use std::fmt::{Display, Write as _};
use std::thread;

use super::accepted::Accepted;
use super::reply::{Difference, Reply};

/// A run ends after this number of reports, because later differences are often consequences of the
/// first one.
const REPORTS_MAX: usize = 12;

/// A connection to one of the compared servers.
pub(super) trait Side: Send {
    /// The type of the operations that this connection can execute.
    type Operation: Display + Sync;

    /// Executes an operation and waits for all its effects.
    fn run(&mut self, operation: &Self::Operation) -> Reply;
}

/// Creates the operations of a run.
pub(super) trait Generator {
    /// The type of the operations that this generator creates.
    type Operation;

    /// Returns the next operation of the run.
    fn next(&mut self) -> Self::Operation;

    /// Records the first server's reply to an operation, so that later operations can use revisions
    /// and indexes that exist.
    fn learn(&mut self, operation: &Self::Operation, reply: &Reply);
}

/// The parameters of a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    /// The compared API: `v2` or `v3`.
    pub(super) api: &'static str,
    pub(super) seed: u64,
    pub(super) operations: u32,
    /// Whether to print every reply of every server.
    pub(super) is_traced: bool,
}

/// Makes the run that `plan` describes. The last one of `sides` must be our server. Returns a
/// report for each operation and server with differences that are not permitted.
pub(super) fn run<S: Side, G: Generator<Operation = S::Operation>>(
    plan: Plan,
    sides: &mut [(&str, S)],
    generator: &mut G,
    accepted: &mut Accepted,
) -> Vec<String> {
    let mut reports = Vec::new();
    for number in 1..=plan.operations {
        let operation = generator.next();
        let replies = all(sides, &operation);
        if plan.is_traced {
            eprintln!("operation {number}: {operation}");
            for ((server, _), reply) in sides.iter().zip(&replies) {
                eprintln!("    {server}:\n{reply}");
            }
        }
        generator.learn(&operation, &replies[0]);
        let (ours, theirs) = replies.split_last().expect("at least one side");
        for ((server, _), go) in sides.iter().zip(theirs) {
            let text = operation.to_string();
            let mut differences = go.differences(ours);
            differences.retain(|difference| !accepted.allows(server, &text, difference));
            if !differences.is_empty() {
                reports.push(report(plan, number, server, &text, &differences, [go, ours]));
            }
        }
        if reports.len() >= REPORTS_MAX {
            break;
        }
    }
    reports
}

/// Sends an operation to all servers at the same time and returns their replies.
fn all<S: Side>(sides: &mut [(&str, S)], operation: &S::Operation) -> Vec<Reply> {
    thread::scope(|scope| {
        let asked: Vec<_> =
            sides.iter_mut().map(|(_, side)| scope.spawn(move || side.run(operation))).collect();
        asked.into_iter().map(|side| side.join().expect("the side answers")).collect()
    })
}

fn report(
    plan: Plan,
    number: u32,
    server: &str,
    operation: &str,
    differences: &[Difference],
    [go, ours]: [&Reply; 2],
) -> String {
    let Plan { api, seed, .. } = plan;
    let mut text = format!("seed {seed}, operation {number}, against {server}: {operation}\n");
    for Difference { field, go, ours } in differences {
        let _ = writeln!(text, "  {field}\n    Go:   {go}\n    ours: {ours}");
    }
    let _ = writeln!(text, "    Go's reply:\n{go}    our reply:\n{ours}");
    let _ = writeln!(
        text,
        "  replay: ETCH_DIFFERENTIAL_SEED={seed} ETCH_DIFFERENTIAL_OPERATIONS={number} \
         cargo test -p e2e --features e2e/real --test e2e -- differential::{api}_"
    );
    text
}
