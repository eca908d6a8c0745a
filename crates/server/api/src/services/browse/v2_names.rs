//! Tells whether a name is used in v2, even to a v3 user whom v2 refuses.
//!
//! Without this, the tools could not tell a path that is empty from one whose keys are withheld.
//!
//! Invariants: reveals only whether a whole name is used, and only for names that the user may read
//!             in one of the stores. Parts of names get no answer, so names cannot be spelled out.
//!             Of hidden names, it reveals only whether a directory has any.

use browse::{Row, Source as _, Span, View};
use proto::etch as pb;
use types::EtcdError;
use types::error::GrpcCode;

use super::catch_up;
use super::keys::Locked;
use super::rights::{Rights, has_hidden_name};
use crate::call::{Call, V2Access};
use crate::error::{Error, Result};

/// Maximum number of keys that are scanned while the state is locked.
const STEP_KEYS: usize = 1000;

/// Responds to a request for a summary that has `checks_name` set.
pub(super) async fn check(
    call: &mut Call,
    request: pb::SummaryRequest,
) -> Result<pb::SummaryResponse> {
    catch_up(call).await?;
    let is_used = call.caller.v2 != V2Access::Off && is_used(call, &request.prefix).await?;
    Ok(pb::SummaryResponse { keys: is_used.into(), ..pb::SummaryResponse::default() })
}

/// Tells a client whether its listing of `folder` lacks hidden nodes. The scan has no pages, whose
/// limits would reveal the names.
pub(super) async fn check_hidden(call: &mut Call, folder: &[u8]) -> Result<pb::SummaryResponse> {
    catch_up(call).await?;
    let named_bytes = name_of(folder)?.len();
    let readable = Rights::of(call, true).await?.readable;

    let span = Span::below(folder);
    let source = Locked { handle: call.handle().clone(), is_v2: true, shows_hidden: true };

    // Only the names under `folder` count, not the names in the path of `folder` itself.
    let read = move || {
        let mut has_hidden = false;
        for mut rest in readable.iter().filter_map(|readable| readable.overlap(&span)) {
            let mut visit = |row: Row<'_>| {
                has_hidden |= has_hidden_name(&row.fields().key[named_bytes..]);
            };
            while let Some(next) = source.scan(&rest, STEP_KEYS, &mut visit) {
                rest.from = next;
            }
        }
        has_hidden
    };

    let has_hidden = Some(call.api.browsing.scans.run(read).await?);
    Ok(pb::SummaryResponse { has_hidden, ..pb::SummaryResponse::default() })
}

/// Returns whether v2 has keys under `folder`, or a key of that name. `folder` must end with a slash.
pub(super) async fn is_used(call: &mut Call, folder: &[u8]) -> Result<bool> {
    let name = name_of(folder)?;
    authorize(call, name).await?;

    let spans = [only(name), Span::below(folder)];
    let source = Locked { handle: call.handle().clone(), is_v2: true, shows_hidden: true };
    let read = move || {
        let view = View { source: &source, readable: &[Span::below(b"")] };
        spans.iter().any(|span| has_keys(&view, span))
    };
    Ok(call.api.browsing.pages.run(read).await?)
}

fn name_of(folder: &[u8]) -> Result<&[u8]> {
    let invalid =
        || Error::new(GrpcCode::InvalidArgument, "etch: the prefix must end with a slash");
    folder.strip_suffix(b"/").ok_or_else(invalid)
}

/// Fails unless the client may learn whether v2 uses `name`: it must be able to read everything
/// under that name in v2, or something at or under that name in v3.
async fn authorize(call: &mut Call, name: &[u8]) -> Result<()> {
    let below = |name: &[u8]| Span::below(&[name, b"/"].concat());
    let all = below(name);
    let covers_all = |readable: &Span| readable.overlap(&all).as_ref() == Some(&all);
    let v2_rights = Rights::of(call, true).await;
    if v2_rights.is_ok_and(|rights| rights.readable.iter().any(covers_all)) {
        return Ok(());
    }

    // Without v3 auth everybody may read all of v3, which must not bypass the auth of v2. The root
    // directory has no name to reveal.
    if !name.is_empty() && call.handle().auth_revision().is_none() && call.handle().is_v2_auth_on()
    {
        return Err(EtcdError::PermissionDenied.into());
    }

    // v3 keys need not begin with a slash, and templates try both spellings.
    let rights = Rights::of(call, false).await?;
    let may_read = |name: &[u8]| rights.may_read(name) || rights.may_read_part_of(&below(name));
    if !name.is_empty() && !may_read(name) && !name.strip_prefix(b"/").is_some_and(may_read) {
        return Err(EtcdError::PermissionDenied.into());
    }
    Ok(())
}

fn only(key: &[u8]) -> Span {
    Span { from: key.to_vec(), until: Some([key, b"\0"].concat()) }
}

/// A span that is too large to count at once is not empty.
fn has_keys(view: &View<'_, Locked>, span: &Span) -> bool {
    let (totals, rest) = view.totals(span, &|| false);
    totals.keys > 0 || rest.is_some()
}
