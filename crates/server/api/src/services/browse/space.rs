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
    // The permission check takes a range as in a request, where `\0` stands for an open end.
    let Span { from: first_key, until } = Span::below(&request.prefix);
    let first_key = if first_key.is_empty() { vec![0] } else { first_key };
    let end = until.unwrap_or_else(|| vec![0]);
    catch_up(call).await?;
    call.authorize(|may| may.read(&first_key, &end)).await?;

    // All pages show one revision, so that a busy key counts as live exactly once.
    let last = if request.revision > 0 {
        Revision(request.revision)
    } else {
        call.handle().current_revision()
    };

    // A page has only rows that are committed to the database. That must include the rows up to
    // `last`, even if an earlier page has come from another member.
    call.handle().wait_committed().await?;

    let from = request
        .from
        .map(|place| RevKey::new(Revision(place.revision), place.sub))
        .unwrap_or_default();
    let grouping = if request.by_writer { Grouping::Writer } else { Grouping::Key };
    let handle = call.handle().clone();
    let read = move || handle.space_page(&request.prefix, from, last, grouping);
    let page = call.api.browsing.scans.run(read).await?;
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
        revision: last.0,
        quota_used_bytes: call.handle().quota_used_bytes(),
        quota_bytes: call.handle().options().quota_bytes,
    })
}
