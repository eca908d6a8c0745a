//! The service `etch.Archive`.

use std::time::{SystemTime, UNIX_EPOCH};

use proto::etch::{ArchiveStatusRequest, ArchiveStatusResponse};

use crate::call::Call;
use crate::error::Result;

pub(crate) async fn status(
    call: &mut Call,
    _: ArchiveStatusRequest,
) -> Result<ArchiveStatusResponse> {
    let (handle, now) = (call.handle(), SystemTime::now().duration_since(UNIX_EPOCH));
    let status = handle.archive_status().unwrap_or_default();
    Ok(ArchiveStatusResponse {
        url: handle.options().archive.as_ref().map(|it| it.url.clone()).unwrap_or_default(),
        is_writer: status.is_writer,
        history: status.history.map(|id| id.to_string()).unwrap_or_default(),
        safe_unix_ms: status.safe.until_ms.cast_signed(),
        safe_revision: status.safe.revision.cast_signed(),
        base_unix_ms: status.base.map_or(0, |base| base.unix_ms.cast_signed()),
        error: status.errors.into_iter().flatten().next().map(|error| error.0).unwrap_or_default(),
        unix_ms: now.unwrap_or_default().as_millis().try_into().unwrap_or(i64::MAX),
        revision: call.current_header().revision,
    })
}
