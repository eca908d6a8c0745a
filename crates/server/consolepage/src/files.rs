//! Serves the files of the page.

use http::request::Parts;
use http::{Method, StatusCode, header};
use httpserver::reply::{self, Reply};

use crate::bundle::File;

pub(crate) fn respond(parts: &Parts) -> Reply {
    if parts.method != Method::GET && parts.method != Method::HEAD {
        return reply::method_not_allowed(Some("GET, HEAD"));
    }
    // The location is relative, so that it works behind a proxy that adds a prefix.
    let Some(name) = parts.uri.path().strip_prefix("/console/") else {
        return reply::moved(&parts.method, "console/");
    };
    let Some(file) = File::named(name) else { return reply::not_found() };
    let listed = |name| {
        let values = parts.headers.get_all(name).into_iter().filter_map(|it| it.to_str().ok());
        values.flat_map(|list| list.split(',')).map(str::trim)
    };
    let mut reply = reply::with_type(StatusCode::OK, file.media_type(), file.bytes);
    if listed(header::IF_NONE_MATCH).any(|known| known == file.entity_tag) {
        reply = reply::empty(StatusCode::NOT_MODIFIED);
    } else if listed(header::ACCEPT_ENCODING).any(|coding| coding == "gzip") {
        *reply.body_mut() = file.gzip.into();
        reply::set(reply.headers_mut(), header::CONTENT_ENCODING, "gzip");
    }
    let headers = reply.headers_mut();
    reply::set(headers, header::ETAG, file.entity_tag);
    reply::set(headers, header::VARY, "Accept-Encoding");
    // The names stay the same from release to release, so browsers must revalidate each time.
    reply::set(headers, header::CACHE_CONTROL, "no-cache");
    reply
}
