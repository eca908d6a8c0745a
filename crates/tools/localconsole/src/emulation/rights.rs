//! What the user may read and write. etcd rejects a whole range if one key in it is forbidden, so
//! reads are cut to these spans. The member still enforces every permission.

use std::sync::Arc;
use std::time::{Duration, Instant};

use auth::{KeySet, ROOT};
use browse::Span;
use bytes::Bytes;
use etch_client::authpb::Permission;
use etch_client::authpb::permission::Type;
use etch_client::etcdserverpb::{AuthRoleGetRequest, AuthUserGetRequest, RangeRequest};
use etch_client::{Client, Code, Error, Reason, Status};
use proto::etch as pb;
use tokio::sync::Mutex;

use super::scan::range_of;
use crate::Result;
use crate::upstream::Member;

/// How long rights are cached. Go's etcd appends each read of a user or role to its raft log.
const LIFETIME: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct Rights {
    /// `None` while auth is off.
    user: Option<String>,
    is_root: bool,
    pub(super) readable: Vec<Span>,
    writable: Vec<Span>,
}

pub(crate) struct RightsCache {
    user: String,
    /// The rights, and when they expire.
    known: Mutex<Option<(Arc<Rights>, Instant)>>,
}

impl RightsCache {
    pub(super) fn new(user: String) -> Self {
        Self { user, known: Mutex::default() }
    }

    pub(super) async fn current(&self, member: &Member) -> Result<Arc<Rights>> {
        let mut known = self.known.lock().await;
        let (rights, lifetime) = match &*known {
            Some((rights, expiry)) if Instant::now() < *expiry || !member.has_leader => {
                return Ok(Arc::clone(rights));
            }
            _ if member.has_leader => (Rights::read(&member.client, &self.user).await?, LIFETIME),
            _ => (Rights::without_leader(&member.client).await?, Duration::ZERO),
        };
        Ok(Arc::clone(&known.insert((Arc::new(rights), Instant::now() + lifetime)).0))
    }

    pub(crate) async fn expire(&self) {
        if let Some((_, expiry)) = &mut *self.known.lock().await {
            *expiry = Instant::now();
        }
    }
}

impl Rights {
    async fn read(client: &Client, user: &str) -> Result<Self> {
        if !is_auth_on(client).await? {
            let all = vec![Span::below(b"")];
            return Ok(Self { user: None, is_root: true, readable: all.clone(), writable: all });
        }
        let roles = roles_of(client, user).await?;
        let spans = |access| {
            let keys = granted(roles.iter().flat_map(|(_, permissions)| permissions), access);
            let spans = keys.intervals().map(|(from, until)| Span {
                // No key sorts before a zero byte.
                from: if from == [0] { Vec::new() } else { from.to_vec() },
                until: until.map(<[u8]>::to_vec),
            });
            spans.collect()
        };
        Ok(Self {
            user: Some(user.to_owned()),
            is_root: roles.iter().any(|(name, _)| name == ROOT),
            readable: spans(Type::Read),
            writable: spans(Type::Write),
        })
    }

    /// Reading roles needs a quorum, but trying to read all keys does not.
    async fn without_leader(client: &Client) -> Result<Self> {
        let all = Span::below(b"");
        let count = RangeRequest { count_only: true, ..range_of(&all) };
        match client.range(count).await {
            Err(error) if is_unauthorized(&error) => {
                Err(Status::unavailable("etcdserver: no leader").into())
            }
            outcome => outcome.map(|_| Self { readable: vec![all], ..Self::default() }),
        }
    }

    /// Returns the readable parts of a span, in order.
    pub(super) fn within(&self, span: &Span) -> Vec<Span> {
        self.readable.iter().filter_map(|readable| readable.overlap(span)).collect()
    }

    pub(super) fn message(&self) -> pb::StoreSession {
        let message = |span: &Span| pb::KeySpan {
            from: span.from.clone().into(),
            until: span.until.clone().unwrap_or_default().into(),
        };
        pb::StoreSession {
            is_auth_on: self.user.is_some(),
            is_admitted: true,
            user: self.user.clone().unwrap_or_default(),
            is_root: self.is_root,
            readable: self.readable.iter().map(message).collect(),
            writable: self.writable.iter().map(message).collect(),
        }
    }
}

pub(super) async fn permitted(
    client: &Client,
    request: pb::PermittedRequest,
) -> Result<pb::PermittedResponse> {
    let roles = roles_of(client, &request.user).await?;
    let names = |access| {
        let roles =
            roles.iter().filter(|(_, it)| granted(it.iter(), access).covers(&request.key, &[]));
        roles.map(|(name, _)| name.clone()).collect()
    };
    Ok(pb::PermittedResponse {
        reading_roles: names(Type::Read),
        writing_roles: names(Type::Write),
    })
}

/// Whether the member has rejected a request because of who sent it.
pub(crate) fn is_unauthorized(error: &Error) -> bool {
    matches!(
        error.reason(),
        Some(
            Reason::PermissionDenied
                | Reason::NoLogin
                | Reason::UserNotFound
                | Reason::WrongPassword
                | Reason::UserWithoutPassword
                | Reason::InvalidToken
        )
    )
}

async fn is_auth_on(client: &Client) -> Result<bool> {
    let outcome = match client.auth_status(Default::default()).await {
        // etcd 3.4 reveals whether auth is enabled only through a login error.
        Err(error) if error.code() == Some(Code::Unimplemented) => {
            client.relay("/etcdserverpb.Auth/Authenticate", Bytes::new()).await.map(|_| true)
        }
        status => status.map(|it| it.enabled),
    };
    match outcome {
        Err(error) if error.is(Reason::AuthDisabled) => Ok(false),
        Err(error) if is_unauthorized(&error) => Ok(true),
        outcome => outcome,
    }
}

async fn roles_of(client: &Client, user: &str) -> Result<Vec<(String, Vec<Permission>)>> {
    let mut roles = Vec::new();
    for role in client.user_get(AuthUserGetRequest { name: user.to_owned() }).await?.roles {
        let permissions = if role == ROOT {
            let RangeRequest { key, range_end, .. } = range_of(&Span::below(b""));
            vec![Permission { perm_type: Type::Readwrite.into(), key, range_end }]
        } else {
            client.role_get(AuthRoleGetRequest { role: role.clone() }).await?.perm
        };
        roles.push((role, permissions));
    }
    Ok(roles)
}

fn granted<'a>(permissions: impl Iterator<Item = &'a Permission>, access: Type) -> KeySet {
    KeySet::of(permissions.filter(|it| [access, Type::Readwrite].contains(&it.perm_type())))
}
