//! Writes `.snap` files, both for local snapshots and for snapshots received from the leader.

use proto::raftpb::Snapshot;
use wal::snap::SnapStore;
use wal::{WalError, WalSnapshot};

use crate::clock::Clock;
use crate::shared::stats::Stats;

/// Durably writes the `.snap` file of a snapshot. Startup uses the file only if the log has a
/// record of the snapshot. Returns that record, which the caller must get written to the log.
pub(crate) fn save(
    clock: &dyn Clock,
    stats: &Stats,
    snaps: &SnapStore,
    snapshot: &Snapshot,
) -> Result<WalSnapshot, WalError> {
    let metadata = &snapshot.metadata;
    let began = clock.now();
    let encoded = wal::snap::encode_file(snapshot);
    let encoded_at = clock.now();
    snaps.save_encoded(metadata, &encoded)?;
    let ended = clock.now();

    stats.snap_encodings.observe(encoded_at - began);
    stats.snap_syncs.observe(ended - encoded_at);
    stats.snap_saves.observe(ended - began);

    let conf_state = Some(metadata.conf_state.clone());
    Ok(WalSnapshot { index: metadata.index, term: metadata.term, conf_state })
}
