//! The step that scans this member's files for corruption in the background. Corruption is thus
//! found early, while the peers still have the data for a repair.
//!
//! Never:      writes, or stops the member.
//! Source:     docs/decisions/0047-self-repair.md.

use std::time::{Duration, Instant};

use backend::EngineError;
use types::with_causes;
use wal::WalError;
use wal::snap::SnapStore;

use super::{FatalError, Next, Step};
use crate::host::Host;
use crate::message::{Message, ToLog, ToScrub};
use crate::steps::handles::ScrubHandles;

/// Limit for the bytes that are read without a pause.
const PART_BYTES_MAX: u64 = 1 << 20;
/// The bytes that the rate limit allows per second are read in at least this many parts, which
/// spreads the load evenly.
const PARTS_PER_SECOND: u64 = 10;

/// Reads the log, the database and the newest `.snap` file at a limited rate.
pub struct Scrub {
    shared: ScrubHandles,
    snaps: SnapStore,
    stage: Stage,
    /// When to read the next part of a file, or to begin the next scan. `None` if scrubbing is
    /// turned off, or while this step waits for `Log` to send a reader for the log.
    due: Option<Instant>,
}

enum Stage {
    Pause,
    Log(Box<wal::Scrubber>),
    Database(bolt::Scrubber),
    Snapshot,
}

#[derive(Debug, thiserror::Error)]
#[error(transparent)]
enum ScrubError {
    Wal(#[from] WalError),
    Database(#[from] EngineError),
}

impl Scrub {
    pub(super) fn new(shared: &ScrubHandles, snaps: SnapStore) -> Self {
        // Startup has just verified the files that it needs, so the first pass waits a full
        // interval.
        Self { shared: shared.clone(), snaps, stage: Stage::Pause, due: next_pass(shared) }
    }

    /// Checks the next part of the files, roughly `budget_bytes` in size. Returns the number of
    /// bytes checked, or `None` when the scan of all files is complete.
    fn advance(&mut self, budget_bytes: u64) -> Result<Option<u64>, ScrubError> {
        let ScrubHandles { options, state, .. } = &self.shared;
        let (bytes, next) = match &mut self.stage {
            Stage::Log(log) => (
                log.advance(options.disk.as_ref(), budget_bytes)?,
                Stage::Database(bolt::Scrubber::default()),
            ),
            Stage::Database(at) => (state.view().scrub(at, budget_bytes)?, Stage::Snapshot),
            // `run` handles `Pause` itself, so only `Snapshot` gets here. Loading the newest
            // `.snap` file verifies it. A member that has no such file has nothing to check.
            Stage::Snapshot | Stage::Pause => {
                self.snaps.names()?.last().map(|name| self.snaps.load(name)).transpose()?;
                return Ok(None);
            }
        };

        // `None` means that the current stage (the log or the database) is completely checked. The
        // scan continues with the next stage, so the caller gets `Some(0)`.
        if bytes.is_none() {
            self.stage = next;
        }
        Ok(bytes.or(Some(0)))
    }

    fn end_pass(&mut self, finding: Option<ScrubError>, host: &dyn Host) {
        self.stage = Stage::Pause;
        self.due = next_pass(&self.shared);
        self.shared.stats.scrub_passes.add(1);
        self.shared.stats.damaged.set(u64::from(finding.is_some()));

        let Some(finding) = finding else { return };
        tracing::error!(error = with_causes(&finding), "scrub found a corrupt or unreadable file");

        // The server can repair corruption by restarting and fetching the data from its peers, so
        // it is told about corruption. Any other read error is only logged, and shown in the
        // `damaged` metric.
        let is_damage = match finding {
            ScrubError::Wal(error) => error.is_damage(),
            ScrubError::Database(error) => error.is_damage(),
        };
        if is_damage {
            host.send(Message::Damaged);
        }
    }
}

impl Step for Scrub {
    type Message = ToScrub;

    fn receive(&mut self, log: ToScrub) {
        self.stage = Stage::Log(log);
        self.due = Some(self.shared.clock.now());
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError> {
        let now = self.shared.clock.now();
        // If the time has come, the condition also clears `due`. It stays `None` while this step
        // waits for `Log`.
        if self.due.take_if(|due| *due <= now).is_none() {
            return Ok(self.due.map_or(Next::Idle, Next::At));
        }

        // A scan begins with the log. Only the `Log` step knows which records are completely
        // written, so ask it for a reader, and wait for its response.
        if let Stage::Pause = self.stage {
            host.send(Message::Log(ToLog::Scrub));
            return Ok(Next::Idle);
        }

        let rate = self.shared.options.policies.scrub_bytes_per_second.max(1);
        match self.advance((rate / PARTS_PER_SECOND).clamp(1, PART_BYTES_MAX)) {
            Ok(Some(bytes)) => {
                self.shared.stats.scrubbed_bytes.add(bytes);
                // Wait for as long as these bytes take at the configured rate.
                self.due = Some(now + Duration::from_micros(bytes * 1_000_000 / rate));
            }
            // All files are checked, or an error has ended the scan before the remaining files.
            ended => self.end_pass(ended.err(), host),
        }
        Ok(self.due.map_or(Next::Idle, Next::At))
    }
}

fn next_pass(shared: &ScrubHandles) -> Option<Instant> {
    shared.clock.now().checked_add(shared.options.policies.scrub_interval?)
}
