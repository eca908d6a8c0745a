//! The methods that concern one key: `History` and `Decode`.

use std::time::{Duration, Instant};

use kubernetes::Stored;
use mvcc::kv::KvView;
use proto::etcdserverpb::RangeRequest;
use proto::etch as pb;
use runtime::V2Change;
use types::{EtcdError, Revision};

use super::rights::Rights;
use super::{catch_up, number};
use crate::call::Call;
use crate::error::Result;
use crate::services::kv;

const CHANGES_MAX: usize = 100;
/// How long the events of all v2 keys are searched for one response.
const V2_BUDGET: Duration = Duration::from_secs(1);

pub(crate) async fn history(
    call: &mut Call,
    request: pb::HistoryRequest,
) -> Result<pb::HistoryResponse> {
    catch_up(call).await?;
    let rights = Rights::of(call, request.v2).await?;
    if !rights.may_read(&request.key) {
        return Err(EtcdError::PermissionDenied.into());
    }

    let before = if request.before > 0 { request.before } else { i64::MAX };
    let mut response = if request.v2 {
        v2_history(call, &request.key, before).await?
    } else {
        v3_history(call, &request.key, Revision(before)).await
    };

    // Changes beyond a page are left for the next request. A v2 search that has run out of time
    // may return fewer, and has set `next` itself.
    if response.changes.len() > CHANGES_MAX {
        response.changes.truncate(CHANGES_MAX);
        response.next = response.changes[CHANGES_MAX - 1].revision;
    }

    rights.confirm(call, request.v2).await?;
    Ok(response)
}

async fn v3_history(call: &Call, key: &[u8], before: Revision) -> pb::HistoryResponse {
    call.handle()
        .with_machine(|machine| {
            // A change from before the compaction can be read only at the compacted revision.
            let compacted = machine.store().compacted_revision();
            let message = |change: mvcc::KeyChange| pb::KeyChange {
                revision: change.revision.max(compacted).0,
                is_delete: change.is_delete,
                is_compacted: change.revision < compacted,
                is_uncertain: false,
            };

            let changes = machine.store().changes_of(key, before, CHANGES_MAX + 1);
            pb::HistoryResponse { changes: changes.into_iter().map(message).collect(), next: 0 }
        })
        .await
}

async fn v2_history(call: &Call, key: &[u8], before: i64) -> Result<pb::HistoryResponse> {
    // The path is not cleaned, because the permission was checked for these exact bytes.
    let path = format!("{}{}", v2store::path::KEYS, String::from_utf8_lossy(key));

    // `before` becomes 0 when the search has reached the oldest event.
    let began = Instant::now();
    let mut changes = Vec::new();
    let mut before = before.cast_unsigned();
    while before > 0 && changes.len() <= CHANGES_MAX && began.elapsed() < V2_BUDGET {
        let found = call.handle().v2_changes(path.clone(), before).await?;
        changes.extend(found.changes.into_iter().map(|(index, change)| pb::KeyChange {
            revision: number(index),
            is_delete: change != V2Change::Written,
            is_compacted: false,
            is_uncertain: change == V2Change::RemovedIfItExisted,
        }));
        before = found.next.unwrap_or(0);
    }

    Ok(pb::HistoryResponse { changes, next: number(before) })
}

/// Returns the Kubernetes object in a v3 value as YAML, or says why that is not possible.
pub(crate) async fn decode(
    call: &mut Call,
    request: pb::DecodeRequest,
) -> Result<pb::DecodeResponse> {
    let pb::DecodeRequest { key, revision } = request;

    // The read is serializable, so that it also works without a leader; see `catch_up`.
    let range = RangeRequest { key, revision, serializable: true, ..RangeRequest::default() };
    catch_up(call).await?;
    let found = kv::range(call, range).await?;
    let pair = found.kvs.into_iter().next().ok_or(EtcdError::KeyNotFound)?;

    let work = move || {
        let mut response = pb::DecodeResponse::default();
        match kubernetes::read(KvView::parse(&pair.0).unwrap_or_default().value) {
            Stored::Object(object) => response.yaml = kubernetes::yaml(&object),
            Stored::Encrypted { provider, key } => {
                response.encrypted_with = format!("{provider}:{key}");
            }
            Stored::Damaged(reason) => reason.clone_into(&mut response.damage),
            Stored::Text(_) | Stored::Bytes => {}
        }
        response
    };
    Ok(call.api.browsing.pages.run(work).await?)
}
