//! Announces the new peer URLs of a member whose data directory has moved to another address.
//!
//! etcd ignores `--initial-advertise-peer-urls` after the first start, so the flag is often outdated.
//! Only a change of the flag from one start to the next shows that the operator means it.
//!
//! Owns:       the file `member/peer-urls`, with the flag of the last start.

use std::time::Duration;

use config::Config;
use config::url::texts;
use runtime::Handle;

const PAUSE: Duration = Duration::from_secs(2);

pub(crate) async fn announce_if_changed(handle: Handle, config: Config) {
    handle.published().await;
    let (path, urls) = (
        config.flags.data_dir.join("member/peer-urls"),
        texts(&config.flags.initial_advertise_peer_urls),
    );
    let (line, before) =
        (urls.join(",") + "\n", std::fs::read_to_string(&path).unwrap_or_default());
    if line == before || !config.has_own_peer_urls {
        return;
    }
    while before.ends_with('\n')
        && let Err(error) = announce(&handle, &urls).await
    {
        tracing::warn!(?urls, error, "failed to announce new peer URLs; retrying");
        tokio::time::sleep(PAUSE).await;
    }
    if let Err(error) = std::fs::write(&path, line) {
        tracing::warn!(%error, path = %path.display(), "failed to record the peer URLs");
    }
}

async fn announce(handle: &Handle, urls: &[String]) -> Result<(), String> {
    let own = handle.membership().members.get(&handle.local()).cloned();
    let Some(old) = own.map(|own| own.peer_urls).filter(|old| old != urls) else { return Ok(()) };
    // A copy of a directory must not take the place of the original.
    let response = handle.transport().client().get_members(&old, PAUSE).await;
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
    let before =
        std::fs::read_to_string(config.flags.data_dir.join("member/peer-urls")).unwrap_or_default();
    let urls = texts(&config.flags.initial_advertise_peer_urls).join(",");
    config.has_own_peer_urls && before.strip_suffix('\n').is_some_and(|before| before != urls)
}
