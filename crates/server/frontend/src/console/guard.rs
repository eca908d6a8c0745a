//! Decides how far the console trusts an unauthenticated client.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use ::http::header;
use ::http::request::Parts;
use config::console::Label;
use runtime::Handle;
use serde::Serialize;

use crate::http::{HttpContext, has_credentials, is_proxied};
use crate::router::{Scope, Security};

/// The settings of the console.
#[derive(Clone, Debug, Default)]
pub struct ConsoleOptions {
    /// `--console-write`. By default, only signed-in users and clients on this machine may write.
    pub writes: Option<bool>,
    /// The names, in lower case, that the operator has given this member.
    pub host_names: BTreeSet<String>,
    /// The DNS settings, if this member serves DNS.
    pub dns: Option<api::Dns>,
    /// Whether TLS clients need a certificate.
    pub needs_certificates: bool,
    /// The cluster's name and colour.
    pub label: Label,
}

/// The connection on which a request has arrived.
#[derive(Clone, Copy)]
pub(crate) struct Connection<'a> {
    pub(crate) scope: Scope,
    pub(crate) security: &'a Security,
    /// The client's address, or `None` for a client on a Unix socket.
    pub(crate) remote: Option<SocketAddr>,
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
    /// `--console-write=false` is set.
    Flag,
    /// The request has come through a proxy, so the client may be anywhere.
    Proxy,
    /// The client is on another machine, or does not name a loopback host.
    Remote,
}

impl Visitor {
    pub(crate) fn of(
        handle: &Handle,
        context: &HttpContext,
        options: &ConsoleOptions,
        connection: Connection<'_>,
        parts: &Parts,
    ) -> Self {
        let host = sole_host(parts).unwrap_or_default().to_ascii_lowercase();
        let address = host.parse::<IpAddr>().ok();
        let names_loopback = host == "localhost" || address.is_some_and(is_loopback);
        let is_known_host =
            names_loopback || address.is_some() || options.host_names.contains(&host);

        let closed = Closed::of(options, connection, is_known_host);
        let needs_login = closed.is_some();

        // A proxy on this machine connects over loopback on behalf of remote clients.
        let is_proxied = is_proxied(parts);
        let is_from_this_machine = connection.remote.is_none_or(|remote| is_loopback(remote.ip()));
        let is_local = !is_proxied && names_loopback && is_from_this_machine;
        let read_only = match options.writes {
            Some(true) => None,
            Some(false) => Some(ReadOnly::Flag),
            None if is_proxied => Some(ReadOnly::Proxy),
            None if is_local => None,
            None => Some(ReadOnly::Remote),
        };

        // Where an API checks the user's permissions, only `--console-write=false` restricts writes.
        let checks_v3 = handle.auth_revision().is_some();
        let checks_v2 = if handle.is_v2_auth_on() {
            // Without credentials the client would be a guest.
            has_credentials(parts)
        } else {
            checks_v3 && context.v2_needs_v3_root
        };
        let may_write = |is_checked: bool| {
            if is_checked {
                options.writes != Some(false)
            } else {
                !needs_login && read_only.is_none()
            }
        };

        Self {
            closed,
            read_only,
            is_proxied,
            is_v2_exempt: context.v2_enabled && !context.v2_needs_v3_root,
            reads_v2: checks_v2 || !needs_login,
            writes_v2: may_write(checks_v2),
            writes_v3: may_write(checks_v3),
        }
    }
}

impl Closed {
    /// Returns why a client needs a login, or `None` if it needs none.
    fn of(
        options: &ConsoleOptions,
        connection: Connection<'_>,
        is_known_host: bool,
    ) -> Option<Self> {
        if connection.scope == Scope::ConsoleForUsers {
            let cause =
                if options.needs_certificates { Self::Certificates } else { Self::Listener };
            return Some(cause);
        }

        // DNS rebinding: another site can point its name at this server. TLS prevents that attack,
        // because this server has no certificate for the name.
        let may_be_rebound = connection.security.is_plain() && !is_known_host;
        may_be_rebound.then_some(Self::Host)
    }
}

/// Returns the host that a request names, unless it names several or something that is not a host.
fn sole_host(parts: &Parts) -> Option<&str> {
    let in_target = parts.uri.authority().map(|authority| Some(authority.as_str()));
    let in_headers = parts.headers.get_all(header::HOST).iter().map(|value| value.to_str().ok());
    let mut hosts =
        in_target.into_iter().chain(in_headers).map(|text| httpserver::host_name(text?));

    let first = hosts.next()??;
    let are_equal = hosts.all(|host| host.is_some_and(|host| host.eq_ignore_ascii_case(first)));
    are_equal.then_some(first)
}

fn is_loopback(address: IpAddr) -> bool {
    address.to_canonical().is_loopback()
}
