//! What `runtime::background` does for a real member.

use consensus::Input;
use duties::Proposal;
use member::Host as _;
use member::message::{Message, ToDuties};
use proto::v2_request::V2Request;

use crate::Violation;
use crate::schedule::{Event, ProcessRun};
use crate::service::Service;
use crate::world::World;

const INTERVAL_US: u64 = 250_000;

impl World {
    /// Lets a member publish its name and URLs, and lets a leader write lease checkpoints.
    pub(crate) fn chores_turn(&mut self, process: ProcessRun) -> Result<(), Violation> {
        let Some(running) = self.running(process) else { return Ok(()) };
        publish(&running.service);
        if running.leads() {
            let request = ToDuties::CheckpointLeases { is_safe: true };
            running.service.host.send(Message::Duties(request));
        }
        self.pause(INTERVAL_US, Event::Chores(process));
        self.pass_on_output(process)
    }

    /// Tells a leader the versions of the members that it can reach.
    pub(crate) fn report_versions(&self, leader: ProcessRun) {
        let Some(running) = &self.members[&leader.id].running else { return };
        let version = |id| {
            let member = self.members.get(id).filter(|member| member.running.is_some())?;
            (!self.network.is_cut((leader.id, *id))).then(|| member.version())
        };
        let state = running.state();
        let versions = state.machine.membership().members.keys().map(version).collect();
        running.service.host.send(Message::Duties(ToDuties::Versions(versions)));
    }
}

fn publish(Service { shared, host }: &Service) {
    let versions = shared.versions();
    let (local, state) = (shared.local, shared.state.read());
    let membership = state.machine.membership();
    let Some(known) = membership.members.get(&local).filter(|it| !it.is_started()) else { return };
    let (name, client_urls) = (format!("m{local}"), vec![format!("http://client.{local}")]);
    let member = membership::Member { name, client_urls, ..known.clone() };
    let id = shared.next_id();
    let data = match duties::publish_attributes(&member, versions) {
        Proposal::V2(request) => V2Request { id: id.0, ..request }.encode(),
        Proposal::V3(request) => shared.logins.encode_own(id, *request),
    };
    host.send(Input::Propose(vec![(id, data)]).into());
}
