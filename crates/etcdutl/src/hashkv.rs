//! `hashkv`: prints the hash of the keys in a database file.

use std::path::Path;

use cli::{Call, Command, ElapsedTime, Flag, Stop};
use offline::{CompleteFile, Value, print_report, require_format};
use types::Revision;

pub(crate) const COMMAND: Command = Command::new(
    "hashkv",
    "<file>",
    "print the hash by which members compare their keys",
    &[Flag::number(&["rev"], "newest revision to include; 0 means all revisions")],
    run,
)
.with_details(
    "The file is a snapshot, or member/snap/db of a stopped member. Prints the hash, the last \
     revision that it covers, and the compaction revision.",
);

fn run(call: &Call) -> Result<(), Stop> {
    let [path] = &call.arguments[..] else {
        let count = call.arguments.len();
        return Err(Stop::error(1, format!("accepts 1 arg(s), received {count}")));
    };
    require_format(call)?;
    let path = Path::new(path);
    crate::lock::wait_until_free(call, path)?;

    let file = CompleteFile::new(path)?;
    let reply = ElapsedTime::show("hashing")
        .during(datadir::hash_kv(file.path(), Revision(call.flags.number("rev"))));
    let reply = reply.map_err(|error| Stop::error(1, error))?;
    let value = |field, json, head, number: i64| {
        let text = number.to_string();
        Value { field, json, head, number: text.clone(), text }
    };
    print_report(
        call,
        &[
            value("Hash", "hash", "hash", reply.hash.into()),
            value("Hash revision", "hashRevision", "hash revision", reply.hash_revision.0),
            value(
                "Compact revision",
                "compactRevision",
                "compact revision",
                reply.compact_revision.0,
            ),
        ],
    )
}
