//! Decides whether a workload has passed, and describes what its clients saw.

use std::fmt;
use std::time::Duration;

use anyhow::{Result, bail, ensure};

use super::workload::{Action, Group, Task, Workload};

const SLACK: Duration = Duration::from_secs(1);
/// Beyond the memory limit, a lone prompt stream with at most `LIGHT_MAX_BYTES` gets this slack.
/// It is shorter than the longest pauses, so waiting for their end does not count as progress.
const OVERLOAD_SLACK: Duration = Duration::from_secs(3);
const LIGHT_MAX_BYTES: u64 = 500_000;

/// What happened on one server.
#[derive(Clone, Debug, Default)]
pub(super) struct Outcome {
    /// Excludes mapped files, which the kernel can reclaim.
    pub(super) peak_mib: u64,
    /// Why the run ended early.
    pub(super) aborted: Option<String>,
    /// In the order of [`Workload::tasks`].
    pub(super) tallies: Vec<Tally>,
}

/// What the streams of one task saw, in all clients of its group.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally {
    /// The longest time to create a stream's watchers.
    pub(super) setup: Duration,
    /// The longest time from a request to the end of its response, or from a put to its event.
    pub(super) wait: Duration,
    /// The number of correct responses or events.
    pub(super) received: u64,
    /// The number of responses that could not fit into the limit, and were refused correctly.
    pub(super) refused: u64,
    pub(super) failed_streams: u64,
    /// The most severe error.
    pub(super) error: Option<(Severity, String)>,
}

/// How serious an error is, attached to it with `anyhow::Context`. The default is `Failed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    /// The server reported overload.
    Rejected,
    Failed,
    /// The server returned a wrong result, which no overload excuses.
    Wrong,
}

/// Checks what must hold even beyond the memory limit.
pub(super) fn check_alone(workload: &Workload, etch: &Outcome) -> Result<()> {
    ensure!(etch.peak_mib <= workload.memory_mib, "over the memory limit");
    ensure!(etch.aborted.is_none(), "the run ended early");
    for (index, ((group, task), tally)) in workload.tasks().zip(&etch.tallies).enumerate() {
        let Some((severity, error)) = &tally.error else { continue };
        let progressed = *severity == Severity::Rejected && tally.received > 0;
        let is_excusable =
            *severity != Severity::Wrong && (progressed || !group.reads_promptly(task));
        ensure!(is_excusable && !workload.must_be_served, "task {index}: {error}");
    }
    Ok(())
}

/// Compares etch with Go, or with the best possible server if `go` is `None`.
pub(super) fn check_against(
    workload: &Workload,
    etch: &Outcome,
    go: Option<&Outcome>,
) -> Result<()> {
    let is_beyond = |go: &Outcome| go.peak_mib > workload.memory_mib || go.error().is_some();
    let is_overload = go.is_some_and(is_beyond) && !workload.must_be_served;
    let slack = if is_overload { OVERLOAD_SLACK } else { SLACK };
    for (index, ((group, task), ours)) in workload.tasks().zip(&etch.tallies).enumerate() {
        // A large delete is heavy even if its response is small.
        let is_light = group.clients * task.streams == 1
            && !matches!(task.action, Action::Delete { .. })
            && task.requests * workload.bytes(task.action) <= LIGHT_MAX_BYTES;
        if is_overload && !(is_light && group.reads_promptly(task)) {
            continue;
        }
        if let Some((_, error)) = &ours.error {
            bail!("task {index}: {error}");
        }
        let theirs = go.map(|go| go.tallies[index].clone()).unwrap_or_default();
        let forced = forced_wait(workload, group, task);
        for (wait, reference) in [(ours.setup, theirs.setup), (ours.wait, theirs.wait.max(forced))]
        {
            let limit = 2 * reference + slack;
            ensure!(wait <= limit, "task {index} waited {wait:.2?}, over {limit:.2?}");
        }
    }
    Ok(())
}

/// Returns a lower bound for the task's longest wait on any server.
fn forced_wait(workload: &Workload, group: &Group, task: &Task) -> Duration {
    let bytes = group.streams_per_connection(task) * workload.bytes(task.action);
    let transfer_ms = (bytes * 1000).checked_div(group.bytes_per_second).unwrap_or(0);
    let (start_ms, path_ms) = if let Action::Watch { key, .. } = task.action {
        let writer = workload.writer(key);
        (writer.start_ms, transfer_ms / writer.requests + group.round_trip_ms / 2)
    } else {
        (task.start_ms, transfer_ms + group.round_trip_ms)
    };
    Duration::from_millis(group.pause_ms.max(task.stall_ms).saturating_sub(start_ms).max(path_ms))
}

/// Describes a workload and each server's tallies, in indented lines that begin with a line break.
pub(super) fn describe(workload: &Workload, outcomes: &[(&str, Outcome)]) -> String {
    let Workload { memory_mib, cores, keys, value_bytes, compacts, .. } = workload;
    let mut lines = format!(
        "\n    {memory_mib} MiB, {cores} cores, {keys} keys of {value_bytes} B, compacts: {compacts}"
    );
    lines.extend(workload.filler.map(|filler| format!(", filled with {filler:?}")));
    let mut index = 0;
    for Group { clients, api, round_trip_ms, bytes_per_second, pause_ms, tasks } in &workload.groups
    {
        lines += &format!("\n    {clients} x {api:?}, round_trip_ms: {round_trip_ms}, ");
        lines += &format!("bytes_per_second: {bytes_per_second}, pause_ms: {pause_ms}");
        for task in tasks {
            lines += &format!("\n      {index}: {task:?}");
            for (server, outcome) in outcomes {
                lines += &format!("\n           {server}: {:.1?}", outcome.tallies[index]);
            }
            index += 1;
        }
    }
    lines
}

impl Outcome {
    fn error(&self) -> Option<&String> {
        self.aborted
            .as_ref()
            .or(self.tallies.iter().find_map(|tally| Some(&tally.error.as_ref()?.1)))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let wait = self.tallies.iter().map(|tally| tally.wait).max().unwrap_or_default();
        write!(formatter, "{} MiB, longest wait {wait:.1?}", self.peak_mib)?;
        let refused: u64 = self.tallies.iter().map(|tally| tally.refused).sum();
        if refused > 0 {
            write!(formatter, ", {refused} too large")?;
        }
        self.error().map_or(Ok(()), |error| write!(formatter, " ({error})"))
    }
}

impl fmt::Display for Severity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{self:?}")
    }
}

#[cfg(test)]
mod tests {
    use super::Severity::{Failed, Rejected, Wrong};
    use super::*;

    fn outcome(peak_mib: u64, wait_ms: u64, severity: Option<Severity>) -> Outcome {
        let (wait, error) =
            (Duration::from_millis(wait_ms), severity.map(|it| (it, String::new())));
        let tallies = vec![Tally { wait, error, received: 1, ..Tally::default() }];
        Outcome { peak_mib, aborted: None, tallies }
    }

    #[test]
    fn an_overloaded_server_may_be_slow_but_may_not_return_wrong_results() {
        let (within, beyond) = (outcome(256, 500, None), outcome(257, 500, None));
        for (pause_ms, etch, go, passes) in [
            (0, outcome(256, 1000, None), None, true),
            (0, outcome(256, 1001, None), None, false),
            (100, outcome(256, 1200, None), None, true),
            (0, outcome(256, 2000, None), Some(&within), true),
            (0, outcome(256, 2001, None), Some(&within), false),
            (0, outcome(256, 0, Some(Rejected)), Some(&within), false),
            (0, outcome(256, 4000, None), Some(&beyond), true),
            (0, outcome(256, 4001, None), Some(&beyond), false),
            (100, outcome(256, 9000, Some(Rejected)), Some(&beyond), true),
            (0, outcome(257, 0, None), Some(&beyond), false),
            (0, outcome(256, 0, Some(Failed)), Some(&beyond), false),
            (100, outcome(256, 0, Some(Failed)), Some(&beyond), true),
            (100, outcome(256, 0, Some(Wrong)), Some(&beyond), false),
        ] {
            let groups = vec![Group { pause_ms, ..Group::new(1, &[Action::Lease.once()]) }];
            let workload = Workload { must_be_served: false, ..Workload::new(0, 0, groups) };
            let verdict = check_alone(&workload, &etch).and(check_against(&workload, &etch, go));
            assert_eq!(verdict.is_ok(), passes, "{pause_ms} {etch:?} {go:?}");
        }
    }
}
