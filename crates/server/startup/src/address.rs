//! Announces the new peer URLs of a member whose data directory has moved to another address.
//!
//! etcd ignores `--initial-advertise-peer-urls` after the first start, so the flag is often outdated.
//! Only a change of the flag from one start to the next shows that the operator means it.
//!
//! Owns:       the file `member/peer-urls`, with the flag of the last start.

use std::time::Duration;

use config::Config;
use config::url::texts;
use membership::Member;
use runtime::Handle;

/// The file that holds the last start's `--initial-advertise-peer-urls` on one line. The path is
/// relative to the data directory.
const FILE: &str = "member/peer-urls";
/// Backoff after a failed announcement.
const RETRY_BACKOFF: Duration = Duration::from_secs(2);
/// Timeout for the request to the old peer URLs.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// Announces the peer URLs if `--initial-advertise-peer-urls` has changed since the last start, and
/// records the flag's value.
pub(crate) async fn announce_if_changed(handle: Handle, config: Config) {
    handle.published().await;

    let path = config.flags.data_dir.join(FILE);
    let urls = texts(&config.flags.initial_advertise_peer_urls);
    let line = urls.join(",") + "\n";
    let before = std::fs::read_to_string(&path).unwrap_or_default();
    if line == before || !config.has_own_peer_urls {
        return;
    }

    // A missing or incomplete file does not show a change, so the flag is then only recorded.
    if before.ends_with('\n') {
        while let Err(error) = announce(&handle, &urls).await {
            tracing::warn!(?urls, error, "failed to announce new peer URLs; retrying");
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    // The file is written last, so that the next start repeats an interrupted announcement.
    if let Err(error) = std::fs::write(&path, line) {
        tracing::warn!(%error, path = %path.display(), "failed to record the peer URLs");
    }
}

/// Changes this member's peer URLs in the cluster, unless the old ones still respond.
async fn announce(handle: &Handle, urls: &[String]) -> Result<(), String> {
    let own = handle.membership().members.get(&handle.local()).cloned();
    let Some(Member { peer_urls: old, .. }) = own else { return Ok(()) };
    if old == urls {
        return Ok(());
    }

    // A copy of a directory must not take the place of the original.
    let response = handle.transport().client().get_members(&old, ASK_TIMEOUT).await;
    let has_peers = handle.membership().members.len() > 1;
    if has_peers && response.is_ok_and(|(cluster, _)| cluster == handle.cluster_id()) {
        tracing::warn!(
            ?old,
            "the old peer URLs still respond, so they are kept; `etcdctl member update` changes them"
        );
        return Ok(());
    }

    handle.update_member(handle.local(), urls).await.map_err(|error| error.to_string())?;
    tracing::info!(?old, ?urls, "announced new peer URLs");
    Ok(())
}

/// Whether the flag differs from that of the last start.
pub(crate) fn has_changed(config: &Config) -> bool {
    let before = std::fs::read_to_string(config.flags.data_dir.join(FILE)).unwrap_or_default();
    let urls = texts(&config.flags.initial_advertise_peer_urls).join(",");
    config.has_own_peer_urls && before.strip_suffix('\n').is_some_and(|before| before != urls)
}
