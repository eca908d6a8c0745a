//! The rule by which `etcdctl` and the templates choose between v2 and v3, if the user has not.
//!
//! Invariants: a refusal never counts as an empty store. A v2 that is off or absent has no keys.
//! Source:     decision 0042.

use std::collections::BTreeSet;

use bytes::Bytes;
use etch_client::browse::FindRequest;
use etch_client::etcdserverpb::RangeRequest;
use etch_client::history::ChangesRequest;
use etch_client::{Client, Code, Error, ErrorKind, op, v2};

use crate::replay::{Finding, was_met};

/// What v2 holds, seen from one command or one path of a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum V2Holds {
    /// Keys, but none that would change the answer of v3.
    OtherKeys,
    /// The keys that the command names, with values that may differ from v3's.
    OtherAnswer,
}

/// The result of the rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// v2 answers.
    V2,
    /// v3 answers.
    V3,
    /// Either answer may be the wrong one, so the user must choose.
    Conflict,
}

impl Verdict {
    /// Applies the rule to a v2 that has keys. Otherwise v3 answers.
    #[must_use]
    pub fn of(v3_has_keys: bool, v2: V2Holds) -> Self {
        match (v3_has_keys, v2) {
            (true, V2Holds::OtherKeys) => Self::V3,
            (false, _) => Self::V2,
            (true, V2Holds::OtherAnswer) => Self::Conflict,
        }
    }
}

/// Whether v3 has any key.
///
/// # Errors
/// Fails if no member responds in time.
pub async fn v3_has_keys(client: &Client) -> Result<bool, Error> {
    match client.range(RangeRequest { limit: 1, keys_only: true, ..op::get_prefix("") }).await {
        Ok(found) => Ok(!found.kvs.is_empty()),
        Err(error) if is_refusal(&error) => Ok(true),
        Err(error) => Err(error),
    }
}

/// Whether v3 remembers that it had one of these keys. Without this, deleting the last key of v3
/// would bring back its old copy in v2.
///
/// # Errors
/// Fails if no member responds in time.
pub async fn v3_had(client: &Client, keys: BTreeSet<Bytes>) -> Result<bool, Error> {
    let (Some(first), Some(last)) = (keys.first(), keys.last()) else { return Ok(false) };
    let shared = first.iter().zip(last).take_while(|(left, right)| left == right).count();
    let request = ChangesRequest {
        key: first.slice(..shared),
        is_prefix: keys.len() > 1,
        ..ChangesRequest::default()
    };
    if let Some(has_changes) = has_changes(client, request, |key| keys.contains(key)).await? {
        return Ok(has_changes);
    }

    // Go's etcd lists no changes, so its earlier revisions are read. The first one has no keys.
    let range_end = [last, &b"\0"[..]].concat().into();
    let range = RangeRequest { range_end, keys_only: true, ..op::get(first) };
    let revision = client.range(range.clone()).await?.header.unwrap_or_default().revision;
    was_met(client, &range, 1, revision, |pairs| {
        let has_one = pairs.iter().any(|pair| keys.contains(&pair.key));
        if has_one { Finding::Met } else { Finding::Unmet }
    })
    .await
}

/// Whether the cluster knows a change that matches, of a key that `is_wanted` accepts. Returns `None`
/// if the member does not list changes: it runs Go's etcd, refuses the user, or has that API turned off.
///
/// # Errors
/// Fails if no member responds in time.
pub async fn has_changes(
    client: &Client,
    mut request: ChangesRequest,
    is_wanted: impl Fn(&[u8]) -> bool,
) -> Result<Option<bool>, Error> {
    // Usually the newest change settles it. Further pages are as large as the member allows.
    request.limit = 1;
    loop {
        let page = match client.changes(request.clone()).await {
            Ok(Some(page)) => page,
            Ok(None) => return Ok(None),
            Err(error) if is_refusal(&error) || error.code() == Some(Code::FailedPrecondition) => {
                return Ok(None);
            }
            Err(error) => return Err(error),
        };

        let is_found = page.changes.iter().any(|change| is_wanted(&change.key));
        if is_found || page.next.is_none() {
            return Ok(Some(is_found));
        }
        request.before = page.next;
        request.limit = 0;
    }
}

/// Whether v3 has refused the user, rather than the request.
#[must_use]
pub fn is_refusal(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::Unauthenticated | ErrorKind::PermissionDenied)
}

/// What is known about a path that could not be read from v2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnreadV2 {
    /// v2 has no keys there.
    Empty,
    /// v2 has keys there.
    Keys,
    /// v2 may have keys there, and does not tell this user.
    Withheld,
    /// v2 has keys there, but the endpoint serves only gRPC.
    Unreachable,
}

impl UnreadV2 {
    /// Asks over gRPC about the keys at and under a path, which v2 has answered with `failure`.
    /// The path has no trailing slash, so the root is empty.
    ///
    /// # Errors
    /// Fails if no member responds in time.
    pub async fn under(client: &Client, path: &str, failure: &v2::Error) -> Result<Self, Error> {
        let is_served = matches!(failure, v2::Error::Key(_) | v2::Error::DeadlineExceeded);
        Ok(match client.v2_keys_exist(path).await {
            Ok(Some(true)) if is_served => Self::Keys,
            Ok(Some(true)) if !is_v2_off(client).await => Self::Unreachable,
            Ok(None) if is_served => Self::Withheld,
            Ok(_) => Self::Empty,
            // A user who may not ask about the path still learns whether v2 has any key.
            Err(error) if is_refusal(&error) => match client.v2_keys_exist("").await {
                Ok(Some(false)) => Self::Empty,
                _ if !is_served && is_v2_off(client).await => Self::Empty,
                _ => Self::Withheld,
            },
            Err(error) => return Err(error),
        })
    }

    /// Whether v2 must be assumed to give another answer. `is_key_in_v3` says that a single key is
    /// in question, and that v3 has it. v2's auth or a proxy alone then does not fail the users of v3.
    #[must_use]
    pub fn may_differ(self, is_key_in_v3: bool) -> bool {
        match self {
            Self::Empty => false,
            Self::Keys => true,
            Self::Withheld | Self::Unreachable => !is_key_in_v3,
        }
    }
}

/// Members of 0.6.0 report the keys of a v2 that is off, but refuse to list them.
async fn is_v2_off(client: &Client) -> bool {
    let request = FindRequest { v2: true, limit: 1, ..FindRequest::default() };
    client.find(request).await.is_err_and(|error| error.code() == Some(Code::FailedPrecondition))
}
