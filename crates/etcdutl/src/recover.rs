//! `recover`: makes a new cluster from what is left of one that lost its majority.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cli::{Call, Command, Flag, Kind, ProgressBar, Stop, note, print, table};
use config::EndpointUrl;
use datadir::Lag;
use datadir::recover::{Found, Recovery, longest};
use datadir::restore::Restored;
use disk::Disk;
use osdisk::OsDisk;
use types::Term;

pub(crate) const COMMAND: Command = Command::new(
    "recover",
    "<data directory or snapshot>...",
    "create a new cluster from the remains of one that lost its majority",
    &[
        Flag::new(
            &["data-dir"],
            Kind::Path,
            "data directory to create; without it, only the table is printed",
        ),
        Flag::new(&["name"], Kind::Text, "name of the only member").or("default"),
        Flag::new(
            &["initial-advertise-peer-urls"],
            Kind::Text,
            "peer URLs to advertise to other members",
        )
        .or("http://localhost:2380"),
        Flag::new(&["bump-revision"], Kind::Number, "amount to add to the revision; 0 keeps it")
            .or("1000000000"),
    ],
    run,
)
.with_details(
    "Prints what each source holds and copies the one with the longest log into a new cluster of\n\
     one member: v3 and v2 keys, leases and users. Sources are never changed; running members\n\
     must be stopped first. A separate WAL directory goes after the data directory:\n\
     m1.etcd=/fast/m1-log. Add members to the new cluster as usual.",
);

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.is_empty() {
        let text = "recover requires the surviving data directories and snapshots";
        return Err(Stop::error(128, text));
    }
    let disk: Arc<dyn Disk> = Arc::new(OsDisk);
    let mut found = Vec::new();
    for argument in &call.arguments {
        let (path, wal_dir) = source(Path::new(argument));
        if wal_dir.is_some() && path.is_file() {
            let text =
                format!("{} is a file; give the data directory before =WAL_DIR", path.display());
            return Err(Stop::error(128, text));
        }

        // A member's database file is complete only with its WAL.
        let path = match offline::lag_of(&path)? {
            Lag::Behind(tail) => tail.member_dir,
            Lag::None | Lag::NoWal => path,
        };
        found.push(Found::read(&disk, &path, wal_dir.as_deref()).map_err(failed)?);
    }
    print(&overview(&found))?;
    let best = &found[longest(&found).unwrap_or_default()];
    let Some(data_dir) = call.flags.text("data-dir").map(Path::new) else { return Ok(()) };
    let urls = EndpointUrl::parse_list(&call.flags.string("initial-advertise-peer-urls"));
    let urls: Vec<String> = urls.map_err(failed)?.iter().map(ToString::to_string).collect();

    let lag = offline::lag_of(&best.path)?;
    let recovery =
        Recovery::begin(&datadir::disk_for_copy(data_dir, &best.path), data_dir).map_err(failed)?;
    let mut bar = ProgressBar::new("copied");
    let name = call.flags.string("name");
    let written = recovery.write(best, &name, &urls, &mut |done, whole| bar.show(done, whole));
    bar.end();
    written.map_err(failed)?;
    let now_ms = cli::Clock::local().now_ms().cast_unsigned();
    let restored = match call.flags.number("bump-revision") {
        by @ 1.. => Some(recovery.raise(by, now_ms).map_err(|error| {
            failed(format!("{error}; --bump-revision=0 leaves the rest of the log to the server"))
        })?),
        _ => None,
    };
    recovery.finish().map_err(failed)?;
    note(&outcome(best, data_dir, restored));
    for line in doubts(best) {
        note(&line);
    }
    offline::warn_of_missing_wal(&best.path, &lag);
    Ok(())
}

fn failed(error: impl Display) -> Stop {
    Stop::error(1, error)
}

/// Splits an argument `PATH=WAL_DIR` into the data directory and its log directory. `=WAL_DIR` is
/// optional.
fn source(argument: &Path) -> (PathBuf, Option<PathBuf>) {
    let text = argument.to_string_lossy();
    match text.rsplit_once('=') {
        Some((path, wal_dir)) if !argument.exists() => (path.into(), Some(wal_dir.into())),
        _ => (argument.to_path_buf(), None),
    }
}

fn overview(found: &[Found]) -> String {
    let heads = ["source", "member", "last term", "last index", "commit index", "revision", "keys"];
    let rows = found.iter().map(|it| {
        // The log contains writes that are not in the database yet, so the real revision and number
        // of keys may be higher.
        let more = if it.is_behind { "+" } else { "" };
        let term = if it.term == Term(0) { "unknown".to_owned() } else { it.term.to_string() };
        vec![
            it.path.display().to_string(),
            it.member.clone().unwrap_or_else(|| "saved database".to_owned()),
            term,
            it.last_index.to_string(),
            it.commit_index.to_string(),
            format!("{}{more}", it.revision),
            format!("{}{more}", it.keys),
        ]
    });
    table(&heads, &rows.collect::<Vec<_>>())
}

fn outcome(best: &Found, data_dir: &Path, restored: Option<Restored>) -> String {
    let (from, to) = (best.path.display(), data_dir.display());
    let revisions = match restored {
        Some(Restored { revision, raised }) => format!(
            "revision {revision} is now {raised}, and earlier revisions count as compacted, so \
             that watchers and caches resync"
        ),
        None => "revisions are kept".to_owned(),
    };
    format!("recovered {to} from {from}, which has the longest log; {revisions}")
}

/// Warns about writes that may be lost, and about writes that are kept although their clients may
/// have been told that they failed.
fn doubts(best: &Found) -> Vec<String> {
    let Found { last_index, commit_index, .. } = best;
    let mut lines = vec![format!(
        "writes after entry {last_index} are lost if only the missing members had them, even if clients were told that they succeeded"
    )];
    if last_index > commit_index {
        lines.push(format!(
            "entries {} to {last_index} were not known to be committed; they are kept, though their clients may have \
             been told that they failed",
            commit_index.next()
        ));
    }
    lines
}
