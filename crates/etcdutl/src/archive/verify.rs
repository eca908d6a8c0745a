//! `archive verify`: reads all objects, and names those that are missing or damaged.

use cli::{Call, Command, ProgressBar, Stop, escape, human_size, note, print};
use offline::archive::{Archive, HISTORY, IDENTITY};

pub(super) const COMMAND: Command =
    Command::new("verify", "<url>", "read all objects, and name each that is missing or damaged", &[IDENTITY, HISTORY], run)
        .with_details("Exits with 1 if there is one. Without --identity, encrypted objects are compared with their checksums.");

fn run(call: &Call) -> Result<(), Stop> {
    let (archive, mut bar) =
        (Archive::open(&super::url(call)?, &call.flags)?, ProgressBar::new("verified"));
    let found =
        archive::verify(&archive.reader, &archive.histories, &mut |done, all| bar.show(done, all));
    bar.end();
    let mut found = found.map_err(|error| archive.explain(error))?;
    // An unfinished base is harmless, unless the newest entries have no other.
    if let Some(newest) = archive.histories.last().filter(|history| history.spans().is_empty()) {
        found.problems.append(&mut found.unfinished);
        found.problems.push(format!("history {} has no complete base", newest.id));
    }
    for line in &found.unfinished {
        note(&format!("{line}; that base is still being written, or was given up"));
    }
    if found.unopened > 0 {
        note(&format!(
            "{} objects are encrypted, and were only compared with their checksums; --identity also opens them",
            found.unopened
        ));
    }
    found.problems.iter().try_for_each(|line| print(&(escape(line.as_bytes()) + "\n")))?;
    if !found.problems.is_empty() {
        let stop = Stop::error(
            1,
            format!("objects of the archive are missing or damaged: {}", found.problems.len()),
        );
        return Err(stop.with_hint(
            "states before a problem, and from the next complete base on, can still be restored",
        ));
    }
    print(&format!("{} objects with {} are intact\n", found.objects, human_size(found.bytes)))
}
