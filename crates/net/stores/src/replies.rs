//! Checks that a reply is the one that S3 gives to its request.
//!
//! `object_store` takes any success status for a success, and any XML or HTML for a listing. So a
//! proxy's maintenance page would count as an empty archive, or as a stored or deleted object.

use std::fmt;

use http::{Method, StatusCode};
use object_store::client::HttpRequest;
use object_store::path::Path;
use serde::Deserialize;

/// How many characters of an unexpected reply an error quotes.
const QUOTED_CHARS_MAX: usize = 200;
/// Marks the one PUT that goes to a credential server, and not to S3.
const METADATA_TOKEN_HEADER: &str = "x-aws-ec2-metadata-token-ttl-seconds";

/// What a request asks for.
pub(crate) enum Request {
    /// A page of a listing. The strings are empty if the request lacks that parameter.
    List { prefix: String, token: String },
    /// An object is stored or deleted.
    Change,
    /// An object, or credentials.
    Other,
}

/// Why a reply cannot be used.
#[derive(Debug)]
pub(crate) enum BadReply {
    /// Something else has responded in place of S3. The string is the beginning of its reply.
    Foreign(String),
    /// The listing has more pages, but no way to request the next one.
    Truncated,
    /// The server, or a cache, has listed other objects than those that were requested.
    OtherPrefix(String),
}

/// The documents that S3 sends, by their root element.
#[derive(Deserialize)]
enum Document {
    #[serde(alias = "ListBucketV2Result", alias = "ListObjectsV2Output")]
    ListBucketResult(Page),
    Error {},
    /// Some S3-compatible servers send this in place of an empty body.
    #[serde(alias = "PutObjectResult")]
    PutObjectResponse {},
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    #[serde(default)]
    prefix: String,
    /// Every listing has this field. Servers differ in its case.
    is_truncated: String,
    #[serde(default)]
    next_continuation_token: String,
}

impl Request {
    pub(crate) fn of(request: &HttpRequest) -> Self {
        let query = request.uri().query().unwrap_or_default();
        let parameter = |name: &str| {
            let mut parameters = url::form_urlencoded::parse(query.as_bytes());
            parameters.find(|(key, _)| key == name).unwrap_or_default().1.into_owned()
        };

        if parameter("list-type") == "2" {
            return Self::List {
                prefix: parameter("prefix"),
                token: parameter("continuation-token"),
            };
        }

        let is_change = matches!(*request.method(), Method::PUT | Method::DELETE)
            && !request.headers().contains_key(METADATA_TOKEN_HEADER);
        if is_change { Self::Change } else { Self::Other }
    }

    /// Checks the replies that would count as a success. `object_store` reports the others.
    pub(crate) fn check(&self, status: StatusCode, body: &str) -> Result<(), BadReply> {
        // Deleting a missing object counts as a success.
        let is_missing = status == StatusCode::NOT_FOUND && matches!(self, Self::Change);
        if !status.is_success() && !is_missing {
            return Ok(());
        }

        match (self, quick_xml::de::from_str(body)) {
            (Self::List { prefix, token }, Ok(Document::ListBucketResult(page))) => {
                page.check(prefix, token)
            }
            (Self::Change, _) if body.trim().is_empty() => Ok(()),
            (Self::Change, Ok(Document::Error {})) if is_missing => Ok(()),
            (Self::Change, Ok(Document::PutObjectResponse {})) | (Self::Other, _) => Ok(()),
            _ => Err(BadReply::foreign(body)),
        }
    }
}

impl Page {
    fn check(self, prefix: &str, token: &str) -> Result<(), BadReply> {
        // A server need not repeat the prefix, or its slash.
        if !self.prefix.is_empty() && self.prefix.trim_matches('/') != prefix.trim_matches('/') {
            return Err(BadReply::OtherPrefix(self.prefix));
        }

        // `object_store` continues exactly if there is a token, even one that it has just used.
        let next = &self.next_continuation_token;
        let is_truncated = self.is_truncated.eq_ignore_ascii_case("true");
        let is_stuck = if next.is_empty() { is_truncated } else { next == token };
        if is_stuck { Err(BadReply::Truncated) } else { Ok(()) }
    }
}

impl BadReply {
    fn foreign(body: &str) -> Self {
        Self::Foreign(body.trim().chars().take(QUOTED_CHARS_MAX).collect())
    }

    /// Whether the cause may be an outage, which ends by itself.
    pub(crate) fn may_pass(&self) -> bool {
        matches!(self, Self::Foreign(_))
    }
}

impl fmt::Display for BadReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Foreign(text) => write!(f, "the reply is not that of an S3 bucket: {text:?}"),
            Self::Truncated => write!(
                f,
                "the listing is truncated, and has no new continuation token; the server must \
                 support ListObjectsV2"
            ),
            Self::OtherPrefix(name) => {
                write!(f, "the server has listed {name:?}, which is elsewhere")
            }
        }
    }
}

impl std::error::Error for BadReply {}

impl From<BadReply> for object_store::Error {
    fn from(reply: BadReply) -> Self {
        Self::Generic { store: "S3", source: Box::new(reply) }
    }
}

/// Checks that a download is not a web page or an error document. No archive object is markup.
/// Its checksum would reject the page too, but would blame the archive for an outage.
pub(crate) fn check_download(content: &[u8]) -> Result<(), BadReply> {
    if content.trim_ascii_start().starts_with(b"<") {
        return Err(BadReply::foreign(&String::from_utf8_lossy(content)));
    }
    Ok(())
}

/// Removes names that would make `object_store` reject the whole listing, such as `a//b`. None of
/// them is ours.
pub(crate) fn without_invalid_names(listing: &str) -> String {
    let mut listing = listing.to_owned();
    for (element, field) in [("Contents", "Key"), ("CommonPrefixes", "Prefix")] {
        let [start, end, field] =
            [format!("<{element}>"), format!("</{element}>"), format!("<{field}>")];
        let is_invalid = |content: &str| {
            let name = content.split_once(&field).and_then(|(_, rest)| rest.split('<').next());
            // A character reference may stand for a control character.
            name.is_some_and(|name| {
                Path::parse(name).is_err()
                    || name
                        .trim_end_matches('/')
                        .rsplit('/')
                        .take(1)
                        .any(|last| last.contains("&#"))
            })
        };
        let pieces = listing.split_inclusive(&end).map(|piece| match piece.split_once(&start) {
            Some((before, content)) if is_invalid(content) => before,
            _ => piece,
        });
        listing = pieces.collect();
    }
    listing
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_listing_of_the_requested_prefix_passes() {
        let request = Request::List { prefix: "a&b/".into(), token: "1".into() };
        let passes = |body: &str| request.check(StatusCode::OK, body).is_ok();
        let page = |content: &str| format!("<ListBucketResult>{content}</ListBucketResult>");

        assert!(passes(
            "\u{feff}<?xml version='1.0'?>\n<ListBucketResult xmlns='s3'>\n <Prefix>a&amp;b/</Prefix>\
             <CommonPrefixes><Prefix>a&amp;b/c/</Prefix></CommonPrefixes>\
             <IsTruncated>false</IsTruncated><NextContinuationToken/></ListBucketResult>"
        ));
        assert!(passes(&page("<Prefix/><IsTruncated>False</IsTruncated>")));
        assert!(passes(&page(
            "<IsTruncated>true</IsTruncated><NextContinuationToken>2</NextContinuationToken>"
        )));

        for body in [
            "",
            "Back soon",
            "<html><body>Back soon</body></html>",
            "<Error><Code>InternalError</Code></Error>",
            "<ListAllMyBucketsResult/>",
            "<ListBucketResult><Prefix/>",
            "<ListBucketResult/>",
            &page("<NextMarker>a</NextMarker>"),
            &page("<IsTruncated>True</IsTruncated>"),
            &page("<Prefix>other/</Prefix><IsTruncated>false</IsTruncated>"),
            &page("<IsTruncated>true</IsTruncated><NextMarker>a</NextMarker>"),
            &page("<IsTruncated>true</IsTruncated><NextContinuationToken/>"),
            &page("<IsTruncated/><NextContinuationToken>1</NextContinuationToken>"),
        ] {
            assert!(!passes(body), "{body}");
        }
    }

    #[test]
    fn a_page_or_an_error_document_confirms_no_change() {
        let error = "<Error><Code>NoSuchKey</Code></Error>";
        for (status, body, passes) in [
            (200, "", true),
            (200, "<PutObjectResponse><ETag>1</ETag></PutObjectResponse>", true),
            (404, error, true),
            (200, error, false),
            (200, "<html>Back soon</html>", false),
            (404, "404 page not found", false),
        ] {
            let checked = Request::Change.check(status.try_into().unwrap(), body);
            assert_eq!(checked.is_ok(), passes, "{status} {body}");
        }
    }

    #[test]
    fn the_session_token_of_a_machine_is_not_taken_for_a_page() {
        let request = http::Request::put("/latest/api/token").header(METADATA_TOKEN_HEADER, 600);
        let request = Request::of(&request.body(Vec::new().into()).unwrap());
        assert!(request.check(StatusCode::OK, "token").is_ok());
    }
}
