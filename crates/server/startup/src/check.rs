//! Finds out whether a start would fail, without starting and without writing anything.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use config::bootstrap::{BootstrapError, parse_initial_cluster, system_resolver, verify};
use config::datadir::DataOwner;
use config::{ClusterState, Config, EndpointUrl};
use gonet::ListenOptions;

use crate::error::StartError;
use crate::{bootstrap, listeners, proxy_mode};

/// Checks that every list in the CRL files can be read. A member starts if one of each file can.
///
/// # Errors
/// A file is missing, or a part of it is malformed.
pub fn check_revocations(config: &Config) -> Result<(), StartError> {
    let sides = config.security.clients.iter().chain(&config.security.peers);
    Ok(sides.filter_map(|side| side.revoked.as_deref()).try_for_each(tls::check_revocations)?)
}

/// Checks that the listeners can be bound together on this machine. A port that is in use is not an
/// error, because the member may be running.
///
/// # Errors
/// Why a start would fail.
pub fn check_listeners(config: &Config) -> Result<(), StartError> {
    let mut earlier: Vec<(&str, &EndpointUrl, Option<SocketAddr>)> = Vec::new();
    for (flag, urls) in config.listen_urls() {
        for url in urls {
            let address = probe(url).map_err(|error| StartError::Listen {
                network: if url.scheme().is_unix() { "unix" } else { "tcp" },
                address: url.address().to_owned(),
                error,
                user: format!("; correct {flag}, or check the file on the member's machine"),
            })?;
            let collides = |(other_flag, other, at): &&(&str, &EndpointUrl, Option<SocketAddr>)| {
                let is_same = other.address() == url.address();
                let Some((left, right)) = at.zip(address) else { return is_same };
                // One listener can serve both `http` and `https`, except on the peer port.
                let is_shared = is_same && *other_flag == flag && flag != "listen-peer-urls";
                !is_shared && !config.flags.socket_reuse_port && overlap(left, right)
            };
            if let Some((other_flag, other, _)) = earlier.iter().find(collides) {
                let both = format!("{other} in {other_flag} and {url} in {flag}");
                return Err(StartError::SameAddress(both));
            }
            earlier.push((flag, url, address));
        }
    }
    for address in config.dns.iter().flat_map(|dns| &dns.addresses) {
        probe_address(*address).map_err(|error| StartError::Listen {
            network: "tcp",
            address: address.to_string(),
            error,
            user: "; correct listen-dns, or check the file on the member's machine".to_owned(),
        })?;
        let mut urls = earlier.iter().filter(|_| !config.flags.socket_reuse_port);
        if let Some((flag, url, _)) = urls.find(|it| it.2.is_some_and(|at| overlap(at, *address))) {
            return Err(StartError::SameAddress(format!(
                "{url} in {flag} and {address} in listen-dns"
            )));
        }
    }
    Ok(())
}

/// Returns the address of a TCP URL, if this machine has it.
fn probe(url: &EndpointUrl) -> io::Result<Option<SocketAddr>> {
    if url.scheme().is_unix() {
        std::os::unix::net::SocketAddr::from_pathname(url.socket_path())?;
        let directory = Path::new(url.socket_path()).parent().filter(|it| *it != Path::new(""));
        return directory.map_or(Ok(None), |directory| directory.metadata().map(|_| None));
    }
    let address = listeners::resolve(url)?;
    probe_address(address).map(|()| Some(address))
}

fn probe_address(address: SocketAddr) -> io::Result<()> {
    if !address.ip().is_unspecified() {
        gonet::listen(SocketAddr::new(address.ip(), 0), ListenOptions::default())?;
    }
    Ok(())
}

fn overlap(left: SocketAddr, right: SocketAddr) -> bool {
    let is_any = left.ip().is_unspecified() || right.ip().is_unspecified();
    left.port() != 0
        && (left.port(), left.is_ipv4()) == (right.port(), right.is_ipv4())
        && (is_any || left.ip() == right.ip())
}

/// Checks how the process finds its cluster. Returns a warning if the error does not prevent the
/// next start, because the directory of `owner` already has data.
///
/// # Errors
/// Why a start would fail.
pub fn check_cluster(
    config: &Config,
    owner: Option<DataOwner>,
) -> Result<Option<String>, StartError> {
    let resolve = &mut system_resolver(Duration::ZERO);
    // Clients of discovery services need a runtime to be created, but it never runs.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime =
        runtime.map_err(|source| StartError::System { operation: "start runtime", source })?;
    let _entered = runtime.enter();
    let (checked, has_data) = if proxy_mode::is_wanted(config, owner) {
        crate::dial::connector(&config.proxy.tls)?;
        (check_proxy(config), owner.is_some())
    } else {
        let has_log = std::fs::read_dir(config.wal_path()).is_ok_and(|mut it| it.next().is_some());
        (check_member(config, resolve), has_log)
    };
    match checked {
        Ok(()) => Ok(None),
        Err(error) if has_data => {
            Ok(Some(format!("a first start would fail: {}", types::with_causes(&error))))
        }
        Err(error) => Err(error),
    }
}

fn check_proxy(config: &Config) -> Result<(), StartError> {
    if config.v2_bootstrap.is_some() || config.srv_bootstrap.is_some() {
        return Ok(bootstrap::v2::check(config)?);
    }
    let members =
        parse_initial_cluster(&config.flags.initial_cluster).map_err(BootstrapError::Map)?;
    if members.is_empty() { Err(BootstrapError::Unset.into()) } else { Ok(()) }
}

fn check_member(
    config: &Config,
    resolve: config::bootstrap::Resolve<'_>,
) -> Result<(), StartError> {
    let joins = config.flags.initial_cluster_state == ClusterState::Existing;
    if config.v2_bootstrap.is_some() || config.v3_bootstrap.is_some() {
        return if joins {
            Err(StartError::BootstrapOfExisting)
        } else {
            Ok(bootstrap::v2::check(config)?)
        };
    }
    if config.srv_bootstrap.is_none() && verify(config, resolve)?.len() == 1 && joins {
        return Err(StartError::NobodyToJoin);
    }
    Ok(())
}
