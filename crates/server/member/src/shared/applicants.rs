//! The *applicants*: members without data that have asked this leader to add them to the cluster.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use joining::Identity;
use parking_lot::Mutex;
use types::NodeId;

/// Maximum number of applicants. Further ones are told to wait, and are not recorded.
const APPLICANTS_MAX: usize = 32;
/// An applicant that has not asked for this long is forgotten.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The queue of members without data that have asked this leader to add them to the cluster. Each
/// request from an applicant triggers one attempt to add that applicant. The applicant learns the
/// result of the attempt from the response to its next request.
#[derive(Default)]
pub(crate) struct Applicants(Mutex<VecDeque<Applicant>>);

#[derive(Clone)]
pub(crate) struct Applicant {
    pub(crate) identity: Identity,
    /// When the applicant began to wait for a timeout; `None` if it waits for none. For example, an
    /// unreachable member with the applicant's name may only be restarting. That member is replaced
    /// only after it has blocked every attempt for `joining::admission::SILENCE`.
    pub(crate) silent_since: Option<Instant>,
    obstacle: Option<String>,
    asked: Instant,
    is_due: bool,
}

impl Applicants {
    /// Records that a member asks to join, and returns a message that tells it why it must wait.
    pub(crate) fn request(&self, identity: &Identity, now: Instant) -> String {
        let mut all = self.0.lock();
        all.retain(|applicant| now - applicant.asked < IDLE_TIMEOUT);

        let mut obstacle = None;
        if let Some(known) = all.iter_mut().find(|applicant| applicant.identity == *identity) {
            known.asked = now;
            known.is_due = true;
            obstacle.clone_from(&known.obstacle);
        } else if all.len() < APPLICANTS_MAX {
            let identity = identity.clone();
            all.push_back(Applicant {
                identity,
                silent_since: None,
                obstacle: None,
                asked: now,
                is_due: true,
            });
        } else {
            obstacle = Some(format!("{APPLICANTS_MAX} other members are waiting to join"));
        }

        obstacle.unwrap_or_else(|| "the leader is adding this member".to_owned())
    }

    /// Returns the next applicant that the leader should try to add. The same applicant is not
    /// returned again until it has sent another request.
    pub(crate) fn next(&self) -> Option<Applicant> {
        let mut all = self.0.lock();
        let position = all.iter().position(|applicant| applicant.is_due)?;

        // The applicant moves to the back, so that it cannot starve the others by asking often.
        // `remove` cannot fail, because `position` was found under the same lock.
        let applicant = Applicant { is_due: false, ..all.remove(position)? };
        all.push_back(applicant.clone());
        Some(applicant)
    }

    /// Records the result of an attempt to add the applicant `id`. `obstacle` says why the attempt
    /// failed, and is sent in the response to the applicant's next request. Does nothing if the
    /// applicant has been forgotten during the attempt (see [`IDLE_TIMEOUT`]).
    pub(crate) fn report(
        &self,
        id: NodeId,
        obstacle: Option<String>,
        silent_since: Option<Instant>,
    ) {
        if let Some(known) = self.0.lock().iter_mut().rfind(|applicant| applicant.identity.id == id)
        {
            known.obstacle = obstacle;
            known.silent_since = silent_since;
        }
    }
}
