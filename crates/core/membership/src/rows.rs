//! The rows of the membership in the buckets `members`, `members_removed` and `cluster`.
//!
//! Owns:       the keys and values of those rows.
//! Uses:       `json`.
//! Never:      reads a bucket; the caller passes rows as values.
//! Invariants: [`Membership::from_rows`] restores exactly what [`Membership::to_rows`] returns.
//! Source:     internals/disk-formats.md.

use types::{Bucket, ClusterId, NodeId, Op};

use crate::{ClusterVersion, Member, Membership, json};

/// Row key of the cluster version.
pub const CLUSTER_VERSION_KEY: &[u8] = b"clusterVersion";

/// A malformed row of the membership.
#[derive(Debug, thiserror::Error)]
#[error("corrupt row {key:?} of bucket {bucket:?}: expected {expected}")]
pub struct RowError {
    /// The bucket of the malformed row.
    pub bucket: Bucket,
    /// The key of the malformed row, in printable form.
    pub key: String,
    /// The expected content.
    pub expected: &'static str,
    /// The error of the JSON parser, if there was one.
    #[source]
    pub source: Option<json::JsonError>,
}

impl Membership {
    /// Returns all rows of the membership.
    #[must_use]
    pub fn to_rows(&self) -> Vec<Op> {
        let members = self.members.values().map(member_row);
        let removed = self.removed.iter().map(|id| removed_row(*id));
        members.chain(removed).chain(self.version.map(version_row)).collect()
    }

    /// Restores a membership from its rows. Rows of other buckets and other keys of `cluster` (such
    /// as `downgrade`) are skipped.
    ///
    /// # Errors
    /// A row is malformed.
    pub fn from_rows(
        cluster_id: ClusterId,
        rows: impl IntoIterator<Item = (Bucket, impl AsRef<[u8]>, impl AsRef<[u8]>)>,
    ) -> Result<Self, RowError> {
        let mut membership = Self::new(cluster_id);
        for (bucket, key, value) in rows {
            membership.add_row(bucket, key.as_ref(), value.as_ref())?;
        }

        // Older versions of etcd could leave the row of a removed member in `members`; the member
        // stays removed.
        let removed = &membership.removed;
        membership.members.retain(|id, _| !removed.contains(id));
        Ok(membership)
    }

    fn add_row(&mut self, bucket: Bucket, key: &[u8], value: &[u8]) -> Result<(), RowError> {
        let corrupt = |expected, source| RowError {
            bucket,
            key: String::from_utf8_lossy(key).into_owned(),
            expected,
            source,
        };

        match bucket {
            Bucket::Members => {
                let id = parse_id(key).ok_or_else(|| corrupt("a hexadecimal member id", None))?;
                let member = json::member_from_json(value)
                    .map_err(|source| corrupt("a member", Some(source)))?;
                if member.id != id || id == NodeId(0) {
                    return Err(corrupt("the member named by the key", None));
                }
                self.members.insert(id, member);
            }
            Bucket::MembersRemoved => {
                let id = parse_id(key).ok_or_else(|| corrupt("a hexadecimal member id", None))?;
                self.removed.insert(id);
            }
            Bucket::Cluster if key == CLUSTER_VERSION_KEY => {
                let text = std::str::from_utf8(value).ok();
                let version = text.and_then(ClusterVersion::parse);
                self.version = Some(version.ok_or_else(|| corrupt("a cluster version", None))?);
            }
            _ => {}
        }
        Ok(())
    }
}

/// Returns the row of a member.
#[must_use]
pub fn member_row(member: &Member) -> Op {
    Op::put(Bucket::Members, member.id.to_string(), json::member_to_json(member))
}

/// Returns the writes to the database that remove a member.
#[must_use]
pub fn removal_rows(id: NodeId) -> Vec<Op> {
    vec![Op::delete(Bucket::Members, id.to_string()), removed_row(id)]
}

/// Returns the row of the cluster version.
#[must_use]
pub fn version_row(version: ClusterVersion) -> Op {
    Op::put(Bucket::Cluster, CLUSTER_VERSION_KEY, version.to_string())
}

fn removed_row(id: NodeId) -> Op {
    Op::put(Bucket::MembersRemoved, id.to_string(), &b"removed"[..])
}

/// Parses a member ID as printed by etcd: hexadecimal, with or without leading zeros.
#[must_use]
pub fn parse_id(text: &[u8]) -> Option<NodeId> {
    // `from_str_radix` alone would accept a plus sign.
    if !text.iter().all(u8::is_ascii_hexdigit) {
        return None;
    }

    // Hexadecimal digits are always valid UTF-8. The number is still refused if it has no digits,
    // or does not fit into 64 bits.
    let text = std::str::from_utf8(text).ok()?;
    u64::from_str_radix(text, 16).ok().map(NodeId)
}

#[cfg(test)]
mod tests;
