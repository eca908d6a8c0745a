//! Reports the writer's progress to the status and to the `Bases` step.

use std::sync::Arc;

use archive::{BaseId, Break, HistoryId};
use types::LogIndex;

use crate::host::Host;
use crate::message::{Message, ToBases};
use crate::shared::archiving::{Archiving, ChainReport};

pub(super) struct Reporter {
    archiving: Arc<Archiving>,
    host: Arc<dyn Host>,
    chain: ChainReport,
    /// How many bases (copies of the database) the `Bases` step has uploaded since this process
    /// started.
    pub(super) bases_written: u64,
}

impl Reporter {
    pub(super) fn new(archiving: Arc<Archiving>, host: Arc<dyn Host>) -> Self {
        Self { archiving, host, chain: ChainReport::default(), bases_written: 0 }
    }

    pub(super) fn has_base(&self) -> bool {
        self.chain.base.is_some()
    }

    pub(super) fn set_writer(&mut self, is_writer: bool) {
        self.archiving.set_writer(is_writer);
        self.publish(ChainReport::default());
    }

    pub(super) fn opened(&mut self, history: HistoryId, end: LogIndex, surveys_served: u64) {
        self.appended(end, 0);

        // A base (a copy of the database) belongs to one history. So the base found earlier stays
        // in the report only if the writer continues the same history.
        let base = if self.chain.history == Some(history) { self.chain.base } else { None };
        let history = Some(history);
        self.publish(ChainReport { history, base, surveys_served, ..ChainReport::default() });
    }

    /// Reports that the writer cannot start on its chosen history, because storing the history's
    /// labels has failed. The store may be full. To make room, the `Bases` step then deletes
    /// expired objects from `continued`, the newest history of this member's log in the store.
    pub(super) fn cannot_open(&mut self, continued: Option<HistoryId>) {
        self.publish(ChainReport { waits_for_room: continued, ..self.chain });
    }

    pub(super) fn appended(&self, index: LogIndex, entry_bytes: u64) {
        self.host.send(Message::Bases(ToBases::Appended { index, entry_bytes }));
    }

    pub(super) fn intact(&mut self, base: BaseId) {
        self.publish(ChainReport { base: Some(base), ..self.chain });
    }

    pub(super) fn broken(&mut self, why: Break) {
        self.archiving.note_break(why);
        self.publish(ChainReport { base: None, ..self.chain });
    }

    pub(super) fn request_base(&mut self) {
        self.publish(ChainReport { bases_needed: self.bases_written + 1, ..self.chain });
    }

    pub(super) fn base_written(&mut self) {
        self.bases_written += 1;
        self.archiving.note_chain(&self.chain, self.bases_written);
    }

    fn publish(&mut self, chain: ChainReport) {
        self.chain = chain;
        // On receiving the message, `Bases` checks whether other histories would keep a restore
        // from choosing this member's history, and writes the result to the status. The status
        // ignores a result for any history but its current one, so the status must be updated
        // first.
        self.archiving.note_chain(&chain, self.bases_written);
        self.host.send(Message::Bases(ToBases::Chain(chain)));
    }
}
