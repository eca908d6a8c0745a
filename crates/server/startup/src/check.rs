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

/// Checks that every list in the CRL files can be read. That is stricter than a start, which needs
/// only one readable list in each file.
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
    let mut listeners: Vec<Probed<'_>> = Vec::new();
    for (flag, urls) in config.listen_urls() {
        for url in urls {
            let address = probe(url).map_err(|error| StartError::Listen {
                network: if url.scheme().is_unix() { "unix" } else { "tcp" },
                address: url.address().to_owned(),
                error,
                user: format!("; correct {flag}, or check the file on the member's machine"),
            })?;

            let listener = Probed { flag, url, address };
            if let Some(other) = listeners.iter().find(|other| other.collides(&listener, config)) {
                let both = format!("{} in {} and {url} in {flag}", other.url, other.flag);
                return Err(StartError::SameAddress(both));
            }
            listeners.push(listener);
        }
    }

    for address in config.dns.iter().flat_map(|dns| &dns.addresses) {
        check_dns_address(*address, &listeners, config)?;
    }
    Ok(())
}

/// A listen URL whose address exists on this machine.
struct Probed<'a> {
    flag: &'a str,
    url: &'a EndpointUrl,
    /// `None` for a unix socket.
    address: Option<SocketAddr>,
}

impl Probed<'_> {
    /// Whether the two URLs cannot both be bound.
    fn collides(&self, other: &Self, config: &Config) -> bool {
        let is_same = self.url.address() == other.url.address();
        let (Some(left), Some(right)) = (self.address, other.address) else { return is_same };

        // One listener can serve both `http` and `https`, except on the peer port.
        let is_shared = is_same && self.flag == other.flag && self.flag != "listen-peer-urls";
        !is_shared && !config.flags.socket_reuse_port && overlap(left, right)
    }
}

/// Checks that an address of `--listen-dns` can be bound together with the other listeners.
fn check_dns_address(
    address: SocketAddr,
    listeners: &[Probed<'_>],
    config: &Config,
) -> Result<(), StartError> {
    probe_address(address).map_err(|error| StartError::Listen {
        network: "tcp",
        address: address.to_string(),
        error,
        user: "; correct listen-dns, or check the file on the member's machine".to_owned(),
    })?;
    if config.flags.socket_reuse_port {
        return Ok(());
    }

    let collides = |other: &&Probed<'_>| other.address.is_some_and(|at| overlap(at, address));
    match listeners.iter().find(collides) {
        Some(Probed { flag, url, .. }) => {
            Err(StartError::SameAddress(format!("{url} in {flag} and {address} in listen-dns")))
        }
        None => Ok(()),
    }
}

/// Checks that this machine has the address of a URL. Returns the address, or `None` for a unix
/// socket.
fn probe(url: &EndpointUrl) -> io::Result<Option<SocketAddr>> {
    if url.scheme().is_unix() {
        // The path must be short enough for a socket, and its directory must exist.
        std::os::unix::net::SocketAddr::from_pathname(url.socket_path())?;
        if let Some(directory) = Path::new(url.socket_path()).parent()
            && directory != Path::new("")
        {
            directory.metadata()?;
        }
        return Ok(None);
    }

    let address = listeners::resolve(url)?;
    probe_address(address)?;
    Ok(Some(address))
}

/// Checks that the IP address can be bound. Uses port 0, because the real port may be in use.
fn probe_address(address: SocketAddr) -> io::Result<()> {
    if !address.ip().is_unspecified() {
        gonet::listen(SocketAddr::new(address.ip(), 0), ListenOptions::default())?;
    }
    Ok(())
}

/// Whether two addresses need the same port. With port 0, each gets a free port of its own.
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
        let has_log =
            std::fs::read_dir(config.wal_path()).is_ok_and(|mut files| files.next().is_some());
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

    // With SRV discovery, the members are known only at the start.
    if config.srv_bootstrap.is_some() {
        return Ok(());
    }

    let members = verify(config, resolve)?;
    if joins && members.len() == 1 {
        return Err(StartError::NobodyToJoin);
    }
    Ok(())
}
