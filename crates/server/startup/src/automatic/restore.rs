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
        let histories = list(config)
            .or_else(|error| if ignores_archive { Ok(Vec::new()) } else { Err(error) })?;
        let snapshot = Some(checksum(path)?);
        let (_, origin) = restore::examine(&OsDisk, path).map_err(unusable)?;
        let point = restore_point(config, &histories, origin.label())?;
        return Ok(Source::Archive(RestorePoint { snapshot, ..point }));
    }
    if settings.restore_flag().is_none() {
        if ignores_archive
            || archive::histories(&*reader(config)?.store).map_err(unreadable)?.is_empty()
        {
            return Ok(Source::Nothing);
        }
        if settings.restore == ArchiveRestore::Wait {
            return Err("all members are empty, but the archive has a history. Attach the old volumes again, or \
                restart with --archive-restore=auto to restore it, or with --archive-restore=never to start empty".into());
        }
    }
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

fn archived_state(config: &Config, all: &[History]) -> Result<RestorePoint> {
    let settings = &config.automatic;
    let describe = |it: &History| {
        format!("{} (revision {}, {})", it.id, it.end.revision, it.labels.describe())
    };
    let newest =
        Vec::from_iter(all.iter().rev().take(SHOWN_HISTORIES_MAX).map(describe)).join(", ");
    let histories = match settings.restore_history {
        Some(id) => std::slice::from_ref(
            all.iter()
                .find(|it| it.id == id)
                .ok_or(format!("it has no history {id}, but [{newest}]"))?,
        ),
        None => all,
    };
    let reader = reader(config)?;
    let target = settings.restore_unix_ms.map_or(Target::End, Target::Time);
    let plan = archive::Plan::new(&reader, histories, target).map_err(|error| match error {
        archive::Error::Ambiguous => format!("several histories are candidates; set --archive-restore-history to one of {newest}"),
        archive::Error::UnclearTime(..) => format!("{error}. Write a file with `etcdutl archive restore --to-revision`, and use --restore-snapshot instead"),
        _ if target == Target::End => format!("{error}. To start empty, set only --archive-restore=never"),
        _ => format!("{error}. Choose another --archive-restore-time; `etcdutl archive list` shows the ranges"),
    })?;
    if let (Target::End, [History { id, .. }, ..]) = (target, &*archive::broken(histories)) {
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

/// Returns what all restores have in common. Fails if a flag asks for a state from which an
/// archived cluster has already started, because the flag was then probably left set.
fn restore_point(config: &Config, histories: &[History], origin: Label) -> Result<RestorePoint> {
    let client_urls = texts(&config.flags.advertise_client_urls);
    let peer_urls = texts(&config.flags.initial_advertise_peer_urls);
    let is_own = |address| peer_urls.iter().any(|url| Label::address(url, &client_urls) == address);
    let is_drill = |it: &History| {
        archive::is_rejected(it, histories)
            || (archive::began_beside_another(it, histories) && !it.labels.addresses().any(is_own))
    };
    if let Some(flag) = config.automatic.restore_flag()
        && let Some(History { id, .. }) = histories
            .iter()
            .rfind(|it| it.has_base() && it.labels.0.contains(&origin) && !is_drill(it))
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
        revision_seen: histories.iter().map(|it| it.end.revision).max().unwrap_or(0),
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
    let replayed = staging.with_extension("db");
    let (file, raise_by) = if let Some(expected) = point.snapshot {
        let path = config.automatic.restore_snapshot.as_ref();
        let path =
            path.ok_or("the other members have --restore-snapshot, but this one does not")?;
        let (revision, _) = restore::examine(&OsDisk, path).map_err(unusable)?;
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
    let restored = restore::run(
        &options,
        &InitialMembers { local, cluster_id: plan.cluster, members },
        &mut |_, _| {},
    )?;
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
    // An interrupted attempt may have left it.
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
    recovery.write(
        &found,
        &config.flags.name,
        &texts(&config.flags.initial_advertise_peer_urls),
        &mut |_, _| {},
    )?;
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
    if let Some(Location::Directory(path)) = config.archive.as_ref().map(|it| &it.location)
        && !path.is_dir()
    {
        return Err(format!(
            "the archive's directory {} is missing; mount it, or create it for a new cluster",
            path.display()
        )
        .into());
    }
    let archive = config.archive.as_ref().ok_or("--archive-url is not set")?;
    let store = stores::open(&archive.location, RETRY_TIMEOUT)?;
    Ok(Reader { store, identities: Secrets::read(config)?.archive_keys, ahead: AHEAD })
}

fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}
