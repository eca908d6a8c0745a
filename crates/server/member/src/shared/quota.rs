//! The space that the database uses, and this member's NOSPACE alarm.
//!
//! Source:     etcd's v3 API; docs/guides/maintenance.md.

mod gate;

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use apply::{Applied, Local, Machine, RequestKind};
use backend::Sizes;
use parking_lot::Mutex;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmMember, AlarmRequest, AlarmType, InternalRaftRequest};
use types::{NodeId, RequestId};

pub use gate::{Gate, Reservation, Turn};

/// The quota of one member.
pub struct Quota {
    /// With `--compact-before-quota`, delays writes while a compaction makes room for them.
    pub gate: Gate,
    local: NodeId,
    limit_bytes: i64,
    used_bytes: AtomicU64,
    refused_bytes: AtomicI64,
    /// The newest request that raises the alarm for a refused write, and the size of that write.
    last_raise: Mutex<Option<(RequestId, i64)>>,
}

impl Quota {
    /// The whole quota, as the percentage that [`Quota::is_below`] takes.
    pub const WHOLE_PERCENT: i64 = 100;

    pub(crate) fn new(local: NodeId, limit_bytes: i64) -> Self {
        Self {
            gate: Gate::default(),
            local,
            limit_bytes,
            used_bytes: 0.into(),
            refused_bytes: 0.into(),
            last_raise: Mutex::default(),
        }
    }

    /// Updates the size that counts towards the quota: the database's pages in use, minus the
    /// stored v2 events, which have their own limits. Unlike in etcd, free pages do not count,
    /// because many of them may come from deleted v2 events.
    pub(crate) fn measure(&self, machine: &Machine, sizes: Sizes) {
        let bytes = sizes.in_use_bytes.saturating_sub(machine.v2_events().held_bytes());
        self.used_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Returns the size that counts towards the quota.
    #[inline]
    pub fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Ordering::Relaxed)
    }

    /// Whether the database stays below `percent` of the quota if `cost` bytes are added. Always
    /// true if there is no quota.
    #[inline]
    pub fn is_below(&self, percent: i64, cost: i64) -> bool {
        let quota = i128::from(self.limit_bytes);
        let size = i128::from(self.used_bytes()) + i128::from(cost);
        quota <= 0 || size * 100 < quota * i128::from(percent)
    }

    /// Whether `machine` has a NOSPACE alarm for this member.
    pub fn has_alarm(&self, machine: &Machine) -> bool {
        machine.alarms().contains(&self.alarm())
    }

    fn alarm(&self) -> AlarmMember {
        AlarmMember { member_id: self.local.0, alarm: AlarmType::Nospace.into() }
    }

    /// Returns the size of the write that raised this member's alarm, or 1 if that size is unknown.
    /// An alarm from before startup counts as raised by a write of unknown size. The result is 0 if
    /// no write was refused since the alarm was last disarmed, or since a snapshot was installed.
    pub fn refused_bytes(&self) -> i64 {
        self.refused_bytes.load(Ordering::Relaxed)
    }

    /// Records that the alarm counts as raised by a write of unknown size, unless a size is known.
    pub(crate) fn adopt_alarm(&self) {
        self.refused_bytes.fetch_max(1, Ordering::Relaxed);
    }

    /// Forgets what has raised the alarm, so that only an operator disarms it.
    ///
    /// Call this when a snapshot replaces the state, while the state is locked. Within the entries
    /// that the snapshot replaces, an operator may have disarmed the quota's alarm and raised their
    /// own.
    pub(crate) fn forget_cause(&self) {
        self.refused_bytes.store(0, Ordering::Relaxed);
    }

    /// Updates [`Quota::refused_bytes`] after an entry has been applied.
    ///
    /// Call this while the replicated state is still locked, so that whoever sees the alarm also
    /// sees its cause.
    #[inline]
    pub(crate) fn applied(&self, applied: &Applied) {
        if applied.local.contains(&Local::AlarmDisarmed(self.alarm())) {
            self.forget_cause();
        }

        // A request to disarm may have got into the log between the refusal of a write and the
        // request that raises the alarm for that write. The size must then be recorded again.
        if applied.kind == Some(RequestKind::Alarm)
            && let Some((id, cost)) = *self.last_raise.lock()
            && id == applied.request_id
        {
            self.refused_bytes.store(cost, Ordering::Relaxed);
        }
    }

    /// Records that a write of `cost` bytes did not fit. Returns the request that raises the alarm,
    /// which the caller must propose with the request ID `id`.
    pub fn alarm_for_write(&self, id: RequestId, cost: i64) -> InternalRaftRequest {
        let size = self.used_bytes();
        let quota = self.limit_bytes;
        tracing::warn!(size, quota, "alarm raised: database space exceeded");

        *self.last_raise.lock() = Some((id, cost));
        self.refused_bytes.store(cost, Ordering::Relaxed);
        self.alarm_request(AlarmAction::Activate)
    }

    /// Returns the request that raises or disarms this member's alarm.
    pub fn alarm_request(&self, action: AlarmAction) -> InternalRaftRequest {
        let AlarmMember { member_id, alarm } = self.alarm();
        let alarm = Some(AlarmRequest { action: action.into(), member_id, alarm });
        InternalRaftRequest { alarm, ..InternalRaftRequest::default() }
    }
}
