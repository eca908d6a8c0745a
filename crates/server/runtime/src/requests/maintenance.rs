//! Operations for administrators: defragmenting and hashing the database, moving the leadership.
//!
//! Source:     etcd's v3 API.

use std::ops::ControlFlow;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use backend::Reader;
use consensus::Input;
use crc32c::crc32c_append;
use member::MemoryBudget;
use member::message::{Defragmented, Message, ToFlush};
use member::shared::history::read_error;
use member::shared::state::AllRows;
use mvcc::HashReply;
use tokio::sync::oneshot;
use types::{Bucket, EtcdError, NodeId, Revision};

use crate::handle::Handle;
use crate::requests::rows::settle;

/// Rows of the bucket `meta` that the hash leaves out, because they change without any write.
const UNHASHED_ROWS: [&[u8]; 3] = [b"consistent_index", b"term", b"storageVersion"];
/// Buckets that the hash leaves out, because Go members do not have them.
const UNHASHED_BUCKETS: [Bucket; 4] =
    [Bucket::Authors, Bucket::V2, Bucket::V2Events, Bucket::V2Meta];
/// How long a request for the hash at the revision of a running compaction waits for it to finish.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(1);

impl Handle {
    /// Applies a new memory limit; see [`member::Shared::resize`].
    pub fn resize(&self, memory: MemoryBudget, value_bytes: usize) {
        let router = &*self.inner().router;
        crate::pools::resize(&router.shares, memory.total_bytes);
        router.shared.resize(memory, value_bytes, router);
    }

    /// Returns the memory limit in force, in bytes.
    #[must_use]
    pub fn memory_limit_bytes(&self) -> usize {
        self.inner().shared.memory_limit_bytes()
    }

    /// Waits until the scrub finds corruption. Only one task may wait.
    pub async fn damage_found(&self) {
        self.inner().router.damage_found.notified().await;
    }

    /// Whether any database page is corrupt. Blocks while it reads the whole file.
    #[must_use]
    pub fn is_database_damaged(&self) -> bool {
        self.inner().shared.state.view().check().is_err_and(|error| error.is_damage())
    }

    /// Packs the pages of the database, shortens its file and erases its unused pages, while reads
    /// and writes continue. It waits for a compaction in progress and for snapshots that are being
    /// sent, has no time limit, and continues if the caller gives up.
    ///
    /// # Errors
    /// `Stopped` when the server stops.
    pub async fn defragment(&self) -> Result<Defragmented, EtcdError> {
        let shared = &self.inner().shared;
        let began = Instant::now();
        let size_before = shared.state.sizes().total_bytes;

        let (done, finished) = oneshot::channel();
        self.send(Message::Flush(ToFlush::Defragment(done)));
        let result = tokio::select! {
            finished = finished => finished.map_err(|_| EtcdError::Stopped)?,
            () = self.streams_closing() => return Err(EtcdError::Stopped),
        };

        let took = began.elapsed();
        let size = shared.state.sizes().total_bytes;
        shared.stats.defragments.observe(took);
        tracing::info!(size_before, size, ?took, "finished defragmenting the database");
        Ok(result)
    }

    /// Like [`Handle::hash_kv`], but the revision of a recent compaction returns its pre-compaction
    /// hash, as in etcd.
    ///
    /// # Errors
    /// As [`Handle::hash_kv`].
    pub async fn hash_for_clients(
        &self,
        revision: Revision,
    ) -> Result<(HashReply, Revision), EtcdError> {
        let (pending, current) = self
            .with_machine(|machine| {
                (machine.store().pending_compaction(), machine.store().current_revision())
            })
            .await;

        // A compaction has its hash only after it has finished.
        if pending == Some(revision) {
            let _ = tokio::time::timeout(COMPACTION_TIMEOUT, self.wait_compacted(revision)).await;
        }

        // Revision 0 asks for the latest revision, not for a compaction at revision 0.
        let of_compaction = self.inner().shared.compaction_hashes.at(revision);
        match of_compaction.filter(|_| revision > Revision::ZERO) {
            Some(hash) => Ok((hash, current)),
            None => self.hash_kv(revision).await,
        }
    }

    /// Returns the CRC-32C of etcd's buckets in the database, and the revision that they have.
    ///
    /// # Errors
    /// `Stopped` if the database cannot be read.
    pub async fn hash(&self) -> Result<(u32, Revision), EtcdError> {
        let (AllRows { overlay, view, revision }, ()) = self.all_rows(|_, _| ()).await?;

        self.blocking(move |inner, wanted| {
            let began = Instant::now();
            let buckets =
                Bucket::ALL.into_iter().filter(|bucket| !UNHASHED_BUCKETS.contains(bucket));
            let mut hash = 0;
            for bucket in buckets {
                hash = crc32c_append(hash, bucket.name());
                let scanned = Reader::new(&overlay, &view).scan(bucket, b"", &mut |key, value| {
                    if bucket != Bucket::Meta || !UNHASHED_ROWS.contains(&key) {
                        hash = crc32c_append(crc32c_append(hash, key), value);
                    }
                    let is_wanted = wanted.load(Ordering::Relaxed);
                    if is_wanted { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
                });
                settle(inner, scanned.map(Ok).map_err(|error| read_error(&error)))?;
            }

            inner.shared.stats.hashes.observe(began.elapsed());
            Ok((hash, revision))
        })
        .await
    }

    /// Transfers the leadership from this member to `target`, and waits until `target` leads.
    ///
    /// # Errors
    /// `NotLeader`; `BadLeaderTransferee` if `target` is not a voter; `LeaderChanged` if a third
    /// member wins; `TimeoutLeaderTransfer` after the request timeout.
    pub async fn move_leader(&self, target: NodeId) -> Result<(), EtcdError> {
        if self.leader() != Some(self.local()) {
            return Err(EtcdError::NotLeader);
        }
        self.transfer_leadership(self.local(), target).await
    }

    /// Like [`Handle::move_leader`], but on any member: raft passes the request on to the leader.
    ///
    /// # Errors
    /// `NoLeader` instead of `NotLeader`; otherwise as [`Handle::move_leader`].
    pub async fn make_leader(&self, target: NodeId) -> Result<(), EtcdError> {
        self.transfer_leadership(self.leader().ok_or(EtcdError::NoLeader)?, target).await
    }

    async fn transfer_leadership(&self, former: NodeId, target: NodeId) -> Result<(), EtcdError> {
        let shared = &self.inner().shared;
        if target == former {
            return Ok(());
        }
        if !self.membership().voters().any(|voter| voter.id == target) {
            return Err(EtcdError::BadLeaderTransferee);
        }

        tracing::info!(local = %shared.local, %target, "leadership transfer starting");
        self.send(Input::TransferLeader(target));

        // Any new leader ends the wait, because a third member may win the election.
        let mut raft = shared.raft.subscribe();
        let moved = raft.wait_for(|view| view.leader.is_some_and(|leader| leader != former));
        match tokio::time::timeout_at(self.deadline(), moved).await {
            Ok(Ok(view)) if view.leader == Some(target) => Ok(()),
            Ok(_) => Err(EtcdError::LeaderChanged),
            Err(_) => Err(EtcdError::TimeoutLeaderTransfer),
        }
    }
}
