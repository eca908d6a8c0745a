//! Finds out whether a member's response to a progress request can be trusted.
//!
//! Old releases of Go's etcd respond at once, although earlier events are still to come. A watch that
//! continued after such a revision would lose them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use proto::etcdserverpb::StatusResponse;
use rpc::raw::decode;
use tokio::time::timeout;
use tonic::Code;

use crate::upstream::{Caller, Mode, Upstream};

const STATUS: &str = "/etcdserverpb.Maintenance/Status";
/// How long a result is used. A member keeps its ID through an upgrade or a downgrade.
const VALID_TIME: Duration = Duration::from_secs(60);
/// A stream waits this long for the result, and otherwise does not trust its member.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// The recent results, by member ID.
#[derive(Default)]
pub(super) struct Reliability(Mutex<BTreeMap<u64, (Instant, bool)>>);

impl Reliability {
    /// Whether the member with this ID can be trusted. It is asked at `endpoint`.
    pub(super) async fn of(
        &self,
        upstream: &Upstream,
        caller: &Caller,
        (endpoint, member_id): (&etch_client::Member, u64),
    ) -> bool {
        let known = {
            let mut results = self.0.lock();
            results.retain(|_, (time, _)| time.elapsed() < VALID_TIME);
            results.get(&member_id).copied()
        };
        if let Some((_, is_reliable)) = known {
            return is_reliable;
        }

        let call = upstream.open_at(endpoint, caller, STATUS, Mode::Read, vec![Bytes::new()]);
        let is_reliable = match timeout(STATUS_TIMEOUT, call).await {
            Ok(Ok((Some(response), _))) => match decode::<StatusResponse>(&response) {
                // Behind a load balancer, another member may have responded.
                Ok(status) if status.header.is_some_and(|it| it.member_id == member_id) => {
                    is_fixed_in(&status.version)
                }
                _ => return false,
            },
            // Only releases with the fix restrict this call to root.
            Ok(Err(status)) if status.code() == Code::PermissionDenied => true,
            _ => return false,
        };
        self.0.lock().insert(member_id, (Instant::now(), is_reliable));
        is_reliable
    }
}

/// These are the releases from which on Kubernetes relies on progress requests too.
fn is_fixed_in(version: &str) -> bool {
    let numbers: Vec<u64> = version.split(['.', '-']).map_while(|it| it.parse().ok()).collect();
    match numbers[..] {
        [3, 4, patch, ..] => patch >= 31,
        [major, minor, patch, ..] => (major, minor, patch) >= (3, 5, 13),
        _ => false,
    }
}

#[test]
fn only_releases_with_the_fix_are_trusted() {
    for version in ["3.4.31", "3.5.13", "3.6.0-rc.1", "3.7.1"] {
        assert!(is_fixed_in(version), "{version}");
    }
    for version in ["3.3.27", "3.4.23", "3.5.1", "3.5.12", "3.7", ""] {
        assert!(!is_fixed_in(version), "{version}");
    }
}
