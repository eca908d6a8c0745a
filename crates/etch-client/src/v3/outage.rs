//! Reports outages that stall a stream or a call without a timeout, and diagnoses timeouts.

use std::sync::Arc;
use std::time::Duration;

use rpc::raw;
use tokio::time::Instant;
use tonic::Request;
use tonic::metadata::MetadataValue;

use super::balance::Member;
use super::client::{Client, Method};
use super::error::Error;
use super::etcdserverpb::{StatusRequest, StatusResponse};
use crate::Reason;

/// How long members have to fail before that is reported. An election or a restart is often over
/// sooner.
const REPORT_DELAY: Duration = Duration::from_secs(2);

/// A function that is called with the last error of an outage.
pub(super) type Reporter = Arc<dyn Fn(&Error) + Send + Sync>;

/// A series of failed attempts. It is reported once.
#[derive(Default)]
pub(super) struct Outage {
    since: Option<Instant>,
    is_reported: bool,
}

impl Outage {
    /// Records an attempt that has failed and will be retried.
    pub(super) fn record(&mut self, client: &Client, error: &Error) {
        if self.is_reported {
            return;
        }

        let since = self.since.get_or_insert_with(Instant::now);
        if since.elapsed() >= REPORT_DELAY {
            self.is_reported = true;
            client.report(error);
        }
    }
}

/// The state in which [`Client::probe`] has found a member.
#[derive(Clone, Debug)]
pub enum Condition {
    /// The member responds and has a leader.
    HasLeader,
    /// The member responds, but has no leader.
    NoLeader,
    /// Nothing has responded in time.
    Silent,
    /// The connection has failed, or the endpoint is not the client URL of a member.
    Failed(Error),
}

impl Client {
    /// Asks all endpoints at once whether they have a leader, and waits for at most `limit`. This
    /// needs no login, which would need a leader itself.
    pub async fn probe(&self, limit: Duration) -> Vec<(String, Condition)> {
        let deadline = Instant::now() + limit;
        let mut probes = tokio::task::JoinSet::new();
        for member in self.members_in_turn() {
            let client = self.clone();
            probes.spawn(async move {
                (member.name.clone(), client.condition(&member, deadline).await)
            });
        }

        let mut found = probes.join_all().await;
        found.sort_by(|(name, _), (other_name, _)| name.cmp(other_name));
        found
    }

    async fn condition(&self, member: &Member, deadline: Instant) -> Condition {
        let method = Method::Unary("/etcdserverpb.Maintenance/Status");
        let ask = |request| {
            tokio::time::timeout_at(deadline, self.exchange(&member.channel, method, request))
        };

        let mut request = Request::new(raw::encode(&StatusRequest {}));
        let response = ask(Request::new(request.get_ref().clone())).await;
        match response.map(|response| response?.decode::<StatusResponse>()) {
            Err(_) => return Condition::Silent,
            Ok(Ok(status)) if status.leader == 0 => return Condition::NoLeader,
            Ok(Ok(_)) => return Condition::HasLeader,
            Ok(Err(status)) if !Error::from(status.clone()).is_from_etcd() => {
                return Condition::Failed(status.into());
            }
            Ok(Err(_)) => {}
        }

        // The member requires a login, but it checks `hasleader` before authentication.
        request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
        match ask(request).await {
            Ok(Err(status)) if Reason::of(status.message()) == Some(Reason::NoLeader) => {
                Condition::NoLeader
            }
            // The member waits for an election.
            Err(_) => Condition::NoLeader,
            Ok(_) => Condition::HasLeader,
        }
    }
}
