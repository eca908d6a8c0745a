//! Reads past states and changes from the cluster, a snapshot file or an archive.
//!
//! Source:     docs/guides/backup.md.

use std::path::Path;
use std::sync::Arc;

use archive::{Plan, Target};
use cli::{Call, Clock, Flag, Kind, Stop, note};
use datadir::Saved;
use datadir::from_archive::Compacted;
use etch_client::etcdserverpb::{RangeRequest, ResponseHeader};
use etch_client::history::{ChangesRequest, ChangesResponse, MomentRequest, MomentResponse};
use etch_client::mvccpb::KeyValue;
use etch_client::{Client, Error, RangeResponse};
use futures_util::TryStreamExt as _;
use offline::archive::Archive;
use offline::{CompleteFile, Scratch};
use prost::Message as _;

use super::session::{BAD_ARGUMENTS, FAILED, Session, failed};

/// The flag that names a source other than the cluster.
pub(crate) const FROM: Flag = Flag::new(
    &["from"],
    Kind::Path,
    "read from this archive (file:///DIR, s3://BUCKET/PREFIX) or snapshot file",
);

/// Number of keys that are read from a file at a time. Each may be several megabytes.
const FILE_PAGE_KEYS: i64 = 64;
/// How far the members' clocks may be ahead of the local clock, in milliseconds.
const FUTURE_MAX_MS: i64 = 60_000;
const FROM_HINT: &str = "use --from with an archive or a snapshot file that reaches further back";

/// A source of past states and changes.
pub(crate) enum Source {
    Cluster(Client),
    File(Box<Saved>),
}

/// The keys of a range at one revision, in pages.
pub(crate) enum Keys<'a> {
    Cluster(futures_util::stream::BoxStream<'static, Result<RangeResponse, Error>>),
    /// Holds the request for the next page.
    File(&'a Saved, Option<RangeRequest>),
}

/// Parses the time in a flag into milliseconds since the Unix epoch; `None` if it is not given.
pub(crate) fn time(call: &Call, name: &str, clock: &Clock) -> Result<Option<i64>, Stop> {
    let parsed = call.flags.is_given(name).then(|| clock.parse(&call.flags.string(name)));
    let invalid = |why: String| Stop::error(BAD_ARGUMENTS, format!("--{name}: {why}"));
    match parsed.transpose().map_err(invalid)? {
        Some(unix_ms) if unix_ms > clock.now_ms() + FUTURE_MAX_MS => {
            Err(invalid(format!("{} is in the future", clock.show(unix_ms))))
        }
        parsed => Ok(parsed),
    }
}

/// Whether `--from` names an archive.
pub(crate) fn is_archive(call: &Call) -> bool {
    gourl::Url::split(&call.flags.string("from")).scheme().is_some()
}

/// Lists the archive that `--from` names, if it names one.
pub(crate) async fn archive(call: &Call) -> Result<Option<Arc<Archive>>, Stop> {
    let flags = call.flags.clone();
    if !is_archive(call) {
        return Ok(None);
    }
    blocking(move || Archive::open(&flags.string("from"), &flags).map(|it| Some(it.into()))).await
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Stop> + Send + 'static,
) -> Result<T, Stop> {
    tokio::task::spawn_blocking(work).await.map_err(|error| Stop::error(FAILED, error))?
}

impl Source {
    /// Returns the cluster, or opens the snapshot file that `--from` names.
    pub(crate) fn open(session: &Session) -> Result<Self, Stop> {
        if !session.call.flags.is_given("from") {
            return Ok(Self::Cluster(session.client.clone()));
        }
        let hint = "--from takes a snapshot file, file:///DIR or s3://BUCKET/PREFIX";
        let path = Path::new(session.call.flags.text("from").unwrap_or_default());
        let file = CompleteFile::new(path)?;
        Self::of_file(file.path()).map_err(|stop| stop.with_hint(hint))
    }

    /// Returns the source and revision of the requested state. Revision 0 means the cluster's
    /// current state.
    pub(crate) async fn at(
        session: &Session,
        target: Target,
        clock: &Clock,
    ) -> Result<(Self, i64), Stop> {
        let source = match archive(&session.call).await? {
            Some(archive) => {
                Self::restore(archive, move |it| it.plan(target), Compacted::Removed).await?
            }
            None => Self::open(session)?,
        };
        let revision = match (target, &source) {
            (Target::Revision(revision), _) => revision.cast_signed(),
            (Target::Time(unix_ms), _) if !is_archive(&session.call) => {
                source.revision_at(unix_ms.cast_signed(), clock).await?
            }
            (Target::Time(unix_ms), Self::File(saved)) => {
                note(&format!(
                    "at {}: revision {}",
                    clock.show(unix_ms.cast_signed()),
                    saved.revision()
                ));
                saved.revision().0
            }
            (_, Self::File(saved)) => saved.revision().0,
            (_, Self::Cluster(_)) => 0,
        };
        Ok((source, revision))
    }

    /// Restores an archive into a temporary file.
    pub(crate) async fn restore(
        archive: Arc<Archive>,
        plan: impl FnOnce(&Archive) -> Result<Plan<'_>, Stop> + Send + 'static,
        compacted: Compacted,
    ) -> Result<Self, Stop> {
        let scratch = Scratch::new()?;
        let path = scratch.path("restored.db");
        blocking(move || {
            archive
                .restore(&mut plan(&archive)?, compacted, &path)
                .and_then(|_| Self::of_file(&path))
        })
        .await
    }

    fn of_file(path: &Path) -> Result<Self, Stop> {
        Ok(Self::File(Box::new(Saved::open(path).map_err(|error| Stop::error(FAILED, error))?)))
    }

    /// Lists changes, newest first.
    pub(crate) async fn changes(&self, request: ChangesRequest) -> Result<ChangesResponse, Stop> {
        match self {
            Self::Cluster(client) => {
                client.changes(request).await.map_err(failed)?.ok_or_else(not_etch)
            }
            Self::File(saved) => {
                saved.changes(&request).map_err(|error| Stop::error(FAILED, error))
            }
        }
    }

    /// Finds what was current at a time, and warns if the clocks of the members disagree there.
    pub(crate) async fn moment(&self, unix_ms: i64, v2: bool) -> Result<MomentResponse, Stop> {
        let found = match self {
            Self::Cluster(client) => client
                .moment(MomentRequest { unix_ms, v2 })
                .await
                .map_err(failed)?
                .ok_or_else(not_etch)?,
            Self::File(saved) => {
                saved.moment(unix_ms.cast_unsigned()).map_err(|error| Stop::error(FAILED, error))?
            }
        };
        if found.disordered > 0 {
            let count = found.disordered;
            note(&format!(
                "warning: the times of {count} changes contradict their order; check the members' clocks"
            ));
        }
        Ok(found)
    }

    /// Returns the revision that was current at a time, and prints it.
    async fn revision_at(&self, unix_ms: i64, clock: &Clock) -> Result<i64, Stop> {
        let (found, time) = (self.moment(unix_ms, false).await?, clock.show(unix_ms));
        if found.revision == 0 {
            let why = match found.oldest_unix_ms {
                0 => {
                    "no revision has a timestamp; Go's etcd and --record-authors=false record none"
                        .to_owned()
                }
                oldest => format!("the oldest known time is {}", clock.show(oldest)),
            };
            let stop =
                Stop::error(FAILED, format!("the revision at {time} is not known")).with_hint(&why);
            return Err(stop.with_hint(
                "an archive reaches further back: use --from or `etcdutl archive restore`",
            ));
        }

        // The revisions after the one that was found have no timestamp, and may be older too.
        if found.unknown > 0 {
            let (first, last) = (found.revision, found.revision + found.unknown);
            let text =
                format!("the revision at {time} is not known: it is one of {first} to {last}");
            return Err(Stop::error(FAILED, text).with_hint(
                "Go's etcd and --record-authors=false record no times; name a revision instead",
            ));
        }

        let written =
            (found.unix_ms > 0).then(|| format!(", written at {}", clock.show(found.unix_ms)));
        note(&format!("at {time}: revision {}{}", found.revision, written.unwrap_or_default()));
        Ok(found.revision)
    }

    /// Reads a range in one response.
    pub(crate) async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Stop> {
        match self {
            Self::Cluster(client) => client.range(request).await.map_err(unread),
            Self::File(saved) => read_file(saved, &request),
        }
    }

    /// Reads a range in pages.
    pub(crate) fn keys(&self, range: RangeRequest) -> Keys<'_> {
        match self {
            Self::Cluster(client) => Keys::Cluster(client.pages(range)),
            Self::File(saved) => {
                Keys::File(saved, Some(RangeRequest { limit: FILE_PAGE_KEYS, ..range }))
            }
        }
    }
}

impl Keys<'_> {
    /// Returns the next page; `None` after the last one.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<KeyValue>>, Stop> {
        let (saved, next) = match self {
            Self::Cluster(pages) => {
                return Ok(pages.try_next().await.map_err(unread)?.map(|page| page.kvs));
            }
            Self::File(saved, next) => (saved, next),
        };
        let Some(request) = next.take() else { return Ok(None) };
        let RangeResponse { kvs: pairs, more: has_more, .. } = read_file(saved, &request)?;
        let last = pairs.last().filter(|_| has_more);
        *next =
            last.map(|last| RangeRequest { key: [&last.key[..], &[0]].concat().into(), ..request });
        Ok(Some(pairs))
    }
}

/// Reads a range from a file, as a member would.
pub(crate) fn read_file(saved: &Saved, request: &RangeRequest) -> Result<RangeResponse, Stop> {
    let reply = saved.range(request).map_err(|error| {
        Stop::error(FAILED, error)
            .with_hint(&format!("the file ends with revision {}", saved.revision()))
    })?;
    let kvs = reply.kvs.iter().map(|pair| KeyValue::decode(&pair[..])).collect::<Result<_, _>>();
    Ok(RangeResponse {
        header: Some(ResponseHeader { revision: reply.revision.0, ..ResponseHeader::default() }),
        kvs: kvs.map_err(|error| Stop::error(FAILED, format!("the file is corrupt: {error}")))?,
        more: reply.more,
        count: reply.count,
    })
}

/// Whether a read has failed because its revision is gone.
pub(crate) fn is_compacted(stop: &Stop) -> bool {
    stop.causes().any(Error::is_compacted)
}

fn unread(error: Error) -> Stop {
    let hint = error.is_compacted().then(|| FROM_HINT.to_owned());
    failed(error).with_hints(hint)
}

fn not_etch() -> Stop {
    Stop::error(FAILED, "no endpoint records the times and authors of changes")
        .with_hint("only etch does; select such a member with --endpoints, or use revisions")
}
