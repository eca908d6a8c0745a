//! `defrag --data-dir`: rewrites the database of a stopped member.

use std::path::Path;

use cli::{ElapsedTime, Stop, human_size, note};
use datadir::defrag::{self, Sizes};

use crate::failed;

/// Rewrites the database of a stopped member without its unused space.
///
/// # Errors
/// Fails if there is no database, or if it cannot be read or written.
pub fn defragment(data_dir: &Path) -> Result<(), Stop> {
    let mut waiting = |db: &Path| {
        note(&format!(
            "waiting for etcd to close and release its lock on {:?}. To defrag a running etcd instance, omit \
             --data-dir.",
            db.display().to_string()
        ));
    };
    let dir = data_dir.display();
    let Sizes { before, after } = ElapsedTime::show("defragmenting")
        .during(defrag::run(data_dir, &mut waiting))
        .map_err(|error| failed(format_args!("Failed to defragment etcd data[{dir}] ({error})")))?;
    let (before, after) = (human_size(before), human_size(after));
    note(&format!("finished defragmenting directory {dir}: {after} of {before} are left"));
    Ok(())
}
