//! The method `Space`, behind `etcdctl du --history`.

use browse::Span;
use proto::etch::{Place, SpaceRequest, SpaceResponse, SpaceSum};
use runtime::{Grouping, Space};
use types::error::GrpcCode;
use types::{RevKey, Revision};

use super::catch_up;
use crate::call::Call;
use crate::error::{Error, Result};

pub(crate) async fn space(call: &mut Call, request: SpaceRequest) -> Result<SpaceResponse> {
    let Span { from: first_key, until } = Span::below(&request.prefix);
    let first_key = if first_key.is_empty() { vec![0] } else { first_key };
    let end = until.unwrap_or_else(|| vec![0]);
    catch_up(call).await?;
    call.authorize(|may| may.read(&first_key, &end)).await?;

    // Only committed rows have their place in a page.
    if request.from.is_none() {
        call.handle().wait_committed().await?;
    }

    let from = request
        .from
        .map(|place| RevKey::new(Revision(place.revision), place.sub))
        .unwrap_or_default();
    let grouping = if request.by_writer { Grouping::Writer } else { Grouping::Key };
    let handle = call.handle().clone();
    let page = call
        .api
        .browsing
        .scans
        .run(move || handle.space_page(&request.prefix, from, grouping))
        .await?;
    let page = page.map_err(|error| {
        Error::new(GrpcCode::Internal, format!("etch: read the database: {error}"))
    })?;
    call.reauthorize(|may| may.read(&first_key, &end))?;

    let sum = |(name, Space { revisions, live_bytes, old_bytes }): (Vec<u8>, Space)| SpaceSum {
        name: name.into(),
        revisions,
        live_bytes,
        old_bytes,
    };
    Ok(SpaceResponse {
        sums: page.sums.into_iter().map(sum).collect(),
        next: page.next.map(|next| Place { revision: next.main.0, sub: next.sub }),
        quota_used_bytes: call.handle().quota_used_bytes(),
        quota_bytes: call.handle().options().quota_bytes,
    })
}
