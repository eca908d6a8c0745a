//! Opens an archive for a command, and describes its contents if the requested state is missing.

use std::path::Path;
use std::time::Duration;

use archive::{
    Error, History, HistoryId, Identities, Location, Plan, Reader, RestorableRange, Target,
};
use cli::{Clock, Flag, Flags, Kind, ProgressBar, Stop, note};
use datadir::BackupError;
use datadir::from_archive::{self, Compacted, Event, Options, Outcome};
use osdisk::OsDisk;

use crate::failed;

/// The flag that names the secret key.
pub const IDENTITY: Flag = Flag::new(
    &["identity"],
    Kind::Path,
    "secret key file from age-keygen, for an encrypted archive",
);
/// The flag that chooses a history.
pub const HISTORY: Flag = Flag::new(
    &["history"],
    Kind::Text,
    "use only this history of the archive; `etcdutl archive list` lists them",
);

/// Number of concurrent fetches of small objects. At 30 ms each, a day's 86,400 objects take 27 s.
const AHEAD: usize = 96;
/// How long a command keeps retrying during a store outage.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
/// Maximum number of spans that an error lists. It shows the newest ones.
const SHOWN_SPANS_MAX: usize = 10;

/// An archive whose objects are listed.
pub struct Archive {
    /// Reads its objects.
    pub reader: Reader,
    /// Its histories, or the one that was chosen.
    pub histories: Vec<History>,
    /// The highest revision in any history.
    revision_seen: u64,
}

impl Archive {
    /// Lists the archive at a URL. `flags` must have [`IDENTITY`] and [`HISTORY`].
    ///
    /// # Errors
    /// The URL or a flag is wrong, the store fails, or it has no archive.
    pub fn open(url: &str, flags: &Flags) -> Result<Self, Stop> {
        let identities = flags.text("identity").map(|path| read_identities(Path::new(path)));
        let (identities, wanted) =
            (identities.transpose()?.unwrap_or_default(), flags.string("history"));
        let mut archive = Self::list(url, identities)?;
        if !wanted.is_empty() {
            let spans = archive.describe();
            archive.histories.retain(|history| Some(history.id) == HistoryId::parse(&wanted));
            if archive.histories.is_empty() {
                return Err(
                    failed(format_args!("the archive has no history {wanted:?}")).with_hints(spans)
                );
            }
        } else if let Some(time) =
            archive::settling_time(&archive.histories, Clock::local().now_ms().cast_unsigned())
        {
            note(&format!(
                "the newest history may be a drill; waiting {time:.0?} to see whether its original is still running"
            ));
            std::thread::sleep(time);
            return Self::list(url, archive.reader.identities);
        }
        Ok(archive)
    }

    /// Lists the archive at a URL.
    ///
    /// # Errors
    /// The URL is wrong, the store fails, or it has no archive.
    pub fn list(url: &str, identities: Identities) -> Result<Self, Stop> {
        let location: Location =
            url.parse().map_err(|why| failed(format_args!("invalid archive URL: {why}")))?;
        let store = stores::open(&location, RETRY_TIMEOUT).map_err(failed)?;
        let histories = History::all(store.as_ref()).map_err(|error| match location {
            Location::S3 { .. } => failed(error).with_hint(
                "set the server with AWS_ENDPOINT_URL and AWS_REGION, and the credentials with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            ),
            Location::Directory(_) => failed(error),
        })?;
        if histories.is_empty() {
            let hint = "use the members' --archive-url; `etcdctl archive status` shows it";
            return Err(failed(format_args!("there is no archive at {location}")).with_hint(hint));
        }
        let revision_seen = histories.iter().map(|it| it.end.revision).max().unwrap_or(0);
        Ok(Self { reader: Reader { store, identities, ahead: AHEAD }, histories, revision_seen })
    }

    /// Returns all that can be restored, oldest first.
    #[must_use]
    pub fn spans(&self) -> Vec<(&History, RestorableRange)> {
        self.histories
            .iter()
            .flat_map(|it| it.spans().into_iter().map(move |span| (it, span)))
            .collect()
    }

    /// Describes the newest writes that cannot be restored, in a line for each history.
    #[must_use]
    pub fn losses(&self) -> Vec<String> {
        let describe = |history: &History| {
            let (id, revision) = (history.id, history.out_of_reach()?.revision);
            Some(format!(
                "the archive has writes up to revision {revision} that cannot be restored, because history {id} lacks an object or a base"
            ))
        };
        archive::broken(&self.histories).into_iter().filter_map(describe).collect()
    }

    /// Plans how to restore a state, and warns of anything that makes it doubtful.
    ///
    /// # Errors
    /// The archive does not have the state, or has several candidates. For the newest state, it
    /// is also an error if the archive has [lost](Self::losses) later writes.
    pub fn plan(&self, target: Target) -> Result<Plan<'_>, Stop> {
        let plan = self.plan_despite_losses(target)?;
        let losses = if target == Target::End { self.losses() } else { Vec::new() };
        if losses.is_empty() {
            return Ok(plan);
        }

        let RestorableRange { history, end, .. } = plan.span;
        Err(failed(losses.join("; "))
            .with_hint("`etcdutl archive verify` names what is missing; if the cluster still runs, `etcdctl archive base` repairs the archive")
            .with_hint(&format!(
                "`etcdutl archive restore` gives what remains, up to revision {}, with these flags: --history {history} --to-index {}",
                end.revision, end.index.0
            )))
    }

    /// Like [`Self::plan`], but the newest state is the newest one that can still be restored.
    /// The caller must report the [losses](Self::losses).
    ///
    /// # Errors
    /// The archive does not have the state, or has several candidates.
    pub fn plan_despite_losses(&self, target: Target) -> Result<Plan<'_>, Stop> {
        let plan =
            Plan::new(&self.reader, &self.histories, target).map_err(|it| self.explain(it))?;
        if self.histories.len() > 1 {
            note(&format!(
                "using history {} ({})",
                plan.span.history,
                plan.history().labels.describe()
            ));
        }
        if let count @ 1.. = plan.wrong_times {
            note(&format!(
                "warning: {count} timestamps in the archive contradict others; check the result, and the members' clocks"
            ));
        }
        Ok(plan)
    }

    /// Writes a state as a snapshot file, with a progress bar.
    ///
    /// # Errors
    /// Every path to the state has a corrupt object, the store fails, or the file cannot be
    /// written.
    pub fn restore(
        &self,
        plan: &mut Plan<'_>,
        compacted: Compacted,
        path: &Path,
    ) -> Result<Outcome, Stop> {
        let mut bar = ProgressBar::new("restored");
        let options = Options { compacted, revision_seen: self.revision_seen };
        let restored = from_archive::run(&OsDisk, plan, options, path, &mut |event| match event {
            Event::Progress(done, all) => bar.show(done, all),
            Event::Avoiding(error) => note(&format!("warning: {error}; starting over without it")),
        });
        restored.map_err(|error| match error {
            BackupError::Archive(error) => self.explain(error),
            error => failed(error),
        })
    }

    /// Adds the remedy to an error.
    #[must_use]
    pub fn explain(&self, error: Error) -> Stop {
        let stop = failed(&error);
        match error {
            Error::NoIdentity | Error::WrongIdentity(_) => {
                stop.with_hint("use --identity to pass the secret key file of an --archive-recipient")
            }
            Error::Empty => stop.with_hint("no base is complete yet; `etcdctl archive status` says why"),
            Error::NotCovered => stop.with_hints(self.describe()).with_hint("without a time or revision, `etcdutl archive restore` takes the newest state"),
            Error::Ambiguous => stop.with_hints(self.describe()).with_hint("choose one with --history; `etcdutl archive choose` records the choice"),
            Error::UnclearTime(..) => stop.with_hint("choose a revision instead; `etcdctl history --from` shows the changes in their true order. `etcdutl archive restore` takes --to-revision, or an entry with --to-index"),
            Error::Corrupt { .. } => stop.with_hint("`etcdutl archive verify` lists all such objects; states before them, and from the next base on, can still be restored"),
            Error::Store(_) => stop.with_hint("check the store; if retention deleted the object in the meantime, run the command again"),
        }
    }

    /// Describes where a history came from, and whether it is rejected.
    #[must_use]
    pub fn origin(&self, history: &History) -> String {
        let is_rejected = archive::is_rejected(history, &self.histories);
        history.labels.describe() + if is_rejected { "; rejected" } else { "" }
    }

    /// Returns a line for each of the newest spans.
    #[must_use]
    pub fn describe(&self) -> Vec<String> {
        let (clock, spans) = (Clock::local(), self.spans());
        let line =
            |(origin, RestorableRange { history, base, end }): &(&History, RestorableRange)| {
                let (from, to) = (
                    clock.show(base.unix_ms.cast_signed()),
                    clock.show(end.until_ms.max(base.unix_ms).cast_signed()),
                );
                format!(
                    "history {history} has {from} to {to}, revisions {} to {}; {}",
                    base.revision,
                    end.revision,
                    self.origin(origin)
                )
            };
        spans[spans.len().saturating_sub(SHOWN_SPANS_MAX)..].iter().map(line).collect()
    }
}

fn read_identities(path: &Path) -> Result<Identities, Stop> {
    let bytes = std::fs::read(path).map_err(|error| datadir::reason_of(&error));
    // A key with an invalid byte fails its checksum.
    bytes
        .and_then(|bytes| textfile::decode_commented(&bytes).map_err(|it| it.to_string())?.parse())
        .map_err(|why| failed(format_args!("read {}: {why}", path.display())))
}
