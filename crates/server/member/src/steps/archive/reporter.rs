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
    /// How many bases the `Bases` step has reported since the start.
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

    pub(super) fn opened(&mut self, history: HistoryId, end: LogIndex) {
        self.appended(end, 0);

        // A base belongs to one history, so it is kept only if the same history is opened again.
        let base = if self.chain.history == Some(history) { self.chain.base } else { None };
        self.publish(ChainReport { history: Some(history), base, ..ChainReport::default() });
    }

    /// Reports that the store rejects the labels of the chosen history. Retention then works on
    /// `continued`, the newest history of this log in the store.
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
        // `Bases` reacts to this message by looking for rival histories. The status ignores that
        // result unless it already names the same history, so the status is updated first.
        self.archiving.note_chain(&chain, self.bases_written);
        self.host.send(Message::Bases(ToBases::Chain(chain)));
    }
}
