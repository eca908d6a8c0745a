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
        (api.load.is_on() || api.audit().is_some()).then(|| {
            let length = parts.headers.get(header::CONTENT_LENGTH);
            let body_bytes = length.and_then(|it| it.to_str().ok()?.parse().ok()).unwrap_or(0);
            let (method, uri) = (format!("v2 {}", parts.method), parts.uri.clone());
            Box::new(Self {
                api,
                author,
                method,
                is_read: parts.method.is_safe(),
                uri,
                body_bytes,
                reply: None,
                subjects: Subjects::default(),
            })
        })
    }

    pub(crate) fn responded(&mut self, reply: &Response<impl Body>) {
        self.subjects = reply.extensions().get().cloned().unwrap_or_default();
        let estimate = reply.extensions().get().map(|EstimatedBytes(bytes)| *bytes);
        self.reply = Some((reply.status(), estimate.unwrap_or(reply.body().size_hint().lower())));
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        let (status, path) = (self.reply.map(|(status, _)| status), self.uri.path());
        // The name comes from the request, and its password may be wrong.
        let is_refused = status == Some(StatusCode::UNAUTHORIZED) && !self.author.is_certificate;
        let target = self.uri.path_and_query().map_or(0, |target| target.as_str().len());
        // The readers of these counts are authorized by v3 alone.
        let key = path.strip_prefix("/v2/keys").filter(|_| !self.api.handle().is_v2_auth_on());
        self.api.load.count(&Traffic {
            user: if is_refused { "" } else { self.author.name },
            address: self.author.address,
            method: &self.method,
            key: key.unwrap_or_default().as_bytes(),
            requests: 1,
            received_bytes: u64::from(self.body_bytes) + target as u64,
            sent_bytes: self.reply.map_or(0, |(_, bytes)| bytes),
        });
        if let Some(audit) = self.api.audit() {
            let error = status.map_or(Some(NO_RESPONSE.to_owned()), |it| {
                (!it.is_success()).then(|| it.to_string())
            });
            // The query may contain a key's value.
            let keys = vec![(Bytes::copy_from_slice(path.as_bytes()), Bytes::new())];
            audit.record(&Audited {
                author: self.author,
                method: &self.method,
                subjects: &Subjects { keys, ..self.subjects.clone() },
                error: error.as_deref(),
                is_read: self.is_read,
            });
        }
    }
}
