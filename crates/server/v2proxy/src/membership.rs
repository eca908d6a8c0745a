//! Updates the list of members periodically.
//!
//! Owns:       the peer URLs from which the member list is requested, and the file that stores
//!             them.
//! Uses:       `peers::client`, `endpoints`.
//! Invariants: the known members are kept while the peer URLs cannot be reached, because their
//!             client URLs may still work.

use std::sync::Arc;
use std::time::Duration;

use peers::client::{Client, ClientError};
use tokio::sync::oneshot;

use crate::cluster_file::ClusterFile;
use crate::endpoints::Endpoints;
use crate::limits::{LONG_INTERVAL, MEMBERS_TIMEOUT, RETRY_INTERVAL};

pub(crate) struct Membership {
    pub(crate) peers: Client,
    pub(crate) peer_urls: Vec<String>,
    pub(crate) file: ClusterFile,
    /// Whether the file contains the current `peer_urls`.
    pub(crate) is_written: bool,
}

impl Membership {
    /// Updates `endpoints` until the task is aborted. Sends a message to `looked` after the first
    /// attempt.
    pub(crate) async fn keep_updated(
        mut self,
        endpoints: Arc<Endpoints>,
        interval: Duration,
        looked: oneshot::Sender<()>,
    ) {
        let mut looked = Some(looked);
        let mut announced = false;
        loop {
            let found = match self.look().await {
                Ok(client_urls) => {
                    endpoints.replace(&client_urls);
                    !client_urls.is_empty()
                }
                Err(error) => {
                    tracing::warn!(%error, peer_urls = ?self.peer_urls, "failed to get cluster from remote peers");
                    false
                }
            };
            if found && !announced {
                announced = true;
                tracing::info!(endpoints = ?endpoints.texts(), "endpoints found");
            }
            if let Some(looked) = looked.take() {
                // Sending fails if the receiver has stopped waiting, which is not an error.
                let _ = looked.send(()).is_ok();
            }
            let soon = !found && interval >= LONG_INTERVAL;
            tokio::time::sleep(if soon { RETRY_INTERVAL } else { interval }).await;
        }
    }

    /// Returns the client URLs of all members, from the first member that responds.
    async fn look(&mut self) -> Result<Vec<String>, ClientError> {
        let (_, members) = self.peers.get_members(&self.peer_urls, MEMBERS_TIMEOUT).await?;
        let peer_urls = sorted(members.iter().flat_map(|member| &member.peer_urls));
        if !peer_urls.is_empty() && (peer_urls != self.peer_urls || !self.is_written) {
            self.remember(peer_urls).await;
        }
        Ok(sorted(members.iter().flat_map(|member| &member.client_urls)))
    }

    async fn remember(&mut self, peer_urls: Vec<String>) {
        if peer_urls != self.peer_urls {
            tracing::info!(from = ?self.peer_urls, to = ?peer_urls, "proxy updated peer URLs");
        }
        self.peer_urls = peer_urls;
        let (file, peer_urls) = (self.file.clone(), self.peer_urls.clone());
        let written = tokio::task::spawn_blocking(move || file.write(&peer_urls)).await;
        self.is_written = matches!(written, Ok(Ok(())));
        if let Ok(Err(error)) = written {
            let cause = std::error::Error::source(&error).map(ToString::to_string);
            tracing::warn!(%error, cause, "proxy failed to write cluster file");
        }
    }
}

fn sorted<'a>(urls: impl Iterator<Item = &'a String>) -> Vec<String> {
    let mut urls: Vec<String> = urls.cloned().collect();
    urls.sort();
    urls.dedup();
    urls
}
