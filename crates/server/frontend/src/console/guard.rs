//! Decides how far the console trusts an unauthenticated client.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use ::http::header;
use ::http::request::Parts;
use config::console::Label;
use runtime::Handle;
use serde::Serialize;

use crate::http::{HttpContext, is_proxied};
use crate::router::{Scope, Security};

/// The settings of the console.
#[derive(Clone, Debug, Default)]
pub struct ConsoleOptions {
    /// `--console-write`. By default, only signed-in users and clients on this machine may write.
    pub writes: Option<bool>,
    /// The names, in lower case, that the operator has given this member.
    pub host_names: BTreeSet<String>,
    /// The settings of DNS, if this member answers it.
    pub dns: Option<api::Dns>,
    /// Whether TLS clients need a certificate.
    pub needs_certificates: bool,
    /// The cluster's name and colour.
    pub label: Label,
}

/// The console's restrictions on one request, which apply on top of the user's permissions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Visitor {
    pub(crate) closed: Option<Closed>,
    pub(super) read_only: Option<ReadOnly>,
    pub(super) is_proxied: bool,
    /// Whether v2 stays open while v3 auth is on.
    pub(super) is_v2_exempt: bool,
    pub(super) reads_v2: bool,
    pub(super) writes_v2: bool,
    pub(super) writes_v3: bool,
}

/// Why a store whose auth is off stays closed. Each cause has a different remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Closed {
    /// The listener would bypass the client ports, which require a certificate.
    Certificates,
    /// The listener is more widely reachable than the client ports.
    Listener,
    /// The request names an unknown host.
    Host,
}

/// Why a client without a login may not write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ReadOnly {
    Flag,
    Proxy,
    Remote,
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
        // DNS rebinding: another site can point its name at this server. TLS prevents that attack,
        // because this server has no certificate for the name.
        let may_be_rebound = matches!(security, Security::Plain)
            && !(names_loopback || address.is_some() || options.host_names.contains(&host));
        let closed = match (scope == Scope::ConsoleForUsers, options.needs_certificates) {
            (true, true) => Some(Closed::Certificates),
            (true, false) => Some(Closed::Listener),
            (false, _) => may_be_rebound.then_some(Closed::Host),
        };
        let needs_login = closed.is_some();
        let is_proxied = is_proxied(parts);
        let is_local =
            !is_proxied && names_loopback && remote.is_none_or(|remote| is_loopback(remote.ip()));
        let read_only = match options.writes {
            Some(writes) => (!writes).then_some(ReadOnly::Flag),
            None if is_proxied => Some(ReadOnly::Proxy),
            None => (!is_local).then_some(ReadOnly::Remote),
        };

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
            closed,
            read_only,
            is_proxied,
            is_v2_exempt: context.v2_enabled && !context.v2_needs_v3_root,
            reads_v2: checks_v2 || !needs_login,
            writes_v2: writes(checks_v2),
            writes_v3: writes(has_v3_auth),
        }
    }
}

/// Returns the host that a request names, unless it names several or something that is not a host.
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
