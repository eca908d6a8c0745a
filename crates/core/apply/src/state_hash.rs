//! A hash of the whole replicated state.
//!
//! Owns:       nothing.
//! Uses:       the rows and digests that the parts of the state provide.
//! Never:      includes anything that may differ between members: physical compaction, counters,
//!             event history, lease checkpoints (not all of which are stored), sizes.
//! Invariants: the hash is equal on members that applied the same entries, no matter when they
//!             restarted.

use prost::Message as _;

use crate::machine::Machine;

/// An FNV-1a hash over fields. The length of each field is hashed before its content.
struct Hasher(u64);

impl Hasher {
    const OFFSET: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0000_0100_0000_01b3;

    fn field(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.bytes(bytes);
    }

    fn number(&mut self, number: u64) {
        self.bytes(&number.to_be_bytes());
    }

    fn bytes(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(Self::PRIME);
        }
    }
}

impl Machine {
    /// Returns a hash of all replicated state at [`Machine::consistent_index`]. The result has no
    /// meaning while the log is replayed after a restart, or while a large delete has tombstones
    /// left to write.
    #[must_use]
    pub fn state_hash(&self) -> u64 {
        let mut hasher = Hasher(Hasher::OFFSET);
        hasher.number(self.consistent.index.0);
        hasher.number(self.consistent.term.0);
        hasher.number(u64::from(self.kv.digest()));

        let leases = self.leases();
        for (id, lease) in leases.iter() {
            hasher.number(id.0.cast_unsigned());
            hasher.number(lease.ttl_seconds.cast_unsigned());
            leases.keys(id).for_each(|key| hasher.field(key));
        }

        hasher.number(self.auth.revision());
        hasher.number(u64::from(self.auth.is_enabled()));
        self.auth.users().for_each(|user| hasher.field(&user.encode_to_vec()));
        self.auth.roles().for_each(|role| hasher.field(&role.encode_to_vec()));

        for alarm in self.alarms.iter() {
            hasher.number(alarm.member_id);
            hasher.number(u64::from(alarm.alarm.cast_unsigned()));
        }

        for row in self.cluster.members().to_rows() {
            hasher.field(&row.key);
            hasher.field(&row.value.unwrap_or_default());
        }
        hasher.field(self.cluster.downgrade().map_or(&[], |row| row));
        for list in [&self.conf_state.voters, &self.conf_state.learners] {
            hasher.number(list.len() as u64);
            list.iter().for_each(|id| hasher.number(*id));
        }

        hasher.number(self.v2.index());
        for (path, row) in self.v2.rows() {
            hasher.field(path.as_bytes());
            hasher.field(&row);
        }

        hasher.0
    }
}
