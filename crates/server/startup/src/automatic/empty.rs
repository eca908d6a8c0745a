//! The rounds of an empty member.

use std::sync::Arc;
use std::time::Duration;

use joining::{Decision, Newcomer, Plan, Source};
use parking_lot::Mutex;
use runtime::boot::volume::VolumeState;
use tokio::time::Instant;

use super::{Automatic, ROUND_INTERVAL, restore, volume_error};
use crate::bootstrap;
use crate::error::StartError;
use crate::ports::PeerPort;

/// Delay before bootstrapping, so that an unlisted member with data can say hello.
const LISTEN_TIME: Duration = Duration::from_secs(2);
/// Backoff before the archive is tried again.
const ARCHIVE_BACKOFF: Duration = Duration::from_secs(5);

impl Automatic {
    /// Returns when the volume has a plan, and the archive's data if the plan needs it.
    pub(super) async fn find_cluster(&self, ports: &[PeerPort]) -> Result<(), StartError> {
        bootstrap::verified(&self.config).await?;

        // The other members send hellos too, and must see this member's current state.
        let newcomer = Arc::new(Mutex::new(self.newcomer()?));
        let present = Arc::clone(&newcomer);
        let replying = Arc::clone(&newcomer);
        let presence = move || present.lock().presence();
        let _peers =
            self.serve_peers(ports, presence, move |hello| replying.lock().reply(hello))?;

        let earliest = Instant::now() + LISTEN_TIME;
        loop {
            let (hello, receivers) = newcomer.lock().begin_round();
            let round = self.round(&hello, &receivers, |_| None).await;

            let decision = newcomer.lock().decide(&round);
            let plan = match decision {
                Decision::Follow(plan) => Ok(plan),
                Decision::Bootstrap(_) if Instant::now() < earliest => {
                    tokio::time::sleep_until(earliest).await;
                    continue;
                }
                Decision::Bootstrap(members) => {
                    let source = self.blocking(restore::choose_source).await;
                    source.map(|source| Plan::bootstrap(members, source))
                }
                Decision::ChangeId => {
                    self.volume.spend_id().map_err(volume_error)?;
                    *newcomer.lock() = self.newcomer()?;
                    continue;
                }
                Decision::Wait(reason) => {
                    self.reason.set(&reason);
                    tokio::time::sleep(ROUND_INTERVAL).await;
                    continue;
                }
            };

            let outcome = match plan {
                Ok(plan) => self.follow(plan, &newcomer).await?,
                Err(obstacle) => Err(obstacle),
            };
            let Err(obstacle) = outcome else { return Ok(()) };

            // The archive or the snapshot file is unusable. Tell clients and peers, and try again.
            self.reason.set(&obstacle);
            newcomer.lock().obstacle = Some(obstacle);
            tokio::time::sleep(ARCHIVE_BACKOFF).await;
        }
    }

    /// Logs why a flag that asks for a restore has no effect, if one is set.
    pub(super) fn warn_of_unused_restore(&self, cause: &str) {
        if let Some(flag) = self.config.automatic.restore_flag() {
            tracing::warn!(
                "{flag} is ignored, because {cause}. It applies once all members are empty; remove it unless you want that"
            );
        }
    }

    fn newcomer(&self) -> Result<Newcomer, StartError> {
        let (id, plan) = self.volume.identify(rand::random()).map_err(volume_error)?;
        let mut newcomer = Newcomer::new(
            self.identity(id),
            plan,
            self.listed.clone(),
            self.config.flags.learner_serves_clients,
        );
        newcomer.has_archive = self.config.archive.is_some();
        newcomer.discarded = self.orders().set_aside;
        Ok(newcomer)
    }

    /// Stores a plan, and restores the data that the plan names, if any. The inner error says why
    /// the restore has failed; the caller then retries.
    async fn follow(
        &self,
        plan: Plan,
        newcomer: &Mutex<Newcomer>,
    ) -> Result<Result<(), String>, StartError> {
        // No reply may be sent between the decision and the update of `Newcomer::plan`. Saving the
        // plan blocks the only thread that replies to peers, which guarantees that.
        let local = newcomer.lock().own.id;
        let state = VolumeState {
            unused_id: Some(local),
            plan: Some(plan.clone()),
            ..VolumeState::default()
        };
        self.volume.save(&state).map_err(volume_error)?;
        newcomer.lock().plan = state.plan;

        let action =
            if plan.source == Source::Leader { "joining a running" } else { "bootstrapping a new" };
        tracing::info!(%local, "cluster-id" = %plan.cluster, "{action} cluster");
        let Source::Archive(point) = plan.source.clone() else {
            self.warn_of_unused_restore("another member has started the cluster");
            return Ok(Ok(()));
        };

        let source = restore::describe(&point);
        self.reason.set(&format!("restoring {source}"));
        let staging = self.volume.staging();
        let restored = self
            .blocking(move |config| restore::from_point(config, local, &plan, &point, &staging))
            .await;
        Ok(restored.map_err(|error| {
            format!(
                "failed to restore {source}: {error}. Retrying; to give up, empty the data \
                 directories of all members"
            )
        }))
    }
}
