//! Keeps `revert`, which covers only v3 keys, from seeming to have restored v2 keys.

use cli::{Stop, escape, hint, note, quote};
use etch_client::history::ChangesRequest;
use futures_util::StreamExt as _;

use super::keys;
use crate::v3::session::{FAILED, Session};
use crate::v3::v2_keys::{self, Presence, Subject};

/// The number of arguments that are looked up in v2 at the same time.
const CONCURRENT_PROBES: usize = 16;

/// Warns if v2 has or had keys that the arguments name, and fails if only v2 has. Returns whether
/// v2 may have such keys although no warning was printed.
pub(super) async fn check(session: &Session) -> Result<bool, Stop> {
    let (call, client) = (&session.call, &session.client);
    let is_prefix = call.flags.is("prefix");
    let probes = keys(call).map(|key| async move {
        (key, Subject { key, is_prefix, includes_past: true }.presence(client).await)
    });
    let mut probes = futures_util::stream::iter(probes).buffered(CONCURRENT_PROBES);

    let key = loop {
        match probes.next().await {
            Some((_, Presence::Absent)) => {}
            Some((key, Presence::Found | Presence::OnGo)) => break key,
            // The other arguments would be refused too, or each wait for its timeout.
            Some((_, Presence::Unknown)) => return Ok(true),
            // A snapshot or an archive may have v2 keys that the cluster no longer remembers.
            None => return Ok(call.flags.is_given("from")),
        }
    };
    drop(probes);

    let prefix = if is_prefix { " --prefix" } else { "" };
    let remedy = format!(
        "on etch, `etcdctl history --v2{prefix} {}` shows their earlier values, and `etcdctl set` \
         writes them back; for a directory, use `export --v2 --from` with a backup, and `apply --v2`",
        quote(&v2_keys::path(key))
    );
    let key = escape(key);
    if !call.flags.is_given("from") && is_unknown_to_v3(session).await {
        let text = format!("revert covers only v3 keys, and {key} matches only v2 keys");
        return Err(Stop::error(FAILED, text).with_hint(&remedy));
    }
    note(&format!("warning: {key} also matches v2 keys, which revert does not look at"));
    hint(&remedy);
    Ok(false)
}

/// Whether v3 is sure to have no change of any key that the arguments name.
async fn is_unknown_to_v3(session: &Session) -> bool {
    for key in keys(&session.call) {
        let request = ChangesRequest {
            key: key.to_vec().into(),
            is_prefix: session.call.flags.is("prefix"),
            ..ChangesRequest::default()
        };
        if v2_keys::has_changes(&session.client, request).await != Some(false) {
            return false;
        }
    }
    true
}
