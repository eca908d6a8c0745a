//! What a client may read and write in either store.

use auth::KeySet;
use browse::Span;
use bytes::Bytes;
use proto::authpb::Permission;
use proto::authpb::permission::Type;
use proto::etch as pb;
use types::error::GrpcCode;
use types::{EtcdError, grpc_text};
use v2auth::{GUEST, KeyAccess, Permissions};

use super::{catch_up, number};
use crate::call::{Call, V2Access};
use crate::error::{Error, Result};
use crate::{V2Action, V2Admission, v2_users};

/// The rights of a client in one store.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Rights {
    /// Empty without auth, and for a v2 guest.
    user: String,
    is_root: bool,
    /// In key order, and without overlaps.
    pub(super) readable: Vec<Span>,
    writable: Vec<Span>,
    /// Whether v2 nodes that begin with `_` are listed. Only clients that could read them from a
    /// snapshot anyway see them.
    pub(super) shows_hidden: bool,
}

impl Rights {
    /// Identifies the client, and refuses one that may not look at the store.
    pub(super) async fn of(call: &mut Call, is_v2: bool) -> Result<Self> {
        if is_v2 { Self::in_v2(call).await } else { Self::in_v3(call).await }
    }

    /// Refuses the result of a read during which the client's rights have changed.
    pub(super) async fn confirm(&self, call: &mut Call, is_v2: bool) -> Result<()> {
        if Self::of(call, is_v2).await? != *self {
            return Err(EtcdError::AuthOldRevision.into());
        }
        Ok(())
    }

    pub(super) fn may_read(&self, key: &[u8]) -> bool {
        // Only the last span that begins at or before the key can contain it.
        let after = self.readable.partition_point(|span| *span.from <= *key);
        self.readable[..after].last().is_some_and(|span| span.contains(key))
    }

    pub(super) fn may_read_part_of(&self, span: &Span) -> bool {
        self.readable.iter().any(|readable| readable.overlap(span).is_some())
    }

    /// Whether a v2 key is listed under a prefix. As with a get, hidden directories in the prefix
    /// itself do not hide the key.
    pub(super) fn lists_in_v2(&self, prefix: &[u8], key: &[u8]) -> bool {
        if self.shows_hidden {
            return true;
        }

        let last_slash = prefix.iter().rposition(|byte| *byte == b'/').unwrap_or(0);
        !has_hidden_name(key.get(last_slash..).unwrap_or_default())
    }

    async fn in_v3(call: &mut Call) -> Result<Self> {
        call.require_login_if_needed()?;
        call.authorize(|may| may.key_sets().map(drop)).await?;

        // The rights stay unlimited if auth is off, or if the user is root and so has no key sets.
        let mut rights = Self::unlimited(false);
        call.still_may(|may| {
            if let Some([readable, writable]) = may.key_sets()? {
                rights.readable = spans(readable);
                rights.writable = spans(writable);
                rights.is_root = false;
            }
            Ok(())
        })?;

        rights.user = call.checks.user().map(|user| user.name.to_string()).unwrap_or_default();
        Ok(rights)
    }

    async fn in_v2(call: &mut Call) -> Result<Self> {
        if call.caller.v2 == V2Access::Off {
            return Err(Error::new(GrpcCode::FailedPrecondition, grpc_text::V2_IS_OFF));
        }

        // v3 auth comes first. It may refuse the client, or admit it as root.
        let mut admission = V2Admission::new(&call.api, call.caller.clone(), V2Action::Use);
        let is_v3_root = admission.check().await?;
        if is_v3_root {
            call.v2_user = admission.user().map(Into::into);
            return Ok(Self::unlimited(true));
        }

        if !call.handle().is_v2_auth_on() {
            if call.caller.needs_login {
                return Err(Error::needs_login());
            }
            let shows_hidden = call.still_may(|may| may.root()).is_ok();
            return Ok(Self::unlimited(shows_hidden));
        }

        // A client with wrong credentials is refused, and not treated as a guest.
        let user = v2_users::identify(call).await?;
        if user.is_none() && (call.caller.needs_login || call.caller.authorization.is_some()) {
            return Err(EtcdError::AuthFailed.into());
        }

        call.v2_user = user.as_ref().map(|user| user.name.as_str().into());
        let name = user.as_ref().map(|user| user.name.clone()).unwrap_or_default();
        if user.as_ref().is_some_and(v2auth::User::is_root) {
            return Ok(Self { user: name, ..Self::unlimited(true) });
        }

        let role_names = user.as_ref().map_or(vec![GUEST], |user| user.roles().collect());
        let roles = v2_users::roles(call.handle(), role_names).await;
        Ok(Self {
            user: name,
            is_root: false,
            readable: v2_spans(&roles, |permissions| &permissions.read),
            writable: v2_spans(&roles, |permissions| &permissions.write),
            shows_hidden: false,
        })
    }

    fn unlimited(shows_hidden: bool) -> Self {
        Self {
            user: String::new(),
            is_root: true,
            readable: vec![Span::below(b"")],
            writable: vec![Span::below(b"")],
            shows_hidden,
        }
    }
}

/// Whether a v2 path has a name that begins with `_`, which v2 hides in listings.
pub(super) fn has_hidden_name(path: &[u8]) -> bool {
    path.windows(2).any(|pair| pair == b"/_")
}

/// Returns the keys that one kind of permission covers in any of these v2 roles.
fn v2_spans(roles: &[v2auth::Role], list: fn(&Permissions) -> &v2auth::List) -> Vec<Span> {
    let patterns = roles.iter().flat_map(|role| list(&role.permissions).iter().flatten());
    let permissions: Vec<Permission> = patterns.map(|pattern| v2_permission(pattern)).collect();
    spans(&KeySet::of(permissions.iter()))
}

fn spans(keys: &KeySet) -> Vec<Span> {
    let span = |(from, until): (&[u8], Option<&[u8]>)| Span {
        from: from.to_vec(),
        until: until.map(<[u8]>::to_vec),
    };
    keys.intervals().map(span).collect()
}

/// Converts a pattern of a v2 role to the range of the same keys.
fn v2_permission(pattern: &str) -> Permission {
    let (key, range_end) = match pattern.strip_suffix('*') {
        None => (pattern.into(), Vec::new()),
        Some(prefix) => {
            let span = Span::below(if prefix.is_empty() { b"/" } else { prefix.as_bytes() });
            (span.from, span.until.unwrap_or_default())
        }
    };
    Permission { key: key.into(), range_end: range_end.into(), ..Permission::default() }
}

/// Tells a client what it may do in each store. A client that no store admits gets a response too.
pub(crate) async fn session(call: &mut Call, _: pb::SessionRequest) -> Result<pb::SessionResponse> {
    let v3 = store_session(call, false).await?;
    let has_v2 = call.caller.v2 != V2Access::Off;
    let v2 = if has_v2 { Some(store_session(call, true).await?) } else { None };

    // Anyone may call this method, so only admitted clients learn the member's name and the DNS
    // settings.
    let handle = call.handle();
    let is_admitted = v3.is_admitted || v2.as_ref().is_some_and(|v2| v2.is_admitted);
    let member_name = match handle.membership().members.get(&handle.local()) {
        Some(member) if is_admitted => member.name.clone(),
        _ => String::new(),
    };
    let dns = if v3.is_admitted { call.api.options.dns.clone() } else { None };

    Ok(pb::SessionResponse {
        v3: Some(v3),
        v2,
        member_name,
        has_leader: handle.leader().is_some(),
        max_txn_ops: number(call.api.options.max_txn_ops),
        max_request_bytes: number(handle.options().max_request_bytes),
        dns,
    })
}

async fn store_session(call: &mut Call, is_v2: bool) -> Result<pb::StoreSession> {
    let handle = call.handle();
    let is_auth_on = if is_v2 { handle.is_v2_auth_on() } else { handle.auth_revision().is_some() };

    let rights = match Rights::of(call, is_v2).await {
        Ok(rights) => rights,
        // The credentials may be good, so the client must not be told to replace them.
        Err(error) if matches!(error.code, GrpcCode::Unavailable | GrpcCode::ResourceExhausted) => {
            return Err(error);
        }
        Err(_) => return Ok(pb::StoreSession { is_auth_on, ..pb::StoreSession::default() }),
    };

    let messages = |spans: Vec<Span>| {
        let message = |Span { from, until }| pb::KeySpan {
            from: Bytes::from(from),
            until: until.unwrap_or_default().into(),
        };
        spans.into_iter().map(message).collect()
    };
    Ok(pb::StoreSession {
        is_auth_on,
        is_admitted: true,
        user: rights.user,
        is_root: rights.is_root,
        readable: messages(rights.readable),
        writable: messages(rights.writable),
    })
}

/// Returns the roles through which a user may read and write a key.
pub(crate) async fn permitted(
    call: &mut Call,
    request: pb::PermittedRequest,
) -> Result<pb::PermittedResponse> {
    catch_up(call).await?;

    // Only root may ask about other users.
    let rights = Rights::of(call, request.v2).await?;
    if !rights.is_root && rights.user != request.user {
        return Err(EtcdError::PermissionDenied.into());
    }

    let (reading_roles, writing_roles) = if request.v2 {
        (v2_roles(call, &request, false).await?, v2_roles(call, &request, true).await?)
    } else {
        (v3_roles(call, &request, false).await?, v3_roles(call, &request, true).await?)
    };
    Ok(pb::PermittedResponse { reading_roles, writing_roles })
}

/// Returns the user's roles that permit reading, or writing, the key.
async fn v3_roles(
    call: &Call,
    request: &pb::PermittedRequest,
    writes: bool,
) -> Result<Vec<String>> {
    // A permission counts unless it is only for the other kind of access.
    let other = i32::from(if writes { Type::Read } else { Type::Write });
    call.handle()
        .with_machine(|machine| {
            let permits = |role: &&String| {
                let granted = machine.auth().permissions(role).unwrap_or_default();
                let granted = KeySet::of(granted.iter().filter(|grant| grant.perm_type != other));
                *role == auth::ROOT || granted.covers(&request.key, &[])
            };
            Ok(machine.auth().user(&request.user)?.roles.iter().filter(permits).cloned().collect())
        })
        .await
}

/// Like [`v3_roles`].
async fn v2_roles(
    call: &Call,
    request: &pb::PermittedRequest,
    writes: bool,
) -> Result<Vec<String>> {
    let user = v2_users::user(call.handle(), &request.user).await;
    let user = user.map_err(|error| Error::new(GrpcCode::Internal, error.to_string()))?;
    let user = user.ok_or(EtcdError::UserNotFound)?;

    let key = &String::from_utf8_lossy(&request.key);
    let access = KeyAccess { key, writes, recursive: false };
    let roles = v2_users::roles(call.handle(), user.roles().collect()).await;
    Ok(roles.into_iter().filter(|role| role.allows(access)).map(|role| role.name).collect())
}
