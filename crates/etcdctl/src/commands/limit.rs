//! `limit`: limits the rate and the size of the writes under a prefix.
//!
//! Uses:       etcd's calls for roles, because the limits are the permissions of one role.
//! Invariants: a prefix is never without a limit while that is changed.
//! Source:     docs/guides/share.md; decision 0084.

mod list;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;

use cli::{Call, Command, Flag, Kind, Stop, caveat, escape, human_size};
use etch_client::authpb::Permission;
use etch_client::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleGetRequest, AuthRoleGrantPermissionRequest,
    AuthRoleRevokePermissionRequest,
};
use etch_client::history::ListLimitsResponse;
use etch_client::{Client, Reason};
use prefix_limits::{LIMITS_MAX, Limit, ROLE, StoredLimit};

use crate::shared::each_member::EachMember;
use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session, UNMET, failed};
use crate::shared::show::Done;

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
        let before = permissions(&session.client).await?;
        let old = versions(&before, prefix).max();
        if old.is_none() && limits_in(&before).len() >= LIMITS_MAX {
            return Err(Stop::error(
                FAILED,
                format!("{LIMITS_MAX} prefixes have a limit already; remove one"),
            ));
        }

        let kept = old.map(|it| it.limit).unwrap_or_default();
        let limit = Limit { rate: rate.unwrap_or(kept.rate), size: size.unwrap_or(kept.size) };
        replace(&session, &before, prefix, limit).await?;

        // Clients can write around the limit through a member that does not enforce it. A member that
        // is down takes no writes, so it is only a warning.
        let (_, unaware) = ask_members(&session).await?;
        if !unaware.is_empty() {
            let text = format!("the limit is stored, but not enforced by {}", unaware.join(", "));
            return Err(
                Stop::error(FAILED, text).with_hint("upgrade these members to etch 0.7 or later")
            );
        }
        Ok(())
    })
}

fn remove(call: &Call) -> Result<(), Stop> {
    let prefix = prefix(call)?;
    session::run(call, async |session: Session| {
        let before = permissions(&session.client).await?;
        if versions(&before, prefix).next().is_none() {
            let stop = Stop::error(FAILED, format!("\"{}\" has no limit", escape(prefix)));
            return Err(stop.with_hint("`etcdctl limit list` shows the prefixes"));
        }
        replace(&session, &before, prefix, Limit::default()).await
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

    // A small `b` may mean bits.
    let amount = text.strip_suffix(suffix).filter(|amount| !amount.ends_with('b'));
    let bytes = amount.and_then(|it| parse_size::parse_size(it).ok()).and_then(NonZeroU64::new);
    let invalid = || {
        format!(
            "invalid --{flag} {text:?}: expected at least one byte, as in 200kB{suffix} or 1.5GiB{suffix}, or none"
        )
    };
    bytes.map(|bytes| Some(Some(bytes))).ok_or_else(|| Stop::error(BAD_ARGUMENTS, invalid()))
}

/// Stores the limit of a prefix, and removes its earlier ones. `before` is what the change is based on.
async fn replace(
    session: &Session,
    before: &[Permission],
    prefix: &[u8],
    limit: Limit,
) -> Result<(), Stop> {
    let client = &session.client;
    let old = BTreeSet::from_iter(versions(before, prefix));
    let version = old.last().map_or(1, |old| old.version.saturating_add(1));
    let new = (limit != Limit::default()).then_some(StoredLimit { prefix, version, limit });

    // A repeated command changes nothing, because each change of a role expires JWTs.
    if !old.iter().map(|it| it.limit).eq([limit]) {
        if let Some(new) = new {
            grant(client, new).await?;
        }

        // Of two concurrent changes, at least one sees the other here, and withdraws.
        let after = permissions(client).await?;
        if versions(&after, prefix).any(|it| !old.contains(&it) && Some(it) != new) {
            if let Some(new) = new {
                revoke(client, new).await?;
            }
            let stop = Stop::error(UNMET, "somebody else has changed this limit at the same time");
            return Err(stop.with_hint("see `etcdctl limit list`, and run the command again"));
        }

        // The lowest version goes first, so that an interrupted removal lets no older one hold again.
        for stored in old {
            revoke(client, stored).await?;
        }
    }

    let (rate, size) = (rate_text(limit.rate.map(u64::from)), size_text(limit.size.map(u64::from)));
    let text = format!("Limit of \"{}\": rate {rate}, size {size}", escape(prefix));
    session.show(&Done { text, header: None, has_fields: false })
}

async fn grant(client: &Client, stored: StoredLimit<'_>) -> Result<(), Stop> {
    match client.role_add(AuthRoleAddRequest { name: ROLE.to_owned() }).await {
        Err(error) if !error.is(Reason::RoleExists) => return Err(failed(error)),
        _ => {}
    }

    let (key, range_end) = stored.encode();
    let perm = Permission { key: key.into(), range_end: range_end.into(), ..Permission::default() };
    let request = AuthRoleGrantPermissionRequest { name: ROLE.to_owned(), perm: Some(perm) };
    client.role_grant_permission(request).await.map(drop).map_err(failed)
}

async fn revoke(client: &Client, stored: StoredLimit<'_>) -> Result<(), Stop> {
    let (key, range_end) = stored.encode();
    let request = AuthRoleRevokePermissionRequest {
        role: ROLE.to_owned(),
        key: key.into(),
        range_end: range_end.into(),
    };
    match client.role_revoke_permission(request).await {
        Err(error) if !error.is(Reason::PermissionNotGranted) => Err(failed(error)),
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
    prefix_limits::limits_in(permissions.iter().map(|it| (&it.key[..], &it.range_end[..])))
}

fn versions<'a>(
    permissions: &'a [Permission],
    prefix: &[u8],
) -> impl Iterator<Item = StoredLimit<'a>> {
    let all = permissions.iter().filter_map(|it| StoredLimit::decode(&it.key, &it.range_end));
    all.filter(move |it| it.prefix == prefix)
}

/// Returns the responses of the members that enforce limits, and the names of those that lack the
/// feature. Warns of members that do not respond.
async fn ask_members(session: &Session) -> Result<(Vec<ListLimitsResponse>, Vec<String>), Stop> {
    let members = EachMember::find(session).await?;
    let responses = members.ask(async |client| client.list_limits().await.map(Some)).await;

    let (mut known, mut unaware) = (Vec::new(), Vec::new());
    for (name, response) in responses {
        match response {
            Ok(Some(response)) => known.push(response),
            Ok(None) => unaware.push(name),
            Err(why) => caveat(&format!("warning: {name} did not report its limits: {why}")),
        }
    }
    Ok((known, unaware))
}

fn size_text(bytes: Option<u64>) -> String {
    bytes.map_or_else(|| "none".to_owned(), human_size)
}

fn rate_text(bytes: Option<u64>) -> String {
    bytes.map_or_else(|| "none".to_owned(), |bytes| human_size(bytes) + "/s")
}
