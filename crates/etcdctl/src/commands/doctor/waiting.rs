//! Asks the client ports that do not serve `doctor` why they do not. This needs no login.

use etch_client::Client;
use etch_client::proto::etch::MembersResponse;
use futures_util::future::join_all;

use super::metrics::Metrics;
use super::probe::read;
use crate::shared::waiting::ask_why;

/// Returns findings if no endpoint has a leader, and at least one says that it has none or why it
/// waits.
pub(super) async fn outage(client: &Client) -> Option<MembersResponse> {
    let ask = async |endpoint: String| {
        let client = client.only(&endpoint);
        let state = match ask_why(&client).await {
            Some(waiting) => Ok(waiting),
            None => Err(read(&client, "/metrics").await),
        };
        (endpoint, state)
    };

    let (mut waiting, mut has_leader, mut silent) = (Vec::new(), None, Vec::new());
    for (endpoint, state) in join_all(client.endpoints().into_iter().map(ask)).await {
        match state {
            Ok(reason) => waiting.push((endpoint, reason)),
            Err(Ok(metrics)) => {
                has_leader = has_leader.max(Metrics(&metrics.text).whole("etcd_server_has_leader"));
            }
            Err(Err(error)) => silent.push((endpoint, Err(error))),
        }
    }

    let mut cluster = diagnosis::waiting_cluster(&waiting);
    match has_leader {
        Some(0) => cluster.findings.push(diagnosis::login_blocked()),
        None if !waiting.is_empty() => {}
        // The survey has failed for another reason, such as a wrong password.
        _ => return None,
    }
    diagnosis::add_endpoint_findings(&mut cluster, &silent);
    Some(cluster)
}

/// Adds the reasons why some `failed` endpoints, and members that do not take part, serve no
/// clients.
pub(super) async fn add_reasons(client: &Client, cluster: &mut MembersResponse, failed: &[String]) {
    let mut candidates = Vec::from_iter(failed.iter().map(|endpoint| client.only(endpoint)));

    // A member that is held back rejects its peers' requests. After a refused connection or a
    // timeout, asking its client port would only cost time.
    for member in cluster.members.iter().filter(|member| member.failure == "other") {
        let urls = diagnosis::own_urls(cluster, member);
        let is_asked = failed.iter().any(|endpoint| urls.iter().any(|url| url.ends_with(endpoint)));
        if !is_asked {
            candidates.extend(client.with_members(urls));
        }
    }

    let reasons = join_all(candidates.iter().map(ask_why)).await;
    for (candidate, reason) in candidates.iter().zip(reasons) {
        if let (Some(endpoint), Some(reason)) = (candidate.endpoints().first(), reason) {
            diagnosis::add_waiting(cluster, endpoint, &reason);
        }
    }
}
