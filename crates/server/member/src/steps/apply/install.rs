//! Replaces the whole state with a snapshot from the leader.
//!
//! Invariants: the `.snap` file and its record in the log are durable before the installation
//!             begins. So after a crash at any point, the next start finishes the installation.
//! Source:     internals/disk-formats.md.

use std::sync::Arc;

use apply::{Machine, SnapshotBase};
use backend::View;
use consensus::Input;
use proto::raftpb::Snapshot;
use types::LogIndex;
use v2store::Shape;

use super::{Apply, Waiting};
use crate::boot;
use crate::host::{Host, Observed};
use crate::message::{Message, ToCompact, ToFlush, ToPeers, ToSnapshots};
use crate::receipt::Receipt;
use crate::shared::history::ViewSource;
use crate::shared::state::{Published, WriteGuard};
use crate::steps::FatalError;

impl Apply {
    /// Asks the `Flush` step to replace the database file with the file received with the snapshot.
    /// [`Apply::install`] continues when `Flush` has done so.
    pub(super) fn begin_install(
        &mut self,
        snapshot: Box<Snapshot>,
        receipt: Receipt,
        host: &dyn Host,
    ) {
        let index = snapshot.metadata.index;
        let term = snapshot.metadata.term;
        tracing::info!(index, term, "installing snapshot");
        self.shared.stats.snapshot_installs.set(1);

        // `Flush` owns the database file. No further job runs until it has replaced the file.
        host.send(Message::Flush(ToFlush::Replace(receipt.up_to(LogIndex(index)).index())));
        self.waiting = Some(Waiting::Database(snapshot, receipt, None));
    }

    /// Restores the state from the new database, and notifies everything that depends on it.
    pub(super) fn install(
        &mut self,
        snapshot: Snapshot,
        receipt: Receipt,
        view: Arc<dyn View>,
        host: &dyn Host,
    ) -> Result<(), FatalError> {
        // The old and the new keys may not fit into memory together. So the old keys go first, and
        // readers wait for the new ones, as in Go's etcd. An error from here on stops the member.
        let state = Arc::clone(&self.shared.state);
        let mut published = state.write();
        let earlier_v2 = (Shape::of(published.machine.v2()), published.machine.v2().index());
        published.machine.discard_keys();

        let base =
            SnapshotBase::of(&snapshot).map_err(FatalError::during("v2 tree of snapshot"))?;
        let index = base.index;
        let source = ViewSource { view: view.as_ref(), threads: self.shared.options.start_threads };
        let (machine, mut restored) = Machine::restore(&source, self.settings.clone(), base)?;
        host.observe(Observed::Installed(&machine, &restored.notes));

        // The received database has rows that record how the sender's data directory was created
        // and which releases the sender's peers run. The next commit overwrites these rows with
        // this member's values.
        restored.ops.push(boot::adoption_op(self.is_adopted));
        self.shared.releases.database_replaced();

        let members = machine.membership().members.values();
        let peers = members.filter(|member| member.id != self.shared.local);
        let peers = peers.map(|member| (member.id, member.peer_urls.clone())).collect();

        // A member that has joined a restored cluster learns the cluster's origin only now.
        let origin = boot::read_origin(view.as_ref(), self.settings.cluster_id);
        self.shared.state.set_origin(origin.map_err(FatalError::during("read database"))?);

        let new = Published::new(machine, restored.ops, receipt);
        self.replace_state(published, new, earlier_v2, view)?;
        host.send(Message::Publish);

        // The received snapshot supersedes this member's own raft snapshots. The entries until the
        // next snapshot are counted from its index.
        self.snapshots.advance(index);
        host.send(Message::Snapshots(ToSnapshots::Installed(index)));

        // `Flush` has been paused since it replaced the file, because a commit would have written
        // the old state into the new file. The new state is in place, so commits can continue.
        host.send(Message::Flush(ToFlush::Resume));

        // Compaction jobs that were made for the old database must not run on the new database.
        self.generation.0 += 1;
        host.send(Message::Compact(ToCompact::Replaced(self.generation)));
        if let Some(revision) = restored.resume_compaction {
            // The sender had not finished this compaction.
            host.send(Message::Compact(ToCompact::Resume(revision)));
        }

        // The entries that the snapshot replaces may have changed the membership, so the transport
        // gets the whole list of peers.
        host.send(Message::Peers(ToPeers::Replace(peers)));

        // Reads that wait for this index can go on. A waiting proposal may be among the entries
        // that the snapshot replaces, but the snapshot holds no results. So every waiting proposal
        // fails with an unknown outcome.
        self.shared.state.set_applied(index);
        self.reported = index;
        self.waiters.applied(index, Vec::new());
        self.waiters.overtaken();
        self.shared.changes.note();

        host.send(Input::SnapshotInstalled(snapshot.metadata).into());
        self.shared.stats.snapshot_installs.set(0);
        Ok(())
    }

    fn replace_state(
        &mut self,
        mut published: WriteGuard<'_>,
        new: Published,
        earlier_v2: (Shape, u64),
        view: Arc<dyn View>,
    ) -> Result<(), apply::FatalError> {
        let shared = &self.shared;
        let state = &self.shared.state;

        // The database view, and everything that is derived from the state, change while the state
        // is locked. A reader that holds the lock thus never sees a mix of old and new.
        state.set_view(Arc::clone(&view));
        state.copy_flags(shared.local, &new.machine);
        shared.summary.update(&new.machine);
        shared.leasing.restored(&new.machine.leases());
        shared.logins.reset(&new.machine);
        shared.quota.snapshot_installed(&new.machine);
        shared.prefix_limits.snapshot_installed(&new.machine);
        if let Some(changed_keys) = shared.changed_keys.get() {
            changed_keys.everything_changed();
        }
        *published = new;
        drop(published);

        // This member never applied the entries that the snapshot replaces, so its watchers got no
        // events for them. The v2 and v3 watchers are told that the state has jumped ahead.
        let new = state.read();
        self.v2_watchers.jumped(earlier_v2, new.machine.v2(), &new.overlay, view)?;
        shared.watch.skip_to(new.machine.store().current_revision());
        Ok(())
    }
}
