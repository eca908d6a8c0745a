//! `limit`: limits the rate and the size of the writes under a prefix.
//!
//! Uses:       etcd's calls for roles, because the limits are the permissions of one role.
//! Invariants: a prefix is never without a limit while that is changed.
//! Source:     docs/guides/share.md; decision 0084.

mod list;

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use cli::{Call, Command, Flag, Kind, Stop, caveat, escape, human_size};
use etch_client::authpb::Permission;
use etch_client::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleGetRequest, AuthRoleGrantPermissionRequest,
    AuthRoleRevokePermissionRequest,
};
use etch_client::history::ListLimitsResponse;
use etch_client::{Client, Reason};
use prefix_limits::{LIMITS_MAX, Limit, ROLE};

use super::each_member::EachMember;
use super::session::{self, BAD_ARGUMENTS, FAILED, Session, UNMET, failed};
use super::show::Done;

pub(crate) const COMMAND: Command = Command::group(
    "limit",
    "limit the rate and size of the writes under a prefix",
    &[SET, list::COMMAND, REMOVE],
)
.with_full_name();

const SET: Command = Command::new(
    "set",
    "<prefix>",
    "set the rate, the size or both for a prefix",
    &[
        Flag::new(&["rate"], Kind::Text, "delay writes above this rate, such as 200kB/s; or none"),
        Flag::new(
            &["size"],
            Kind::Text,
            "refuse to grow the live data beyond this size, such as 500MB; or none",
        ),
    ],
    set,
)
.with_details(
    "A flag that is left out keeps its value. All limits whose prefixes cover a key apply to it.",
);

const REMOVE: Command =
    Command::new("remove", "<prefix>", "remove the limit of a prefix", &[], remove);

fn set(call: &Call) -> Result<(), Stop> {
    let prefix = prefix(call)?;
    let (rate, size) = (amount(call, "rate", "/s")?, amount(call, "size", "")?);
    if rate.is_none() && size.is_none() {
        return Err(Stop::error(BAD_ARGUMENTS, "limit set needs --rate, --size or both"));
    }

    session::run(call, async |session: Session| {
        let stored = permissions(&session.client).await?;
        let all = limits_in(&stored);
        if all.len() >= LIMITS_MAX && !all.contains_key(prefix) {
            return Err(Stop::error(
                FAILED,
                format!("{LIMITS_MAX} prefixes have a limit already; remove one"),
            ));
        }

        let old = all.get(prefix).copied().unwrap_or_default();
        let limit = Limit { rate: rate.unwrap_or(old.rate), size: size.unwrap_or(old.size) };
        replace(&session, &stored, prefix, limit).await?;

        // The limit is stored, so a failure here only loses a warning.
        drop(ask_members(&session).await);
        Ok(())
    })
}

fn remove(call: &Call) -> Result<(), Stop> {
    let prefix = prefix(call)?;
    session::run(call, async |session: Session| {
        let stored = permissions(&session.client).await?;
        if !limits_in(&stored).contains_key(prefix) {
            let stop = Stop::error(FAILED, format!("\"{}\" has no limit", escape(prefix)));
            return Err(stop.with_hint("`etcdctl limit list` shows the prefixes"));
        }
        replace(&session, &stored, prefix, Limit::default()).await
    })
}

fn prefix(call: &Call) -> Result<&[u8], Stop> {
    // An empty prefix would limit all keys, and is more likely an unset variable.
    let missing =
        || Stop::error(BAD_ARGUMENTS, format!("{} takes a prefix that is not empty", call.name()));
    Some(call.bytes(0)).filter(|prefix| !prefix.is_empty()).ok_or_else(missing)
}

/// Returns `None` if the flag is not given, and `Some(None)` for `none`.
fn amount(call: &Call, flag: &str, suffix: &str) -> Result<Option<Option<NonZeroU64>>, Stop> {
    if !call.flags.is_given(flag) {
        return Ok(None);
    }
    let text = call.flags.string(flag);
    if text == "none" {
        return Ok(Some(None));
    }

    let bytes = text
        .strip_suffix(suffix)
        .and_then(|size| parse_size::parse_size(size).ok())
        .and_then(NonZeroU64::new);
    let invalid = || {
        format!(
            "invalid --{flag} {text:?}: expected at least one byte, as in 200kB{suffix} or 1.5GiB{suffix}, or none"
        )
    };
    bytes.map(|bytes| Some(Some(bytes))).ok_or_else(|| Stop::error(BAD_ARGUMENTS, invalid()))
}

/// Stores the limit of a prefix, and removes its earlier ones from `stored`.
async fn replace(
    session: &Session,
    stored: &[Permission],
    prefix: &[u8],
    limit: Limit,
) -> Result<(), Stop> {
    let client = &session.client;
    let (key, range_end) = limit.encode(prefix);
    let is_stored = stored.iter().any(|it| it.key == key && it.range_end == range_end);
    if limit != Limit::default() && !is_stored {
        add_role(client).await?;
        let perm = Permission {
            key: key.clone().into(),
            range_end: range_end.clone().into(),
            ..Permission::default()
        };
        let request = AuthRoleGrantPermissionRequest { name: ROLE.to_owned(), perm: Some(perm) };
        client.role_grant_permission(request).await.map_err(failed)?;
    }

    for old in stored.iter().filter(|it| it.key == key && it.range_end != range_end) {
        let request = AuthRoleRevokePermissionRequest {
            role: ROLE.to_owned(),
            key: old.key.clone(),
            range_end: old.range_end.clone(),
        };
        let hint = "the lower of the old and the new limit may hold; run the command again";
        client
            .role_revoke_permission(request)
            .await
            .map_err(|error| failed(error).with_hint(hint))?;
    }

    if limits_in(&permissions(client).await?).get(prefix).copied().unwrap_or_default() != limit {
        let stop = Stop::error(UNMET, "somebody else has changed this limit at the same time");
        return Err(stop.with_hint("see `etcdctl limit list`, and run the command again"));
    }

    let (rate, size) = (rate_text(limit.rate.map(u64::from)), size_text(limit.size.map(u64::from)));
    let text = format!("Limit of \"{}\": rate {rate}, size {size}", escape(prefix));
    session.show(&Done { text, header: None, has_fields: false })
}

async fn add_role(client: &Client) -> Result<(), Stop> {
    match client.role_add(AuthRoleAddRequest { name: ROLE.to_owned() }).await {
        Err(error) if !error.is(Reason::RoleExists) => Err(failed(error)),
        _ => Ok(()),
    }
}

async fn permissions(client: &Client) -> Result<Vec<Permission>, Stop> {
    match client.role_get(AuthRoleGetRequest { role: ROLE.to_owned() }).await {
        Ok(role) => Ok(role.perm),
        Err(error) if error.is(Reason::RoleNotFound) => Ok(Vec::new()),
        Err(error) => Err(failed(error)),
    }
}

fn limits_in(permissions: &[Permission]) -> BTreeMap<Vec<u8>, Limit> {
    Limit::all(permissions.iter().map(|it| (&it.key[..], &it.range_end[..])))
}

/// Returns what the members know of the limits, and warns of those that do not tell.
async fn ask_members(session: &Session) -> Result<Vec<ListLimitsResponse>, Stop> {
    let members = EachMember::find(session).await?;
    let responses = members.ask(async |client| client.list_limits().await).await;

    let mut known = Vec::new();
    for (name, response) in responses {
        match response {
            Ok(response) => known.push(response),
            Err(why) => caveat(&format!(
                "warning: {name} did not report its limits: {why}. Only etch 0.7 and later enforce them"
            )),
        }
    }
    Ok(known)
}

fn size_text(bytes: Option<u64>) -> String {
    bytes.map_or_else(|| "none".to_owned(), human_size)
}

fn rate_text(bytes: Option<u64>) -> String {
    bytes.map_or_else(|| "none".to_owned(), |bytes| human_size(bytes) + "/s")
}
