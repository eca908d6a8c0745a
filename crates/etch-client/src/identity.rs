//! The rules for reaching one particular member, which both APIs share.
//!
//! An address is not an identity. Members may all advertise `http://127.0.0.1:2379` or the address
//! of a load balancer, and a proxy passes each request to any member. So a URL counts as a member's
//! only after the member has responded there with its ID. A member keeps its ID if it bootstraps a
//! new cluster, after a wipe or with `--force-new-cluster`, so it must also know the other members.
//!
//! Never:      sends requests itself; the caller passes functions that ask a URL for IDs.

use std::future::Future;

use futures_util::future::{join, try_join_all};
use http::Uri;

/// How many further requests must return the same ID as the first. A proxy that picks one of two
/// members at random for each request passes this check once in 4,096 times.
const CONFIRMATIONS: usize = 12;

/// The hosts that mean the machine of whoever uses the URL.
const LOCAL_HOSTS: [&str; 4] = ["localhost", "127.0.0.1", "[::1]", "0.0.0.0"];

/// The URLs at which a member may be found, the most promising first.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MemberUrls {
    /// The client URLs that no other member advertises.
    pub(crate) own: Vec<String>,
    /// The client URLs with the hosts of the member's peer URLs. Empty if an own URL works from
    /// other machines.
    pub(crate) guessed: Vec<String>,
    /// The client URLs that other members advertise too.
    pub(crate) shared: Vec<String>,
}

impl MemberUrls {
    /// `advertised_by_others` has the client URLs of all other members.
    pub(crate) fn new(
        client_urls: &[String],
        peer_urls: &[String],
        advertised_by_others: &[&String],
    ) -> Self {
        let (shared, own): (Vec<String>, Vec<String>) =
            client_urls.iter().cloned().partition(|url| advertised_by_others.contains(&url));

        // Many members listen on their machine's address, but advertise only the default,
        // `localhost`, or only a load balancer.
        let mut guessed = Vec::new();
        if own.iter().all(|url| is_local(url)) {
            for client_url in client_urls {
                for guess in peer_urls.iter().filter_map(|peer| with_host_of(client_url, peer)) {
                    let is_new = !client_urls.contains(&guess) && !guessed.contains(&guess);
                    if is_new && !is_local(&guess) {
                        guessed.push(guess);
                    }
                }
            }
        }
        Self { own, guessed, shared }
    }
}

fn is_local(url: &str) -> bool {
    url.parse::<Uri>().is_ok_and(|uri| uri.host().is_some_and(|host| LOCAL_HOSTS.contains(&host)))
}

/// Returns the scheme and port of `client_url` with the host of `peer_url`; `None` unless both are
/// HTTP URLs.
fn with_host_of(client_url: &str, peer_url: &str) -> Option<String> {
    let parse = |url: &str| {
        let uri: Uri = url.parse().ok()?;
        matches!(uri.scheme_str(), Some("http" | "https")).then_some(uri)
    };
    let client = parse(client_url)?;
    let peer = parse(peer_url)?;
    Some(format!("{}://{}:{}", client.scheme_str()?, peer.host()?, client.port_u16()?))
}

/// Why a URL does not count as a member's.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Mismatch<E> {
    /// The request for the ID failed.
    Failed(E),
    /// The member with this ID responded.
    OtherMember(u64),
    /// The member responded, but so did others.
    SeveralMembers,
    /// The server has the member's ID, but does not know most members of the cluster.
    OtherCluster,
}

impl<E: std::fmt::Display> Mismatch<E> {
    /// Returns a phrase for an error message about the member that was expected at `url`.
    pub(crate) fn describe(&self, url: &str) -> String {
        match self {
            Self::Failed(error) => error.to_string(),
            Self::OtherMember(id) => format!("{url} leads to another member ({id:x})"),
            Self::SeveralMembers => format!("{url} leads to several members"),
            Self::OtherCluster => format!("{url} leads to another cluster"),
        }
    }
}

/// Checks that all requests to a URL arrive at the member `id`, of the cluster that has `members`.
///
/// `identify` sends one request there, and returns the ID of the member that responds.
/// `known_members` returns the IDs in that member's list, or `None` if it does not tell them, as
/// learners of Go's etcd do not.
pub(crate) async fn confirm<E, F>(
    id: u64,
    members: &[u64],
    identify: impl Fn() -> F,
    known_members: impl Future<Output = Option<Vec<u64>>>,
) -> Result<(), Mismatch<E>>
where
    F: Future<Output = Result<u64, E>>,
{
    let first = identify().await.map_err(Mismatch::Failed)?;
    if first != id {
        return Err(Mismatch::OtherMember(first));
    }

    // One response proves nothing about the next request if a proxy is in between. These requests
    // are concurrent, so that they cost a distant client only one more round trip.
    let requests = (0..CONFIRMATIONS).map(|_| identify());
    let (ids, known) = join(try_join_all(requests), known_members).await;
    if ids.map_err(Mismatch::Failed)?.iter().any(|other| *other != id) {
        return Err(Mismatch::SeveralMembers);
    }

    if known.is_some_and(|known| is_other_cluster(members, &known)) {
        return Err(Mismatch::OtherCluster);
    }
    Ok(())
}

/// Whether a member that lists `known` lacks half or more of the cluster's `members`. The lists need
/// not be equal, because a member may not have applied the latest changes.
fn is_other_cluster(members: &[u64], known: &[u64]) -> bool {
    // A gRPC proxy lists only itself, with the ID 0.
    let is_proxy = known.iter().all(|id| *id == 0);
    let common = members.iter().filter(|id| known.contains(id)).count();
    !is_proxy && !members.is_empty() && common <= members.len() / 2
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn urls(list: &str) -> Vec<String> {
        list.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn the_host_of_a_peer_url_is_tried_only_if_no_own_url_works_from_other_machines() {
        let others = urls("http://127.0.0.1:2379 https://balancer:443 unix://etcd:2379");
        let others: Vec<&String> = others.iter().collect();
        // Client URLs, peer URLs, and the expected own and guessed URLs.
        for (client, peer, own, guessed) in [
            ("http://a:2379", "http://a:2380", "http://a:2379", ""),
            ("http://127.0.0.1:2379 http://a:2379", "http://b:2380", "http://a:2379", ""),
            ("http://127.0.0.1:2379", "https://a:2380", "", "http://a:2379"),
            ("http://localhost:2379", "http://a:2380", "http://localhost:2379", "http://a:2379"),
            ("http://localhost:2379", "http://127.0.0.1:2380", "http://localhost:2379", ""),
            ("https://balancer:443", "http://[fd00::1]:2380", "", "https://[fd00::1]:443"),
            ("unix://etcd:2379", "http://a:2380", "", ""),
            ("", "http://a:2380", "", ""),
        ] {
            let found = MemberUrls::new(&urls(client), &urls(peer), &others);
            assert_eq!((found.own, found.guessed), (urls(own), urls(guessed)), "{client}");
        }
    }

    #[test]
    fn a_member_must_know_most_members_of_its_cluster() {
        for (members, known, expected) in [
            (&[1, 2, 3][..], &[1, 2, 3][..], false),
            (&[1, 2, 3], &[2, 3, 4], false),
            (&[1, 2, 3], &[0], false),
            (&[3], &[2, 3], false),
            (&[], &[3], false),
            (&[1, 2, 3], &[3], true),
            (&[2, 3], &[3], true),
            (&[1, 2, 3], &[3, 4, 5], true),
        ] {
            assert_eq!(is_other_cluster(members, known), expected, "{members:?} {known:?}");
        }
    }

    #[tokio::test]
    async fn a_url_is_confirmed_only_if_no_other_member_responds_there() {
        for (responders, expected) in [
            (&[Ok(7)][..], Ok(())),
            (&[Ok(8)], Err(Mismatch::OtherMember(8))),
            (&[Ok(7), Ok(7), Ok(8)], Err(Mismatch::SeveralMembers)),
            (&[Ok(7), Err("refused")], Err(Mismatch::Failed("refused"))),
        ] {
            let requests = Cell::new(0);
            let identify = || {
                let position = requests.replace(requests.get() + 1);
                std::future::ready(responders[position % responders.len()])
            };
            let found = confirm(7, &[7, 8], identify, std::future::ready(None)).await;
            assert_eq!(found, expected, "{responders:?}");
        }
    }
}
