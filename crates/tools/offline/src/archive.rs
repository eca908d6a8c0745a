//! Opens an archive for a command, and says what it has if that is not what was asked for.

use std::path::Path;

use archive::{Error, History, HistoryId, Identities, Location, Plan, Reader, Span, Target};
use cli::{Clock, Flag, Flags, Kind, ProgressBar, Stop, note};
use datadir::BackupError;
use datadir::from_archive::{self, Compacted, Outcome};
use osdisk::OsDisk;

use crate::failed;

/// The flag that names the secret key.
pub const IDENTITY: Flag = Flag::new(
    &["identity"],
    Kind::Path,
    "file of age-keygen with the secret key of an encrypted archive",
);
/// The flag that chooses a history.
pub const HISTORY: Flag = Flag::new(
    &["history"],
    Kind::Text,
    "use only this history of the archive; `etcdutl archive list` names them",
);

/// Number of objects that are fetched at the same time. Each has up to some megabytes.
const AHEAD: usize = 8;
/// Limit for the spans that an error lists: the newest.
const SHOWN_SPANS_MAX: usize = 10;

/// An archive whose objects are listed.
pub struct Archive {
    /// Reads its objects.
    pub reader: Reader,
    /// Its histories, or the one that was chosen.
    pub histories: Vec<History>,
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
        }
        Ok(archive)
    }

    /// Lists the archive at a URL.
    ///
    /// # Errors
    /// The URL is wrong, the store fails, or it has no archive.
    pub fn list(url: &str, identities: Identities) -> Result<Self, Stop> {
        let location: Location =
            url.parse().map_err(|why| failed(format_args!("invalid URL of an archive: {why}")))?;
        let store = stores::open(&location).map_err(failed)?;
        let histories = History::all(store.as_ref()).map_err(|error| match location {
            Location::S3 { .. } => failed(error).with_hint(
                "AWS_ENDPOINT_URL and AWS_REGION name the server, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY the user",
            ),
            Location::Directory(_) => failed(error),
        })?;
        if histories.is_empty() {
            let hint = "name the --archive-url of the members; `etcdctl archive status` shows it";
            return Err(failed(format_args!("there is no archive at {location}")).with_hint(hint));
        }
        Ok(Self { reader: Reader { store, identities, ahead: AHEAD }, histories })
    }

    /// Returns all that can be restored, oldest first.
    #[must_use]
    pub fn spans(&self) -> Vec<Span> {
        self.histories.iter().flat_map(History::spans).collect()
    }

    /// Warns if the newest writes cannot be restored.
    pub fn warn_of_gap(&self) {
        if let Some(end) = self.histories.last().and_then(History::out_of_reach) {
            let revision = end.revision;
            note(&format!(
                "warning: the archive has writes up to revision {revision} that cannot be restored, for lack of an object or a base; `etcdutl archive verify` names it"
            ));
        }
    }

    /// Writes a state as a snapshot file, with a progress bar. Returns it, and its span.
    ///
    /// # Errors
    /// The archive does not have the state or is damaged, or the file cannot be written.
    pub fn restore(
        &self,
        target: Target,
        compacted: Compacted,
        path: &Path,
    ) -> Result<(Outcome, Span), Stop> {
        let plan =
            Plan::new(&self.reader, &self.histories, target).map_err(|it| self.explain(it))?;
        if matches!(target, Target::End | Target::EndSince(_)) {
            self.warn_of_gap();
        }
        if plan.wrong_stamps > 0 {
            let count = plan.wrong_stamps;
            note(&format!(
                "warning: {count} changes near that time come from a member whose clock was ahead; they count by when they were archived"
            ));
        }
        let mut bar = ProgressBar::new("restored");
        match from_archive::run(&OsDisk, (&plan, compacted), path, &mut |done, all| {
            bar.show(done, all)
        }) {
            Ok(outcome) => Ok((outcome, plan.span)),
            Err(BackupError::Archive(error)) => Err(self.explain(error)),
            Err(error) => Err(failed(error)),
        }
    }

    /// Adds the cure to an error.
    #[must_use]
    pub fn explain(&self, error: Error) -> Stop {
        let stop = failed(&error);
        match error {
            Error::NoIdentity | Error::WrongIdentity(_) => {
                stop.with_hint("--identity names the file with the secret key of an --archive-recipient")
            }
            Error::Empty => stop.with_hint("no base is complete yet; `etcdctl archive status` says why"),
            Error::NotCovered => stop.with_hints(self.describe()).with_hint("without a time or revision, `etcdutl archive restore` takes the newest state"),
            Error::Ambiguous => stop.with_hints(self.describe()).with_hint("choose one with --history"),
            Error::Damaged { .. } => stop.with_hint("`etcdutl archive verify` names all such objects; states before them, and from the next base on, can still be restored"),
            Error::Store(_) => stop.with_hint("retention may have deleted the object meanwhile; run the command again"),
        }
    }

    fn describe(&self) -> Vec<String> {
        let (clock, spans) = (Clock::local(), self.spans());
        let line = |Span { history, base, end }: &Span| {
            let (from, to) = (
                clock.show(base.unix_ms.cast_signed()),
                clock.show(end.until_ms.max(base.unix_ms).cast_signed()),
            );
            format!(
                "history {history} has {from} to {to}, revisions {} to {}",
                base.revision, end.revision
            )
        };
        spans[spans.len().saturating_sub(SHOWN_SPANS_MAX)..].iter().map(line).collect()
    }
}

fn read_identities(path: &Path) -> Result<Identities, Stop> {
    let bytes = std::fs::read(path).map_err(|error| datadir::reason_of(&error));
    bytes
        .and_then(|bytes| config::file::decode(&bytes).parse())
        .map_err(|why| failed(format_args!("read {}: {why}", path.display())))
}
