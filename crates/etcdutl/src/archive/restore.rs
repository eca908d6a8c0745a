//! `archive restore`: writes a past state of the cluster as a snapshot file.

use std::path::Path;

use archive::Target;
use cli::{Call, Clock, Command, Flag, Kind, Stop, note, print};
use datadir::from_archive::Compacted;
use offline::archive::{Archive, HISTORY, IDENTITY};
use types::LogIndex;

use super::start_commands;

const FLAGS: &[Flag] = &[
    Flag::new(&["output", "o"], Kind::Path, "snapshot file to write; it must not exist"),
    Flag::new(&["to-time"], Kind::Text, "restore the state at this time"),
    Flag::number(&["to-revision"], "restore the last state with this revision"),
    Flag::number(&["to-index"], "restore the state after this raft log entry"),
    IDENTITY,
    HISTORY,
];

pub(super) const COMMAND: Command = Command::new(
    "restore",
    "<url>",
    "write the state at a time or revision as a snapshot file",
    FLAGS,
    run,
)
.with_details(
    "Without a time, revision or index, restores the newest state. It includes keys, leases,\n\
     users and the v2 tree. If lost objects put that state out of reach, the command fails, and\n\
     prints the flags that restore what remains.\n\
     Times: 2026-12-24T17:59:00Z, '2026-12-24 17:59' (local), 17:59, '10 minutes ago' or 2h.\n\
     Example: etcdutl archive restore s3://backups/prod --to-time '10 minutes ago' --output before.db",
);

fn run(call: &Call) -> Result<(), Stop> {
    let (url, clock) = (super::url(call)?, Clock::local());
    let target = target(call, &clock)?;
    let Some(path) = call.flags.text("output").map(Path::new) else {
        return Err(Stop::error(1, "--output must name the snapshot file to write"));
    };
    let archive = Archive::open(&url, &call.flags)?;
    let mut plan = archive.plan(target)?;
    let outcome = archive.restore(&mut plan, Compacted::Removed, path)?;
    let span = plan.span;
    let time = match target {
        Target::Time(unix_ms) => format!(", as at {}", clock.show(unix_ms.cast_signed())),
        Target::End => format!(
            ", with all writes until {}",
            clock.show(span.end.until_ms.max(span.base.unix_ms).cast_signed())
        ),
        _ => String::new(),
    };
    note(&format!(
        "wrote {}: revision {}, entry {}{time}",
        path.display(),
        outcome.revision,
        outcome.index
    ));
    if !outcome.alarms.is_empty() {
        note(
            "warning: an alarm was active in that state; after starting, run `etcdctl alarm disarm`",
        );
    }
    let head = plan.head().map_err(|error| archive.explain(error))?;
    let flags = start_commands::settings(&url, &head, plan.history().is_encrypted());
    print(&start_commands::all(&path.to_string_lossy(), &outcome, &flags))
}

fn target(call: &Call, clock: &Clock) -> Result<Target, Stop> {
    let flags = &call.flags;
    let number = |name| {
        let number = u64::try_from(flags.number(name)).ok().filter(|number| *number > 0);
        number.ok_or_else(|| Stop::error(1, format!("--{name} must be at least 1")))
    };
    match ["to-time", "to-revision", "to-index"].map(|name| flags.is_given(name)) {
        [false, false, false] => Ok(Target::End),
        [true, false, false] => {
            let unix_ms =
                clock.parse(&flags.string("to-time")).map_err(|why| Stop::error(1, why))?;
            Ok(Target::Time(unix_ms.cast_unsigned()))
        }
        [false, true, false] => number("to-revision").map(Target::Revision),
        [false, false, true] => number("to-index").map(LogIndex).map(Target::Index),
        _ => Err(Stop::error(1, "give only one of --to-time, --to-revision and --to-index")),
    }
}
