//! The simulated network. It decides for each message whether the message is lost, delayed or
//! delivered twice.
//!
//! Owns:       the interrupted and the congested links; the last messages to each member.
//! Uses:       the random numbers of the simulation run.
//! Never:      reads the messages.
//! Invariants: a proposal that a follower forwards to the leader never arrives twice, because real
//!             streams deliver it once or lose it.
//! Source:     internals/peer-protocol.md (streams and pipeline).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use rand::RngExt;
use rand::rngs::StdRng;
use types::NodeId;

use crate::config::NetworkConfig;

/// Number of messages to each member that are kept for [`Network::repeat_recent`].
const RECENT_MAX: usize = 200;

/// The simulated links between members.
pub(crate) struct Network {
    config: NetworkConfig,
    /// Interrupted links. Each one has a direction, from a sender to a receiver.
    cut: BTreeSet<(NodeId, NodeId)>,
    /// Links that hold back their messages, without losing any, until this time in microseconds.
    held_until_us: BTreeMap<(NodeId, NodeId), u64>,
    recent: BTreeMap<NodeId, VecDeque<Bytes>>,
}

impl Network {
    pub(crate) fn new(config: NetworkConfig) -> Self {
        Self {
            config,
            cut: BTreeSet::new(),
            held_until_us: BTreeMap::new(),
            recent: BTreeMap::new(),
        }
    }

    /// Returns the delays in microseconds after which copies of a message arrive. The list is empty
    /// when the message is lost.
    pub(crate) fn fate(
        &self,
        rng: &mut StdRng,
        link: (NodeId, NodeId),
        may_repeat: bool,
    ) -> Vec<u64> {
        if self.cut.contains(&link) || rng.random_ratio(self.config.loss, 1_000) {
            return Vec::new();
        }
        let copies =
            if may_repeat && rng.random_ratio(self.config.duplicate, 1_000) { 2 } else { 1 };
        (0..copies).map(|_| self.delay_us(rng)).collect()
    }

    /// Makes a link keep its messages until the given time, as TCP does while it retransmits.
    pub(crate) fn hold(&mut self, link: (NodeId, NodeId), until_us: u64) {
        self.held_until_us.insert(link, until_us);
    }

    /// Returns for how many more microseconds a link keeps its messages.
    pub(crate) fn held_us(&self, link: (NodeId, NodeId), now_us: u64) -> u64 {
        self.held_until_us.get(&link).map_or(0, |until_us| until_us.saturating_sub(now_us))
    }

    /// Keeps a message that may arrive again much later.
    pub(crate) fn remember(&mut self, to: NodeId, message: Bytes) {
        let recent = self.recent.entry(to).or_default();
        if recent.len() == RECENT_MAX {
            recent.pop_front();
        }
        recent.push_back(message);
    }

    /// Returns a random selection of the last messages to a member, oldest first.
    pub(crate) fn repeat_recent(&mut self, rng: &mut StdRng, to: NodeId) -> Vec<Bytes> {
        let (recent, share) = (self.recent.remove(&to).unwrap_or_default(), rng.random());
        recent.into_iter().filter(|_| rng.random_bool(share)).collect()
    }

    pub(crate) fn cut_links(&self) -> &BTreeSet<(NodeId, NodeId)> {
        &self.cut
    }

    pub(crate) fn is_cut(&self, link: (NodeId, NodeId)) -> bool {
        self.cut.contains(&link)
    }

    pub(crate) fn delay_us(&self, rng: &mut StdRng) -> u64 {
        let usual = rng.random_range(20..=self.config.delay_us.max(21));
        let late = rng.random_ratio(self.config.late, 1_000);
        if late { usual * rng.random_range(2..=50) } else { usual }
    }

    /// Chooses at random which links between the given members are interrupted, and repairs all
    /// others. A link may be interrupted in only one direction.
    pub(crate) fn repartition(&mut self, rng: &mut StdRng, ids: &[NodeId]) {
        self.cut.clear();
        match rng.random_range(0..5) {
            0 | 1 => {}
            2 => {
                let side: Vec<bool> = ids.iter().map(|_| rng.random()).collect();
                self.cut_where(ids, |from, to| side[from] != side[to]);
            }
            3 => {
                let alone = rng.random_range(0..ids.len().max(1));
                let (incoming, outgoing) =
                    [(true, true), (true, false), (false, true)][rng.random_range(0..3)];
                self.cut_where(ids, |from, to| {
                    (outgoing && from == alone) || (incoming && to == alone)
                });
            }
            _ => {
                let mut links = Vec::new();
                for _ in 0..ids.len() * ids.len() {
                    links.push(rng.random_bool(0.3));
                }
                self.cut_where(ids, |from, to| links[from * ids.len() + to]);
            }
        }
    }

    fn cut_where(&mut self, ids: &[NodeId], is_cut: impl Fn(usize, usize) -> bool) {
        for (from, from_id) in ids.iter().enumerate() {
            for (to, to_id) in ids.iter().enumerate() {
                if from != to && is_cut(from, to) {
                    self.cut.insert((*from_id, *to_id));
                }
            }
        }
    }

    /// Interrupts all links to and from the members in `some`, and repairs all other links.
    pub(crate) fn cut_off(&mut self, some: &[NodeId], all: impl Iterator<Item = NodeId>) {
        self.cut.clear();
        for other in all {
            for &id in some.iter().filter(|id| **id != other) {
                self.cut.extend([(id, other), (other, id)]);
            }
        }
    }

    /// Interrupts both directions between two members.
    pub(crate) fn cut_between(&mut self, one: NodeId, other: NodeId) {
        self.cut.extend([(one, other), (other, one)]);
    }

    /// Repairs all interrupted links.
    pub(crate) fn join(&mut self) {
        self.cut.clear();
    }

    /// Ends all faults of the network.
    pub(crate) fn heal(&mut self) {
        self.cut.clear();
        self.held_until_us.clear();
        self.config.loss = 0;
        self.config.duplicate = 0;
        self.config.late = 0;
    }
}
