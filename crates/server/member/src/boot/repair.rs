//! Repairs a member whose files are corrupt. The member sets the files aside, starts with an empty
//! log under its old ID, and gets the data from the leader as a new member does.
//!
//! ```text
//! write repair.begun --> rename files to *.damaged --> create log --> rename to repair.fetching
//! ```
//!
//! Both marker files hold the member's *promises*: its term, its vote and the position of its last
//! entry. Other members rely on these, so they must outlive the corrupt log.
//!
//! Invariants: nothing is changed until peers have confirmed that they can help. The member keeps
//!             its term, its vote and the position of its last entry, even across a crash.
//! Source:     docs/decisions/0047-self-repair.md.

use std::collections::BTreeSet;
use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use backend::UncheckedEngine;
use consensus::StartError;
use disk::{Disk, OpenMode};
use membership::Member;
use proto::raftpb::HardState;
use types::{Bucket, ClusterId, LogIndex, NodeId, Term};
use wal::{Metadata, Replay, Salvage, Wal};

use super::{Adoption, BootError, ContradictionError, io, open_database, wal_options};
use crate::options::Options;

pub(super) const BEGUN: &str = "repair.begun";
const FETCHING: &str = "repair.fetching";
const SUFFIX: &str = ".damaged";
/// Upper bound on the size of a [`Promises`] file.
const FILE_BYTES_MAX: usize = 4096;

/// What can still be read from the files of a member that cannot start.
#[derive(Clone, Debug)]
pub struct Damaged {
    /// IDs of the member and its cluster.
    pub identity: Metadata,
    /// The members in the database, as far as it is readable.
    pub members: Vec<Member>,
    salvage: Salvage,
    /// Whether the end of the log is readable, so that the member knows its vote and last entry.
    has_log_end: bool,
    is_adopted: bool,
}

impl Damaged {
    /// Examines the files after a failed start. Returns `None` if the error is not one that a
    /// repair handles, if the log's files cannot be read, or if the log no longer identifies its
    /// member.
    #[must_use]
    pub fn examine(options: &Options, error: &BootError) -> Option<Self> {
        // Some errors show that the log has lost entries although all its remaining records are
        // intact. The last readable record might then not be the last record that the member wrote.
        let is_log_cut = match error {
            BootError::Engine(error) if error.is_damage() => false,
            BootError::Wal(error) if error.is_damage() => false,
            BootError::Mismatch { why: ContradictionError::OlderThanSnapshot { .. }, .. } => false,
            BootError::Mismatch { why: ContradictionError::BeginsLater, .. }
            | BootError::Raft(
                StartError::LogEndsBelowCommit { .. }
                | StartError::LogEndsBelowConsistentIndex { .. },
            ) => true,
            // No repair begins after errors that show no corruption, such as I/O errors and locked
            // files. This arm also gets some errors that `BootError::damage` counts as damage: for
            // example a missing log, a log that belongs to another database, a gap between entries,
            // and an unreadable v2 tree.
            _ => return None,
        };

        let salvage = Salvage::read(options.disk.as_ref(), &options.paths.wal).ok()?;
        // The database may be the corrupt file. The repair does not depend on it: without the
        // database's member list, the caller asks the peers from `--initial-cluster`.
        let database = open_database(options).ok();
        let adoption =
            database.as_ref().and_then(|database| Adoption::look(&*database.view()).ok());
        Some(Self {
            identity: salvage.metadata?,
            members: database.as_ref().map(members_in).unwrap_or_default(),
            salvage,
            has_log_end: salvage.has_end() && !is_log_cut,
            // If another etcd implementation created the directory (it is *adopted*), the v2 API
            // may be off by default, whereas it is otherwise on. If the database is too corrupt to
            // tell, the directory counts as adopted, so that a repair cannot switch that API on.
            is_adopted: adoption != Some(Adoption::Ours),
        })
    }

    /// Whether these peers suffice for a repair. One running voter is enough if this member still
    /// knows its vote and last entry. Otherwise a majority of the voters must be running.
    #[must_use]
    pub fn can_repair_from(&self, peers: &Peers) -> bool {
        peers.have_quorum() || (self.has_log_end && peers.running_voters() > 0)
    }

    /// Durably records the decision to abandon the files. The next [`open`](super::open) sets them
    /// aside.
    ///
    /// # Errors
    /// File system errors.
    pub fn begin_repair(&self, options: &Options, peers: &Peers) -> Result<(), BootError> {
        let Salvage { hard_state: HardState { term, vote, .. }, last_entry, .. } = self.salvage;
        let (last_term, _) = last_entry;

        // An earlier repair may be unfinished. The current log is then shorter than the log that
        // the earlier repair discarded. The member may have acknowledged the discarded entries, so
        // it must keep remembering the last position of that longer log. A file with another
        // identity says nothing about this log, and is ignored.
        let earlier =
            Promises::read(options, FETCHING)?.filter(|earlier| earlier.identity == self.identity);

        // The newest readable hard state may be older than the last entry. The member has been in
        // that entry's term, so it must not go back to an earlier one. The term is at least 1,
        // because a log with an empty hard state counts as never bootstrapped.
        let first_term = Term(1);
        let nobody = NodeId(0);
        let recorded_vote = (Term(term), NodeId(vote));
        let lowest_vote = (last_term.max(first_term), nobody);

        let promises = Promises {
            identity: self.identity,
            vote: recorded_vote.max(lowest_vote),
            last_entry: earlier.map_or(last_entry, |earlier| earlier.last_entry.max(last_entry)),
            is_adopted: self.is_adopted,
            voters: peers.voters().collect(),
        };
        promises.write(options).map_err(io("begin repair"))
    }
}

fn members_in(database: &UncheckedEngine) -> Vec<Member> {
    let mut members = Vec::new();
    let _readable_part = database.view().scan(Bucket::Members, b"", &mut |_, row| {
        members.extend(membership::json::member_from_json(row));
        ControlFlow::Continue(())
    });
    members
}

/// The responses from the other cluster members.
#[derive(Clone, Debug, Default)]
pub struct Peers {
    /// All members of the cluster.
    pub members: Vec<Member>,
    /// The other members that are running and know the member whose files are corrupt.
    pub running: BTreeSet<NodeId>,
}

impl Peers {
    /// Whether the cluster works without the corrupt member.
    #[must_use]
    pub fn have_quorum(&self) -> bool {
        2 * self.running_voters() > self.voters().count()
    }

    fn running_voters(&self) -> usize {
        self.voters().filter(|id| self.running.contains(id)).count()
    }

    fn voters(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().filter(|member| !member.is_learner).map(|member| member.id)
    }
}

/// The raft state that a member keeps when it abandons its corrupt files. Other members rely on its
/// vote and on the entries that it has acknowledged, so it must not forget them.
#[derive(Debug)]
pub(super) struct Promises {
    identity: Metadata,
    /// The term, and the candidate voted for in that term.
    vote: (Term, NodeId),
    /// Term and index of the last log entry.
    pub(super) last_entry: (Term, LogIndex),
    pub(super) is_adopted: bool,
    pub(super) voters: Vec<NodeId>,
}

impl Promises {
    /// Continues a repair that an earlier start has decided on. Renames the corrupt files to
    /// `*.damaged` and creates an empty log, unless these steps are complete already. Returns the
    /// raft state that was saved from the corrupt files, or `None` if no repair is in progress.
    pub(super) fn resume(options: &Options) -> Result<Option<Self>, BootError> {
        let Some(promises) = Self::read(options, BEGUN)? else {
            return Self::read(options, FETCHING);
        };

        let Options { disk, paths, .. } = options;
        for dir in [&paths.snap, &paths.wal] {
            set_aside(disk.as_ref(), dir).map_err(io("set corrupt files aside"))?;
        }

        // The new log starts with the old term and vote, so that the member cannot vote twice in
        // one term.
        let mut wal =
            Wal::create(Arc::clone(disk), &paths.wal, promises.identity, wal_options(options))?;
        let (Term(term), NodeId(vote)) = promises.vote;
        wal.append(&[], Some(&HardState { term, vote, commit: 0 }))?;
        wal.flush(true)?;

        // The rename comes last: after a crash before it, the next start repeats all these steps.
        let renamed = disk.rename(&paths.snap.join(BEGUN), &paths.snap.join(FETCHING));
        renamed.and_then(|()| disk.sync_dir(&paths.snap)).map_err(io("record repair"))?;
        Ok(Some(promises))
    }

    /// Ends the repair, deletes the file [`FETCHING`] and returns `None`, if `log` has reached the
    /// last entry of the corrupt log or belongs to another member. Otherwise the repair goes on,
    /// and `self` is returned.
    pub(super) fn unless_kept(
        self,
        options: &Options,
        log: &Replay,
    ) -> Result<Option<Self>, BootError> {
        let start = (log.snapshot.term, log.snapshot.index);
        let (term, index) = log.entries.last().map_or(start, |entry| (entry.term, entry.index));
        let has_caught_up = (Term(term), LogIndex(index)) >= self.last_entry;
        let is_other_member = log.metadata != self.identity;
        if has_caught_up || is_other_member {
            options
                .disk
                .remove_file(&options.paths.snap.join(FETCHING))
                .map_err(io("end repair"))?;
            return Ok(None);
        }

        // The log still lacks entries of the corrupt log, so a new cluster that is forced from it
        // would lose those entries.
        if options.force_new_cluster { Err(BootError::UnderRepair) } else { Ok(Some(self)) }
    }

    /// Deletes the corrupt files from the previous repair, and writes the file [`BEGUN`].
    fn write(&self, Options { disk, paths, .. }: &Options) -> io::Result<()> {
        // If `set_aside` finds `db.damaged`, it assumes that this repair has renamed `db` already,
        // and deletes `db`. So the `*.damaged` files of earlier repairs must go first.
        for dir in [&paths.snap, &paths.wal] {
            for name in disk.list(dir)?.iter().filter(|name| name.ends_with(SUFFIX)) {
                disk.remove_file(&dir.join(name))?;
            }
            disk.sync_dir(dir)?;
        }

        let Self {
            identity,
            vote: (term, vote),
            last_entry: (last_term, last),
            is_adopted,
            voters,
        } = self;
        let local = identity.node_id.0;
        let cluster = identity.cluster_id.0;
        let numbers = [local, cluster, term.0, vote.0, last_term.0, last.0, u64::from(*is_adopted)];
        let mut bytes: Vec<u8> = numbers
            .into_iter()
            .chain(voters.iter().map(|id| id.0))
            .flat_map(u64::to_be_bytes)
            .collect();
        bytes.extend(crc32c::crc32c(&bytes).to_be_bytes());

        // The rename makes the file appear complete or not at all.
        let temporary = paths.snap.join("tmp-repair");
        let file = disk.open(&temporary, OpenMode::CreateOrOpen)?;
        file.set_len(0)?;
        file.write_at(0, &bytes)?;
        file.sync_data()?;
        disk.rename(&temporary, &paths.snap.join(BEGUN))?;
        disk.sync_dir(&paths.snap)
    }

    fn read(Options { disk, paths, .. }: &Options, name: &str) -> Result<Option<Self>, BootError> {
        let path = paths.snap.join(name);
        let mut bytes = [0; FILE_BYTES_MAX];
        let mut read = || {
            if !disk.exists(&path)? {
                return Ok(None);
            }

            // The process that renamed the file may have been killed before it synced the
            // directory. The name must be durable before this start acts on it.
            disk.sync_dir(&paths.snap)?;

            let len = disk.open(&path, OpenMode::Read)?.read_at(0, &mut bytes)?;
            let damaged = || {
                io::Error::new(io::ErrorKind::InvalidData, format!("{} is corrupt", path.display()))
            };
            Self::decode(&bytes[..len]).map(Some).ok_or_else(damaged)
        };
        read().map_err(io("read repair state"))
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (bytes, crc) = bytes.split_last_chunk()?;
        let (words, _) = bytes.as_chunks();
        let numbers: Vec<u64> = words.iter().map(|word| u64::from_be_bytes(*word)).collect();
        let (&[local, cluster, term, vote, last_term, last, adopted], voters) =
            numbers.split_first_chunk()?;
        if crc32c::crc32c(bytes).to_be_bytes() != *crc {
            return None;
        }

        Some(Self {
            identity: Metadata { node_id: NodeId(local), cluster_id: ClusterId(cluster) },
            vote: (Term(term), NodeId(vote)),
            last_entry: (Term(last_term), LogIndex(last)),
            is_adopted: adopted != 0,
            voters: voters.iter().copied().map(NodeId).collect(),
        })
    }
}

/// Renames the data files in `dir` to `*.damaged`. Can be repeated after a crash.
fn set_aside(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    let is_data = |name: &&String| {
        *name == "db" || [".wal", ".snap", ".snap.db"].iter().any(|end| name.ends_with(end))
    };

    for name in disk.list(dir)?.iter().filter(is_data) {
        let path = dir.join(name);
        let aside = dir.join(format!("{name}{SUFFIX}"));
        // If both exist, an interrupted attempt has set the corrupt file aside already, and `path`
        // is the new file that the attempt created afterwards.
        if disk.exists(&aside)? { disk.remove_file(&path)? } else { disk.rename(&path, &aside)? }
    }
    disk.sync_dir(dir)
}

#[cfg(test)]
mod tests;
