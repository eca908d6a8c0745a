//! Parses `{"peerURLs":[...]}`, the body of requests that add or update a member.
//!
//! Source:     replies of etcd 3.4.23.

use ::http::StatusCode;
use ::http::header;
use ::http::request::Parts;
use bytes::Bytes;
use config::EndpointUrl;
use gojson::read::{self, Value};
use http_body::Body;
use httpserver::reply::{self, Reply};
use types::limits::V2_JSON_MAX_BYTES;

use super::form::{BodyError, read_whole};

const NAME: &str = "peerURLs";
/// The name of the expected type in the errors of Go's JSON decoder.
const TYPE: &str = r#"struct { PeerURLs []string "json:\"peerURLs\"" }"#;

/// Reads the peer URLs from a request body and returns them sorted.
///
/// # Errors
/// The error reply that etcd would send.
pub(super) async fn from_request<B>(parts: &Parts, body: B) -> Result<Vec<String>, Reply>
where
    B: Body<Data = Bytes> + Unpin + Send,
{
    let media_type = media_type(parts);
    if media_type != "application/json" {
        let message = format!("Bad Content-Type {media_type}, accept application/json");
        return Err(reply::message(StatusCode::UNSUPPORTED_MEDIA_TYPE, &message));
    }

    let body = read_whole(body, V2_JSON_MAX_BYTES).await.map_err(BodyError::into_reply)?;
    from_json(&body).map_err(|message| reply::message(StatusCode::BAD_REQUEST, &message))
}

/// Returns the content type without its parameters. As in etcd, it is converted to lower case only
/// if it has parameters.
fn media_type(parts: &Parts) -> String {
    let content_type = parts.headers.get(header::CONTENT_TYPE);
    let content_type = String::from_utf8_lossy(content_type.map_or(b"", |value| value.as_bytes()));
    match content_type.split_once(';') {
        Some((media_type, _)) => media_type.to_lowercase().trim().to_owned(),
        None => content_type.into_owned(),
    }
}

/// Returns the validated and sorted peer URLs of a JSON body, or etcd's error message.
pub(crate) fn from_json(body: &[u8]) -> Result<Vec<String>, String> {
    let unchecked = url_strings(read::parse(body)?)?;
    let mut urls =
        EndpointUrl::check_peer_urls(&unchecked, false).map_err(|error| error.to_string())?;
    urls.sort_unstable();
    Ok(urls)
}

/// Extracts the URLs as Go's JSON decoder does: the name `peerURLs` matches in any case, its last
/// occurrence counts, and `null` means an empty list.
fn url_strings(value: Value) -> Result<Vec<String>, String> {
    let fields = match value {
        Value::Object(fields) => fields,
        Value::Null => Vec::new(),
        other => {
            return Err(format!(
                "json: cannot unmarshal {} into Go value of type {TYPE}",
                other.kind()
            ));
        }
    };

    // If `peerURLs` occurs twice, the last value counts, but a wrong type in the first is an error.
    let mut urls = Vec::new();
    for (_, value) in fields.into_iter().filter(|(name, _)| name.eq_ignore_ascii_case(NAME)) {
        urls = match value {
            Value::Null => Vec::new(),
            Value::List(values) => values.into_iter().map(url_string).collect::<Result<_, _>>()?,
            other => return Err(mismatch(&other, "[]string")),
        };
    }
    Ok(urls)
}

fn url_string(value: Value) -> Result<String, String> {
    match value {
        Value::Text(url) => Ok(url),
        Value::Null => Ok(String::new()),
        other => Err(mismatch(&other, "string")),
    }
}

/// Go's error message for a value in `peerURLs` that does not have the type `wanted`.
fn mismatch(value: &Value, wanted: &str) -> String {
    let kind = value.kind();
    format!("json: cannot unmarshal {kind} into Go struct field .{NAME} of type {wanted}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected texts are replies of etcd 3.4.23.
    #[test]
    fn invalid_peer_url_bodies_get_etcds_error_messages() {
        let cases = [
            ("", "unexpected end of JSON input"),
            ("{}", "no valid URLs given"),
            ("null", "no valid URLs given"),
            (r#"{"peerURLs":null}"#, "no valid URLs given"),
            (r#"{"peerURLs":["http://a:1"],"peerurls":[]}"#, "no valid URLs given"),
            ("[]", &format!("json: cannot unmarshal array into Go value of type {TYPE}")),
            (
                r#"{"peerURLs":"x"}"#,
                "json: cannot unmarshal string into Go struct field .peerURLs of type []string",
            ),
            (
                r#"{"peerURLs":["http://a:1",2]}"#,
                "json: cannot unmarshal number into Go struct field .peerURLs of type string",
            ),
            (r#"{"peerURLs":[null]}"#, "URL scheme must be http, https, unix, or unixs: "),
            (
                r#"{"PEERURLS":["ftp://a:1"]}"#,
                "URL scheme must be http, https, unix, or unixs: ftp://a:1",
            ),
            (
                r#"{"peerURLs":["http://a"]}"#,
                "URL address does not have the form \"host:port\": http://a",
            ),
            (
                r#"{"peerURLs":["unix:///x"]}"#,
                "URL address does not have the form \"host:port\": unix:///x",
            ),
            (r#"{"peerURLs":["http://a:1/"]}"#, "URL must not contain a path: http://a:1/"),
            (
                r#"{"peerURLs":["http://a:x"]}"#,
                r#"parse "http://a:x": invalid port ":x" after host"#,
            ),
        ];
        for (body, expected) in cases {
            assert_eq!(from_json(body.as_bytes()), Err(expected.to_owned()), "{body}");
        }
    }

    #[test]
    fn urls_are_trimmed_and_sorted() {
        let body = br#"{"other":[{}],"peerURLs":["http://h:1"," http://g:1 ","unix://x:1","http://u@i:1?x"]}"#;
        let expected =
            ["http://g:1", "http://h:1", "http://u@i:1?x", "unix://x:1"].map(str::to_owned);
        assert_eq!(from_json(body), Ok(expected.to_vec()));
    }
}
