//! The space that the database uses, and this member's NOSPACE alarm.
//!
//! Source:     etcd's v3 API; docs/guides/maintenance.md.

mod gate;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use apply::{Applied, Local, Machine};
use backend::Sizes;
use parking_lot::Mutex;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmMember, AlarmRequest, AlarmType, InternalRaftRequest};
use types::{NodeId, RequestId};

pub use gate::{Gate, Reservation, Turn};

/// How many of its own requests to raise the alarm a member remembers until they are applied. A
/// lost request is never applied, so the oldest request must give way. A forgotten request counts as
/// an operator's, so the limit is far above the number of writes that are refused at once.
const RAISES_MAX: usize = 65_536;

/// The quota of one member.
pub struct Quota {
    /// With `--compact-before-quota`, delays writes while a compaction makes room for them.
    pub gate: Gate,
    local: NodeId,
    limit_bytes: i64,
    used_bytes: AtomicU64,
    refused_bytes: AtomicI64,
    /// The requests that raise the alarm for a refused write and are not applied yet, each with the
    /// size of its write.
    raises: Mutex<BTreeMap<RequestId, i64>>,
    cause: Mutex<Option<String>>,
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
            raises: Mutex::default(),
            cause: Mutex::default(),
        }
    }

    /// Updates the size that counts towards the quota: the database's pages in use, minus the pages
    /// of the stored v2 events, which have their own limits. Unlike in etcd, free pages do not
    /// count, because many of them may come from deleted v2 events.
    pub(crate) fn measure(&self, sizes: Sizes) {
        let bytes = sizes.in_use_bytes.saturating_sub(sizes.v2_event_bytes);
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

    /// Names the prefix and the writer that take the most space, if the quota is nearly full.
    pub fn cause(&self) -> Option<String> {
        self.cause.lock().clone()
    }

    pub(crate) fn set_cause(&self, cause: Option<String>) {
        *self.cause.lock() = cause;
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
    /// there is no alarm, or if an operator may have raised the alarm.
    pub fn refused_bytes(&self) -> i64 {
        self.refused_bytes.load(Ordering::Relaxed)
    }

    /// Records that the alarm counts as raised by a write of unknown size, unless a size is known.
    pub(crate) fn adopt_alarm(&self) {
        self.refused_bytes.fetch_max(1, Ordering::Relaxed);
    }

    /// Records that a snapshot has replaced the state. Call this while the state is locked.
    ///
    /// Within the entries that the snapshot replaces, an operator may have raised the alarm. So
    /// [`Quota::refused_bytes`] becomes 0, and the member does not disarm the alarm by itself.
    pub(crate) fn snapshot_installed(&self, machine: &Machine) {
        let previous_cost = self.refused_bytes.swap(0, Ordering::Relaxed);
        if previous_cost > 0 && self.has_alarm(machine) {
            tracing::warn!(
                "this member's NOSPACE alarm no longer clears itself, because the snapshot does not \
                 say who raised it; once there is space, run `etcdctl alarm disarm`"
            );
        }
    }

    /// Updates [`Quota::refused_bytes`] after an entry has been applied.
    ///
    /// Call this while the replicated state is still locked, so that whoever sees the alarm also
    /// sees its cause.
    #[inline]
    pub(crate) fn applied(&self, applied: &Applied) {
        if applied.local.contains(&Local::AlarmRequested(self.alarm())) {
            self.record_cause(applied);
        }
    }

    fn record_cause(&self, applied: &Applied) {
        let own_cost = self.raises.lock().remove(&applied.request_id);
        match own_cost {
            Some(cost) if applied.local.contains(&Local::AlarmsChanged) => {
                self.refused_bytes.store(cost, Ordering::Relaxed);

                let size = self.used_bytes();
                let quota = self.limit_bytes;
                tracing::warn!(size, quota, "alarm raised: database space exceeded");
            }
            // The alarm was active already, and keeps its cause, which may be an operator.
            Some(_) => {}
            // Either the request has disarmed the alarm, or an operator may have raised the alarm.
            // A raise from before this member's start ends here too; see `adopt_alarm`.
            None => self.refused_bytes.store(0, Ordering::Relaxed),
        }
    }

    /// Returns the request that raises the alarm because a write of `cost` bytes did not fit. The
    /// caller must propose it with the request ID `id`.
    pub fn alarm_for_write(&self, id: RequestId, cost: i64) -> InternalRaftRequest {
        let mut raises = self.raises.lock();
        if raises.len() == RAISES_MAX {
            raises.pop_first();
        }
        raises.insert(id, cost);

        self.alarm_request(AlarmAction::Activate)
    }

    /// Returns the request that raises or disarms this member's alarm.
    pub fn alarm_request(&self, action: AlarmAction) -> InternalRaftRequest {
        let AlarmMember { member_id, alarm } = self.alarm();
        let alarm = Some(AlarmRequest { action: action.into(), member_id, alarm });
        InternalRaftRequest { alarm, ..InternalRaftRequest::default() }
    }
}
