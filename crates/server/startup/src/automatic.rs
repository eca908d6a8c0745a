//! `--initial-cluster-state=auto`: executes the decisions of the crate `joining`.
//!
//! Source:     docs/decisions/0072-automatic-membership.md.

mod empty;
mod interim;
mod restore;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use config::Config;
use config::bootstrap::{BootstrapError, parse_initial_cluster};
use config::url::texts;
use futures_util::future::join_all;
use joining::{Diagnosis, Hello, Identity, Listed, Round};
use membership::Member;
use peers::client::Client;
use runtime::boot::Booted;
use runtime::boot::volume::{Volume, VolumeState};
use runtime::hello::{JoinKey, Responder};
use runtime::{Handle, Node, Options};
use tokio::task::JoinSet;
use types::NodeId;

use self::interim::Reason;
use crate::error::StartError;
use crate::open;
use crate::ports::{ClientPort, PeerPort};
use crate::run::Exit;

/// Interval between rounds.
const PAUSE: Duration = Duration::from_millis(300);
const CONFLICT: &str = "most listed members belong to another cluster, with different data. \
    Decide which cluster to keep; then stop the members of the other, move their data directories \
    away, and start them again";

/// Why a running member gives up its identity.
pub(crate) enum Ending {
    Removed,
    /// A restored or recovered cluster has replaced the member's own.
    Superseded,
    /// `--recover-from` names this member, and a majority of the members have no data.
    Recover,
}

/// The part of a server that manages its membership.
pub(crate) struct Automatic {
    config: Config,
    volume: Volume,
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
        key: JoinKey,
    ) -> Result<Self, StartError> {
        let listed = parse_initial_cluster(&config.initial_cluster).map_err(BootstrapError::Map)?;
        Ok(Self {
            config: config.clone(),
            volume: Volume::new(Arc::clone(&options.disk), &config.data_dir),
            listed: listed.into_iter().map(|(name, urls)| (name, texts(&urls))).collect(),
            client,
            key,
            reason: Reason::new(),
        })
    }

    /// Opens the data directory. An empty member first waits until it has a cluster to join or
    /// bootstrap.
    pub(crate) async fn open(
        &self,
        options: &Options,
        peers: &[PeerPort],
        clients: &[ClientPort],
    ) -> Result<(Booted, Vec<Member>), StartError> {
        let _probes = self.serve_probes(clients)?;
        self.volume.install_staged().map_err(volume_error)?;
        let state = self.volume.state().map_err(volume_error)?;
        if self.volume.has_data().map_err(volume_error)? {
            self.warn_of_unused_restore("this member has data");
        }
        if !self.volume.has_data().map_err(volume_error)? {
            self.find_cluster(peers).await?;
        } else if state.is_recovering {
            // After a failure or a crash, the next start checks again whether the majority is lost.
            self.volume
                .save(&VolumeState { is_recovering: false, ..state })
                .map_err(volume_error)?;
            self.reason.set("recovering the cluster from this member's data");
            let staging = self.volume.staging();
            let recovered =
                self.blocking(move |config| restore::from_survivor(config, &staging)).await;
            recovered.map_err(StartError::Recovery)?;
        }
        self.volume.install_staged().map_err(volume_error)?;
        let state = self.volume.state().map_err(volume_error)?;
        let (booted, mut known) =
            open::or_repair(&self.config, options, &self.client, state.founding()).await?;
        self.volume.spend_id().map_err(volume_error)?;
        let is_joining =
            !booted.machine.membership().members.contains_key(&booted.metadata.node_id);
        if let Some(plan) = state
            .plan
            .filter(|it| known.is_empty() && is_joining && it.cluster == booted.metadata.cluster_id)
        {
            known.extend(plan.members.iter().map(Identity::to_member));
        }
        Ok((booted, known))
    }

    /// Tells clients why the member is not ready, until the result is dropped.
    pub(crate) fn serve_probes(&self, ports: &[ClientPort]) -> Result<JoinSet<()>, StartError> {
        interim::serve_clients(ports, &self.reason)
            .map_err(|source| StartError::System { operation: "serve probes", source })
    }

    /// Lets a running member accept hellos. The future ends when it must give up its identity.
    pub(crate) fn supervise<'a>(
        &'a self,
        node: &Node,
    ) -> Result<impl Future<Output = Ending> + use<'a>, StartError> {
        let handle = node.handle().clone();
        let plan = self
            .volume
            .state()
            .map_err(volume_error)?
            .plan
            .filter(|it| it.cluster == handle.cluster_id());
        let responder =
            Responder { key: self.key.clone(), own: self.identity(handle.local()), plan };
        node.accept_hellos(responder.clone());
        self.reason.reset();
        Ok(self.diagnose(handle, responder))
    }

    async fn diagnose(&self, handle: Handle, responder: Responder) -> Ending {
        let hello = Hello { from: responder.own.clone(), is_empty: false };
        let mut others = self.listed.clone();
        others.remove(&self.config.name);
        let recover_from = self.config.automatic.recover_from.map(NodeId);
        loop {
            tokio::time::sleep(3 * PAUSE).await;
            let connected = handle.transport().connected_peers();
            let mut diagnosis = None;
            if !handle.reaches_leader() || 2 * (connected.len() + 1) <= self.listed.len() {
                let round = self.round(&hello, &others).await;
                diagnosis = joining::diagnose(&responder.reply(&handle, &hello), &round);
            }
            let reason = match diagnosis {
                Some(Diagnosis::Removed) => return Ending::Removed,
                Some(Diagnosis::Superseded) => return Ending::Superseded,
                Some(Diagnosis::LostMajority(lost)) => Some(match recover_from {
                    Some(id) if id == handle.local() => return Ending::Recover,
                    Some(id) => format!("{lost}. The given ID {id} is not this member's"),
                    None => lost.to_string(),
                }),
                Some(Diagnosis::Conflict) => Some(CONFLICT.to_owned()),
                None => None,
            };
            reason.as_ref().map_or_else(|| self.reason.reset(), |text| self.reason.set(text));
            handle.set_obstacle(reason);
        }
    }

    /// Prepares the next start, after the member has stopped. Never returns if it must stay out.
    pub(crate) async fn conclude(
        &self,
        ending: Ending,
        was_member: bool,
        ports: &[ClientPort],
    ) -> Result<Exit, StartError> {
        let prepared = match ending {
            // If the process exited, a supervisor would restart it, and it would rejoin the
            // cluster.
            Ending::Removed if was_member => {
                let _probes = self.serve_probes(ports)?;
                self.reason.set("this member was removed from the cluster; stop it, or restart it to join as a new member");
                return std::future::pending().await;
            }
            Ending::Removed | Ending::Superseded => self.volume.set_aside(),
            Ending::Recover => {
                self.volume.save(&VolumeState { is_recovering: true, ..VolumeState::default() })
            }
        };
        prepared.map(|()| Exit::Restart("restarting as a new member")).map_err(volume_error)
    }

    async fn round(&self, hello: &Hello, receivers: &Listed) -> Round {
        let replies =
            join_all(receivers.values().map(|urls| self.key.send(&self.client, urls, hello))).await;
        receivers.keys().cloned().zip(replies).collect()
    }

    fn identity(&self, id: NodeId) -> Identity {
        let mut peer_urls = texts(&self.config.initial_advertise_peer_urls);
        peer_urls.sort();
        Identity { id, name: self.config.name.clone(), peer_urls }
    }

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
