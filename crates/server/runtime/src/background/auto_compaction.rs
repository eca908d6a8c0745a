//! Proposes automatic compactions while this member is the leader.

use std::time::{Duration, Instant};

use duties::AutoCompaction;
use proto::etcdserverpb::{CompactionRequest, InternalRaftRequest};
use types::EtcdError;

use crate::handle::Handle;

/// How often the schedule is checked. Compactions are at least this far apart.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Pause after a compaction that failed.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// Follows the schedule until the member stops.
pub(crate) async fn run(handle: Handle) {
    let Some(retention) = handle.options().policies.retention else { return };
    let mut schedule = AutoCompaction::new(retention);
    let origin = Instant::now();
    while handle.sleep(CHECK_INTERVAL).await {
        let (current, compacted) = handle.with_machine(|machine| {
            (machine.store().current_revision(), machine.store().compacted_revision())
        });
        let now = origin.elapsed();
        let Some(revision) = schedule.due(now, current) else { continue };
        if revision <= compacted || handle.leader() != handle.local() {
            continue;
        }
        let compaction = Some(CompactionRequest { revision, physical: false });
        match handle.propose(InternalRaftRequest { compaction, ..Default::default() }).await {
            Ok(_) | Err(EtcdError::Compacted) => {
                tracing::info!(revision, ?retention, "compacted the history automatically");
                schedule.compacted(now);
            }
            Err(error) => {
                tracing::warn!(revision, %error, "failed to compact the history automatically");
                handle.sleep(RETRY_PAUSE).await;
            }
        }
    }
}
