//! Tells whether a name is used in v2, even to a v3 user whom v2 refuses, or while v2 is off.
//!
//! Templates and lists of instances merge both stores. Without this, they could not tell a path
//! that is empty from one whose keys are withheld.
//!
//! Invariants: reveals only whether a whole name is used, and only for names that the user may read
//!             in one of the stores. Parts of names get no answer, so names cannot be spelled out.

use browse::{Entry, PageSize, Span, View};
use proto::etch as pb;
use types::EtcdError;
use types::error::GrpcCode;

use super::catch_up;
use super::keys::Locked;
use super::rights::Rights;
use crate::call::{Call, V2Access};
use crate::error::{Error, Result};

/// Maximum number of v2 keys that are looked up in v3.
const COMPARED_KEYS_MAX: usize = 10_000;

/// Responds to a request for a summary that has `checks_name` set.
pub(super) async fn check(
    call: &mut Call,
    request: pb::SummaryRequest,
) -> Result<pb::SummaryResponse> {
    catch_up(call).await?;
    let is_off = call.caller.v2 == V2Access::Off;
    let is_used = match (is_used(call, &request.prefix).await?, request.compares_with_v3) {
        (false, _) => false,
        (true, true) => !is_off && compare(call, &request.prefix).await? == InV3::EmptyDirectory,
        // Whoever has copied the keys and switched v2 off has given up the originals.
        (true, false) => !is_off || compare(call, b"/").await? != InV3::Copy,
    };
    Ok(pb::SummaryResponse { keys: is_used.into(), ..pb::SummaryResponse::default() })
}

/// Returns whether v2 has keys under `folder`, or a key of that name. `folder` must end with a slash.
pub(super) async fn is_used(call: &mut Call, folder: &[u8]) -> Result<bool> {
    let Some(name) = folder.strip_suffix(b"/") else {
        return Err(Error::new(
            GrpcCode::InvalidArgument,
            "etch: the prefix must end with a slash",
        ));
    };
    authorize(call, name).await?;

    let spans = [only(name), Span::below(folder)];
    let source = Locked { handle: call.handle().clone(), is_v2: true, shows_hidden: true };
    let read = move || {
        let view = View { source: &source, readable: &[Span::below(b"")] };
        spans.iter().any(|span| has_keys(&view, span))
    };
    Ok(call.api.browsing.pages.run(read).await?)
}

async fn authorize(call: &mut Call, name: &[u8]) -> Result<()> {
    let below = |name: &[u8]| Span::below(&[name, b"/"].concat());
    let all = below(name);
    let covers_all = |readable: &Span| readable.overlap(&all).as_ref() == Some(&all);
    if Rights::of(call, true).await.is_ok_and(|rights| rights.readable.iter().any(covers_all)) {
        return Ok(());
    }

    // Without v3 auth everybody may read all of v3, which must not bypass the auth of v2. The root
    // has no name to reveal.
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

/// What a user finds in v3 of the v2 keys under a folder.
#[derive(PartialEq, Eq)]
enum InV3 {
    /// A copy of at least one. The others were then deleted on purpose.
    Copy,
    /// No copy, and nothing at all for one of their directories.
    EmptyDirectory,
    /// No copy, but other keys in each of their directories.
    OtherKeys,
}

async fn compare(call: &mut Call, folder: &[u8]) -> Result<InV3> {
    let readable = Rights::of(call, false).await?.readable;
    let handle = call.handle().clone();
    let span = Span::below(folder);

    let read = move || {
        let v2 = Locked { handle: handle.clone(), is_v2: true, shows_hidden: false };
        let v2 = View { source: &v2, readable: &[Span::below(b"")] };
        let v3 = Locked { handle, is_v2: false, shows_hidden: false };
        let v3 = View { source: &v3, readable: &readable };

        let size = PageSize { entries: COMPARED_KEYS_MAX, with_values: false };
        let mut has_empty_directory = false;
        for entry in &v2.find(&span, None, size, &|| true).entries {
            let Entry::Row { row, .. } = entry else { continue };
            let row = row.fields();
            if row.is_directory {
                continue;
            }
            if has_keys(&v3, &only(row.key)) {
                return InV3::Copy;
            }

            let last_slash = row.key.iter().rposition(|byte| *byte == b'/').unwrap_or(0);
            let directory = Span::below(&row.key[..=last_slash]);
            has_empty_directory = has_empty_directory || !has_keys(&v3, &directory);
        }
        if has_empty_directory { InV3::EmptyDirectory } else { InV3::OtherKeys }
    };
    Ok(call.api.browsing.scans.run(read).await?)
}

fn only(key: &[u8]) -> Span {
    Span { from: key.to_vec(), until: Some([key, b"\0"].concat()) }
}

/// A span that is too large to count at once is not empty.
fn has_keys(view: &View<'_, Locked>, span: &Span) -> bool {
    let (totals, rest) = view.totals(span, &|| false);
    totals.keys > 0 || rest.is_some()
}
