//! Reports the messages of a streaming call to `top` and to the audit log.

use std::collections::BTreeSet;

use bytes::Bytes;
use proto::stamp::Author;
use types::LeaseId;

use crate::audit::Audited;
use crate::call::Call;
use crate::method::Method;
use crate::services::load::Traffic;
use crate::subjects::Subjects;

/// A stream forgets its leases at this count, and then records each of them again.
const LEASES_MAX: usize = 16_384;

/// The messages have no key prefix in `top`, because one stream serves many watchers.
pub(crate) struct StreamMeter {
    call: Call,
    method: &'static Method,
    recorded_leases: BTreeSet<LeaseId>,
}

impl StreamMeter {
    pub(crate) fn new(call: &Call, method: &'static Method) -> Self {
        Self { call: call.clone(), method, recorded_leases: BTreeSet::new() }
    }

    #[inline]
    pub(crate) fn count(&self, requests: u64, received_bytes: usize, sent_bytes: usize) {
        if self.call.api.load.is_on() {
            let (received_bytes, sent_bytes) = (received_bytes as u64, sent_bytes as u64);
            self.count_now(Traffic { requests, received_bytes, sent_bytes, ..Traffic::default() });
        }
    }

    /// Counts a request, and records it in the audit log if it names keys or a further lease.
    #[inline]
    pub(crate) fn receive(&mut self, request: &Bytes) {
        self.count(1, request.len(), 0);
        let Some(audit) = self.call.api.audit() else { return };
        let subjects = &Subjects::of(self.method.subjects, request);
        if self.recorded_leases.len() == LEASES_MAX {
            self.recorded_leases.clear();
        }
        if !subjects.keys.is_empty()
            || subjects.lease.is_some_and(|id| self.recorded_leases.insert(id))
        {
            let (author, method) = (self.call.author(), self.method.name);
            audit.record(&Audited { author, method, subjects, error: None });
        }
    }

    #[cold]
    fn count_now(&self, traffic: Traffic<'_>) {
        let Author { name: user, address, .. } = self.call.author();
        self.call.api.load.count(&Traffic { user, address, method: self.method.name, ..traffic });
    }
}
