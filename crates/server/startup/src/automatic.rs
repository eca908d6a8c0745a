//! `--initial-cluster-state=auto`: executes the decisions of the crate `joining`.
//!
//! Source:     docs/decisions/0072-automatic-membership.md.

mod empty;
mod restore;
mod with_data;

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use config::Config;
use config::bootstrap::{BootstrapError, parse_initial_cluster};
use config::url::texts;
use diagnosis::Waiting;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use joining::{Ending, Hello, Identity, Listed, Presence, Reply, Round};
use peers::client::Client;
use runtime::Options;
use runtime::boot::volume::{Volume, VolumeState};
use runtime::hello::JoinKey;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use types::NodeId;

use crate::error::StartError;
use crate::interim::{self, Reason};
use crate::open::{self, Opened};
use crate::ports::{ClientPort, PeerPort, Ports};
use crate::run::Exit;

/// Interval between the rounds of hellos of a member that has not started.
const ROUND_INTERVAL: Duration = Duration::from_millis(300);

/// The part of a server that manages its membership.
pub(crate) struct Automatic {
    config: Config,
    volume: Volume,
    /// The members of `--initial-cluster`.
    listed: Listed,
    client: Client,
    key: JoinKey,
    reason: Reason,
}

impl Automatic {
    pub(crate) fn new(
        config: &Config,
        options: &Options,
        client: Client,
        key: tls::Watched<JoinKey>,
    ) -> Result<Self, StartError> {
        let listed =
            parse_initial_cluster(&config.flags.initial_cluster).map_err(BootstrapError::Map)?;
        Ok(Self {
            config: config.clone(),
            volume: Volume::new(Arc::clone(&options.disk), &config.flags.data_dir),
            listed: listed.into_iter().map(|(name, urls)| (name, texts(&urls))).collect(),
            client,
            key: crate::secrets::follow_join_key(config, key),
            reason: Reason::new(),
        })
    }

    /// Opens the data directory, and waits until the member may start from it. Returns `Break` if
    /// the process must restart instead.
    pub(crate) async fn open(
        &self,
        options: &Options,
        Ports { peers, clients }: Ports<'_>,
    ) -> Result<ControlFlow<Exit, Opened>, StartError> {
        let _probes = self.serve_probes(clients)?;
        self.prepare(peers).await?;

        let mut helpers = 0;
        let ending = loop {
            let bootstrap_data = self.volume.state().map_err(volume_error)?.bootstrap_data();
            match open::or_repair(&self.config, options, &self.client, bootstrap_data).await {
                Ok(mut opened) => {
                    // The ID now belongs to this data. Without the data, the member needs a new ID.
                    self.volume.spend_id().map_err(volume_error)?;
                    match self.check(&mut opened, peers).await? {
                        Some(ending) => break ending,
                        None => return Ok(ControlFlow::Continue(opened)),
                    }
                }
                // Corrupt files are opened again whenever more members could help with a repair.
                Err(error) => {
                    let damage = if self.config.repairs_itself() { error.damage() } else { None };
                    let Some(damage) = damage else { return Err(error) };
                    if let Some(ending) = self.wait_damaged(damage, &mut helpers, peers).await? {
                        break ending;
                    }
                }
            }
        };

        // `conclude` may keep this process waiting outside the cluster. The peer ports must respond
        // meanwhile, or the other members would wait for their requests to time out.
        let _peers = interim::serve_peers(peers, Presence::default, |_| None)?;
        let was_member = false;
        self.conclude(ending, was_member, &[]).await.map(ControlFlow::Break)
    }

    /// Finds a cluster for an empty member, or carries out a recovery.
    async fn prepare(&self, peers: &[PeerPort]) -> Result<(), StartError> {
        // An earlier run may have ended after it staged its data, but before it installed the data.
        self.volume.install_staged().map_err(volume_error)?;

        let state = self.volume.state().map_err(volume_error)?;
        if self.volume.has_data().map_err(volume_error)? {
            self.warn_of_unused_restore("this member has data");
            if state.is_recovering {
                self.recover(state).await?;
            }
        } else {
            self.find_cluster(peers).await?;
        }

        // Both a recovery and a restore write their data to the staging directory.
        self.volume.install_staged().map_err(volume_error)
    }

    /// Stages a cluster of one member from this member's data.
    async fn recover(&self, state: VolumeState) -> Result<(), StartError> {
        // `is_recovering` is cleared first. After a failure or a crash, the next start then checks
        // again whether the majority is lost.
        let is_damaged = state.is_damaged;
        self.volume.save(&VolumeState { is_recovering: false, ..state }).map_err(volume_error)?;

        self.reason.set("recovering the cluster from this member's data");
        let staging = self.volume.staging();
        let recovery = move |config: &Config| restore::from_survivor(config, &staging, is_damaged);
        self.blocking(recovery).await.map_err(StartError::Recovery)
    }

    /// Tells clients why the member is not ready, until the result is dropped.
    pub(crate) fn serve_probes(&self, ports: &[ClientPort]) -> Result<JoinSet<()>, StartError> {
        interim::serve_clients(ports, &self.reason, None)
    }

    /// Like [`Self::serve_probes`], for a running member that knows whom it is `waiting` for.
    pub(crate) fn serve_probes_while(
        &self,
        ports: &[ClientPort],
        waiting: watch::Receiver<Waiting>,
    ) -> Result<JoinSet<()>, StartError> {
        interim::serve_clients(ports, &self.reason, Some(&waiting))
    }

    /// Responds to peers until the result is dropped. `reply` gets only hellos with the right key.
    fn serve_peers(
        &self,
        ports: &[PeerPort],
        presence: impl Fn() -> Presence + Send + Sync + 'static,
        reply: impl Fn(&Hello) -> Reply + Send + Sync + 'static,
    ) -> Result<JoinSet<()>, StartError> {
        let key = self.key.clone();
        interim::serve_peers(ports, presence, move |body| Some(key.receive(body, &reply)))
    }

    /// Prepares the next start, after the member has stopped. Never returns if it must stay out.
    pub(crate) async fn conclude(
        &self,
        ending: Ending,
        was_member: bool,
        ports: &[ClientPort],
    ) -> Result<Exit, StartError> {
        // If the process exited instead, a supervisor would restart it.
        if let Some(reason) = self.why_stay_out(&ending, was_member) {
            let _probes = self.serve_probes(ports)?;
            self.reason.set(&reason);
            return std::future::pending().await;
        }

        if let Ending::SetAside(reason) = ending {
            tracing::warn!(reason, "giving up this member's data");
        }
        let message = match ending {
            Ending::Conflict(_) => {
                "restarting without serving clients, because other members have a different history"
            }
            _ => "restarting as a new member",
        };
        self.volume.conclude(ending).map_err(volume_error)?;
        Ok(Exit::Restart(message))
    }

    /// Returns a message for the operator if the member must not restart by itself.
    fn why_stay_out(&self, ending: &Ending, was_member: bool) -> Option<String> {
        // `condition` tells the operator which settings a restart needs to rejoin the cluster.
        let condition = match ending {
            Ending::Copy(url) => {
                return Some(joining::copy_reason(
                    url,
                    "give it an --initial-cluster with no address that the original has had",
                ));
            }
            Ending::Removed if !self.listed.contains_key(&self.config.flags.name) => {
                " with its name in --initial-cluster"
            }
            Ending::Removed if self.config.automatic.stays_removed => {
                " with --rejoin-after-removal"
            }
            // Joining again at once would undo the removal that has just happened.
            Ending::Removed if was_member => "",
            _ => return None,
        };
        Some(format!(
            "this member was removed from the cluster; stop it, or restart it{condition} to join as a new member"
        ))
    }

    /// Sends a hello to all receivers. After a reply, `wait_limit` may limit the wait for the others.
    async fn round(
        &self,
        hello: &Hello,
        receivers: &Listed,
        wait_limit: impl Fn(&Reply) -> Option<Duration>,
    ) -> Round {
        let send = async |(name, urls): (&String, &Vec<_>)| {
            (name.clone(), self.key.send(&self.client, urls, hello).await)
        };
        let mut replies: FuturesUnordered<_> = receivers.iter().map(send).collect();

        let mut round = Round::new();
        let limit = |round: &Round| {
            round.values().flatten().filter_map(&wait_limit).min().unwrap_or(Duration::MAX)
        };
        while let Ok(Some((name, reply))) = timeout(limit(&round), replies.next()).await {
            round.insert(name, reply);
        }
        round
    }

    fn identity(&self, id: NodeId) -> Identity {
        let mut peer_urls = texts(&self.config.flags.initial_advertise_peer_urls);
        peer_urls.sort();
        Identity { id, name: self.config.flags.name.clone(), peer_urls }
    }

    /// Runs a function of [`restore`] on a blocking thread.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Config) -> restore::Result<T> + Send + 'static,
    ) -> Result<T, String> {
        let config = self.config.clone();
        let result = tokio::task::spawn_blocking(move || work(&config)).await;
        result.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
    }
}

fn volume_error(source: io::Error) -> StartError {
    StartError::System { operation: "update the directory \"auto\" in the data directory", source }
}
