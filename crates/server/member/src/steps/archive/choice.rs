//! Decides whether the writer continues an existing history or begins a new history, and which
//! labels the chosen history needs.
//!
//! A history is an unbroken stretch of one log in the store. Its labels are empty objects whose
//! names state facts about it, such as its keys or the history that it follows.
//!
//! Invariants: a history is continued only if this member's log has the history's last entry, the
//!             encryption keys are the same, and a member runs at one of the history's addresses.
//!             An encrypted history is never followed by plaintext.

use archive::{HistoryId, Label, Labels, Mark, Origin, Store, StoreError, Tail};
use bytes::Bytes;
use types::{ClusterId, LogIndex};

use super::bookmark;
use super::log::{Goal, Log, Owner};
use crate::clock::millis;
use crate::options::archive::{ArchiveOptions, ArchivePace};
use crate::steps::handles::ArchiveHandles;

/// At most this many histories are listed in detail and compared with this member's log.
const CANDIDATES_MAX: usize = 32;
/// If two members have archived the same indexes in one history, their segments overlap. At most
/// this many of those segments are compared with this member's log.
const OVERLAPS_MAX: usize = 8;
const NEEDS_RECIPIENT: &str = "the archive is encrypted, but this member has no --archive-recipient; \
    set it, or use another --archive-url for an archive without encryption";

/// A history in the store that this member might continue, or that its log might descend from.
pub(super) struct Candidate {
    id: HistoryId,
    tail: Tail,
    labels: Labels,
}

/// The history to which this member has decided to append. It may exist already, or be new.
pub(super) struct Choice {
    pub(super) id: HistoryId,
    /// The stored part of the history, which ends at `end`.
    pub(super) tail: Tail,
    pub(super) end: Mark,
    /// All labels of the history. `new_labels` lists those that still have to be stored.
    pub(super) labels: Labels,
    pub(super) new_labels: Vec<Label>,
}

/// Decides to which history in the archive this member appends its entries. It also remembers which
/// histories are known to contain this member's log.
pub(super) struct Chooser {
    shared: ArchiveHandles,
    options: ArchiveOptions,
    cluster: ClusterId,
    /// The history that this process last wrote, with its labels. `bookmark` is the last history
    /// that this member wrote or saw a peer write, and survives a restart.
    ///
    /// Normally, a member recognises a history by finding the history's last entry in its own log.
    /// Once the log has purged that entry, only these two fields show that the history and the log
    /// belong together.
    pub(super) own: Option<(HistoryId, Labels)>,
    bookmark: Option<HistoryId>,
    /// The index of an entry that could no longer be read from the log when it was to be archived;
    /// 0 if that has not happened. A history that ends before this index cannot be continued,
    /// because it would have a gap.
    pub(super) lost_index: LogIndex,
    /// Set only with `--force-new-cluster`: the applied index when this process first chose a
    /// history. This index is at or after the first entry that this process appended. New histories
    /// record the index in a `Recovered` label, which tells them apart from the old cluster's
    /// histories.
    forced_at: Option<LogIndex>,
    random: u32,
}

impl Chooser {
    pub(super) fn new(shared: &ArchiveHandles, options: &ArchiveOptions) -> Self {
        let cluster = shared.state.read().machine.settings().cluster_id;

        // After `--force-new-cluster`, the history named in the bookmark file belongs to the
        // old cluster, so the file is ignored.
        let stored = bookmark::read(&shared.options);
        let bookmark = if shared.options.force_new_cluster { None } else { stored };
        Self {
            shared: shared.clone(),
            options: options.clone(),
            cluster,
            own: None,
            bookmark,
            lost_index: LogIndex(0),
            forced_at: None,
            random: 0,
        }
    }

    /// Records, in memory and on disk, that `history` was archived from the same log as this member
    /// has.
    pub(super) fn remember(&mut self, history: HistoryId) {
        // The field is always updated, but the file is written only if the history has changed. So
        // a failed write is not repeated for the same history.
        if self.bookmark.replace(history) != Some(history)
            && let Err(error) = bookmark::write(&self.shared.options, history)
        {
            tracing::warn!(%error, "failed to record the archive's history in the WAL directory");
        }
    }

    /// Lists the histories of this cluster, and of the cluster that it was restored from.
    pub(super) fn survey(&self, store: &dyn Store) -> Result<Vec<Candidate>, StoreError> {
        let source = self.shared.state.origin().map(|origin| ClusterId(origin.source));
        let mut ids = archive::histories(store)?;
        ids.retain(|id| id.cluster == self.cluster || Some(id.cluster) == source);

        // The number of candidates is limited, so the histories most likely to be ours go first.
        ids.sort_by_key(|id| (self.is_known(*id), id.cluster == self.cluster));
        let list =
            |id| Ok(Candidate { id, tail: Tail::of(store, &id)?, labels: Labels::of(store, &id)? });
        ids.into_iter().rev().take(CANDIDATES_MAX).map(list).collect()
    }

    /// Decides whether to continue one of the candidates or to begin a new history.
    ///
    /// The caller must list the candidates first, and then make the linearizable read that confirms
    /// `goal`. In the opposite order, another member could archive newer entries in between. This
    /// cluster's own history would then end after `goal`, and would be mistaken for the history of
    /// another log.
    pub(super) fn choose(
        &mut self,
        candidates: &[Candidate],
        log: &mut Log,
        goal: &Goal,
    ) -> Result<Choice, StoreError> {
        if self.shared.options.force_new_cluster {
            self.forced_at.get_or_insert(goal.index);
        }

        // Only a history whose last entry is in this log can be continued.
        let owners: Vec<_> =
            candidates.iter().map(|it| (it, self.owner_of(it, log, goal))).collect();
        let ours = owners
            .iter()
            .filter(|(_, owner)| *owner == Owner::Ours)
            .map(|(candidate, _)| *candidate);

        // Suppose that an operator starts a copy of the cluster on other machines, as a drill. The
        // copy has the same log, but must not append to the original's history. So a history is
        // continued only if it was written at the addresses of the current members.
        let addresses = self.addresses();
        let elsewhere = candidates.iter().filter(|it| !self.is_here(it, &addresses, candidates));
        let elsewhere: Vec<HistoryId> = elsewhere.map(|candidate| candidate.id).collect();
        let is_here = |candidate: &Candidate| !elsewhere.contains(&candidate.id);
        let furthest =
            ours.max_by_key(|it| (it.last_index(), is_here(it), self.has_same_keys(it), it.id));

        // If the operator forgets `--archive-recipient`, this member must not add plaintext to an
        // archive that was encrypted. If no history is proven to have this log, the most likely
        // candidate, which `survey` puts first, shows whether the archive is encrypted.
        let predecessor = furthest.or(candidates.first());
        if !self.options.sealer.encrypts() && predecessor.is_some_and(|it| !self.has_same_keys(it))
        {
            return Err(StoreError(NEEDS_RECIPIENT.to_owned()));
        }

        let can_continue = |candidate: &Candidate| {
            is_here(candidate)
                && self.has_same_keys(candidate)
                && candidate.last_index() >= self.lost_index
        };
        let mut choice = match furthest {
            Some(candidate) if can_continue(candidate) => self.resume(candidate, goal),
            // No history is proven to have this log, or the furthest one was written at other
            // addresses, has other keys, or ends before an entry that the log has lost.
            _ => self.begin(log, goal),
        };

        // The labels tell restores and retention how this history relates to the others.
        if furthest.is_none() && self.is_restored_again(&owners) {
            choice.add(Label::RestoredAgain);
        }
        for (id, end) in self.relatives(&owners) {
            if elsewhere.contains(&id) {
                // The history has the same log, but was written at other addresses. So this cluster
                // may be a copy, and the original may still be running. A `Follows` label would
                // declare this cluster the successor: restores would skip the original's history,
                // and this member would delete that history after `--archive-retention`. Instead, a
                // new history gets a `Recovered` label, which only records where its data came
                // from.
                let is_new_history = choice.tail.last.is_none();
                if is_new_history {
                    choice.add(Label::Recovered(self.cluster, end));
                }
            } else if id != choice.id
                && !choice.labels.follows(id, end)
                && !choice.was_forced_from(end)
            {
                choice.add(Label::Follows(id, goal.index));

                // If several histories compete, the operator picks one with
                // `etcdutl archive choose`, which records the decision in labels. The older history
                // will be deleted with its labels after `--archive-retention`. To preserve the
                // decision, the history that follows it gets a copy of the label. `Superseded` is
                // not copied, because a history with that label counts as rejected once it is
                // written to.
                let followed = candidates.iter().find(|it| it.id == id);
                if let Some((_, label)) = followed.and_then(|it| it.labels.last_choice())
                    && furthest.is_none_or(|it| it.id == id)
                    && !matches!(label, Label::Superseded(..))
                {
                    choice.add(label);
                }
            }
        }

        // An idle cluster uploads a periodic sign of life (a *mark*). To tell whether a cluster is
        // still running, a restore must know how long to wait for the next mark. The restore
        // assumes the default interval, so only a longer interval needs a label.
        let interval = self.options.pace.idle_interval();
        if interval > ArchivePace::default().idle_interval() {
            choice.add(Label::Interval(millis(interval)));
        }
        choice.labels.address_changes(&addresses).into_iter().for_each(|label| choice.add(label));
        Ok(choice)
    }

    /// Labels the current history with the addresses of members that have joined or left.
    pub(super) fn store_addresses(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        // The writer sets `own` before it begins to append, so neither early return is taken. The
        // field is matched twice only because `addresses` needs to borrow all of `self`.
        let Some((_, labels)) = &self.own else { return Ok(()) };
        let new = labels.address_changes(&self.addresses());

        let Some((id, labels)) = &mut self.own else { return Ok(()) };
        for label in new {
            store.put(&id.label(&label), Bytes::new())?;
            labels.0.push(label);
        }
        Ok(())
    }

    /// Returns the hashed addresses of all members. This member's URLs come from its flags, because
    /// in a copied data directory the membership still has the URLs of the original.
    fn addresses(&self) -> Vec<u64> {
        let mut members = self.shared.state.read().machine.membership().members.clone();
        if let Some(own) = members.get_mut(&self.shared.local) {
            own.client_urls.clone_from(&self.options.client_urls);
            // The list is empty if `--initial-advertise-peer-urls` was not given.
            if !self.options.peer_urls.is_empty() {
                own.peer_urls.clone_from(&self.options.peer_urls);
            }
        }

        members
            .values()
            .flat_map(|it| it.peer_urls.iter().map(|url| Label::address(url, &it.client_urls)))
            .collect()
    }

    /// Whether a history was written at one of these addresses.
    fn is_here(&self, candidate: &Candidate, addresses: &[u64], all: &[Candidate]) -> bool {
        let has_address = |it: &Candidate| it.labels.addresses().any(|it| addresses.contains(&it));
        if candidate.labels.0.iter().any(|it| matches!(it, Label::Address(..))) {
            return has_address(candidate)
                || self.own.as_ref().is_some_and(|(own, _)| *own == candidate.id);
        }

        // etch 0.4 recorded no addresses. Its histories count as written at the current addresses,
        // unless the cluster is known to have moved. A cluster of one member can know this in two
        // ways. On its first start at a new address, its peer URLs differ from those of the
        // previous start. The cluster then begins a new history with a `Recovered` label, and on
        // later starts, that label shows the move.
        let moved = Label::Recovered(self.cluster, candidate.tail.index());
        let is_alone = self.shared.state.read().machine.membership().members.len() == 1;
        let has_moved = (self.options.has_moved && is_alone)
            || all.iter().any(|it| has_address(it) && it.labels.0.contains(&moved));
        !has_moved
    }

    fn owner_of(&self, candidate: &Candidate, log: &mut Log, goal: &Goal) -> Owner {
        // After `--force-new-cluster`, the old cluster may still be running, and writing its
        // history under the same cluster ID. The new cluster's histories have a `Recovered` label
        // with the index `forced_at`, so a history without that label is taken for the old
        // cluster's.
        let is_of_old_cluster = self.forced_at.is_some_and(|index| {
            !candidate.labels.0.contains(&Label::Recovered(self.cluster, index))
        });
        if candidate.id.cluster != self.cluster
            || (is_of_old_cluster && !self.is_known(candidate.id))
        {
            return Owner::Foreign;
        }

        // A copy of a data directory starts with the same log, so the copy and the original may
        // both have appended to this history. The history then has several segments for the same
        // indexes. If any of them differs from this member's log, the history mixes two logs, and
        // must not be continued.
        let mut overlapping = candidate.tail.overlapping.iter().rev().take(OVERLAPS_MAX);
        if overlapping.any(|segment| log.owner_of(segment, goal) == Owner::Foreign) {
            return Owner::Foreign;
        }

        // A history without a segment has no entry to compare.
        candidate.tail.last.map_or(Owner::Unknown, |last| log.owner_of(&last, goal))
    }

    /// Whether this cluster was restored from a snapshot that had already been restored earlier,
    /// with the same flags. The archive then has a history with this cluster's ID and origin, but
    /// from a different log.
    ///
    /// A member whose volume was rolled back to an older state finds the same in the archive. But
    /// that member still remembers a history (`bookmark`), whereas a freshly restored member
    /// remembers none.
    fn is_restored_again(&self, owners: &[(&Candidate, Owner)]) -> bool {
        let Some(origin) = self.shared.state.origin().as_ref().map(Origin::label) else {
            return false;
        };
        let is_earlier_restore = |(candidate, owner): &(&Candidate, Owner)| {
            *owner == Owner::Foreign
                && candidate.id.cluster == self.cluster
                && candidate.labels.0.contains(&origin)
        };
        self.known().next().is_none() && owners.iter().any(is_earlier_restore)
    }

    /// Returns the histories that were archived from the same log as this member has, each with the
    /// index at which it ends. The index is 0 for a history that this member remembers, but that is
    /// missing from the store.
    fn relatives(&self, owners: &[(&Candidate, Owner)]) -> Vec<(HistoryId, LogIndex)> {
        let listed = owners.iter().filter(|(it, owner)| match owner {
            Owner::Ours => true,
            Owner::Unknown => self.is_known(it.id),
            Owner::Foreign => false,
        });

        // The store may be a directory whose file system is unmounted at the moment. A missing
        // history can then reappear later, so it is included.
        let vanished = self.known().filter(|id| owners.iter().all(|(it, _)| it.id != *id));

        listed
            .map(|(it, _)| (it.id, it.tail.index()))
            .chain(vanished.map(|id| (id, LogIndex(0))))
            .collect()
    }

    fn known(&self) -> impl Iterator<Item = HistoryId> {
        self.own.iter().map(|(id, _)| *id).chain(self.bookmark)
    }

    fn is_known(&self, id: HistoryId) -> bool {
        self.known().any(|known| known == id)
    }

    fn has_same_keys(&self, candidate: &Candidate) -> bool {
        match candidate.labels.keys() {
            Some((fingerprint, _)) => fingerprint == self.options.sealer.fingerprint(),
            // etch 0.3 wrote no labels, so the names show only whether the history is encrypted.
            None => candidate.tail.is_encrypted == self.options.sealer.encrypts(),
        }
    }

    fn resume(&self, candidate: &Candidate, goal: &Goal) -> Choice {
        let Candidate { id, tail, labels } = candidate;
        let end = tail.last.expect("only a segment proves that a history is ours").end;
        let mut choice = Choice {
            id: *id,
            tail: tail.clone(),
            end,
            labels: labels.clone(),
            new_labels: Vec::new(),
        };

        match &self.own {
            // This process has written the history before, so store any of its labels that are
            // missing. If the archive's file system was unmounted for a while, the labels may have
            // gone into the directory under the mount point, where the mount now hides them.
            Some((own, labels)) if own == id => {
                labels.0.iter().for_each(|label| choice.add(*label))
            }
            // This process has written no history yet, or has last written another history.
            _ => tracing::info!(history = %id, index = end.index.0, "continuing the archive"),
        }

        if choice.labels.keys().is_none() {
            // etch 0.3 did not record to which keys it encrypted, so the existing copies of the
            // database (*bases*) may need other keys than the current ones. With encryption, the
            // label therefore vouches for the current keys only from the current index on.
            let from = if self.options.sealer.encrypts() { goal.index } else { LogIndex(0) };
            choice.add(Label::Keys(self.options.sealer.fingerprint(), from));
        }
        choice
    }

    fn begin(&mut self, log: &mut Log, goal: &Goal) -> Choice {
        let seed = self.shared.options.seed ^ self.shared.local.0;
        self.random = crc32c::crc32c_append(self.random, &seed.to_be_bytes());
        let id = HistoryId {
            unix_ms: self.shared.clock.unix_ms(),
            cluster: self.cluster,
            random: self.random,
        };
        tracing::info!(history = %id, index = goal.index.0, "beginning a new history in the archive");

        // To continue this history later, a member must find the last entry of the history's last
        // segment in its own log. If the history began at the current index, it would have no
        // segment until the next write. So the history begins immediately before the newest request
        // that is already in the log, and that request becomes its first segment right away. If
        // none of the last few entries is a readable request, the history begins at the current
        // index after all.
        let index = log.newest_request(goal).map_or(goal.index, |first| LogIndex(first.0 - 1));

        let forced = self.forced_at.map(|index| Label::Recovered(self.cluster, index));
        let mut labels = vec![
            Label::Began(goal.revision),
            Label::Keys(self.options.sealer.fingerprint(), LogIndex(0)),
        ];
        labels.extend(
            self.shared.state.origin().as_ref().map(Origin::label).into_iter().chain(forced),
        );

        Choice {
            id,
            tail: Tail::default(),
            end: Mark { index, until_ms: 0, revision: goal.revision },
            labels: Labels(labels.clone()),
            new_labels: labels,
        }
    }
}

impl Candidate {
    fn last_index(&self) -> LogIndex {
        self.tail.last.map_or(LogIndex(0), |last| last.end.index)
    }
}

impl Choice {
    /// Returns the newest history that already has entries of this member's log in the store. This
    /// is the chosen history itself or, if the chosen history is new, the newest history that it
    /// follows.
    pub(super) fn continued(&self) -> Option<HistoryId> {
        match self.tail.last {
            Some(_) => Some(self.id),
            None => self.labels.followed().map(|(id, _)| id).max(),
        }
    }

    fn add(&mut self, label: Label) {
        if !self.labels.0.contains(&label) {
            self.labels.0.push(label);
            self.new_labels.push(label);
        }
    }

    /// Whether another history, which ends at index `end`, was written by the old cluster from
    /// which `--force-new-cluster` created this cluster. It was if it ends before the index in the
    /// chosen history's `Recovered` label.
    fn was_forced_from(&self, end: LogIndex) -> bool {
        let is_later = |label: &Label| match *label {
            Label::Recovered(cluster, index) => {
                // The range leaves out 0, which stands for an unknown end.
                cluster == self.id.cluster && (LogIndex(1)..index).contains(&end)
            }
            _ => false,
        };
        self.labels.0.iter().any(is_later)
    }
}
