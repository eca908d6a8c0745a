//! The steps of a member. Each step owns its state, receives [messages](crate::message), and does a
//! bounded piece of work each time it is run: on a thread in production, or under virtual time in
//! the simulation. A step may wait for the disk, but never blocks on another step.

mod apply;
mod archive;
mod asker;
mod bases;
mod compact;
mod duties;
mod fetch;
#[cfg(test)]
pub(crate) mod fixture;
mod flush;
mod handles;
mod log;
mod publish;
pub(crate) mod purge;
mod raft;
mod scrub;
pub(crate) mod snap_file;
mod snapshots;
#[cfg(test)]
mod tests;
mod v2_search;
mod watch_catch_up;

use std::sync::Arc;
use std::time::Instant;

use types::with_causes;

pub use self::apply::Apply;
pub use self::archive::Archive;
pub use self::bases::Bases;
pub use self::compact::Compact;
pub use self::duties::{Attributes, Duties};
pub use self::fetch::Fetch;
pub use self::flush::Flush;
pub use self::log::Log;
pub use self::publish::Publish;
pub use self::raft::Raft;
pub use self::scrub::Scrub;
pub use self::snapshots::Snapshots;
pub use self::v2_search::V2Search;
pub use self::watch_catch_up::CatchUp;
use crate::boot::Booted;
use crate::clock::Clock;
use crate::host::Host;
use crate::message::ToCompact;
use crate::options::Options;
use crate::options::tuning::Tuning;
use crate::receipt::Receipt;
use crate::shared::Shared;
use crate::shared::state::{Published, State};
use crate::waiters::Waiters;

/// One activity of a member, such as writing the log or applying entries. The caller runs a step
/// once at the start, whenever the step has received messages, and at the time that the last run
/// returned in [`Next`]. Running a step more often does no harm.
pub trait Step {
    /// What the step receives.
    type Message;

    /// Accepts a message.
    fn receive(&mut self, message: Self::Message);

    /// Does the next piece of work.
    ///
    /// # Errors
    /// The member must stop, and the step must not run again.
    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError>;

    /// Does the last work before the member stops.
    ///
    /// # Errors
    /// As [`Step::run`].
    fn finish(&mut self, _: &dyn Host) -> Result<(), FatalError> {
        Ok(())
    }
}

/// When a step wants to run again if no message arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// At once.
    Again,
    /// As soon as others have had a chance to take the lock that the step has just released.
    Yield,
    /// At this time of the member's clock.
    At(Instant),
    /// Only when a message arrives.
    Idle,
}

/// Why a member cannot continue: the failed operation, and the error with its causes.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct FatalError(pub String);

impl FatalError {
    fn during<E: std::error::Error>(operation: &'static str) -> impl Fn(E) -> Self {
        move |error| Self(format!("{operation}: {}", with_causes(&error)))
    }
}

/// All steps of one member.
#[expect(missing_docs, reason = "each field is described at its type")]
pub struct Steps {
    pub shared: Arc<Shared>,
    pub raft: Raft,
    pub log: Log,
    pub fetch: Fetch,
    pub apply: Apply,
    pub flush: Flush,
    pub snapshots: Snapshots,
    pub compact: Compact,
    pub duties: Duties,
    pub publish: Publish,
    pub catch_up: CatchUp,
    pub v2_search: V2Search,
    pub scrub: Scrub,
    /// `None` unless `--archive-url` is set.
    pub archive: Option<(Archive, Bases)>,
}

/// The settings with which a member runs.
pub struct Setup {
    /// The settings from flags.
    pub options: Options,
    /// The limits for batches and queues, most of which have no flag.
    pub tuning: Tuning,
    /// The settings for the background work that the member does for the v2 API while it leads.
    pub duties: ::duties::Settings,
    /// What the member publishes about itself.
    pub attributes: Attributes,
    /// The monotonic clock and the wall clock.
    pub clock: Arc<dyn Clock>,
}

impl Steps {
    /// Divides the opened files and the restored state among the steps.
    ///
    /// `connect` gets the shared state, and creates the [`Host`] through which the steps send their
    /// messages. The second value that `connect` returns is passed to the caller unchanged.
    pub fn new<T>(
        booted: Booted,
        Setup { options, tuning, duties, attributes, clock }: Setup,
        connect: impl FnOnce(&Arc<Shared>) -> (Arc<dyn Host>, T),
    ) -> (Self, T) {
        // Opening the log has synced it to disk, so all its entries are durable. The receipt is the
        // proof of that, without which `Flush` does not commit an entry to the database.
        let receipt = Receipt::new(&booted.wal, booted.driver.status().last_index);
        let Booted { metadata, wal, snaps, engine, machine, restored, mut driver, .. } = booted;
        for note in &restored.notes {
            tracing::info!(note, "restored");
        }

        let published = Published::new(machine, restored.ops, receipt);
        let state = State::new(metadata.node_id, published, engine.as_ref(), booted.origin);
        let (waiters, raft_end, apply_end) = Waiters::new(metadata.node_id, Arc::clone(&clock));
        let shared =
            Arc::new(Shared::new(metadata.node_id, state, waiters, options, tuning, clock));
        shared.stats.repairs.set(u64::from(booted.found.is_repairing()));

        let (host, connected) = connect(&shared);
        let all = shared.as_ref();
        let duties =
            Duties::new(&Arc::new(all.into()), Arc::clone(&host), &mut driver, duties, attributes);

        // The member may have stopped before a compaction had deleted all its rows.
        let mut compact = Compact::new(&all.into());
        if let Some(revision) = restored.resume_compaction {
            compact.receive(ToCompact::Resume(revision));
        }

        let Booted { settings, snapshot_index, .. } = booted;
        let adopted = booted.found.is_adopted();
        let archive = shared.options.archive.as_ref();
        let steps = Self {
            archive: archive.map(|options| {
                (Archive::new(&all.into(), options, &host), Bases::new(&all.into(), options, &host))
            }),
            raft: Raft::new(&all.into(), raft_end, driver, booted.log_mark, receipt),
            log: Log::new(&all.into(), wal, booted.clean_stop, snaps.clone(), receipt),
            fetch: Fetch::new(&all.into()),
            apply: Apply::new(&all.into(), apply_end, &host, settings, adopted, snapshot_index),
            flush: Flush::new(&all.into(), engine, snaps.clone()),
            scrub: Scrub::new(&all.into(), snaps.clone()),
            snapshots: Snapshots::new(&all.into(), snaps, snapshot_index),
            compact,
            duties,
            publish: Publish::new(&all.into()),
            catch_up: CatchUp::new(&all.into()),
            v2_search: V2Search::new(&all.into()),
            shared,
        };
        (steps, connected)
    }
}
