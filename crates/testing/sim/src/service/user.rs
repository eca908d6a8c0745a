//! Reads and watches of the user who is not root, with the server's own checks.

use std::task::Poll;

use auth::{Authorizer, Identity};
use member::requests::access::{Checks, Context, Delivery, Password, User, Verdict, WatchChecks};
use member::{WatchItem, WatchStream};
use mvcc::watch::{Refusal, WatchSpec};
use types::{EtcdError, KeyRange, Revision};

use super::{Ending, Service};
use crate::requests::{ClientResponse, USER, v3_key};

/// Number of turns of a member's requests that a read takes. The server reads while another thread
/// applies entries, and a large read takes long.
const READ_TURNS: usize = 200;

/// The user's credentials are always valid, as those of a certificate.
impl Context for &Service {
    fn auth_revision(self) -> Option<u64> {
        self.shared.logins.auth_revision()
    }

    fn identify(self, revision: u64) -> Result<Option<User>, EtcdError> {
        Ok(Some(User { name: USER.into(), revision }))
    }

    fn password(self, name: &str) -> Option<Password> {
        self.shared.logins.password(name)
    }

    fn with_authorizer(
        self,
        identity: Identity<'_>,
        check: impl FnOnce(&Authorizer<'_>) -> Verdict,
    ) -> Verdict {
        self.shared.logins.with_authorizer(identity, check)
    }

    fn has_leader(self) -> bool {
        self.shared.raft.view().leader.is_some()
    }

    fn linearize(self) -> impl Future<Output = Verdict> + Send {
        Service::linearize(self)
    }
}

impl Service {
    pub(super) async fn read_as_user(&self, key: u8, is_serializable: bool) -> Ending {
        if !is_serializable {
            self.linearize().await?;
        }
        let (mut checks, name) = (Checks::default(), v3_key(key));
        let read = async {
            checks.authorize(self, |may| may.read(&name, &[])).await?;
            take_turns(READ_TURNS).await;
            let response = self.read(key, 0);
            checks.reauthorize(self, |may| may.read(&name, &[])).map(|()| response)
        };
        match read.await {
            Err(error @ EtcdError::PermissionDenied) => Ok(ClientResponse::Failed(error)),
            other => other?,
        }
    }
}

async fn take_turns(mut turns: usize) {
    std::future::poll_fn(|context| {
        let Some(left) = turns.checked_sub(1) else { return Poll::Ready(()) };
        turns = left;
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// A watch stream of the user, with one watcher of one key.
pub(crate) struct UserWatch {
    service: Service,
    stream: WatchStream,
    checks: Checks,
    watch_checks: WatchChecks,
}

impl UserWatch {
    /// Opens the stream. The watcher begins at `revision`, or now if that is 0.
    pub(crate) async fn open(service: Service, key: u8, revision: i64) -> Result<Self, EtcdError> {
        let (stream, watch_checks) = (service.watch_stream(), WatchChecks::new(&service));
        let (mut checks, key) = (Checks::default(), v3_key(key));
        match checks.authorize(&service, |may| may.read(&key, &[])).await {
            Ok(()) => {
                let spec = WatchSpec {
                    range: KeyRange::One(key),
                    no_put: false,
                    no_delete: false,
                    prev_kv: false,
                    progress_notify: false,
                };
                stream.create(0, spec, Revision(revision));
            }
            Err(error @ EtcdError::PermissionDenied) => stream.refuse(Refusal::Denied(error)),
            Err(error) => return Err(error),
        }
        Ok(Self { service, stream, checks, watch_checks })
    }

    /// Returns the next responses. The loss of the permission appears as `Canceled`.
    pub(crate) async fn next(&mut self) -> Vec<WatchItem> {
        let items = self.stream.next().await;
        let deliver = |item| match self.watch_checks.delivery(&self.checks, &self.service, &item) {
            Delivery::Send => Some(item),
            Delivery::Skip => None,
            Delivery::Revoke { id, revision, .. } => {
                self.stream.cancel(id);
                Some(WatchItem::Canceled { id, revision })
            }
        };
        items.into_iter().filter_map(deliver).collect()
    }
}
