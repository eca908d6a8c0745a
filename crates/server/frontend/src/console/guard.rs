//! Decides how far the console trusts a client that no auth has identified.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use ::http::header;
use ::http::request::Parts;
use runtime::Handle;

use crate::http::HttpContext;
use crate::router::{Scope, Security};

/// The settings of the console.
#[derive(Clone, Debug, Default)]
pub struct ConsoleOptions {
    /// `--console-write`. If it is not given, those may write who have signed in or are on this
    /// machine.
    pub writes: Option<bool>,
    /// The names, in lower case, that the operator has given this member.
    pub host_names: BTreeSet<String>,
    /// The settings of DNS, if this member answers it.
    pub dns: Option<ConsoleDns>,
}

/// Where this member answers DNS, and from which keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsoleDns {
    /// `--listen-dns`.
    pub addresses: Vec<SocketAddr>,
    /// `--dns-prefix`.
    pub prefix: String,
    /// `--dns-zones`.
    pub zones: Vec<String>,
}

/// What one request may do through the console, besides what its user may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Visitor {
    /// Whether a store whose auth is off stays closed.
    pub(crate) needs_login: bool,
    pub(super) reads_v2: bool,
    pub(super) writes_v2: bool,
    pub(super) writes_v3: bool,
}

impl Visitor {
    pub(crate) fn of(
        handle: &Handle,
        (context, options): (&HttpContext, &ConsoleOptions),
        (scope, security, remote): (Scope, &Security, Option<SocketAddr>),
        parts: &Parts,
    ) -> Self {
        let host = sole_host(parts).unwrap_or_default().to_ascii_lowercase();
        let address = host.parse::<IpAddr>().ok();
        let names_loopback = host == "localhost" || address.is_some_and(is_loopback);
        // Another site can point a name of its own at this server, but has no certificate for it.
        let may_be_rebound = matches!(security, Security::Plain)
            && !(names_loopback || address.is_some() || options.host_names.contains(&host));
        let needs_login = may_be_rebound || scope == Scope::ConsoleForUsers;
        // The host tells a browser on this machine from one behind a proxy on this machine.
        let is_local = names_loopback && remote.is_none_or(|remote| is_loopback(remote.ip()));

        let has_v3_auth = handle.auth_revision().is_some();
        let checks_v2 = if handle.is_v2_auth_on() {
            // Without credentials the client would be a guest.
            parts.headers.get(header::AUTHORIZATION).is_some_and(|value| !value.is_empty())
        } else {
            has_v3_auth && context.v2_needs_v3_root
        };
        let writes = |is_checked: bool| {
            (is_checked || !needs_login) && options.writes.unwrap_or(is_checked || is_local)
        };
        Self {
            needs_login,
            reads_v2: checks_v2 || !needs_login,
            writes_v2: writes(checks_v2),
            writes_v3: writes(has_v3_auth),
        }
    }
}

/// Returns the host that a request names, unless it names several or something that is no host.
fn sole_host(parts: &Parts) -> Option<&str> {
    let in_target = parts.uri.authority().map(|authority| Some(authority.as_str()));
    let in_headers = parts.headers.get_all(header::HOST).iter().map(|value| value.to_str().ok());
    let mut hosts =
        in_target.into_iter().chain(in_headers).map(|text| httpserver::host_name(text?));
    let first = hosts.next()??;
    hosts.all(|host| host.is_some_and(|host| host.eq_ignore_ascii_case(first))).then_some(first)
}

fn is_loopback(address: IpAddr) -> bool {
    address.to_canonical().is_loopback()
}
