//! `snapshot status`: prints what a saved database contains.

use std::path::Path;

use cli::{Call, ElapsedTime, Stop, human_size};
use datadir::SnapshotSummary;

use crate::report::{Value, print_report, require_format};
use crate::{BAD_ARGUMENTS, CompleteFile, failed};

/// Prints what a saved database contains.
///
/// # Errors
/// Fails if the file does not exist, is incomplete or is corrupt.
pub fn status(call: &Call) -> Result<(), Stop> {
    let [path] = &call.arguments[..] else {
        let text = "snapshot status requires exactly one argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    };
    let path = Path::new(path);
    SnapshotSummary::require_file(path).map_err(failed)?;
    require_format(call)?;

    let file = CompleteFile::new(path)?;
    let summary = ElapsedTime::show("reading").during(SnapshotSummary::read(file.path()));
    print_report(call, &values(summary.map_err(failed)?))
}

fn values(summary: SnapshotSummary) -> [Value; 4] {
    let SnapshotSummary { hash, revision, keys, bytes } = summary;
    let value = |field, json, head, number: String, text| Value { field, json, head, number, text };
    [
        value("Hash", "hash", "hash", hash.to_string(), format!("{hash:x}")),
        value("Revision", "revision", "revision", revision.to_string(), revision.to_string()),
        value("Keys", "totalKey", "total keys", keys.to_string(), keys.to_string()),
        value("Size", "totalSize", "total size", bytes.to_string(), human_size(bytes)),
    ]
}
