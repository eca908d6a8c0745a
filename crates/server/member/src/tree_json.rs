//! The data of a raft snapshot, which is the v2 tree as JSON.

use std::sync::Arc;

use bytes::Bytes;
use disk::Spool;
use wal::WalError;

use crate::options::Options;

/// Returns the JSON of a tree. That can be six times as large as the tree, so a large one goes to a
/// temporary file.
pub(crate) fn tree_json(tree: &v2store::Store, options: &Options) -> Result<Bytes, WalError> {
    let path = options.paths.snap.join("tmp-tree");
    let disk = Arc::clone(&options.disk);
    let mut spool = Spool::new(disk, path.clone(), options.tree_json_memory_bytes());
    tree.write_json(&mut |chunk| spool.write(chunk));
    spool.finish().map_err(|source| WalError::io("write v2 tree", &path, source))
}
