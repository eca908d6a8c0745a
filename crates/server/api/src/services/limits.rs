//! The limits of prefixes: the check of a write, and the service `etch.Limits`.

use proto::etch::{ListLimitsRequest, ListLimitsResponse, PrefixUse};
use runtime::{Claim, LimitError, Pass, PrefixUsage, Write};
use types::error::GrpcCode;

use crate::call::Call;
use crate::error::{Error, Result};

/// Returns once the limits of its prefixes let a write be proposed.
#[inline]
pub(super) async fn pass(call: &Call, write: Write<'_>) -> Result<Pass> {
    match call.handle().pass_limits(write) {
        Ok(pass) => Ok(pass),
        Err(claims) => Box::pin(wait(call, write, claims)).await,
    }
}

/// The slow path of [`pass`], for a write that must wait or whose keys must be looked up.
async fn wait(call: &Call, write: Write<'_>, claims: Vec<Claim>) -> Result<Pass> {
    let author = call.author();
    let address = author.address.map(|address| address.to_canonical().to_string());
    let writer = runtime::writer_name([author.name, &address.unwrap_or_default()]);

    let passed = call.handle().wait_for_limits(write, claims, &writer, call.deadline).await;
    passed.map_err(|error| match error {
        LimitError::Refused(refusal) => {
            Error::new(GrpcCode::ResourceExhausted, refusal.to_string())
        }
        LimitError::Failed(error) => error.into(),
    })
}

pub(crate) async fn list(call: &mut Call, _: ListLimitsRequest) -> Result<ListLimitsResponse> {
    super::browse::catch_up(call).await?;

    let row = |usage: PrefixUsage| PrefixUse {
        prefix: usage.prefix.into(),
        live_bytes: usage.live_bytes.unwrap_or(0),
        bytes_per_second: usage.recent_rate,
        waiting: usage.waiting,
        held_writers: usage.held_writers,
        rate: usage.limit.rate.map_or(0, u64::from),
        size: usage.limit.size.map_or(0, u64::from),
    };
    Ok(ListLimitsResponse { prefixes: call.handle().prefix_usage().into_iter().map(row).collect() })
}
