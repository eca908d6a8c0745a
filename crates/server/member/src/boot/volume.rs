//! The data directory of a member with `--initial-cluster-state=auto`.
//!
//! Such a member picks a random ID while it has no data, and works out a *plan* with its peers:
//! which cluster it belongs to, and where its first data comes from.
//!
//! Owns:       the directory `auto`. In it, the file `state` holds a [`VolumeState`], `staged`
//!             holds data that will become the directory `member`, and each `retired-N` is a former
//!             `member` directory.
//! Never:      deletes a member's data.
//! Invariants: an ID is durable before another member sees it, and is marked as used before raft
//!             uses it.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use disk::{Disk, OpenMode, Paths};
use joining::{Conflict, Ending, Identity, Offer, Plan, Resident, Source, StartCheck};
use membership::Member;
use serde::{Deserialize, Serialize};
use types::NodeId;

use super::{Booted, BootstrapData};

/// At most this much of the file `auto/state` is read.
const STATE_MAX_BYTES: u64 = 1 << 20;
/// How many directories above `auto/state` are synced: `auto`, the data directory and its parent.
const LEVELS_SYNCED: usize = 3;

/// The data directory of a member with `--initial-cluster-state=auto`. All methods can return file
/// system errors.
#[derive(Clone)]
pub struct Volume {
    disk: Arc<dyn Disk>,
    root: PathBuf,
}

/// What a member with `--initial-cluster-state=auto` remembers across restarts, apart from its
/// data. It is stored in the file `auto/state`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct VolumeState {
    /// The ID that an empty member has chosen; `None` once raft may have used it.
    pub unused_id: Option<NodeId>,
    /// The member ID that the data had when it was last opened. If the data becomes unreadable, the
    /// member can still tell from this ID whether the cluster has removed it.
    #[serde(default)]
    pub last_id: Option<NodeId>,
    /// The cluster that the member starts or joins, and where its first data comes from.
    pub plan: Option<Plan>,
    /// Whether the next start creates a single-member cluster from the data.
    pub is_recovering: bool,
    /// Whether the recovery that `is_recovering` requests starts from corrupt files, of which only
    /// the database may be readable.
    #[serde(default)]
    pub is_damaged: bool,
    /// The members whose data raft cannot reconcile with this member's data, for example because
    /// they were restored from a backup. This member does not start while there are any.
    #[serde(default)]
    pub conflict: Conflict,
    /// The members with data that this member has named to the operator, in a log message, as the
    /// choices for `--recover-from`.
    #[serde(default)]
    pub offer: Option<Offer>,
    /// The value of `offer` when the operator made a new cluster from this member's data. The
    /// operator has knowingly given up the writes that only the other listed members have.
    #[serde(default)]
    pub accepted_offer: Option<Offer>,
}

impl VolumeState {
    /// Creates the check that compares the opened data with what the peers report.
    ///
    /// A member that has just joined may not appear in its own stored membership yet. If `peers` is
    /// empty too, it is filled with the members of [`VolumeState::plan`].
    #[must_use]
    pub fn into_check(
        self,
        resident: Resident,
        booted: &Booted,
        peers: &mut Vec<Member>,
    ) -> StartCheck {
        let plan = self.plan.filter(|plan| plan.cluster == booted.metadata.cluster_id);
        if peers.is_empty() && !booted.machine.membership().members.contains_key(&resident.own.id) {
            peers.extend(plan.iter().flat_map(|plan| &plan.members).map(Identity::to_member));
        }
        StartCheck::new(resident, booted.stored.clone(), peers, plan, self.conflict)
    }

    /// Returns what [`super::open`] needs to create the log. Returns `None` if the member has no
    /// unused ID or no plan, or if its data is to be restored from the archive.
    #[must_use]
    pub fn bootstrap_data(&self) -> Option<BootstrapData> {
        let (local, plan) = self.unused_id.zip(self.plan.as_ref())?;
        let members = match plan.source {
            Source::Nothing => plan.members.iter().map(Identity::to_member).collect(),
            Source::Leader => Vec::new(),
            Source::Archive(_) => return None,
        };
        Some(BootstrapData { local, cluster_id: plan.cluster, members })
    }
}

#[expect(clippy::missing_errors_doc, reason = "stated once, for the type")]
impl Volume {
    /// Creates the handle without accessing any file.
    pub fn new(disk: Arc<dyn Disk>, data_dir: &Path) -> Self {
        Self { disk, root: data_dir.to_owned() }
    }

    /// Whether the directory has a log or a database.
    pub fn has_data(&self) -> io::Result<bool> {
        let disk = self.disk.as_ref();
        let paths = Paths::new(&self.root, None);
        Ok(disk.exists(&paths.db())?
            || wal::Wal::exists(disk, &paths.wal)?
            || disk.exists(&paths.snap.join(super::repair::BEGUN))?)
    }

    /// Reads the file `auto/state`. A corrupt file counts as missing. An empty member then chooses
    /// a new ID, which is always safe.
    pub fn state(&self) -> io::Result<VolumeState> {
        let file = match self.disk.open(&self.path("state"), OpenMode::Read) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(VolumeState::default()),
            file => file?,
        };
        let mut json = vec![0; usize::try_from(file.len()?.min(STATE_MAX_BYTES)).unwrap_or(0)];
        file.read_at(0, &mut json)?;

        // The process that wrote the file may have been killed before syncing it.
        self.sync()?;
        Ok(serde_json::from_slice(&json).unwrap_or_default())
    }

    /// Replaces the state, atomically and durably.
    pub fn save(&self, state: &VolumeState) -> io::Result<()> {
        self.disk.create_dir_all(&self.root.join("auto"))?;
        let file = self.disk.open(&self.path("state.tmp"), OpenMode::CreateOrOpen)?;
        file.set_len(0)?;
        file.write_at(0, &serde_json::to_vec(state)?)?;
        file.sync_data()?;

        self.disk.rename(&self.path("state.tmp"), &self.path("state"))?;
        self.sync()
    }

    /// Returns the ID of a member that has no data, and its [`VolumeState::plan`]. If no unused ID
    /// is stored, `random` is stored as the new ID.
    pub fn identify(&self, random: u64) -> io::Result<(NodeId, Option<Plan>)> {
        let VolumeState { unused_id, last_id, plan, .. } = self.state()?;
        if let Some(id) = unused_id {
            return Ok((id, plan));
        }

        // Raft reserves the ID 0 for "no member".
        let id = NodeId(random.max(1));
        self.save(&VolumeState { unused_id: Some(id), last_id, ..VolumeState::default() })?;
        Ok((id, None))
    }

    /// Marks the ID from [`Volume::identify`] as used. If the member later loses its data, it then
    /// chooses a new ID instead of returning empty under its old ID.
    pub fn spend_id(&self) -> io::Result<()> {
        let mut state = self.state()?;
        if state.unused_id.take().is_some() { self.save(&state) } else { Ok(()) }
    }

    /// Stores [`VolumeState::conflict`].
    pub fn set_conflict(&self, conflict: Conflict) -> io::Result<()> {
        self.save(&VolumeState { conflict, ..self.state()? })
    }

    /// Merges `offer` into the stored [`VolumeState::offer`]. Writes the file only if the stored
    /// offer changes.
    pub fn record_offer(&self, offer: Offer) -> io::Result<()> {
        let state = self.state()?;
        let offer = Some(offer.added_to(state.offer.as_ref()));
        if offer == state.offer {
            return Ok(());
        }
        self.save(&VolumeState { offer, ..state })
    }

    /// Prepares the data directory for the next start, according to why the member has stopped. The
    /// member's files must be closed.
    pub fn conclude(&self, ending: Ending) -> io::Result<()> {
        match ending {
            // The ID is marked as used before the data is moved away. In the other order, a crash
            // between the two steps would leave an empty member that takes the same ID again.
            Ending::Removed | Ending::SetAside(_) => {
                self.spend_id().and_then(|()| self.set_aside())
            }
            Ending::Recover | Ending::Salvage => self.save(&VolumeState {
                is_recovering: true,
                is_damaged: ending == Ending::Salvage,
                accepted_offer: self.state()?.offer,
                ..VolumeState::default()
            }),
            Ending::Conflict(conflict) => self.set_conflict(conflict),
            // Another process runs with the same member ID. This member only waits until the
            // operator restarts it, so nothing is stored.
            Ending::Copy(_) => Ok(()),
        }
    }

    /// Moves the member's data to a new directory `auto/retired-N`, which leaves the member empty.
    pub fn set_aside(&self) -> io::Result<()> {
        let auto = self.root.join("auto");
        self.disk.create_dir_all(&auto)?;
        self.sync()?;

        let number = |name: &String| name.strip_prefix("retired-")?.parse::<u32>().ok();
        let last = self.disk.list(&auto)?.iter().filter_map(number).max().map_or(0, u64::from);
        let path = self.path(&format!("retired-{}", last + 1));

        self.disk.rename(&self.root.join("member"), &path)?;
        tracing::warn!(path = %path.display(), "set the data of a former member aside; delete it when it is no longer needed");
        self.sync()
    }

    /// Returns the data directory into which a restore or a recovery writes.
    #[must_use]
    pub fn staging(&self) -> PathBuf {
        self.path("staged")
    }

    /// Makes the data that a restore or a recovery has written to [`Volume::staging`] the member's
    /// data, and sets any previous data aside. Does nothing if no complete data is there.
    pub fn install_staged(&self) -> io::Result<()> {
        let staged = self.staging().join("member");
        let member = self.root.join("member");
        if !self.disk.exists(&staged)? {
            return Ok(());
        }

        if self.disk.exists(&member)? {
            self.set_aside()?;
        }

        self.disk.rename(&staged, &member)?;
        self.sync()?;
        self.disk.sync_dir(&self.staging())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.join("auto").join(name)
    }

    fn sync(&self) -> io::Result<()> {
        disk::sync_names_above(self.disk.as_ref(), &self.path("state"), LEVELS_SYNCED)
    }
}
