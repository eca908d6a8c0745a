//! Decides whether a file may be rendered although a store has refused a read or is not served.
//!
//! Most users have keys in only one store, and need no access to the other. But a path that looks
//! empty only because its store was not read must never empty a file.

use discovery::UnreadV2;
use etch_client::v2::Error as V2Error;
use futures_util::{StreamExt as _, stream};

use super::{InV2, InV3, Reading, V3_REQUESTS_MAX, V3Spans};
use crate::span::{Subtree, outermost};
use crate::store::{Backend, Needs, ReadError, V2, is_denial};

impl Reading<'_> {
    /// Checks that the keys that were read are all that `needs` covers.
    pub(crate) async fn verify(&self, needs: &Needs) -> Result<(), ReadError> {
        let result = self.verify_both(needs).await;
        if result.is_err() {
            // The retry must notice if v2 has been opened meanwhile.
            self.store.v2.forget_closure();
        }
        result
    }

    async fn verify_both(&self, needs: &Needs) -> Result<(), ReadError> {
        let unread_in_v2 = self.tolerate_v2_failures(needs)?;
        self.tolerate_v3_refusals(needs)?;
        self.rule_out_v2_keys(&unread_in_v2).await?;
        self.require_v2_keys(needs).await
    }

    /// Returns the spans that v2 has not served, if v3 may stand in for all of them.
    fn tolerate_v2_failures(&self, needs: &Needs) -> Result<Vec<(Subtree, &V2Error)>, ReadError> {
        let (v2, backend) = (&self.store.v2, self.store.backend);
        let mut unread = Vec::new();
        for span in outermost(&needs.in_v2(backend)) {
            let Some(InV2::Failed(error)) = span.find_in(&self.v2) else { continue };

            let is_tolerable = if needs.keys.contains(&span) {
                backend == Backend::Either && V2::is_closed(error) && !v2.is_used()
            } else {
                !v2.seen.contains(&span)
            };
            if !is_tolerable {
                return Err(v2.failure(error));
            }
            unread.push((span, error));
        }
        Ok(unread)
    }

    fn tolerate_v3_refusals(&self, needs: &Needs) -> Result<(), ReadError> {
        let v3 = &self.store.v3;
        let V3Spans { required, optional } = self.v3_spans(needs);
        let refusal = |span: &Subtree| match span.find_in(&self.v3) {
            Some(InV3::Refused(message)) => Some(message),
            Some(InV3::Read) | None => None,
        };

        for span in &required {
            let Some(message) = refusal(span) else { continue };

            // `-template` asks for a key with and without its leading slash. Either is enough.
            let other = span.other_spelling();
            let is_other_read = needs.keys.contains(&other)
                && (refusal(&other).is_none() || optional.contains(&other));
            if !is_other_read || v3.seen.contains(span) {
                return Err(ReadError::Refused(message.clone()));
            }
        }

        for span in &optional {
            let Some(message) = refusal(span) else { continue };

            let is_login_lost = v3.is_used() && !is_denial(message);
            if is_login_lost || v3.seen.contains(span) {
                return Err(ReadError::Refused(message.clone()));
            }
            self.store.report_unread_v3(message);
        }
        Ok(())
    }

    /// Fails if the file may lack keys that are in v2. A span that has passed this check with v3 keys
    /// is known to belong to v3, and may become empty.
    async fn rule_out_v2_keys(&self, unread: &[(Subtree, &V2Error)]) -> Result<(), ReadError> {
        let store = self.store;
        let doubtful: Vec<(Subtree, V2Error)> = unread
            .iter()
            .filter(|(span, _)| !store.only_in_v3.contains(span))
            .map(|(span, error)| (span.clone(), (*error).clone()))
            .collect();
        let Some(cause) = doubtful.first().map(|(_, error)| V2::cause(error)) else {
            return Ok(());
        };

        let whole = UnreadV2::under(&store.v3.client, "").await;
        let has_empty_span = doubtful.iter().any(|(span, _)| self.is_empty(span));
        let checks = doubtful.into_iter().map(|(span, error)| self.check_span(span, error, whole));
        let mut checks = stream::iter(checks).buffered(V3_REQUESTS_MAX);
        while let Some(result) = checks.next().await {
            result?;
        }

        let may_miss_keys = match whole {
            UnreadV2::Empty => false,
            UnreadV2::Keys | UnreadV2::Withheld | UnreadV2::Unanswered => true,
            UnreadV2::Unsupported => has_empty_span,
        };
        if may_miss_keys {
            store.report_unread_v2(&cause);
        }
        Ok(())
    }

    fn is_empty(&self, span: &Subtree) -> bool {
        self.found.inside(span).next().is_none()
    }

    /// Checks one span that v2 has answered with `error`. `whole` is the state of all of v2.
    async fn check_span(
        &self,
        span: Subtree,
        error: V2Error,
        whole: UnreadV2,
    ) -> Result<(), ReadError> {
        let client = &self.store.v3.client;
        let is_empty = self.is_empty(&span);
        let state = match whole {
            UnreadV2::Empty => whole,
            UnreadV2::Unsupported if !is_empty => whole,
            _ if is_empty => UnreadV2::under(client, &span.key).await,
            _ if span.is_tree => UnreadV2::missing_in_v3(client, &span.key).await,
            _ => UnreadV2::Empty,
        };

        let may_be_incomplete = match state {
            UnreadV2::Empty => false,
            UnreadV2::Keys => true,
            // Members of 0.5 and older refuse this question too. With them, assume that the keys
            // are in v3 if the template has found any key there.
            UnreadV2::Withheld if whole == UnreadV2::Withheld => self.found.values.is_empty(),
            UnreadV2::Withheld | UnreadV2::Unanswered => is_empty,
            // A cluster without v2 is the usual case for users of v3.
            UnreadV2::Unsupported => is_empty && !V2::is_closed(&error),
        };
        if !may_be_incomplete {
            // Without a response, the next render must ask again.
            if !is_empty && state != UnreadV2::Unanswered {
                self.store.only_in_v3.insert(&span);
            }
            return Ok(());
        }

        let (path, cause) = (span.path(), V2::cause(&error));
        let problem =
            if is_empty { "has no keys in v3" } else { "has a directory that only v2 has keys in" };
        Err(ReadError::Refused(format!(
            "{path:?} {problem}, and cannot be read from v2: {cause}; if the keys are in v2, use a \
             member that serves v2 and a user whom v2 admits, otherwise -backend etcdv3"
        )))
    }

    /// In confd, a missing v2 key is an error. That rule applies if only v2 is in use.
    async fn require_v2_keys(&self, needs: &Needs) -> Result<(), ReadError> {
        if !needs.are_keys_required {
            return Ok(());
        }
        let absence =
            outermost(&needs.keys).into_iter().find_map(|span| match self.v2.get(&span) {
                Some(InV2::Absent(message)) => message.clone(),
                Some(InV2::Present | InV2::Failed(_)) | None => None,
            });
        let Some(message) = absence else { return Ok(()) };

        let was_v3_never_written = self.found.revision == 1;
        if self.store.backend == Backend::V2
            || (was_v3_never_written && self.store.v2.has_keys().await?)
        {
            return Err(ReadError::Refused(message));
        }
        Ok(())
    }
}
