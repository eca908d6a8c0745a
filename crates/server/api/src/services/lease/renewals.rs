//! A keep-alive stream. All renewals that have arrived go to the leader as one batch.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures_util::{FutureExt as _, StreamExt as _, stream};
use lease::RenewalQueue;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use tokio::time::sleep;
use types::LeaseId;

use crate::call::Call;
use crate::error::Result;
use crate::messages::Stream;

/// Beyond this number of leases, the audit log records each of them again.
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

struct Renewals {
    call: Call,
    requests: Stream<LeaseKeepAliveRequest>,
    /// How the stream ends once the queued renewals have their responses.
    end: Option<Result<()>>,
    queue: RenewalQueue,
    /// Whether the leader has not yet seen some of the queued renewals.
    has_untried: bool,
    began: Instant,
    /// The leases that the audit log has for this stream.
    audited: BTreeSet<LeaseId>,
}

impl Renewals {
    async fn next_response(&mut self) -> Result<Option<LeaseKeepAliveResponse>> {
        loop {
            let now_ms = self.now_ms();
            if let Some((LeaseId(id), ttl, revision)) = self.queue.pop(now_ms) {
                let header = Some(self.call.header(revision));
                return Ok(Some(LeaseKeepAliveResponse { header, id, ttl }));
            }
            let backoff = self.queue.backoff_ms(now_ms).map(Duration::from_millis);
            if let Some(end) = self.end.take_if(|_| backoff.is_none()) {
                return end.map(|()| None);
            }
            if !self.has_untried {
                self.wait(backoff).await;
            }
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

    async fn accept(&mut self, request: Option<Result<LeaseKeepAliveRequest>>) {
        match request {
            Some(Ok(request)) => {
                let id = LeaseId(request.id);
                let verdict = self.call.authorize_renewal(id).await;
                if self.call.api.audit().is_some() && (self.audited.insert(id) || verdict.is_err())
                {
                    self.call.audit_request("LeaseKeepAlive", &request, verdict);
                }
                if self.audited.len() > AUDITED_MAX {
                    self.audited.clear();
                }
                match verdict {
                    Ok(()) => self.queue.push(self.now_ms(), id),
                    Err(denial) => self.end = Some(Err(denial.into())),
                }
            }
            Some(Err(error)) => self.end = Some(Err(error)),
            None => self.end = Some(Ok(())),
        }
    }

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
