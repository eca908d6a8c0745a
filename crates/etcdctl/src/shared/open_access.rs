//! Finds out what clients without a login may do, and warns after `auth enable` if they can still write.
//!
//! Never:      writes; fails `auth enable`, because auth is already enabled.
//! Source:     docs/guides/auth.md.

use std::time::Duration;

use cli::{hint, note};
use etch_client::browse::{SessionResponse, covers};
use etch_client::etcdserverpb::{AuthStatusRequest, RangeRequest};
use etch_client::v2::Get;
use etch_client::{Client, Config, Error};
use futures_util::future::join_all;

/// Timeout for the check of one endpoint. One that does not respond in time is skipped.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A way in which anybody can write all keys of an API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Opening {
    V3WithoutAuth,
    V2WithoutAuth,
    V2Guests,
    /// Guests can read v2 on Go's etcd. Only root can find out whether they can write too.
    V2GuestsOnGo,
}

impl Opening {
    fn warning(self) -> &'static str {
        match self {
            Self::V3WithoutAuth => "anybody can still write v3 keys, and change the members",
            Self::V2WithoutAuth => "anybody can still write v2 keys, because v2 has its own auth",
            Self::V2Guests => "anybody can still write v2 keys, because the role guest allows it",
            Self::V2GuestsOnGo => {
                "anybody can still read v2 keys, and write them unless the role guest was changed"
            }
        }
    }

    fn remedy(self) -> &'static str {
        match self {
            Self::V3WithoutAuth => {
                "enable v3 auth too, with the same password: `ETCDCTL_API=3 etcdctl user add root`, then \
                 `ETCDCTL_API=3 etcdctl auth enable`"
            }
            Self::V2WithoutAuth => {
                "restart all members without --enable-v2=true (ETCD_ENABLE_V2), or enable v2 auth \
                 too, with the same password: `ETCDCTL_API=2 etcdctl --username root user add root`, then \
                 `ETCDCTL_API=2 etcdctl --username root auth enable`"
            }
            Self::V2Guests | Self::V2GuestsOnGo => {
                "to stop that: `ETCDCTL_API=2 etcdctl --username root role revoke guest --path '/*' \
                 --readwrite`; with --write, guests can still read"
            }
        }
    }
}

/// Asks each endpoint of `config` what it allows without a user, and prints the warnings.
pub(crate) async fn warn(mut config: Config) {
    config.user = None;
    let has_certificate = config.tls.cert.is_some();
    let Ok(client) = Client::new(config) else { return };

    // `--enable-v2` is a setting of each member.
    let checks = client.endpoints().into_iter().map(|endpoint| {
        let member = client.only(&endpoint);
        tokio::time::timeout(TIMEOUT, async move { openings(&member, has_certificate).await })
    });
    let mut found: Vec<Opening> = join_all(checks).await.into_iter().flatten().flatten().collect();
    found.sort_unstable();
    found.dedup();

    for opening in found {
        note(&format!("warning: {}", opening.warning()));
        hint(&crate::shared::isolated::direct(opening.remedy()));
    }
}

/// Whether v3 auth keeps v2's guests out, although their role allows them to write all keys. Call
/// this only if the role does.
pub(crate) async fn are_guests_kept_out(mut config: Config) -> Result<bool, Error> {
    config.user = None;
    let client = Client::new(config)?;

    // Go's etcd has no such rule.
    let Some(rights) = client.rights(false).await? else { return Ok(false) };
    Ok(of_etch(&client, rights).await.is_empty())
}

async fn openings(member: &Client, has_certificate: bool) -> Vec<Opening> {
    // After a linearizable read, even a refused one, a follower knows that auth is enabled.
    let read = RangeRequest { key: vec![0].into(), count_only: true, ..RangeRequest::default() };
    let may_read = member.range(read).await.is_ok();

    match member.rights(false).await {
        Ok(Some(rights)) => of_etch(member, rights).await,
        // A certificate may have identified a user.
        Ok(None) => of_go(member, may_read && !has_certificate).await,
        Err(_) => Vec::new(),
    }
}

async fn of_etch(member: &Client, rights: SessionResponse) -> Vec<Opening> {
    let (v3, v2) = (rights.v3.unwrap_or_default(), rights.v2.unwrap_or_default());
    let mut found = Vec::new();
    if !v3.is_auth_on {
        found.push(Opening::V3WithoutAuth);
    }

    // The rights of a user whom the certificate identifies say nothing about other clients.
    let is_anybody = v2.user.is_empty() && !(v3.is_auth_on && v3.is_root);
    let is_open =
        if is_anybody { covers(&v2.writable, b"/") } else { reports_open_v2(member).await };
    if is_open {
        found.push(if v2.is_auth_on { Opening::V2Guests } else { Opening::V2WithoutAuth });
    }
    found
}

async fn reports_open_v2(member: &Client) -> bool {
    let Ok(Some(cluster)) = member.member_states().await else { return false };
    cluster.findings.iter().any(|finding| finding.kind == "open-v2")
}

async fn of_go(member: &Client, may_anybody_read: bool) -> Vec<Opening> {
    let mut found = Vec::new();
    // Go's etcd 3.4 does not have this method.
    let status = member.auth_status(AuthStatusRequest {}).await;
    if status.map_or(may_anybody_read, |status| !status.enabled) {
        found.push(Opening::V3WithoutAuth);
    }

    let Ok(v2) = member.v2() else { return found };
    let Ok(document) = v2.document("/v2/auth/enable").await else { return found };
    let status = serde_json::from_str::<serde_json::Value>(&document.text).unwrap_or_default();
    match status["enabled"].as_bool() {
        Some(false) => found.push(Opening::V2WithoutAuth),
        Some(true) if v2.keys().get("/", Get::default()).await.is_ok() => {
            found.push(Opening::V2GuestsOnGo);
        }
        _ => {}
    }
    found
}
