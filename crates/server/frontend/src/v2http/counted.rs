//! Counts a v2 request for `etcdctl top`, and records it in the audit log. The events of a watch
//! are not counted.

use ::http::request::Parts;
use ::http::{Response, StatusCode, Uri, header};
use api::audit::{Audited, NO_RESPONSE};
use api::{Api, Subjects, Traffic};
use bytes::Bytes;
use http_body::Body;
use proto::stamp::Author;

/// The estimated size of a chunked response, whose exact length is not known in advance.
#[derive(Clone)]
pub(super) struct EstimatedBytes(pub(super) u64);

/// Tells the audit log what a request was about, beyond its path.
pub(super) fn with_subjects(mut reply: Response<Bytes>, subjects: Subjects) -> Response<Bytes> {
    reply.extensions_mut().insert(subjects);
    reply
}

/// A request in progress, which is counted on drop.
pub(crate) struct Counted<'a> {
    api: &'a Api,
    author: Author<'a>,
    method: String,
    is_read: bool,
    uri: Uri,
    body_bytes: u32,
    /// The status and the size of the response.
    reply: Option<(StatusCode, u64)>,
    subjects: Subjects,
}

impl<'a> Counted<'a> {
    /// Returns `None` if nothing records the request.
    #[inline]
    pub(crate) fn begin(api: &'a Api, author: Author<'a>, parts: &Parts) -> Option<Box<Self>> {
        if !api.load.is_on() && api.audit().is_none() {
            return None;
        }

        let length = parts.headers.get(header::CONTENT_LENGTH);
        let body_bytes = length.and_then(|length| length.to_str().ok()?.parse().ok());
        Some(Box::new(Self {
            api,
            author,
            method: format!("v2 {}", parts.method),
            is_read: parts.method.is_safe(),
            uri: parts.uri.clone(),
            body_bytes: body_bytes.unwrap_or(0),
            reply: None,
            subjects: Subjects::default(),
        }))
    }

    /// Records the response. A request that is dropped before this call counts as unanswered.
    pub(crate) fn responded(&mut self, reply: &Response<impl Body>) {
        self.subjects = reply.extensions().get().cloned().unwrap_or_default();

        let bytes = match reply.extensions().get() {
            Some(EstimatedBytes(bytes)) => *bytes,
            None => reply.body().size_hint().lower(),
        };
        self.reply = Some((reply.status(), bytes));
    }

    fn status(&self) -> Option<StatusCode> {
        self.reply.map(|(status, _)| status)
    }

    fn count_traffic(&self) {
        // The name comes from the request, and its password may be wrong.
        let is_refused =
            self.status() == Some(StatusCode::UNAUTHORIZED) && !self.author.is_certificate;

        // Only v3 auth decides who may read the load statistics. So the statistics must not show
        // keys that v2 auth protects.
        let key = match self.uri.path().strip_prefix("/v2/keys") {
            Some(key) if !self.api.handle().is_v2_auth_on() => key,
            _ => "",
        };

        let target_bytes = self.uri.path_and_query().map_or(0, |target| target.as_str().len());
        self.api.load.count(&Traffic {
            user: if is_refused { "" } else { self.author.name },
            address: self.author.address,
            method: &self.method,
            key: key.as_bytes(),
            requests: 1,
            received_bytes: u64::from(self.body_bytes) + target_bytes as u64,
            sent_bytes: self.reply.map_or(0, |(_, bytes)| bytes),
        });
    }

    fn record_in_audit_log(&self) {
        let Some(audit) = self.api.audit() else { return };
        let error = match self.status() {
            None => Some(NO_RESPONSE.to_owned()),
            Some(status) if status.is_success() => None,
            Some(status) => Some(status.to_string()),
        };

        // Only the path is recorded, because the query may contain a key's value.
        let keys = vec![(Bytes::copy_from_slice(self.uri.path().as_bytes()), Bytes::new())];
        audit.record(&Audited {
            author: self.author,
            method: &self.method,
            subjects: &Subjects { keys, ..self.subjects.clone() },
            error: error.as_deref(),
            is_read: self.is_read,
        });
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.count_traffic();
        self.record_in_audit_log();
    }
}
