//! The commands that start a cluster from a restored file.

use std::collections::BTreeSet;
use std::net::IpAddr;

use archive::Head;
use cli::quote;
use config::url::EndpointUrl;
use datadir::from_archive::Outcome;
use membership::Member;

const PREFACE: &str = "# To start a cluster from it, stop all old members and copy the file to each machine.\n\
    # Change the URLs if the machines are new, and give each member its other settings, such as TLS.\n\
    # For a drill, leave out the --archive flags.\n";

/// Returns the commands for each former voter. `settings` are additional server flags.
pub(super) fn all(file: &str, outcome: &Outcome, settings: &str) -> String {
    let voters: Vec<&Member> =
        outcome.members.iter().filter(|it| !it.is_learner && it.is_started()).collect();
    let urls =
        voters.iter().flat_map(|it| it.peer_urls.iter().map(|url| format!("{}={url}", it.name)));
    let cluster = quote(urls.collect::<Vec<_>>().join(",").as_bytes());
    let mut text = PREFACE.to_owned();
    for member in voters {
        let [file, name, peer, client] =
            [file, &member.name, &member.peer_urls.join(","), &member.client_urls.join(",")]
                .map(|it| quote(it.as_bytes()));
        let [listen_peer, listen_client] =
            [&member.peer_urls, &member.client_urls].map(|it| quote(listen_urls(it).as_bytes()));
        let directory = quote(format!("{}.restored", member.name.replace('/', "-")).as_bytes());
        text += &format!(
            "\netcdutl snapshot restore {file} --data-dir {directory} --name {name} --initial-advertise-peer-urls {peer} \\\n  \
             --initial-cluster {cluster} --initial-cluster-token restored-{}\n\
             etcd --data-dir {directory} --name {name} --listen-peer-urls {listen_peer} \\\n  \
             --listen-client-urls {listen_client} --advertise-client-urls {client} \\\n  {settings}\n",
            outcome.index
        );
    }
    text
}

/// Returns the flags with which the new cluster keeps its archive and its quota.
pub(super) fn settings(url: &str, head: &Head, is_encrypted: bool) -> String {
    let mut flags = format!("--archive-url {}", quote(url.as_bytes()));
    if let Some(seconds) = head.retention_seconds {
        let units = [(86_400, 'd'), (3_600, 'h')];
        let (size, unit) =
            units.into_iter().find(|(size, _)| seconds % size == 0).unwrap_or((1, 's'));
        flags += &format!(" --archive-retention {}{unit}", seconds / size);
    }
    if !head.recipients.is_empty() {
        flags += &format!(" --archive-recipient {}", quote(head.recipients.join(",").as_bytes()));
    } else if is_encrypted {
        flags += r#" --archive-recipient "${RECIPIENT:?set it to the public keys of the archive}""#;
    }
    if let Some(bytes) = head
        .quota_bytes
        .filter(|it| ![0, config::settings::QUOTA_DEFAULT_BYTES.cast_signed()].contains(it))
    {
        flags += &format!(" --quota-backend-bytes={bytes}");
    }
    flags
}

/// A server cannot listen on a host name, so the port of such a URL is opened on all addresses.
fn listen_urls(advertised: &[String]) -> String {
    let urls: Vec<_> = advertised.iter().filter_map(|url| EndpointUrl::parse(url).ok()).collect();
    let has_name = |url: &EndpointUrl| {
        !url.scheme().is_unix()
            && url.host() != "localhost"
            && url.host().parse::<IpAddr>().is_err()
    };
    let listen = |url: &EndpointUrl| {
        if url.scheme().is_unix() || !urls.iter().any(|it| it.port() == url.port() && has_name(it))
        {
            return url.to_string();
        }
        format!("{}://0.0.0.0:{}", url.scheme().as_str(), url.port())
    };
    Vec::from_iter(urls.iter().map(listen).collect::<BTreeSet<_>>()).join(",")
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_urls_advertised_by_host_name_listen_on_all_addresses() {
        for (advertised, expected) in [
            ("http://10.0.0.1:2379 http://[::1]:1", "http://10.0.0.1:2379,http://[::1]:1"),
            ("http://localhost:2379 unix://a:1", "http://localhost:2379,unix://a:1"),
            ("https://a.test:2379 https://10.0.0.1:2379", "https://0.0.0.0:2379"),
            ("http://a:1 http://b:1 http://127.0.0.1:2", "http://0.0.0.0:1,http://127.0.0.1:2"),
        ] {
            let urls: Vec<_> = advertised.split(' ').map(str::to_owned).collect();
            assert_eq!(super::listen_urls(&urls), expected);
        }
    }
}
