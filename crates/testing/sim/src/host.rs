//! The surroundings of a simulated process: its clocks, and a record of all that it sends and does.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Wake;
use std::time::{Duration, Instant};

use consensus::Effect;
use member::message::{Message, ToLog};
use member::{Clock, Host, Observed};
use parking_lot::Mutex;

use crate::notes::{AppliedNote, LogNote, Note, StateNote, position};
use crate::requests;

pub(crate) struct SimHost {
    /// Stands for virtual time 0. Only differences from it matter.
    origin: Instant,
    now_us: AtomicU64,
    wall_us: AtomicU64,
    record: Mutex<Record>,
}

#[derive(Default)]
struct Record {
    output: Output,
    /// The log writes that are not finished, with their numbers.
    writes: VecDeque<(u64, LogNote)>,
}

/// What a process has done since the simulation last looked.
#[derive(Default)]
pub(crate) struct Output {
    pub(crate) messages: Vec<Message>,
    pub(crate) notes: Vec<Note>,
    /// Whether a waiting request can continue.
    pub(crate) wakes_requests: bool,
}

impl SimHost {
    pub(crate) fn new() -> Self {
        let origin = Instant::now();
        Self { origin, now_us: 0.into(), wall_us: 0.into(), record: Mutex::default() }
    }

    pub(crate) fn set_time(&self, now_us: u64, wall_us: u64) {
        self.now_us.store(now_us, Ordering::Relaxed);
        self.wall_us.store(wall_us, Ordering::Relaxed);
    }

    /// Converts a time of this clock to virtual time.
    pub(crate) fn virtual_us(&self, at: Instant) -> u64 {
        u64::try_from((at - self.origin).as_micros()).unwrap_or(u64::MAX)
    }

    pub(crate) fn take_output(&self) -> Output {
        std::mem::take(&mut self.record.lock().output)
    }

    /// Takes the messages to the step `Log` out of the output.
    pub(crate) fn take_log_jobs(&self) -> Vec<ToLog> {
        let messages = &mut self.record.lock().output.messages;
        let jobs = messages.extract_if(.., |message| matches!(message, Message::Log(_)));
        jobs.filter_map(|it| if let Message::Log(job) = it { Some(job) } else { None }).collect()
    }
}

impl Clock for SimHost {
    fn now(&self) -> Instant {
        self.origin + Duration::from_micros(self.now_us.load(Ordering::Relaxed))
    }

    fn since_epoch(&self) -> Duration {
        Duration::from_micros(self.wall_us.load(Ordering::Relaxed))
    }
}

impl Wake for SimHost {
    fn wake(self: Arc<Self>) {
        self.record.lock().output.wakes_requests = true;
    }
}

impl Host for SimHost {
    /// Memory comes and goes, so that queued events are taken back.
    fn free_memory(&self) -> usize {
        if self.now_us.load(Ordering::Relaxed).is_multiple_of(3) { 0 } else { usize::MAX }
    }

    fn send(&self, message: Message) {
        self.record.lock().output.messages.push(message);
    }

    fn observe(&self, observed: Observed<'_>) {
        let record = &mut *self.record.lock();
        let notes = &mut record.output.notes;
        match observed {
            Observed::Effect(effect) => record.effect(effect),
            Observed::Synced(last) => {
                let count = record.writes.partition_point(|(number, _)| *number <= last);
                notes.extend(record.writes.drain(..count).map(|(_, write)| Note::Synced(write)));
            }
            Observed::Applied(entry, applied, machine, rows) => {
                for (event, removed) in applied.v2_events.iter().zip(&applied.v2_removed) {
                    notes.push(Note::V2Event(Arc::clone(event), removed.clone()));
                }
                // Such a write takes effect, but this member alone answers it with an error.
                let is_over_quota = applied.local.contains(&apply::Local::ProposeNoSpaceAlarm);
                notes.push(Note::Applied(Box::new(AppliedNote {
                    entry: entry.clone(),
                    revision: applied.revision.0,
                    request: applied.request_id,
                    reply: applied
                        .reply
                        .as_ref()
                        .filter(|_| !is_over_quota)
                        .map(|reply| requests::response_of(reply, machine.store(), rows)),
                    state_hash: StateNote::of(machine).hash,
                    voters: machine.conf_state().voters.clone(),
                })));
            }
            Observed::Installed(machine, remarks) => {
                assert!(!remarks.iter().any(|text| text == apply::V2_ROWS_DIFFER), "v2 rows");
                notes.push(Note::Installed(StateNote::of(machine)));
            }
        }
    }
}

impl Record {
    fn effect(&mut self, effect: &Effect) {
        self.output.notes.push(match effect {
            Effect::Persist { number, entries, hard_state, snapshot, .. } => {
                let write = LogNote {
                    entries: entries.iter().map(position).collect(),
                    hard_state: hard_state.map(|state| (state.term, state.vote, state.commit)),
                    snapshot: snapshot.as_ref().map(|metadata| (metadata.index, metadata.term)),
                };
                self.writes.push_back((*number, write.clone()));
                Note::Handed(write)
            }
            &Effect::Role { term, leader, role, .. } => Note::Role { term: term.0, leader, role },
            Effect::LostEntries { .. } | Effect::RegainedEntries { .. } => {
                Note::LostEntries(format!("{effect:?}"))
            }
            _ => return,
        });
    }
}
