//! The `Events` method.

use browse::Span;
use proto::etch as pb;
use runtime::Touched;

use super::rights::Rights;
use crate::call::Call;
use crate::error::Result;

pub(crate) async fn events(
    call: &mut Call,
    request: pb::EventsRequest,
) -> Result<pb::EventsResponse> {
    let is_v2 = request.v2;
    let rights = Rights::of(call, is_v2).await?;

    let own = rights.clone();
    let prefix = request.prefix.clone();
    let is_wanted = move |touched: Touched<'_>| {
        let (key, is_in_view) = match touched {
            Touched::Key(key) => (key, key.starts_with(&prefix) && own.may_read(key)),
            // As in a page, a folder is visible to anyone who may read part of it.
            Touched::Tree(key) => {
                let shared = Span::below(key).overlap(&Span::below(&prefix));
                (key, shared.is_some_and(|span| own.may_read_part_of(&span)))
            }
        };

        // As with a v2 get, a hidden key is shown if the request names it.
        is_in_view && (!is_v2 || key == prefix || own.lists_in_v2(&prefix, key))
    };
    let response = call.handle().events(request, is_wanted).await?;

    if !response.events.is_empty() {
        rights.confirm(call, is_v2).await?;
    }
    Ok(response)
}
