//! Decides whether the keys of a reading, which merges both stores, are those of the store that
//! [`Verdict`] chooses.
//!
//! Most users have keys in only one store, and need no access to the other. But a path that looks
//! empty only because its store was not read must never empty a file.

use discovery::{UnreadV2, V2Holds, Verdict};
use etch_client::v2::Error as V2Error;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::{InV2, InV3, Reading, V3Spans};
use crate::span::{Subtree, outermost};
use crate::store::{Backend, Needs, ReadError, V2};

/// Maximum number of concurrent queries about v2. A member handles them on one thread.
const QUESTIONS_MAX: usize = 8;

const REMEDY: &str = "choose with -backend etcdv2 or -backend etcdv3, or, for etcdctl \
                      template, set ETCDCTL_API to 2 or 3";

impl Reading<'_> {
    /// Checks that the keys that were read are the right ones for `needs`, and all of them.
    pub(crate) async fn verify(&self, needs: &Needs) -> Result<(), ReadError> {
        self.check_v3_refusals(needs)?;
        self.check_v2_failures(needs).await?;
        self.check_conflicts(needs).await?;
        self.require_v2_keys(needs).await
    }

    fn check_v3_refusals(&self, needs: &Needs) -> Result<(), ReadError> {
        let V3Spans { required, optional } = self.v3_spans(needs);
        let refusal = |span: &Subtree| match span.find_in(&self.v3) {
            Some(InV3::Refused(refusal)) => Some(&refusal.message),
            Some(InV3::Read) | None => None,
        };

        for span in required.iter().chain(&optional) {
            let Some(message) = refusal(span) else { continue };
            let is_key = self.store.backend != Backend::V2 && needs.keys.contains(span);

            // `-template` asks for a key with and without its leading slash. Either is enough.
            let other = span.other_spelling();
            let is_other_read = needs.keys.contains(&other) && refusal(&other).is_none();
            if self.store.v3.seen.contains(span) || !(is_other_read || optional.contains(span)) {
                return Err(ReadError::Refused(message.clone()));
            }

            if optional.contains(span) && is_key {
                return Err(ReadError::Refused(format!("{message}; v2 has the path, so {REMEDY}")));
            }
            if optional.contains(span) {
                self.store.report_unread_v3(message);
            }
        }
        Ok(())
    }

    /// Fails if v2 may have keys in a span that it has not served.
    async fn check_v2_failures(&self, needs: &Needs) -> Result<(), ReadError> {
        let (v2, backend) = (&self.store.v2, self.store.backend);
        let mut unread = Vec::new();
        for span in outermost(&needs.in_v2(backend)) {
            let Some(InV2::Failed(error)) = span.find_in(&self.v2) else { continue };

            // A proxy's error page looks like a v2 that is off, and must not remove keys from a file.
            let is_key = needs.keys.contains(&span);
            let is_lost = v2.seen.contains(&span) && (!is_key || self.is_empty(&span));
            if is_lost || (is_key && backend == Backend::V2) {
                return Err(v2.failure(error));
            }
            unread.push((span, error.clone()));
        }

        // Usually one query settles all spans.
        let Some((_, error)) = unread.first() else { return Ok(()) };
        if UnreadV2::under(&self.store.v3.client, "", error).await.ok() == Some(UnreadV2::Empty) {
            return Ok(());
        }
        let checks = stream::iter(unread).map(|(span, error)| self.check_unread(span, error));
        checks.buffered(QUESTIONS_MAX).try_collect().await
    }

    async fn check_unread(&self, span: Subtree, error: V2Error) -> Result<(), ReadError> {
        let v3 = &self.store.v3;
        let state = UnreadV2::under(&v3.client, &span.key, &error).await;
        let state = state.map_err(|error| v3.failure(&span, &error))?;
        if !state.may_differ(!span.is_tree && !self.is_empty(&span)) {
            return Ok(());
        }

        let (path, cause) = (span.path(), V2::cause(&error));
        Err(ReadError::Refused(format!(
            "{path:?} may have keys in v2, which cannot be read: {cause}; if the keys are in v2, use \
             a member that serves v2 and a user whom v2 admits, otherwise -backend etcdv3"
        )))
    }

    fn is_empty(&self, span: &Subtree) -> bool {
        self.found.inside(span).next().is_none()
    }

    /// Fails if both stores have keys, and differ in a span that v2 has. Instances of services are
    /// exempt, because each registrar chooses its own store.
    async fn check_conflicts(&self, needs: &Needs) -> Result<(), ReadError> {
        if self.store.backend != Backend::Either {
            return Ok(());
        }
        for span in outermost(&needs.keys) {
            let keys = || self.found.inside(&span).map(|(key, _)| key);
            let is_in_v2 = keys().any(|key| self.v2_keys.contains_key(key));
            let differs = keys().any(|key| self.v2_keys.get(key) != Some(&true));
            if !is_in_v2 || !differs {
                continue;
            }

            let v3_has_keys = self.v3_has_keys(&span).await? || self.v3_had_any(&span).await?;
            if Verdict::of(v3_has_keys, V2Holds::OtherAnswer) == Verdict::Conflict {
                let path = span.path();
                return Err(ReadError::Refused(format!(
                    "v2 and v3 both have keys, and differ in {path:?}; {REMEDY}"
                )));
            }
        }
        Ok(())
    }

    async fn v3_has_keys(&self, span: &Subtree) -> Result<bool, ReadError> {
        let v3 = &self.store.v3;
        // No revision means that the endpoint does not serve v3.
        if self.has_v3_keys || self.found.revision == 0 {
            return Ok(self.has_v3_keys);
        }
        discovery::v3_has_keys(&v3.client).await.map_err(|error| v3.failure(span, &error))
    }

    /// Whether one of the keys in a span has been deleted from v3, so that v2 has only its old copy.
    async fn v3_had_any(&self, span: &Subtree) -> Result<bool, ReadError> {
        let v3 = &self.store.v3;
        if self.found.revision == 0 {
            return Ok(false);
        }
        let keys = self.found.inside(span).map(|(key, _)| key.clone()).collect();
        discovery::v3_had(&v3.client, keys).await.map_err(|error| v3.failure(span, &error))
    }

    /// In confd, a missing v2 key is an error. That rule applies if v2 is the chosen store.
    async fn require_v2_keys(&self, needs: &Needs) -> Result<(), ReadError> {
        if !needs.are_keys_required {
            return Ok(());
        }
        let absence =
            outermost(&needs.keys).into_iter().find_map(|span| match self.v2.get(&span) {
                Some(InV2::Absent(message)) => Some((message.clone()?, span)),
                Some(InV2::Present | InV2::Failed(_)) | None => None,
            });
        let Some((message, span)) = absence else { return Ok(()) };

        if self.store.backend == Backend::V2 {
            return Err(ReadError::Refused(message));
        }

        // A path that was in v3 may become empty.
        let is_v2 = !self.has_v3_keys
            && !self.store.v3.seen.contains(&span)
            && self.store.v2.has_keys().await?
            && Verdict::of(self.v3_has_keys(&span).await?, V2Holds::OtherKeys) == Verdict::V2;
        if is_v2 { Err(ReadError::Refused(message)) } else { Ok(()) }
    }
}
