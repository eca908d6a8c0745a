//! The `etch.Archive` service.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use proto::etch::{
    ArchiveBaseRequest, ArchiveBaseResponse, ArchiveStatusRequest, ArchiveStatusResponse,
};
use tokio::time::Instant;
use types::error::GrpcCode;

use crate::call::Call;
use crate::error::{Error, Result};

/// How long a status request waits for the archive's store.
const STORE_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) async fn status(
    call: &mut Call,
    _: ArchiveStatusRequest,
) -> Result<ArchiveStatusResponse> {
    let handle = call.handle();

    // A store that does not respond must not make the call time out. So the wait takes at most half
    // of the time that the client allows.
    let allowed = call.deadline.map_or(Duration::MAX, |at| (at - Instant::now()) / 2);
    let is_checked = handle.refresh_archive_status(allowed.min(STORE_TIMEOUT)).await;

    let mut status = handle.archive_status().unwrap_or_default();
    if !is_checked && status.error.is_empty() {
        status.error =
            "could not list the store just now, so a new competing history would go unnoticed"
                .to_owned();
    }

    let url = handle.options().archive.as_ref().map(|archive| archive.url.clone());
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    Ok(ArchiveStatusResponse {
        url: url.unwrap_or_default(),
        is_writer: status.is_writer,
        history: status.history.map(|id| id.to_string()).unwrap_or_default(),
        safe_unix_ms: status.safe.until_ms.cast_signed(),
        safe_revision: status.safe.revision.cast_signed(),
        base_unix_ms: status.base.map_or(0, |base| base.unix_ms.cast_signed()),
        error: status.error,
        unix_ms: now.unwrap_or_default().as_millis().try_into().unwrap_or(i64::MAX),
        is_broken: status.is_broken,
        lag_max_ms: status.lag_max.as_secs().cast_signed() * 1_000,
        revision: call.current_header().revision,
    })
}

pub(crate) async fn base(call: &mut Call, _: ArchiveBaseRequest) -> Result<ArchiveBaseResponse> {
    // The writer may be a lagging follower.
    super::browse::catch_up(call).await?;

    let written = call.handle().write_archive_base().await;
    let base = written.map_err(|cause| Error::new(GrpcCode::FailedPrecondition, cause))?;
    Ok(ArchiveBaseResponse {
        revision: base.revision.cast_signed(),
        index: base.index.0.cast_signed(),
        unix_ms: base.unix_ms.cast_signed(),
    })
}
