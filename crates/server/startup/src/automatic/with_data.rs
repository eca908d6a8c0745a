//! The rounds of a member that has data: before it starts, while it runs, and if it cannot start.

use std::sync::Arc;
use std::time::Duration;

use joining::{Action, Damaged, Ending, Lookup, Offer, Orders, Presence, Reply, Resident, State};
use parking_lot::Mutex;
use runtime::hello::{self, Responder};
use runtime::{Handle, Node};
use tokio::time::{Instant, sleep};
use types::{LogIndex, NodeId};

use super::{Automatic, ROUND_INTERVAL, restore, volume_error};
use crate::error::StartError;
use crate::open::Opened;
use crate::original::Search;
use crate::ports::PeerPort;

/// Interval between the rounds of a running member. A starting sole voter listens for longer.
const RUNNING_INTERVAL: Duration = Duration::from_millis(500);

impl Automatic {
    /// Runs the start check. Returns `None` when the member may start from this data.
    pub(super) async fn check(
        &self,
        Opened { booted, known }: &mut Opened,
        ports: &[PeerPort],
    ) -> Result<Option<Ending>, StartError> {
        let resident = self.resident(booted.metadata.node_id)?;
        let search = Search::new(booted);

        // If the data becomes unreadable, this ID still tells whether the member was removed.
        let mut state = self.volume.state().map_err(volume_error)?;
        if state.last_id != Some(resident.own.id) {
            state.last_id = Some(resident.own.id);
            self.volume.save(&state).map_err(volume_error)?;
        }

        let mut saved = state.conflict.clone();
        let began = Instant::now();
        let check = Arc::new(Mutex::new(state.into_check(resident, booted, known)));
        let replying = Arc::clone(&check);
        let _peers = self.serve_peers(
            ports,
            move || search.presence(),
            move |hello| replying.lock().reply(hello),
        )?;

        loop {
            let waited = began.elapsed();
            let (hello, receivers) = check.lock().begin_round();
            let wait_limit = |reply: &Reply| check.lock().wait_limit(reply);
            let round = self.round(&hello, &receivers, wait_limit).await;

            // Look for another process with this member's ID, at every URL known for the member.
            let peer_urls = check.lock().peer_urls(&round);
            let registered = search.urls_known_at(&self.client, &peer_urls).await;
            let mut own_urls = check.lock().own_urls(&round);
            own_urls.extend(registered.iter().cloned());
            let occupant = search.occupant(&self.config, &self.client, own_urls).await;

            let action = check.lock().decide(&round, &Lookup { registered, occupant }, waited);

            // Store the conflict before acting on it, or a restart would forget the rival.
            let conflict = check.lock().conflict.clone();
            if conflict != saved {
                self.volume.set_conflict(conflict.clone()).map_err(volume_error)?;
                saved = conflict;
            }

            match action {
                Action::Run(precautions) => {
                    booted.take_precautions(precautions);
                    return Ok(None);
                }
                Action::Wait(reason) => self.reason.set(&reason),
                Action::Offer(reason, offer) => {
                    self.record(offer);
                    self.reason.set(&reason);
                }
                Action::End(ending) => return Ok(Some(ending)),
            }
            sleep(ROUND_INTERVAL).await;
        }
    }

    /// Waits while the member's files cannot be opened. `helpers` is the number of members with data
    /// that responded before the last attempt at a repair. Returns `None` when more respond, because
    /// a repair may now succeed.
    pub(super) async fn wait_damaged(
        &self,
        error: String,
        helpers: &mut usize,
        ports: &[PeerPort],
    ) -> Result<Option<Ending>, StartError> {
        let (id, _) = self.volume.identify(rand::random()).map_err(volume_error)?;

        // A member whose files cannot be salvaged still takes part, but offers no entries.
        let salvageable = self.blocking(restore::salvageable).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "a recovery cannot use this member's data");
            LogIndex::default()
        });

        let last_id = self.volume.state().map_err(volume_error)?.last_id;
        let damaged = Damaged::new(self.resident(id)?, last_id, &error, salvageable);
        let damaged = Arc::new(Mutex::new(damaged));
        let replying = Arc::clone(&damaged);
        let _peers = self.serve_peers(
            ports,
            move || Presence { id, ..Presence::default() },
            move |hello| replying.lock().reply(hello),
        )?;

        loop {
            let (hello, receivers) = damaged.lock().begin_round();
            let round = self.round(&hello, &receivers, |_| None).await;
            let has_data = |reply: &&Reply| matches!(reply.state, State::Running(_));
            let count = round.values().flatten().filter(has_data).count();

            let action = damaged.lock().decide(&round);
            match action {
                Action::End(ending) => return Ok(Some(ending)),
                Action::Wait(reason) if count <= *helpers => self.reason.set(&reason),
                Action::Offer(reason, offer) if count <= *helpers => {
                    self.record(offer);
                    self.reason.set(&reason);
                }
                Action::Wait(_) | Action::Offer(..) | Action::Run(_) => {
                    *helpers = count;
                    return Ok(None);
                }
            }
            sleep(ROUND_INTERVAL).await;
        }
    }

    /// Lets a running member accept hellos. The future ends when it must stop.
    pub(crate) fn supervise<'a>(
        &'a self,
        node: &Node,
    ) -> Result<impl Future<Output = Ending> + use<'a>, StartError> {
        let handle = node.handle().clone();
        let plan = self.volume.state().map_err(volume_error)?.plan;
        let responder = Responder {
            key: self.key.clone(),
            resident: Arc::new(Mutex::new(self.resident(handle.local())?)),
            // Empty members follow the plan in this member's replies, so a plan for another cluster
            // must not be passed on.
            plan: plan.filter(|plan| plan.cluster == handle.cluster_id()),
        };
        node.accept_hellos(responder.clone());
        self.reason.reset();

        if let Some(named) = self.config.automatic.recover_from.map(NodeId) {
            tracing::warn!(%named, local = %handle.local(), "starting as usual: --recover-from acts only on the named member, once it finds half of the voters empty");
        }
        Ok(self.diagnose(handle, responder))
    }

    /// Keeps the reason in `/readyz` current. Returns when the running member must stop.
    async fn diagnose(&self, handle: Handle, responder: Responder) -> Ending {
        loop {
            sleep(RUNNING_INTERVAL).await;

            // A member with a leader sends hellos only if another member may have conflicting data.
            let connected = handle.transport().connected_peers();
            let has_doubts = responder.resident().has_doubts(&handle.membership(), &connected);
            let mut reason = None;
            if has_doubts || handle.leader().is_none() {
                match self.running_round(&handle, &responder).await {
                    Action::Run(_) => {}
                    Action::Wait(text) => reason = Some(text),
                    Action::Offer(text, offer) => {
                        self.record(offer);
                        reason = Some(text);
                    }
                    Action::End(ending) => return ending,
                }
            }

            match &reason {
                Some(text) => self.reason.set(text),
                None => self.reason.reset(),
            }
            handle.set_obstacle(reason);
        }
    }

    /// Sends one round of hellos for a running member, and returns what follows from the replies.
    async fn running_round(&self, handle: &Handle, responder: &Responder) -> Action {
        let (hello, receivers) = responder.resident().begin_round();
        let round = self.round(&hello, &receivers, |_| None).await;

        // If a peer knows a later membership, this member may merely be lagging. A linearizable
        // read makes this member catch up, so its own state is read again after that read.
        let local = || hello::describe(handle, &hello);
        let seems_behind = responder.resident().seems_behind(&local(), &round);
        let is_current = if seems_behind { handle.linearize().await.is_ok() } else { false };
        responder.resident().diagnose(&local(), &round, is_current)
    }

    /// Stores `offer`, the choices for `--recover-from`. A failure is only logged, so that the
    /// operator still sees the remedy. If the offer is not stored, the only cost is that surviving
    /// members with newer data also need `--set-aside`.
    fn record(&self, offer: Offer) {
        if let Err(error) = self.volume.record_offer(offer) {
            tracing::debug!(%error, "failed to store the choices for --recover-from");
        }
    }

    fn resident(&self, id: NodeId) -> Result<Resident, StartError> {
        let offer = self.volume.state().map_err(volume_error)?.accepted_offer;
        Ok(Resident::new(self.identity(id), self.listed.clone(), self.orders(), offer))
    }

    pub(super) fn orders(&self) -> Orders {
        let flags = &self.config.automatic;
        Orders {
            recover_from: flags.recover_from.map(NodeId),
            set_aside: flags.set_aside.iter().copied().map(NodeId).collect(),
        }
    }
}
