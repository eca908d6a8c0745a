//! Finds the address at which others reach this machine.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use etch_client::Client;
use etch_client::etcdserverpb::MemberListRequest;
use gonet::{Address, Cause, Fault};

use crate::outage::cause;

/// An address of this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnAddress {
    /// The address; never `0.0.0.0` or `::`.
    pub ip: IpAddr,
    /// The cluster URL that is reached from this address; `None` if the whole cluster is on
    /// loopback.
    pub towards: Option<String>,
}

/// Returns the local address of the route to the cluster. An endpoint on loopback may belong to a
/// cluster of several machines, so the members are asked for their URLs then.
///
/// # Errors
/// The reason why the address cannot be determined now: no member responds, a name is unknown, or
/// there is no route.
pub async fn own_address(client: &Client) -> Result<OwnAddress, Cause> {
    if let Some(found) = first_route(client.endpoints()).await? {
        return Ok(found);
    }
    let request = MemberListRequest { linearizable: false };
    let members = client
        .member_list(request)
        .await
        .map_err(|error| error.fault().saying(cause(&error)))?
        .members;
    let urls = members.into_iter().flat_map(|member| [member.client_urls, member.peer_urls]);
    let loopback = OwnAddress { ip: Ipv4Addr::LOCALHOST.into(), towards: None };
    Ok(first_route(urls.flatten().collect()).await?.unwrap_or(loopback))
}

/// Returns `None` if all URLs are on loopback.
async fn first_route(urls: Vec<String>) -> Result<Option<OwnAddress>, Cause> {
    let mut outcome = Ok(None);
    for url in urls {
        let Some(address) = address_of(&url) else { continue };
        let mut targets = address.resolve().await.unwrap_or_else(|error| {
            outcome = Err(Fault::Name.saying(error.to_string()));
            Vec::new()
        });
        targets.retain(|target| !is_local(target.ip()));
        // Servers without a configured address often listen only on IPv4.
        targets.sort_by_key(SocketAddr::is_ipv6);
        for target in targets {
            match source_for(target) {
                Ok(ip) if is_local(ip) => {}
                Ok(ip) => return Ok(Some(OwnAddress { ip, towards: Some(url) })),
                Err(error) => {
                    outcome = Err(Fault::of(&error).saying(format!("no route to {url}: {error}")))
                }
            }
        }
    }
    outcome
}

/// The host of an endpoint or URL, with any port; `None` for a unix socket.
fn address_of(url: &str) -> Option<Address> {
    let url = gourl::Url::split(url);
    if matches!(url.scheme(), Some("unix" | "unixs")) {
        return None;
    }
    Some(Address { host: url.hostname(), port: url.port_or(80)? })
}

fn is_local(ip: IpAddr) -> bool {
    let ip = ip.to_canonical();
    ip.is_loopback() || ip.is_unspecified()
}

/// Asks the routing table. Connecting a UDP socket sends nothing.
fn source_for(target: SocketAddr) -> std::io::Result<IpAddr> {
    let any: IpAddr =
        if target.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(target)?;
    Ok(socket.local_addr()?.ip().to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_is_extracted_from_all_endpoints_except_unix_sockets() {
        for (url, expected) in [
            ("10.0.0.1:2379", Some("10.0.0.1")),
            ("https://etcd.lan/below", Some("etcd.lan")),
            ("http://[fd00::1]:2380", Some("fd00::1")),
            ("http://[fd00::1]", Some("fd00::1")),
            ("unix:///run/etcd.sock", None),
        ] {
            assert_eq!(address_of(url).map(|it| it.host).as_deref(), expected, "{url}");
        }
    }

    #[tokio::test]
    async fn loopback_and_wildcard_endpoints_yield_no_route() {
        let urls = ["127.0.0.9:1", "http://[::1]:1", "http://0.0.0.0:1", "unix:a"];
        assert_eq!(first_route(urls.map(String::from).into()).await, Ok(None));
    }
}
