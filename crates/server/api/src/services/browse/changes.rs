//! The `etch.History` service: changes with their authors, and the revision at a time.

use proto::etch as pb;
use types::EtcdError;

use super::catch_up;
use super::rights::Rights;
use crate::call::Call;
use crate::error::Result;

pub(crate) async fn changes(
    call: &mut Call,
    request: pb::ChangesRequest,
) -> Result<pb::ChangesResponse> {
    catch_up(call).await?;
    let is_v2 = request.v2;
    let rights = Rights::of(call, is_v2).await?;

    // A single key is refused. Under a prefix, the keys that the user may not read are left out.
    if !request.is_prefix && !rights.may_read(&request.key) {
        return Err(EtcdError::PermissionDenied.into());
    }

    // As with a v2 get, a hidden key is shown if the request names it.
    let may_hide = is_v2 && request.is_prefix;
    let own = rights.clone();
    let prefix = request.key.clone();
    let may_read =
        move |key: &[u8]| own.may_read(key) && (!may_hide || own.lists_in_v2(&prefix, key));
    let response = call.handle().changes(request, may_read).await?;

    rights.confirm(call, is_v2).await?;
    Ok(response)
}

pub(crate) async fn moment(
    call: &mut Call,
    request: pb::MomentRequest,
) -> Result<pb::MomentResponse> {
    catch_up(call).await?;

    // The response has no keys, so any client that the store admits may ask.
    Rights::of(call, request.v2).await?;
    Ok(call.handle().moment(request).await?)
}
