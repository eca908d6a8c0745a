//! Where a history came from, and which keys open it.
//!
//! Labels are empty objects whose names carry all the information, so that members need no read
//! access, and listing needs no decryption key. Histories of etch 0.3 have no labels.

use std::fmt;

use prost::Message as _;
use types::{Bucket, ClusterId, LogIndex, Op};

use crate::catalog::list;
use crate::names::{HistoryId, exact, numbers};
use crate::store::{Store, StoreError};

/// Maximum number of address labels in one history. Further addresses are not recorded. If no
/// member runs at any of the recorded addresses any more, the next writer begins a new history.
const ADDRESSES_MAX: usize = 256;

/// One fact about a *history*, which is an unbroken stretch of one cluster's log.
///
/// If several histories compete for the newest state, the operator picks one with
/// `etcdutl archive choose`. Each run of that command is a *choice*. Choices are numbered in
/// ascending order, and the choice with the highest number takes precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Label {
    /// The history began at this revision.
    Began(u64),
    /// The history has the same log as the named history, at least up to this index.
    Follows(HistoryId, LogIndex),
    /// The history's cluster was restored from a snapshot that the named cluster took at this
    /// index.
    Restored(ClusterId, LogIndex),
    /// The history's cluster was recovered from the data directory of a member of the named
    /// cluster, at this index. A cluster that has moved to other addresses counts as recovered from
    /// itself.
    Recovered(ClusterId, LogIndex),
    /// The history's cluster was restored from a snapshot that had been restored before. So an
    /// earlier history has the same cluster ID and the same origin.
    RestoredAgain,
    /// From this index on, the history is encrypted to the keys with this
    /// [fingerprint](crate::Sealer::fingerprint).
    Keys(u64, LogIndex),
    /// A member of the history's cluster runs at an address. The first number is the [hash of the
    /// address](Self::address). The second number says how often the address was
    /// [vacated](Self::Vacated) before, so that using the address again yields a new label.
    Address(u64, u64),
    /// No member runs at an address any more. Labels are only ever added, so this label cancels the
    /// [`Self::Address`] with the same numbers.
    Vacated(u64, u64),
    /// While the history's cluster gets no writes, it uploads a sign of life (a
    /// [`Mark`](crate::Mark)) at this interval, in milliseconds.
    Interval(u64),
    /// In the choice with this number, the operator picked another history, and so excluded this
    /// history from restores.
    Rejected(u64),
    /// In the choice with this number (the first field), the operator picked a history that has
    /// taken over from this history. The second field is the time, in Unix milliseconds, at which
    /// this history ended. If this history still grows after that time, its cluster is still
    /// running, and the history is treated as rejected.
    Superseded(u64, u64),
    /// In the choice with this number, the operator picked this history, or a history whose log
    /// this history continues.
    Chosen(u64),
}

/// All labels of a history.
#[derive(Clone, Debug, Default)]
pub struct Labels(pub Vec<Label>);

/// The row in which a restore or a recovery records where the data came from.
///
/// The new cluster derives the labels of its histories from this row. The log positions let a
/// member of the old cluster find out whether the new cluster has that member's writes. Fields from
/// tag 5 on are empty before etch 0.6.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Origin {
    /// The ID of the new cluster. Go's tools copy this row unchanged into other clusters, so the
    /// row is valid only in the cluster with this ID.
    #[prost(fixed64, tag = "1")]
    pub cluster: u64,
    /// The cluster that the data came from; 0 for a snapshot of Go's etcd, which does not name it.
    #[prost(fixed64, tag = "2")]
    pub source: u64,
    /// The index of the last entry that was taken from the `source` cluster.
    #[prost(uint64, tag = "3")]
    pub index: u64,
    /// Whether the data came from a data directory, not from a snapshot.
    #[prost(bool, tag = "4")]
    pub is_recovered: bool,
    /// The term of the entry `index`.
    #[prost(uint64, tag = "5")]
    pub term: u64,
    /// The index of the last entry that was known to be committed.
    #[prost(uint64, tag = "6")]
    pub committed_index: u64,
    /// The term of that entry.
    #[prost(uint64, tag = "7")]
    pub committed_term: u64,
    /// The encoded [`types::TermJumps`] of the source's log.
    #[prost(bytes = "vec", tag = "8")]
    pub term_jumps: Vec<u8>,
    /// A hash that tells whether two members were restored from the same snapshot; 0 if the data
    /// came from a data directory. It covers the revision after `--bump-revision`, and the
    /// snapshot's lease IDs, alarms, auth settings and v2 keys.
    #[prost(fixed64, tag = "9")]
    pub fingerprint: u64,
    /// If the `source` cluster was itself restored from a snapshot, the `fingerprint` in its
    /// `Origin` row; otherwise 0.
    #[prost(fixed64, tag = "10")]
    pub source_fingerprint: u64,
}

impl Label {
    /// Returns the hash that identifies a member's address in [`Self::Address`]. It is computed
    /// from one of the member's peer URLs, without the scheme.
    #[must_use]
    pub fn address(peer_url: &str, client_urls: &[String]) -> u64 {
        let add =
            |hash, url: &str| crc32c::crc32c_append(hash, gourl::Url::split(url).rest.as_bytes());

        // Single members on different machines often share a default peer URL. Their client URL is
        // added to tell them apart.
        let is_default = ["localhost:2380", "127.0.0.1:2380", "0.0.0.0:2380"]
            .contains(&gourl::Url::split(peer_url).rest);
        let client_url = if is_default { client_urls.iter().min() } else { None };
        add(add(0, peer_url), client_url.map_or("", String::as_str)).into()
    }

    fn parse(name: &str) -> Option<Self> {
        if name == "again" {
            return Some(Self::RestoredAgain);
        }

        let (kind, rest) = name.split_once('-')?;
        let pair = numbers(rest, [16, 10]);
        let label = match kind {
            "began" => Self::Began(numbers(rest, [10])?[0]),
            "follows" => {
                let (history, index) = rest.rsplit_once('-')?;
                Self::Follows(HistoryId::parse(history)?, LogIndex(numbers(index, [10])?[0]))
            }
            "restored" => Self::Restored(ClusterId(pair?[0]), LogIndex(pair?[1])),
            "recovered" => Self::Recovered(ClusterId(pair?[0]), LogIndex(pair?[1])),
            "keys" => Self::Keys(pair?[0], LogIndex(pair?[1])),
            "address" => Self::Address(pair?[0], pair?[1]),
            "vacated" => Self::Vacated(pair?[0], pair?[1]),
            "superseded" => {
                numbers(rest, [10, 10]).map(|[number, ms]| Self::Superseded(number, ms))?
            }
            "interval" => Self::Interval(numbers(rest, [10])?[0]),
            "chosen" => Self::Chosen(numbers(rest, [10])?[0]),
            "rejected" => Self::Rejected(numbers(rest, [10])?[0]),
            _ => return None,
        };
        exact(name, label)
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Began(revision) => write!(f, "began-{revision}"),
            Self::Follows(history, index) => write!(f, "follows-{history}-{index}"),
            Self::Restored(cluster, index) => write!(f, "restored-{:016x}-{index}", cluster.0),
            Self::Recovered(cluster, index) => write!(f, "recovered-{:016x}-{index}", cluster.0),
            Self::RestoredAgain => f.write_str("again"),
            Self::Address(hash, count) => write!(f, "address-{hash:08x}-{count}"),
            Self::Vacated(hash, count) => write!(f, "vacated-{hash:08x}-{count}"),
            Self::Superseded(number, ms) => write!(f, "superseded-{number}-{ms}"),
            Self::Interval(ms) => write!(f, "interval-{ms}"),
            Self::Chosen(number) => write!(f, "chosen-{number}"),
            Self::Rejected(number) => write!(f, "rejected-{number}"),
            Self::Keys(fingerprint, index) => write!(f, "keys-{fingerprint:016x}-{index}"),
        }
    }
}

impl Labels {
    /// Lists the labels of a history.
    ///
    /// # Errors
    /// The store failed.
    pub fn of(store: &dyn Store, history: &HistoryId) -> Result<Self, StoreError> {
        list(store, &format!("{history}/labels"), Label::parse).map(Self)
    }

    /// Returns the fingerprint of the current keys, and the index from which they are used.
    #[must_use]
    pub fn keys(&self) -> Option<(u64, LogIndex)> {
        let keys = self.0.iter().filter_map(|label| match *label {
            Label::Keys(fingerprint, index) => Some((fingerprint, index)),
            _ => None,
        });
        keys.max_by_key(|(_, index)| *index)
    }

    /// Returns the histories with the same log, each with the index up to which the logs are known
    /// to match.
    pub fn followed(&self) -> impl Iterator<Item = (HistoryId, LogIndex)> {
        self.0.iter().filter_map(|label| match *label {
            Label::Follows(history, index) => Some((history, index)),
            _ => None,
        })
    }

    /// Whether this history continues the log of `other`, which ends at `end`.
    #[must_use]
    pub fn follows(&self, other: HistoryId, end: LogIndex) -> bool {
        self.followed().any(|(history, index)| history == other && end <= index)
    }

    /// Returns the hashes of the addresses at which the cluster's members last ran. etch 0.4 and
    /// earlier recorded no addresses.
    pub fn addresses(&self) -> impl Iterator<Item = u64> {
        self.0.iter().filter_map(|label| match *label {
            Label::Address(hash, count) if !self.0.contains(&Label::Vacated(hash, count)) => {
                Some(hash)
            }
            _ => None,
        })
    }

    /// Returns the labels to add, so that [`Self::addresses`] returns `current`. Once the history
    /// has `ADDRESSES_MAX` address labels, new addresses are left out.
    #[must_use]
    pub fn address_changes(&self, current: &[u64]) -> Vec<Label> {
        // Labels are never deleted: a `Vacated` label cancels the `Address` label with the same
        // hash and count. If a member returns to that address, the same `Address` label would still
        // be cancelled. So the new label gets the next higher count.
        let count = |hash| {
            let counts = self.0.iter().filter_map(|label| match *label {
                Label::Vacated(other, count) if other == hash => Some(count.saturating_add(1)),
                _ => None,
            });
            counts.max().unwrap_or(0)
        };

        let used = self.0.iter().filter(|it| matches!(it, Label::Address(..))).count();
        let added = current.iter().map(|hash| Label::Address(*hash, count(*hash)));
        let added =
            added.filter(|it| !self.0.contains(it)).take(ADDRESSES_MAX.saturating_sub(used));

        let vacated = self.0.iter().filter_map(|label| match *label {
            Label::Address(hash, count) if !current.contains(&hash) => {
                Some(Label::Vacated(hash, count))
            }
            _ => None,
        });
        added.chain(vacated.filter(|it| !self.0.contains(it))).collect()
    }

    /// Returns the number of the last run of `etcdutl archive choose` that labelled this history,
    /// and the label that it wrote. Of two labels with the same number, [`Label::Chosen`] wins.
    #[must_use]
    pub fn last_choice(&self) -> Option<(u64, Label)> {
        let choices = self.0.iter().filter_map(|label| match *label {
            Label::Chosen(number) | Label::Rejected(number) | Label::Superseded(number, _) => {
                Some((number, *label))
            }
            _ => None,
        });
        choices.max()
    }

    /// Describes where the history came from.
    #[must_use]
    pub fn describe(&self) -> String {
        if let Some((history, _)) = self.followed().max_by_key(|(_, index)| *index) {
            return format!("continues {history}");
        }

        let describe = |label: &Label| match label {
            Label::Began(1) => Some("began empty".to_owned()),
            Label::Began(revision) => Some(format!("began at revision {revision}")),
            Label::Restored(ClusterId(0), index) => {
                Some(format!("restored from a snapshot of Go's etcd at entry {index}"))
            }
            Label::Restored(cluster, index) => {
                Some(format!("restored from cluster {cluster} at entry {index}"))
            }
            Label::Recovered(cluster, index) => {
                Some(format!("recovered from cluster {cluster} at entry {index}"))
            }
            _ => None,
        };

        // The labels are sorted by variant. Searching in reverse finds `Restored` or `Recovered`
        // before the less informative `Began`.
        self.0.iter().rev().find_map(describe).unwrap_or_else(|| "origin unknown".to_owned())
    }
}

impl Origin {
    /// The bucket and the key of the row.
    pub const ROW: (Bucket, &[u8]) = (Bucket::V2Meta, b"origin");

    /// Returns the change that writes the row.
    #[must_use]
    pub fn to_op(&self) -> Op {
        let (bucket, key) = Self::ROW;
        Op::put(bucket, key, self.encode_to_vec())
    }

    /// Decodes the row in a database of `cluster`. Returns `None` if the row is malformed, or if it
    /// was copied from another cluster.
    #[must_use]
    pub fn parse(row: &[u8], cluster: ClusterId) -> Option<Self> {
        Self::decode(row).ok().filter(|origin| origin.cluster == cluster.0)
    }

    /// Returns the [`Label::Restored`] or [`Label::Recovered`] that records this origin in the
    /// archive.
    #[must_use]
    pub fn label(&self) -> Label {
        let label = if self.is_recovered { Label::Recovered } else { Label::Restored };
        label(ClusterId(self.source), LogIndex(self.index))
    }
}
