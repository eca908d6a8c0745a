//! The history that all clients of a round write together.

use parking_lot::{Mutex, MutexGuard};
use sim::recorded::{Call, Record, Reply};

use super::requests::{Connection, RequestError};

/// Records in the order of real time. A request is recorded before it is sent and a response after
/// it has arrived, so a slow client never makes a correct cluster look wrong.
#[derive(Default)]
pub(super) struct Recorder(Mutex<Vec<Record>>);

impl Recorder {
    /// Makes a request, and records it with its outcome.
    pub(super) fn call(&self, connection: &Connection, call: &Call) -> Option<Reply> {
        let id = self.add_numbered(|id| Record::Sent { id, call: call.clone() });
        let outcome = connection.send(call);
        match &outcome {
            Ok(reply) => self.add(Record::Responded { id, reply: reply.clone() }),
            Err(RequestError::Refused) => self.add(Record::Refused { id }),
            Err(RequestError::Unknown) => {}
        }
        outcome.ok()
    }

    pub(super) fn add(&self, record: Record) {
        self.records().push(record);
    }

    /// Adds a record that needs a new number, and returns the number.
    pub(super) fn add_numbered(&self, record: impl FnOnce(u64) -> Record) -> u64 {
        let mut records = self.records();
        let number = records.len() as u64;
        records.push(record(number));
        number
    }

    pub(super) fn records(&self) -> MutexGuard<'_, Vec<Record>> {
        self.0.lock()
    }
}
