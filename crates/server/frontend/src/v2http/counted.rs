//! Counts a v2 request for `etcdctl top`. The events of a watch are not counted.

use ::http::request::Parts;
use ::http::{Response, StatusCode, Uri, header};
use api::{Load, Traffic};
use http_body::Body as _;
use proto::stamp::Author;

use super::V2Body;

/// A request that is being answered.
pub(crate) struct Counted<'a> {
    load: &'a Load,
    method: String,
    uri: Uri,
    body_bytes: u32,
}

impl<'a> Counted<'a> {
    pub(crate) fn begin(load: &'a Load, parts: &Parts) -> Self {
        let length = parts.headers.get(header::CONTENT_LENGTH);
        let body_bytes = length.and_then(|it| it.to_str().ok()?.parse().ok()).unwrap_or(0);
        Self { load, method: format!("v2 {}", parts.method), uri: parts.uri.clone(), body_bytes }
    }

    pub(crate) fn end(&self, author: &Author<'_>, reply: &Response<V2Body>) {
        let target = self.uri.path_and_query().map_or(0, |target| target.as_str().len());
        self.load.count(&Traffic {
            user: if reply.status() == StatusCode::UNAUTHORIZED { "" } else { author.name },
            address: author.address,
            method: &self.method,
            key: self.uri.path().strip_prefix("/v2/keys").unwrap_or_default().as_bytes(),
            requests: 1,
            received_bytes: u64::from(self.body_bytes) + target as u64,
            sent_bytes: reply.body().size_hint().lower(),
        });
    }
}
