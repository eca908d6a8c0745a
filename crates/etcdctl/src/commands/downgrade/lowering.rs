//! Waits until the members have lowered their version, after `downgrade enable`.

use std::time::Duration;

use cli::Stop;
use etch_client::Client;
use etch_client::etcdserverpb::StatusRequest;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::{cluster_version, minor_of};
use crate::shared::each_member::EachMember;
use crate::shared::session::{FAILED, Session};

/// The wait is this much longer than `--command-timeout`. Go's etcd lowers the cluster version, and
/// then each member's files, with monitors that run every 4 s.
const MONITORS_TIME: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The files of 3.4 have this storage version too.
const STORAGE_MINOR_MIN: u16 = 5;

/// Returns when the release `target` can open the data directories.
pub(super) async fn wait(session: &Session, target: &str) -> Result<(), Stop> {
    // The server has accepted the target, so it is a version.
    let minor = minor_of(target).unwrap_or_default();
    let time = MONITORS_TIME + session.call.globals.time("command-timeout").unwrap_or_default();
    let deadline = Instant::now() + time;
    let members = reachable_members(session).await;

    loop {
        let pending = pending(session, &members, minor).await;
        if pending.is_empty() {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let names = pending.join(", ");
            let text =
                format!("the downgrade has begun, but {names} did not confirm version {target}");
            let hint = "no member may be down: start all of them, and run this command again until \
                 it succeeds, or says that no downgrade is needed";
            return Err(Stop::error(FAILED, text).with_hint(hint));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns each member that can be reached from here, with its name. Behind a proxy or a forwarded
/// port there may be none, and the endpoint has to speak for the cluster.
async fn reachable_members(session: &Session) -> Vec<(String, Client)> {
    let mut reached = Vec::new();
    if let Ok(members) = EachMember::find(session).await {
        for (name, client) in members.ask(async |client| Ok(Some(client.clone()))).await {
            reached.extend(client.ok().map(|client| (name, client)));
        }
    }
    if reached.is_empty() {
        reached.push(("the endpoint".to_owned(), session.client.clone()));
    }
    reached
}

/// Returns the names of the members that may still have the higher version.
async fn pending(session: &Session, members: &[(String, Client)], minor: u16) -> Vec<String> {
    let outcomes = join_all(members.iter().map(|(_, client)| is_lowered(client, minor))).await;
    let behind = members.iter().zip(outcomes).filter(|(_, is_lowered)| !is_lowered);
    let behind: Vec<String> = behind.map(|((name, _), _)| name.clone()).collect();
    if !behind.is_empty() {
        return behind;
    }

    // A member that is down keeps its version. A Go leader lowers none in that case, but etch does.
    let states = session.client.member_states().await.ok().flatten().unwrap_or_default().members;
    let down =
        states.into_iter().filter(|state| state.version.is_empty() && !state.name.is_empty());
    down.map(|state| state.name).collect()
}

/// A port for gRPC alone has no `/version`, and a release before 3.6 reports no storage version. So
/// either is enough, unless the other contradicts it.
async fn is_lowered(client: &Client, minor: u16) -> bool {
    let status = client.status(StatusRequest {}).await;
    let storage = status.ok().and_then(|status| minor_of(&status.storage_version));
    if storage.is_some_and(|storage| storage > minor.max(STORAGE_MINOR_MIN)) {
        return false;
    }

    let cluster = cluster_version(client).await.and_then(|version| minor_of(&version));
    cluster.or(storage).is_some_and(|version| version <= minor)
}
