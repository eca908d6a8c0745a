//! `lock --timeout`.

use std::time::Duration;

use cli::{Stop, escape};
use etch_client::etcdserverpb::RangeRequest;
use etch_client::etcdserverpb::range_request::{SortOrder, SortTarget};
use etch_client::op;

use crate::shared::session::{Session, UNMET, failed};

/// The interval between checks while this process is about to get the lock.
const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Completes when the timeout has passed and another lease holds the lock, or with the failure to find
/// that out. So a free lock is taken however slow the cluster is, and an outage is not a busy lock.
pub(super) async fn expire(session: &Session, name: &str, lease: i64) -> Stop {
    let Some(timeout) = session.call.flags.time("timeout") else {
        return std::future::pending().await;
    };
    tokio::time::sleep(timeout).await;

    let oldest = RangeRequest {
        limit: 1,
        sort_order: SortOrder::Ascend.into(),
        sort_target: SortTarget::Create.into(),
        ..op::get_prefix(format!("{name}/"))
    };
    loop {
        let response = match session.client.range(oldest.clone()).await {
            Ok(response) => response,
            Err(error) => return failed(error),
        };
        if let Some(holder) = response.kvs.first()
            && holder.lease != lease
        {
            let text = format!("timed out: the lock is held by {}", escape(&holder.key));
            return Stop::error(UNMET, text);
        }
        tokio::time::sleep(RECHECK_INTERVAL).await;
    }
}
