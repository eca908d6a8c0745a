//! Writes the data of a new cluster, from the archive, a snapshot file or a surviving member. All
//! of it blocks.

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use archive::{History, Label, Location, Reader, Target};
use config::Config;
use config::automatic::ArchiveRestore;
use config::url::texts;
use datadir::BackupError;
use datadir::from_archive::{self, Compacted, Event};
use datadir::recover::{Found, Recovery};
use datadir::restore::{self, InitialMembers, RAISE_DEFAULT};
use disk::Disk;
use joining::{Identity, Plan, RestorePoint, Source};
use osdisk::OsDisk;
use types::{LogIndex, NodeId};

use crate::secrets::Secrets;

pub(super) type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// How many small objects are fetched at the same time.
const AHEAD: usize = 32;
/// How many of the newest histories an error lists.
const SHOWN_HISTORIES_MAX: usize = 10;
/// How long a request is retried during a store outage.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);

/// Chooses the data that a cluster starts from when all its members are empty.
pub(super) fn choose_source(config: &Config) -> Result<Source> {
    let settings = &config.automatic;
    let ignores_archive = config.archive.is_none() || settings.restore == ArchiveRestore::Never;

    if let Some(path) = &settings.restore_snapshot {
        // Even an archive that is ignored tells which revisions clients have seen.
        let histories = match list(config) {
            Ok(histories) => histories,
            Err(_) if ignores_archive => Vec::new(),
            Err(error) => return Err(error),
        };
        let snapshot = Some(checksum(path)?);
        let (_, origin) = restore::examine(&OsDisk, path).map_err(unusable)?;
        let point = restore_point(config, &histories, origin.label())?;
        return Ok(Source::Archive(RestorePoint { snapshot, ..point }));
    }

    // If no flag names a state, `--archive-restore` decides whether the newest one is restored.
    if settings.restore_flag().is_none() {
        if ignores_archive {
            return Ok(Source::Nothing);
        }
        let archived = archive::histories(&*reader(config)?.store).map_err(unreadable)?;
        if archived.is_empty() {
            return Ok(Source::Nothing);
        }
        if settings.restore == ArchiveRestore::Wait {
            let message = "all members are empty, but the archive has a history. Attach the old \
                volumes again, or restart with --archive-restore=auto to restore it, or with \
                --archive-restore=never to start empty";
            return Err(message.into());
        }
    }

    // A drill (a trial restore beside the running cluster) writes its own history to the archive.
    // If the running cluster is idle, the drill's history looks like its successor. So wait for the
    // running cluster's next upload, which tells the two cases apart.
    let mut histories = list(config)?;
    if settings.restore_history.is_none()
        && let Some(time) = archive::settling_time(&histories, now_ms())
    {
        tracing::info!(
            ?time,
            "the newest history may be a drill; waiting to see whether its original is still running"
        );
        std::thread::sleep(time);
        histories = list(config)?;
    }

    let point = archived_state(config, &histories);
    Ok(Source::Archive(point.map_err(|error| format!("cannot restore the archive: {error}"))?))
}

/// Finds the state in the archive that the flags ask for.
fn archived_state(config: &Config, all: &[History]) -> Result<RestorePoint> {
    let settings = &config.automatic;
    let newest = describe_newest(all);
    let histories = match settings.restore_history {
        Some(id) => {
            let named = all.iter().find(|history| history.id == id);
            std::slice::from_ref(named.ok_or(format!("it has no history {id}, but [{newest}]"))?)
        }
        None => all,
    };

    let reader = reader(config)?;
    let target = settings.restore_unix_ms.map_or(Target::End, Target::Time);
    let plan = archive::Plan::new(&reader, histories, target)
        .map_err(|error| advise_on_plan(&error, target, &newest))?;

    // A restore of the newest state must not silently fall back to an older one.
    if target == Target::End
        && let Some(History { id, .. }) = archive::broken(histories).first()
    {
        let remedy =
            "choose an earlier state with --archive-restore-time or --archive-restore-history";
        return Err(format!(
            "history {id} lacks an object, so its newest writes would be lost; {remedy}"
        )
        .into());
    }
    if plan.wrong_times > 0 {
        tracing::warn!("a member's clock was wrong near --archive-restore-time; check the result");
    }

    // A wrong key must be detected before the plan is final.
    plan.head()?;

    let history = plan.span.history;
    let point = restore_point(config, all, Label::Restored(history.cluster, plan.last))?;
    Ok(RestorePoint { history: history.to_string(), index: plan.last, ..point })
}

/// Lists the newest histories, for an error message.
fn describe_newest(histories: &[History]) -> String {
    let describe = |history: &History| {
        format!("{} (revision {}, {})", history.id, history.end.revision, history.labels.describe())
    };
    let newest = histories.iter().rev().take(SHOWN_HISTORIES_MAX);
    Vec::from_iter(newest.map(describe)).join(", ")
}

/// Tells the operator what to do if no restore of `target` can be planned.
fn advise_on_plan(error: &archive::Error, target: Target, newest: &str) -> String {
    match error {
        archive::Error::Ambiguous => format!(
            "several histories are candidates; set --archive-restore-history to one of {newest}"
        ),
        archive::Error::UnclearTime(..) => format!(
            "{error}. Write a file with `etcdutl archive restore --to-revision`, and use \
             --restore-snapshot instead"
        ),
        _ if target == Target::End => {
            format!("{error}. To start empty, set only --archive-restore=never")
        }
        _ => format!(
            "{error}. Choose another --archive-restore-time; `etcdutl archive list` shows the ranges"
        ),
    }
}

/// Returns what all restores have in common. Fails if a flag asks for a state from which an
/// archived cluster has already started, because the flag was then probably left set.
fn restore_point(config: &Config, histories: &[History], origin: Label) -> Result<RestorePoint> {
    // A drill is a trial restore at other addresses, beside the running cluster. It does not count
    // as an earlier restore.
    let client_urls = texts(&config.flags.advertise_client_urls);
    let peer_urls = texts(&config.flags.initial_advertise_peer_urls);
    let is_own = |address| peer_urls.iter().any(|url| Label::address(url, &client_urls) == address);
    let is_drill = |history: &History| {
        archive::is_rejected(history, histories)
            || (archive::began_beside_another(history, histories)
                && !history.labels.addresses().any(is_own))
    };
    let is_earlier_restore = |history: &&History| {
        history.has_base() && history.labels.0.contains(&origin) && !is_drill(history)
    };

    if let Some(flag) = config.automatic.restore_flag()
        && let Some(History { id, .. }) = histories.iter().rfind(is_earlier_restore)
    {
        let message = format!(
            "the state that {flag} names was restored before, and history {id} has newer data"
        );
        if config.automatic.restore != ArchiveRestore::Never {
            let remedy = "To restore the newest state, remove that flag and set --archive-restore=auto; \
                if that history is a drill, or to go back again, add --archive-restore=never";
            return Err(format!("{message}. {remedy}").into());
        }
        tracing::warn!("{message}; going back again because of --archive-restore=never");
    }

    Ok(RestorePoint {
        snapshot: None,
        history: String::new(),
        index: LogIndex(0),
        revision_seen: histories.iter().map(|history| history.end.revision).max().unwrap_or(0),
        unix_ms: now_ms(),
    })
}

/// Restores the member `local` of a planned cluster into the data directory `staging`.
pub(super) fn from_point(
    config: &Config,
    local: NodeId,
    plan: &Plan,
    point: &RestorePoint,
    staging: &Path,
) -> Result<()> {
    // A restore always reads a snapshot file. If the source is the archive, the archive is first
    // replayed into such a file.
    let replayed = staging.with_extension("db");
    let (file, raise_by) = if let Some(expected) = point.snapshot {
        let path = config.automatic.restore_snapshot.as_ref();
        let path =
            path.ok_or("the other members have --restore-snapshot, but this one does not")?;
        let (revision, _) = restore::examine(&OsDisk, path).map_err(unusable)?;
        // Members that started from different files would have different data.
        if checksum(path)? != expected {
            return Err(
                "--restore-snapshot differs from the file that the cluster starts from".into()
            );
        }
        (path.clone(), restore::raise_past(revision, point.revision_seen))
    } else {
        replay(config, point, &replayed)?;
        (replayed.clone(), RAISE_DEFAULT)
    };

    let options = restore::Options {
        file,
        data_dir: staging.to_owned(),
        wal_dir: None,
        skip_hash_check: false,
        raise_by,
        unix_ms: point.unix_ms,
    };
    let members = plan.members.iter().map(Identity::to_member).collect();
    let initial = InitialMembers { local, cluster_id: plan.cluster, members };
    let restored = restore::run(&options, &initial, &mut |_, _| {})?;

    tracing::warn!(
        revision = restored.revision.0,
        "new-revision" = restored.raised.0,
        "newest-archived-revision" = point.revision_seen,
        "restored {}; any later writes are lost",
        describe(point)
    );
    drop(OsDisk.remove_file(&replayed));
    Ok(())
}

pub(super) fn describe(point: &RestorePoint) -> String {
    match point.snapshot {
        Some(_) => "the snapshot file".to_owned(),
        None => format!("history {} from the archive", point.history),
    }
}

/// Writes a state of the archive as a snapshot file.
fn replay(config: &Config, point: &RestorePoint, file: &Path) -> Result<()> {
    let reader = reader(config)?;
    let mut histories = History::all(&*reader.store)?;
    histories.retain(|history| history.id.to_string() == point.history);
    let mut objects = archive::Plan::new(&reader, &histories, Target::Index(point.index))?;

    // An interrupted attempt may have left the file.
    drop(OsDisk.remove_file(file));
    let options =
        from_archive::Options { compacted: Compacted::Removed, revision_seen: point.revision_seen };
    from_archive::run(&OsDisk, &mut objects, options, file, &mut |event| {
        if let Event::Avoiding(error) = event {
            tracing::warn!(%error, "restoring again without an unusable object");
        }
    })?;
    Ok(())
}

/// Returns the last entry that a recovery from corrupt data would have.
pub(super) fn salvageable(config: &Config) -> Result<LogIndex> {
    Ok(Found::salvage(&(Arc::new(OsDisk) as _), &config.flags.data_dir)?.last_index)
}

/// Copies the member's data into the data directory `staging`, as a cluster of one member.
pub(super) fn from_survivor(config: &Config, staging: &Path, is_damaged: bool) -> Result<()> {
    let disk: Arc<dyn Disk> = Arc::new(OsDisk);
    let found = if is_damaged {
        Found::salvage(&disk, &config.flags.data_dir)?
    } else {
        Found::read(&disk, &config.flags.data_dir, None)?
    };

    let recovery = Recovery::begin(&disk, staging)?;
    let peer_urls = texts(&config.flags.initial_advertise_peer_urls);
    recovery.write(&found, &config.flags.name, &peer_urls, &mut |_, _| {})?;
    let restored = recovery.raise(RAISE_DEFAULT, now_ms())?;
    recovery.finish()?;

    tracing::warn!(
        revision = restored.revision.0,
        "new-revision" = restored.raised.0,
        "recovered the cluster from this member; any later writes are lost"
    );
    Ok(())
}

fn checksum(path: &Path) -> Result<[u8; 32]> {
    Ok(restore::checksum(&OsDisk, path).map_err(|error| match error {
        BackupError::MissingHash => {
            unusable("it is truncated, or not from `etcdctl snapshot save`")
        }
        error => unusable(error),
    })?)
}

fn unusable(error: impl Display) -> String {
    format!("cannot use --restore-snapshot: {error}")
}

fn unreadable(error: impl Display) -> String {
    format!(
        "cannot tell whether the archive has data: {error}. Repair the store, or set --archive-restore=never to start without it"
    )
}

fn list(config: &Config) -> Result<Vec<History>> {
    Ok(History::all(&*reader(config)?.store).map_err(unreadable)?)
}

fn reader(config: &Config) -> Result<Reader> {
    let archive = config.archive.as_ref().ok_or("--archive-url is not set")?;

    // A volume that is not mounted must not be mistaken for an empty archive.
    if let Location::Directory(path) = &archive.location
        && !path.is_dir()
    {
        return Err(format!(
            "the archive's directory {} is missing; mount it, or create it for a new cluster",
            path.display()
        )
        .into());
    }

    let store = stores::open(&archive.location, RETRY_TIMEOUT)?;
    Ok(Reader { store, identities: Secrets::read(config)?.archive_keys, ahead: AHEAD })
}

fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}
