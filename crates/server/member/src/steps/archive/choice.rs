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

/// How many of the cluster's newest histories are looked at.
const CANDIDATES_MAX: usize = 32;
/// How many overlapping segments of a history are compared with the log.
const OVERLAPS_MAX: usize = 8;
const NEEDS_RECIPIENT: &str = "the archive is encrypted, but this member has no --archive-recipient; \
    set it, or use another --archive-url for an archive without encryption";

/// A history as found in the store.
pub(super) struct Candidate {
    id: HistoryId,
    tail: Tail,
    labels: Labels,
}

/// The history to write.
pub(super) struct Choice {
    pub(super) id: HistoryId,
    /// The stored part of the history, which ends at `end`.
    pub(super) tail: Tail,
    pub(super) end: Mark,
    /// All labels of the history. `new_labels` lists those that still have to be stored.
    pub(super) labels: Labels,
    pub(super) new_labels: Vec<Label>,
}

/// What this process knows about the histories of its log.
pub(super) struct Chooser {
    shared: ArchiveHandles,
    options: ArchiveOptions,
    cluster: ClusterId,
    /// The history that this process last wrote, with its labels. `bookmark` is the last history
    /// that this member wrote or saw a peer write, and survives a restart. Both tell that a history
    /// has this log even after the log has purged the entries that could prove it.
    pub(super) own: Option<(HistoryId, Labels)>,
    bookmark: Option<HistoryId>,
    /// The index of an entry that the log has lost. No history that lacks it can be continued.
    pub(super) lost_index: LogIndex,
    /// After `--force-new-cluster`: an index at or after the first entry that this process
    /// appended.
    forced_at: Option<LogIndex>,
    random: u32,
}

impl Chooser {
    pub(super) fn new(shared: &ArchiveHandles, options: &ArchiveOptions) -> Self {
        let cluster = shared.state.read().machine.settings().cluster_id;

        // After `--force-new-cluster`, the bookmarked history belongs to the old cluster.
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

    /// Notes that a history has this member's log.
    pub(super) fn remember(&mut self, history: HistoryId) {
        if self.bookmark.replace(history) != Some(history)
            && let Err(error) = bookmark::write(&self.shared.options, history)
        {
            tracing::warn!(%error, "failed to record the archive's history in the WAL directory");
        }
    }

    /// Lists the histories of this cluster, and of the cluster that it was restored from.
    pub(super) fn survey(&self, store: &dyn Store) -> Result<Vec<Candidate>, StoreError> {
        let source = self.origin().map(|origin| ClusterId(origin.source));
        let mut ids = archive::histories(store)?;
        ids.retain(|id| id.cluster == self.cluster || Some(id.cluster) == source);

        // The number of candidates is limited, so the histories most likely to be ours go first.
        ids.sort_by_key(|id| (self.is_known(*id), id.cluster == self.cluster));
        let list =
            |id| Ok(Candidate { id, tail: Tail::of(store, &id)?, labels: Labels::of(store, &id)? });
        ids.into_iter().rev().take(CANDIDATES_MAX).map(list).collect()
    }

    /// Chooses a history. The candidates must have been listed before the goal was confirmed.
    /// Otherwise a history of this log could end after the goal, and would be taken for foreign.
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

        // A cluster at other addresses may be a copy, such as a restore drill. It must not continue
        // the history of the original.
        let addresses = self.addresses();
        let elsewhere = candidates.iter().filter(|it| !self.is_here(it, &addresses, candidates));
        let elsewhere: Vec<HistoryId> = elsewhere.map(|candidate| candidate.id).collect();
        let is_here = |candidate: &Candidate| !elsewhere.contains(&candidate.id);
        let furthest =
            ours.max_by_key(|it| (it.last_index(), is_here(it), self.has_same_keys(it), it.id));

        // If the operator forgets `--archive-recipient`, this member must not add plaintext to an
        // archive that was encrypted.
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
            _ => self.begin(log, goal),
        };

        // The labels tell restores and retention how this history relates to the others.
        if furthest.is_none() && self.is_restored_again(&owners) {
            choice.add(Label::RestoredAgain);
        }
        for (id, end) in self.relatives(&owners) {
            if elsewhere.contains(&id) {
                // This cluster may be a copy, and the original may still be running. A `Follows`
                // label would hide the original's history from restores, and would let this
                // member's retention delete it. So a new history only records where its data came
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

                // `etcdutl archive choose` records the operator's choice as a label. Retention will
                // eventually delete the followed history, so its successor gets a copy of the
                // label.
                let followed = candidates.iter().find(|it| it.id == id);
                if let Some((_, label)) = followed.and_then(|it| it.labels.last_choice())
                    && furthest.is_none_or(|it| it.id == id)
                    && !matches!(label, Label::Superseded(..))
                {
                    choice.add(label);
                }
            }
        }

        // Readers of the archive assume the default interval, so only a longer one needs a label.
        let interval = self.options.pace.idle_interval();
        if interval > ArchivePace::default().idle_interval() {
            choice.add(Label::Interval(millis(interval)));
        }
        choice.labels.address_changes(&addresses).into_iter().for_each(|label| choice.add(label));
        Ok(choice)
    }

    /// Labels the current history with the addresses of members that have joined or left.
    pub(super) fn store_addresses(&mut self, store: &dyn Store) -> Result<(), StoreError> {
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

        // A history from etch 0.4 has no address labels. It counts as written here, unless the
        // cluster is known to have moved. On the first start at a new address, a single member
        // knows that from its changed peer URLs. On later starts, only the `Recovered` label of the
        // history that began at the new address shows the move.
        let moved = Label::Recovered(self.cluster, candidate.tail.index());
        let is_alone = self.shared.state.read().machine.membership().members.len() == 1;
        let has_moved = (self.options.has_moved && is_alone)
            || all.iter().any(|it| has_address(it) && it.labels.0.contains(&moved));
        !has_moved
    }

    fn owner_of(&self, candidate: &Candidate, log: &mut Log, goal: &Goal) -> Owner {
        // After `--force-new-cluster`, the old cluster may still be writing its history under the
        // same cluster ID. The histories that this process begins have the label `Recovered`.
        let is_of_old_cluster = self.forced_at.is_some_and(|index| {
            !candidate.labels.0.contains(&Label::Recovered(self.cluster, index))
        });
        if candidate.id.cluster != self.cluster
            || (is_of_old_cluster && !self.is_known(candidate.id))
        {
            return Owner::Foreign;
        }

        // A copy of a data directory starts with the same log, so the copy and the original may
        // both have appended to this history. Their segments then overlap. If any of these segments
        // differs from this log, the history is not ours alone, and must not be continued.
        let mut overlapping = candidate.tail.overlapping.iter().rev().take(OVERLAPS_MAX);
        if overlapping.any(|segment| log.owner_of(segment, goal) == Owner::Foreign) {
            return Owner::Foreign;
        }

        candidate.tail.last.map_or(Owner::Unknown, |last| log.owner_of(&last, goal))
    }

    /// Whether the same snapshot was restored before with the same flags, so that another log has
    /// this cluster's ID and origin. A volume that was rolled back also finds such a foreign
    /// history, but unlike a fresh restore, it has a bookmark.
    fn is_restored_again(&self, owners: &[(&Candidate, Owner)]) -> bool {
        let Some(origin) = self.origin().as_ref().map(Origin::label) else { return false };
        let is_earlier_restore = |(candidate, owner): &(&Candidate, Owner)| {
            *owner == Owner::Foreign
                && candidate.id.cluster == self.cluster
                && candidate.labels.0.contains(&origin)
        };
        self.known().next().is_none() && owners.iter().any(is_earlier_restore)
    }

    /// Returns the histories of this log, each with the index at which it ends. That index is 0 for
    /// a history that is missing from the store.
    fn relatives(&self, owners: &[(&Candidate, Owner)]) -> Vec<(HistoryId, LogIndex)> {
        let listed = owners.iter().filter(|(it, owner)| match owner {
            Owner::Ours => true,
            Owner::Unknown => self.is_known(it.id),
            Owner::Foreign => false,
        });

        // A missing history may reappear when its file system is mounted again.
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
            // Restore missing labels: they may have been written to a directory that a mount now
            // hides.
            Some((own, labels)) if own == id => {
                labels.0.iter().for_each(|label| choice.add(*label))
            }
            _ => tracing::info!(history = %id, index = end.index.0, "continuing the archive"),
        }

        if choice.labels.keys().is_none() {
            // etch 0.3 did not record its encryption keys, so only a new base is known to be
            // decryptable.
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

        // Another member can continue a history only by comparing its last segment with the log. So
        // the history starts just before the newest request, and gets a segment right away.
        let index = log.newest_request(goal).map_or(goal.index, |first| LogIndex(first.0 - 1));

        let forced = self.forced_at.map(|index| Label::Recovered(self.cluster, index));
        let mut labels = vec![
            Label::Began(goal.revision),
            Label::Keys(self.options.sealer.fingerprint(), LogIndex(0)),
        ];
        labels.extend(self.origin().as_ref().map(Origin::label).into_iter().chain(forced));

        Choice {
            id,
            tail: Tail::default(),
            end: Mark { index, until_ms: 0, revision: goal.revision },
            labels: Labels(labels.clone()),
            new_labels: labels,
        }
    }

    fn origin(&self) -> Option<Origin> {
        self.shared.state.origin(self.cluster)
    }
}

impl Candidate {
    fn last_index(&self) -> LogIndex {
        self.tail.last.map_or(LogIndex(0), |last| last.end.index)
    }
}

impl Choice {
    /// Returns the newest history in the store that has this log: the chosen one, unless it is new.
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

    /// Whether a history that ends at this index belongs to the cluster before
    /// `--force-new-cluster`.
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
