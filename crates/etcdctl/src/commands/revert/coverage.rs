//! Keeps `revert`, which covers only v3 keys, from seeming to have restored v2 keys.

use cli::{Stop, escape, quote};

use super::keys;
use crate::choose::Api;
use crate::shared::session::{FAILED, Session};
use crate::shared::v2_keys::{self, Subject};

/// Fails if only v2 has or had the keys of an argument, unless `ETCDCTL_API` selects v3. Returns
/// whether that was not checked, because the old keys come from a file.
pub(super) async fn check(session: &Session) -> Result<bool, Stop> {
    let call = &session.call;
    if Api::selected().is_some() {
        return Ok(false);
    }
    if call.flags.is_given("from") {
        return Ok(true);
    }

    let is_prefix = call.flags.is("prefix");
    for key in keys(call) {
        if !(Subject { key, is_prefix, includes_past: true }).is_only_in_v2(&session.client).await?
        {
            continue;
        }

        let prefix = if is_prefix { " --prefix" } else { "" };
        let remedy = format!(
            "on etch, `etcdctl history --v2{prefix} {}` shows their earlier values, and `etcdctl set` \
             writes them back; for a directory, use `export --v2 --from` with a backup, and `apply --v2`",
            quote(&v2_keys::path(key))
        );
        let text = format!(
            "revert covers only v3 keys, and {} matches only v2 keys; ETCDCTL_API=3 skips this check",
            escape(key)
        );
        return Err(Stop::error(FAILED, text).with_hint(&remedy));
    }
    Ok(false)
}
