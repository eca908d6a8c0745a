//! The software releases that the other members run.
//!
//! Owns:       the row `etchV2Meta/releases`, which remembers the release of a member that is down,
//!             even after this member restarts.
//! Invariants: the driver (`runtime` or `sim`) records the release of a peer here before it
//!             delivers a message from that peer to the member.
//! Source:     docs/decisions/0048-members-of-other-releases.md.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::View;
use duties::Versions;
use membership::{Etch, Kind, Member, Membership, Release};
use parking_lot::{Mutex, MutexGuard};
use types::{Bucket, NodeId, Op};

const ROW_KEY: &[u8] = b"releases";
/// Maximum number of peers whose release is recorded. A joining member receives messages before it
/// knows who the members are, so a release is recorded for any ID. At the limit, new IDs are
/// ignored until the next database commit, which drops the IDs that are not members.
const PEERS_MAX: usize = 1_024;

/// The release of each peer that this member has heard from.
#[derive(Default)]
pub struct Releases {
    known: Mutex<Known>,
    /// Whether some peer runs a release that cannot apply every entry that this binary may write.
    /// If no peer does, callers can skip their checks without locking `known`.
    any_limited: AtomicBool,
}

#[derive(Default)]
struct Known {
    peers: BTreeMap<NodeId, Release>,
    is_row_outdated: bool,
}

impl Releases {
    /// Loads the peers' releases from the database row `etchV2Meta/releases`. Read errors and
    /// malformed lines are ignored, because a peer's release is learned again when it connects.
    pub(crate) fn restore(view: &dyn View, membership: &Membership) -> Self {
        let releases = Self::default();
        let row = view.get(Bucket::V2Meta, ROW_KEY).ok().flatten().unwrap_or_default();
        let text = String::from_utf8_lossy(&row);

        for (id, version) in text.lines().filter_map(|line| line.split_once(' ')) {
            let release = match version.strip_prefix("etch ") {
                Some(etch_version) => Some(Release::Etch(Etch::parse(etch_version))),
                None => Release::parse_go(version),
            };
            if let Ok(id) = u64::from_str_radix(id, 16)
                && let Some(release) = release
                && membership.members.contains_key(&NodeId(id))
            {
                releases.record(NodeId(id), release);
            }
        }
        releases
    }

    /// Records the release that a peer has named in a request or a response. Returns whether the
    /// caller should trigger a database commit, either to store a changed release, or to make room
    /// when the maximum number of peers is recorded (a commit drops the IDs that are not members).
    pub fn record(&self, id: NodeId, release: Release) -> bool {
        let mut known = self.lock();
        if known.peers.len() >= PEERS_MAX && !known.peers.contains_key(&id) {
            // The table is full. A commit makes room by dropping the peers that are not members.
            return true;
        }

        let before = known.peers.insert(id, release);
        if before != Some(release) {
            tracing::info!(peer = %id, %release, "learned the release of a peer");
            self.changed(&mut known);
        }
        // This is also true if an earlier change has not been stored yet.
        known.is_row_outdated
    }

    /// Returns the release of a peer; `None` if this member has not heard from it.
    pub fn of(&self, id: NodeId) -> Option<Release> {
        self.lock().peers.get(&id).copied()
    }

    /// Whether some peer runs a release that cannot apply every entry that this binary may write.
    /// Takes no lock. A peer that this member has not heard from does not count.
    #[inline]
    pub fn any_limited(&self) -> bool {
        self.any_limited.load(Ordering::Acquire)
    }

    /// Returns a member that cannot apply v2 writes, and its release. Members whose release is
    /// unknown are skipped.
    pub fn without_v2<'a>(&self, membership: &'a Membership) -> Option<(&'a Member, Release)> {
        let known = self.lock();
        membership.members.values().find_map(|member| {
            let release = *known.peers.get(&member.id)?;
            (!release.has_v2()).then_some((member, release))
        })
    }

    /// Returns a member other than `local` that may be unable to apply entries of this `kind`. A
    /// member whose release is unknown is assumed to run etcd 3.4.
    pub fn unable<'a>(
        &self,
        kind: &Kind,
        members: &'a Membership,
        local: NodeId,
    ) -> Option<&'a Member> {
        let known = self.lock();
        let mut others = members.members.values().filter(|member| member.id != local);
        others.find(|member| !kind.is_known_to(known.peers.get(&member.id).copied()))
    }

    /// Returns the cluster version, and the lowest and highest version among the members that are
    /// known to run Go etcd. These versions decide which kinds of log entries may be written.
    pub fn versions(&self, membership: &Membership, local: NodeId) -> Versions {
        let known = self.lock();
        let minors = membership.members.keys().filter_map(|id| known.peers.get(id)?.go_minor());
        let is_unknown = |id: &NodeId| *id != local && !known.peers.contains_key(id);
        Versions {
            cluster: membership.version,
            oldest_go: minors.clone().min(),
            newest_go: minors.max(),
            has_unknown: membership.members.keys().any(is_unknown),
        }
    }

    /// Records that a snapshot has replaced the database. The new database lists the releases that
    /// the snapshot's sender knew, so the next commit must overwrite them with this member's list.
    pub(crate) fn database_replaced(&self) {
        self.lock().is_row_outdated = true;
    }

    /// Called before a database commit. Forgets the releases of former members, and returns the
    /// write that updates the stored list of releases, or `None` if that list is up to date.
    pub(crate) fn take_change(&self, membership: &Membership) -> Option<Op> {
        let mut known = self.lock();

        // An ID that is neither a member nor a removed member may belong to a new member whose
        // addition is not applied here yet. Its release is kept unless `PEERS_MAX` is reached.
        let count = known.peers.len();
        let has_room = count < PEERS_MAX;
        known.peers.retain(|id, _| {
            membership.members.contains_key(id) || (has_room && !membership.removed.contains(id))
        });
        if known.peers.len() < count {
            self.changed(&mut known);
        }

        std::mem::take(&mut known.is_row_outdated).then(|| row(&known.peers))
    }

    fn changed(&self, known: &mut Known) {
        let is_limited = known.peers.values().any(|release| !release.can_apply_all());
        self.any_limited.store(is_limited, Ordering::Release);
        known.is_row_outdated = true;
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.known.lock()
    }
}

/// Builds the row: a line with ID and version for each peer.
fn row(peers: &BTreeMap<NodeId, Release>) -> Op {
    let line = |(id, release): (&NodeId, &Release)| match release {
        Release::Etch(_) => format!("{id} {release}\n"),
        Release::Go([major, minor, patch]) => format!("{id} {major}.{minor}.{patch}\n"),
    };
    match peers.iter().map(line).collect::<String>() {
        lines if lines.is_empty() => Op::delete(Bucket::V2Meta, ROW_KEY),
        lines => Op::put(Bucket::V2Meta, ROW_KEY, lines),
    }
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;

    fn members(ids: &[u64]) -> Membership {
        let mut membership = Membership::new(ClusterId(1));
        for id in ids.iter().copied().map(NodeId) {
            membership.members.insert(id, Member { id, ..Member::default() });
        }
        membership
    }

    #[test]
    fn recorded_peer_versions_are_updated_on_version_change_and_member_removal() {
        let (releases, mut membership) = (Releases::default(), members(&[0xa, 0xb]));
        let etch = Release::Etch(Etch { version: [0, 3, 0], archives: true });
        let only_etch = Some(Op::put(Bucket::V2Meta, ROW_KEY, "a etch 0.3.0 archive\n"));
        releases.record(NodeId(0xa), etch);
        assert_eq!(releases.take_change(&membership), only_etch);
        for id in [0xa, 0xb] {
            releases.record(NodeId(id), Release::Go([3, 7, 1]));
        }
        let both = Op::put(Bucket::V2Meta, ROW_KEY, "a 3.7.1\nb 3.7.1\n");
        assert_eq!(releases.take_change(&membership), Some(both));
        releases.record(NodeId(0xa), etch);
        assert_eq!(releases.without_v2(&membership).map(|it| it.0.id), Some(NodeId(0xb)));
        membership.members.remove(&NodeId(0xb));
        membership.removed.insert(NodeId(0xb));
        assert_eq!(releases.versions(&membership, NodeId(0xb)), Versions::default());
        assert_eq!(releases.take_change(&membership), only_etch);
        assert!(!releases.any_limited());
    }

    #[test]
    fn a_peer_of_unknown_version_is_assumed_to_lack_newer_request_types() {
        let (releases, membership) = (Releases::default(), members(&[1, 2]));
        // A put, and a request about a downgrade.
        let kinds = [&[0x22, 0][..], &[0xb2, 0x51, 0]].map(|data| Kind::of(data).unwrap());
        let unable = || kinds.map(|it| releases.unable(it, &membership, NodeId(1)).is_some());
        assert_eq!(unable(), [false, true]);
        releases.record(NodeId(2), Release::Go([3, 4, 23]));
        assert_eq!(unable(), [false, true]);
        releases.record(NodeId(2), Release::Etch(Etch::this(false)));
        assert_eq!(unable(), [false, false]);
    }

    #[test]
    fn versions_of_non_members_are_capped_and_not_persisted() {
        let (releases, membership) = (Releases::default(), members(&[7]));
        (1..5_000).for_each(|id| _ = releases.record(NodeId(id), Release::Go([3, 5, 1])));
        assert_eq!(releases.lock().peers.len(), PEERS_MAX);
        let only_member = Op::put(Bucket::V2Meta, ROW_KEY, "7 3.5.1\n");
        assert_eq!(releases.take_change(&membership), Some(only_member));
    }
}
