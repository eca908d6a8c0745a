//! Members whose quota is too small, and the operator who raises it.

use consensus::Input;
use member::message::Message;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmMember, AlarmRequest, InternalRaftRequest};
use rand::RngExt;
use types::NodeId;

use crate::process::{Process, Task};
use crate::schedule::ProcessRun;
use crate::world::World;

/// The quotas that a database reaches during a run.
const SMALL_BYTES: std::ops::Range<i64> = 14_000..28_000;
/// Likewise with `--compact-before-quota`, whose runs have longer values.
const COMPACTING_BYTES: std::ops::Range<i64> = 25_000..60_000;
/// How long after the faults end the operator waits for members to disarm their alarms, in
/// microseconds.
const TIMEOUT_US: u64 = 10_000_000;

impl World {
    /// Chooses the quota of a starting member; 0 means no quota.
    pub(crate) fn draw_quota(&mut self) -> i64 {
        let is_small =
            self.policies.clears_quota_alarm && self.faults_last && self.rng.random_bool(0.5);
        let range =
            if self.policies.compacts_before_quota { COMPACTING_BYTES } else { SMALL_BYTES };
        if is_small { self.rng.random_range(range) } else { 0 }
    }

    /// Stops the members with a small quota. They start again without one.
    pub(crate) fn raise_quotas(&mut self) {
        let small = self.ids_up().into_iter().filter(|id| self.members[id].quota_bytes > 0);
        small.collect::<Vec<_>>().into_iter().for_each(|id| self.kill(id));
    }

    /// Disarms an alarm that no member will disarm: either its member is gone, or the alarm was
    /// proposed before a restart or a disarm and applied after it.
    pub(crate) fn disarm_orphaned_alarm(&mut self, process: ProcessRun) {
        let is_late = self.schedule.now_us() > self.config.safety_us + TIMEOUT_US;
        let is_orphaned = |alarm: &AlarmMember| {
            let disowns = |it: &Process| is_late && it.service.shared.quota.refused_bytes() == 0;
            let member = &self.members[&NodeId(alarm.member_id)];
            member.is_gone || member.running.as_deref().is_some_and(disowns)
        };
        let running = self.members[&process.id].running.as_deref();
        let alarms = running.map(|it| it.state().machine.alarms()).unwrap_or_default();
        let Some(AlarmMember { member_id, alarm }) = alarms.into_iter().find(is_orphaned) else {
            return;
        };
        let Some(running) = self.running(process) else { return };
        let alarm = Some(AlarmRequest { action: AlarmAction::Deactivate.into(), member_id, alarm });
        let (shared, request) =
            (&running.service.shared, InternalRaftRequest { alarm, ..Default::default() });
        let id = shared.next_id();
        let input = Input::Propose(vec![(id, shared.logins.encode_own(id, request))]);
        // Bypasses the member's output, which is checked as the member's own proposals.
        running.receive(Message::from(input));
        self.wake(process, Task::Raft);
        self.stats.add("alarms disarmed by the operator", 1);
    }
}
