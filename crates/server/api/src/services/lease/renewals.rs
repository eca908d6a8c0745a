//! A keep-alive stream. All renewals that have arrived go to the leader as one batch.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures_util::{FutureExt as _, StreamExt as _, stream};
use lease::RenewalQueue;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use runtime::access::Verdict;
use tokio::time::sleep;
use types::LeaseId;

use crate::call::Call;
use crate::error::Result;
use crate::messages::Stream;

/// A stream remembers this many audited leases. Then it forgets them all, and the audit log records
/// each of them again.
const AUDITED_MAX: usize = 16_384;

/// Responds to a stream of renewals. Requests are read only when the transport asks for a response,
/// so flow control holds back a client that does not read.
pub(crate) fn keep_alive(
    call: Call,
    requests: Stream<LeaseKeepAliveRequest>,
) -> Stream<LeaseKeepAliveResponse> {
    let renewals = Renewals {
        call,
        requests,
        end: None,
        queue: RenewalQueue::default(),
        has_untried: false,
        began: Instant::now(),
        audited: BTreeSet::new(),
    };

    let responses = stream::try_unfold(Box::new(renewals), |mut renewals| async {
        Ok(renewals.next_response().await?.map(|response| (response, renewals)))
    });
    responses.boxed()
}

/// One open keep-alive stream.
struct Renewals {
    call: Call,
    requests: Stream<LeaseKeepAliveRequest>,
    /// How the stream ends once the queued renewals have their responses.
    end: Option<Result<()>>,
    queue: RenewalQueue,
    /// Whether the leader has not yet seen some of the queued renewals.
    has_untried: bool,
    /// The time from which the queue's milliseconds are counted.
    began: Instant,
    /// The leases for which the audit log has recorded a renewal on this stream.
    audited: BTreeSet<LeaseId>,
}

impl Renewals {
    /// Returns the next response, or `None` at the regular end of the stream.
    async fn next_response(&mut self) -> Result<Option<LeaseKeepAliveResponse>> {
        loop {
            let now_ms = self.now_ms();
            if let Some((LeaseId(id), ttl, revision)) = self.queue.pop(now_ms) {
                let header = Some(self.call.header(revision));
                return Ok(Some(LeaseKeepAliveResponse { header, id, ttl }));
            }

            // The queue has a backoff only while a renewal waits for its result. If none waits, the
            // stream may end.
            let backoff = self.queue.backoff_ms(now_ms).map(Duration::from_millis);
            if backoff.is_none()
                && let Some(end) = self.end.take()
            {
                return end.map(|()| None);
            }

            // Renewals that did not fit into the last batch go to the leader at once.
            if !self.has_untried {
                self.wait(backoff).await;
            }

            // Add all requests that have already arrived, so that they share one batch.
            while self.takes_more()
                && let Some(request) = self.requests.next().now_or_never()
            {
                self.accept(request).await;
            }
            self.attempt().await?;
        }
    }

    /// Waits for the next request, or until `backoff` has passed.
    async fn wait(&mut self, backoff: Option<Duration>) {
        let takes_more = self.takes_more();
        tokio::select! {
            request = self.requests.next(), if takes_more => self.accept(request).await,
            () = sleep(backoff.unwrap_or_default()), if backoff.is_some() => {}
        }
    }

    fn takes_more(&self) -> bool {
        self.end.is_none() && self.queue.has_room()
    }

    /// Handles what the stream of requests has yielded: a renewal, an error, or its end.
    async fn accept(&mut self, request: Option<Result<LeaseKeepAliveRequest>>) {
        match request {
            Some(Ok(request)) => {
                let id = LeaseId(request.id);
                let verdict = self.call.authorize_renewal(id).await;
                self.audit(&request, verdict);

                match verdict {
                    Ok(()) => self.queue.push(self.now_ms(), id),
                    Err(denial) => self.end = Some(Err(denial.into())),
                }
            }
            Some(Err(error)) => self.end = Some(Err(error)),
            None => self.end = Some(Ok(())),
        }
    }

    /// Renewals repeat for as long as a lease lives. So the audit log gets only the first renewal
    /// of each lease on this stream, and denials.
    #[inline]
    fn audit(&mut self, request: &LeaseKeepAliveRequest, verdict: Verdict) {
        if self.call.api.audit().is_none() {
            return;
        }

        let is_first = self.audited.insert(LeaseId(request.id));
        if is_first || verdict.is_err() {
            self.call.audit_request("LeaseKeepAlive", request, verdict);
        }

        if self.audited.len() > AUDITED_MAX {
            self.audited.clear();
        }
    }

    /// Passes the renewals without a result to the leader, as one batch.
    async fn attempt(&mut self) -> Result<()> {
        let ids = self.queue.undecided();
        if ids.is_empty() {
            return Ok(());
        }

        // The revision is read first. In the other order, a lease could be revoked in between, and
        // the client would see it renewed at a revision at which it no longer exists.
        let revision = self.call.handle().current_revision();
        let results = self.call.handle().renew_leases(&ids).await?;

        self.has_untried = results.len() < ids.len();
        self.queue.record(&results, revision);
        Ok(())
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}
