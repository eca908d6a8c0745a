//! `archive verify`: reads all objects, and reports those that are missing or corrupt.

use archive::{Findings, Target};
use cli::{Call, Command, Flag, Kind, ProgressBar, Stop, escape, human_size, note, print};
use datadir::from_archive::{self, Compacted};
use offline::Scratch;
use offline::archive::{Archive, HISTORY, IDENTITY};
use osdisk::OsDisk;

const RESTORE: Flag = Flag::new(
    &["restore"],
    Kind::Switch,
    "also restore the newest state into TMPDIR, and check the replay against the cluster's hash",
);

pub(super) const COMMAND: Command =
    Command::new("verify", "<url>", "read all objects, and list any that are missing or corrupt", &[RESTORE, IDENTITY, HISTORY], run)
        .with_details("Exits with 1 if there are any. Without --identity, encrypted objects are compared with their checksums.");

fn run(call: &Call) -> Result<(), Stop> {
    let open = || Archive::open(&super::url(call)?, &call.flags);
    let mut archive = open()?;
    // This comes first, because the writer keeps a hash only for a few minutes.
    let drilled = if call.flags.is("restore") { drill(&archive) } else { Ok(()) };
    let mut found = read_all(&archive)?;
    if !found.problems.is_empty() {
        // Retention may have deleted the oldest objects meanwhile.
        let listed_again = open()?;
        let oldest_bases =
            |it: &Archive| Vec::from_iter(it.spans().iter().map(|(_, span)| span.base));
        if oldest_bases(&listed_again) != oldest_bases(&archive) {
            archive = listed_again;
            found = read_all(&archive)?;
        }
    }
    // An unfinished base is harmless, unless its history has no complete one.
    for history in archive::without_base(&archive.histories) {
        let id = history.id.to_string();
        found.problems.extend(found.unfinished.extract_if(.., |line| line.starts_with(&id)));
        found.problems.push(format!("history {id} has no complete base"));
    }
    for line in &found.unfinished {
        note(&format!("{line}; that base is still being written, or was abandoned"));
    }
    if found.unopened > 0 {
        note(&format!(
            "{} objects are encrypted, and were only compared with their checksums; --identity also decrypts them",
            found.unopened
        ));
    }
    found.problems.iter().try_for_each(|line| print(&(escape(line.as_bytes()) + "\n")))?;
    drilled?;
    if !found.problems.is_empty() {
        let stop = Stop::error(
            1,
            format!("archive objects are missing or corrupt: {}", found.problems.len()),
        );
        return Err(stop.with_hint(
            "states before a problem, and from the next complete base on, can still be restored",
        ));
    }
    if archive.spans().is_empty() {
        return Err(archive.explain(archive::Error::Empty));
    }
    print(&format!("{} objects with {} are intact\n", found.objects, human_size(found.bytes)))
}

fn read_all(archive: &Archive) -> Result<Findings, Stop> {
    let mut bar = ProgressBar::new("verified");
    let found =
        archive::verify(&archive.reader, &archive.histories, &mut |done, all| bar.show(done, all));
    bar.end();
    found.map_err(|error| archive.explain(error))
}

/// Restores the newest state, and the newest one for which the cluster has recorded a hash.
fn drill(archive: &Archive) -> Result<(), Stop> {
    let mut plan = archive.plan(Target::End)?;
    let digest = plan.digest().map_err(|error| archive.explain(error))?;
    let newest =
        archive.restore(&mut plan, Compacted::Removed, &Scratch::new()?.path("newest.db"))?;
    print(&format!("restored revision {}, entry {}\n", newest.revision, newest.index))?;
    let Some((index, recorded)) = digest else {
        let stop = Stop::error(1, "the cluster recorded no hash to check the result against");
        return Err(stop.with_hint("`etcdctl archive base` records one"));
    };
    plan.last = index;
    // Start from an earlier base. One at `index` itself would leave no replay to verify.
    plan.choose_base(|base| base.index < index);
    let scratch = Scratch::new()?;
    let path = scratch.path("hashed.db");
    let revision = archive.restore(&mut plan, Compacted::Removed, &path)?.revision;
    let found = from_archive::digest(&OsDisk, &path).map_err(|error| Stop::error(1, error))?;
    let state = format!("revision {revision}, entry {index}");
    if found != recorded {
        let message = format!(
            "the restored state at {state} has hash {:08x}, but the cluster recorded {:08x}",
            found.hash, recorded.hash
        );
        return Err(Stop::error(1, message).with_hint("compare the members with `etcdctl endpoint hashkv --cluster`, then run `etcdctl archive base`"));
    }
    print(&format!(
        "the state at {state} has the hash that the cluster recorded, {:08x}\n",
        found.hash
    ))
}
