//! Applies log entries about alarms, members and versions.
//!
//! Source:     internals/peer-protocol.md.

use membership::ClusterVersion;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmMember, AlarmRequest};
use proto::raftpb::Entry;
use types::NodeId;

use crate::cluster::Stage;
use crate::contract::{Applied, FatalError, Local, Response};
use crate::machine::{Machine, bad_entry};
use crate::request::ClusterRequest;

impl Machine {
    pub(crate) fn cluster_entry(
        &mut self,
        stage: Stage,
        entry: &Entry,
        request: ClusterRequest<'_>,
        applied: &mut Applied,
    ) -> Result<Response, FatalError> {
        let effect = match request {
            ClusterRequest::Version(set) => {
                let version = parse_version(entry, &set.ver)?;
                self.cluster.set_version(stage, version, self.settings.server_version)?
            }
            ClusterRequest::Attributes(set) => {
                let Some(attributes) = &set.member_attributes else {
                    return Err(bad_entry(entry, "member attributes are missing"));
                };

                let id = NodeId(set.member_id);
                self.cluster
                    .publish(stage, id, &attributes.name, &attributes.client_urls)
                    .map_err(|reason| bad_entry(entry, &reason))?
            }
            ClusterRequest::Downgrade(set) => {
                self.cluster.set_downgrade(stage, set.enabled.then_some(&*set.ver))
            }
        };

        self.add_cluster_results(effect, applied);
        Ok(Response::Empty)
    }

    pub(crate) fn alarm_entry(&mut self, alarm: &AlarmRequest, applied: &mut Applied) -> Response {
        let (members, ops) = self.alarms.apply(alarm);
        if !ops.is_empty() {
            applied.local.push(Local::AlarmsChanged);
        }
        if [AlarmAction::Activate, AlarmAction::Deactivate].map(i32::from).contains(&alarm.action) {
            let requested = AlarmMember { member_id: alarm.member_id, alarm: alarm.alarm };
            applied.local.push(Local::AlarmRequested(requested));
        }

        applied.ops.extend(ops);
        Response::Alarm(members)
    }
}

/// Parses the cluster version in a log entry.
pub(crate) fn parse_version(entry: &Entry, text: &str) -> Result<ClusterVersion, FatalError> {
    ClusterVersion::parse(text)
        .ok_or_else(|| bad_entry(entry, &format!("cluster version {text:?} is malformed")))
}
