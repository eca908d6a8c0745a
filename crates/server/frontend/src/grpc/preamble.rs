//! The header checks that grpc-go's transport makes before a method runs: content type, HTTP
//! method, timeout, compression.
//!
//! Source:     grpc-go 1.82 `internal/transport/http2_server.go`, `http_util.go`.

use std::time::Duration;

use ::http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use tonic::Status;
use types::grpc_text;

/// The content type of gRPC requests; a subtype may follow.
const CONTENT_TYPE: &str = "application/grpc";
/// The longest timeout in hours that fits into a Go `time.Duration`. A longer timeout is reduced to
/// the longest duration.
const HOURS_MAX: u64 = i64::MAX as u64 / 3_600_000_000_000;

/// How the messages of a request are compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    None,
    Gzip,
}

/// The checked headers of a gRPC call.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Preamble {
    /// Content type of the response, or `None` for the default.
    pub(crate) content_type: Option<HeaderValue>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) encoding: Encoding,
}

/// The response to a call with invalid headers. It consists of headers alone.
#[derive(Debug)]
pub(crate) struct Refusal {
    http: StatusCode,
    status: Status,
}

impl Refusal {
    fn new(http: StatusCode, status: Status) -> Self {
        Self { http, status }
    }

    pub(crate) fn into_response(self) -> Response<()> {
        let mut response: Response<()> = self.status.into_http();
        *response.status_mut() = self.http;
        response
    }
}

/// Checks the headers of a gRPC call in the same order as grpc-go.
pub(crate) fn read(method: &Method, headers: &HeaderMap) -> Result<Preamble, Refusal> {
    let [content_type, timeout_text, encoding] = first_values(headers);

    let content_type = String::from_utf8_lossy(content_type.unwrap_or_default());
    let Some(subtype) = subtype(&content_type) else {
        let status = Status::invalid_argument(grpc_text::bad_content_type(&content_type));
        return Err(Refusal::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, status));
    };

    let timeout = match timeout_text {
        None => None,
        Some(value) => match timeout(&String::from_utf8_lossy(value)) {
            Ok(timeout) => Some(timeout),
            Err(reason) => {
                let status = Status::internal(grpc_text::bad_timeout(reason));
                return Err(Refusal::new(StatusCode::BAD_REQUEST, status));
            }
        },
    };

    if method != Method::POST {
        let status = Status::internal(grpc_text::not_post(method.as_str()));
        return Err(Refusal::new(StatusCode::METHOD_NOT_ALLOWED, status));
    }

    // The remaining errors are failures of a well-formed call, so their HTTP status is 200.
    if timeout == Some(Duration::ZERO) {
        let status = Status::deadline_exceeded(grpc_text::DEADLINE_EXCEEDED);
        return Err(Refusal::new(StatusCode::OK, status));
    }
    let encoding = match encoding {
        None | Some(b"" | b"identity") => Encoding::None,
        Some(b"gzip") => Encoding::Gzip,
        Some(other) => {
            let text = grpc_text::no_decompressor(&String::from_utf8_lossy(other));
            return Err(Refusal::new(StatusCode::OK, Status::unimplemented(text)));
        }
    };

    Ok(Preamble { content_type: response_type(subtype), timeout, encoding })
}

/// Returns the content type, the timeout and the compression. A call has so few headers that one
/// pass over them costs less than hashing three names.
fn first_values(headers: &HeaderMap) -> [Option<&[u8]>; 3] {
    let mut values = [None; 3];
    for (name, value) in headers {
        let at = match name.as_str() {
            "content-type" => 0,
            "grpc-timeout" => 1,
            "grpc-encoding" => 2,
            _ => continue,
        };
        values[at].get_or_insert(value.as_bytes());
    }
    values
}

/// Returns the part of a content type after `application/grpc`, or `None` if the content type is
/// not gRPC.
fn subtype(content_type: &str) -> Option<&str> {
    let rest = content_type.strip_prefix(CONTENT_TYPE)?;
    if rest.is_empty() { Some("") } else { rest.strip_prefix(['+', ';']) }
}

/// Returns the content type of the response, which repeats the subtype of the request.
fn response_type(subtype: &str) -> Option<HeaderValue> {
    if subtype.is_empty() {
        return None;
    }
    HeaderValue::from_str(&format!("{CONTENT_TYPE}+{subtype}")).ok()
}

/// Parses the timeout of a gRPC call: up to eight digits and a unit.
pub(crate) fn timeout(text: &str) -> Result<Duration, String> {
    if text.len() < 2 {
        return Err(format!("transport: timeout string is too short: {text:?}"));
    }
    if text.len() > 9 {
        return Err(format!("transport: timeout string is too long: {text:?}"));
    }

    let unit: fn(u64) -> Duration = match text.as_bytes()[text.len() - 1] {
        b'H' => from_hours,
        b'M' => |minutes| Duration::from_secs(minutes * 60),
        b'S' => Duration::from_secs,
        b'm' => Duration::from_millis,
        b'u' => Duration::from_micros,
        b'n' => Duration::from_nanos,
        _ => return Err(format!("transport: timeout unit is not recognized: {text:?}")),
    };

    // `parse` alone would accept a leading `+`, which Go refuses.
    let digits = &text[..text.len() - 1];
    if digits.bytes().all(|byte| byte.is_ascii_digit())
        && let Ok(number) = digits.parse()
    {
        return Ok(unit(number));
    }
    Err(format!("strconv.ParseUint: parsing {digits:?}: invalid syntax"))
}

fn from_hours(hours: u64) -> Duration {
    if hours > HOURS_MAX {
        return Duration::from_nanos(i64::MAX as u64);
    }
    Duration::from_secs(hours * 3600)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(headers: &[(&'static str, &str)]) -> Result<Preamble, (u16, i32, String)> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.insert(*name, HeaderValue::from_str(value).unwrap());
        }
        read(&Method::POST, &map).map_err(|refusal| {
            let code = i32::from(refusal.status.code());
            (refusal.http.as_u16(), code, refusal.status.message().to_owned())
        })
    }

    #[test]
    fn only_grpc_content_types_are_accepted() {
        for (given, responded) in [
            ("application/grpc", None),
            ("application/grpc+proto", Some("application/grpc+proto")),
            ("application/grpc;x=y", Some("application/grpc+x=y")),
        ] {
            let preamble = call(&[("content-type", given)]).unwrap();
            assert_eq!(preamble.content_type, responded.map(HeaderValue::from_static), "{given}");
        }
        for bad in ["application/grpc-web", "application/grpcfoo", "text/plain"] {
            let text = format!("invalid gRPC request content-type \"{bad}\"");
            assert_eq!(call(&[("content-type", bad)]), Err((415, 3, text)));
        }
    }

    #[test]
    fn the_grpc_timeout_header_is_parsed() {
        for (text, nanos) in [
            ("1n", 1),
            ("20u", 20_000),
            ("300m", 300_000_000),
            ("4S", 4_000_000_000),
            ("5M", 300_000_000_000),
            ("99999999H", i64::MAX.cast_unsigned()),
        ] {
            assert_eq!(timeout(text), Ok(Duration::from_nanos(nanos)), "{text}");
        }
        for bad in ["", "5", "S", "123456789S", "1x", "-1S", "+1S", "1.5S", "é"] {
            assert!(timeout(bad).is_err(), "{bad}");
        }
        let bad = call(&[("content-type", CONTENT_TYPE), ("grpc-timeout", "x")]).unwrap_err();
        assert_eq!((bad.0, bad.1), (400, 13));
        assert_eq!(bad.2, "malformed grpc-timeout: transport: timeout string is too short: \"x\"");
        let past = call(&[("content-type", CONTENT_TYPE), ("grpc-timeout", "0m")]).unwrap_err();
        assert_eq!(past, (200, 4, "context deadline exceeded".to_owned()));
    }

    #[test]
    fn only_identity_and_gzip_encodings_are_accepted() {
        let encoding = |name| {
            call(&[("content-type", CONTENT_TYPE), ("grpc-encoding", name)])
                .map(|preamble| preamble.encoding)
        };
        assert_eq!(encoding("identity"), Ok(Encoding::None));
        assert_eq!(encoding("gzip"), Ok(Encoding::Gzip));
        let text = "grpc: Decompressor is not installed for grpc-encoding \"snappy\"".to_owned();
        assert_eq!(encoding("snappy"), Err((200, 12, text)));
    }
}
