//! Converts socket, TLS and HTTP errors to Go's messages.
//!
//! Source:     the output of etcdctl 3.4.23.

#[cfg(feature = "v2")]
use std::error::Error as StdError;
use std::io;

use crate::{Failure, Fault};

/// The error of a connection that could not be opened, such as `dial tcp 127.0.0.1:2379: connect:
/// connection refused`.
pub(crate) fn dial(network: &str, address: &str, error: &io::Error) -> Failure {
    let text = match (error.kind(), error.raw_os_error()) {
        (io::ErrorKind::TimedOut, None) => "i/o timeout".to_owned(),
        _ => format!("connect: {}", system(error)),
    };
    let fault = Fault::of(error);
    let fault = if network == "unix" && fault != Fault::Refused { Fault::Socket } else { fault };
    Failure::Dial(fault.saying(format!("dial {network} {address}: {text}")))
}

/// The error of a request that failed after the connection was opened. `closed` is the message for
/// a connection that ends before the response is complete.
#[cfg(feature = "v2")]
pub(crate) fn exchange(endpoint: &str, closed: &str, error: &(dyn StdError + 'static)) -> Failure {
    // The libraries wrap each other's errors. The outermost error of a known type decides the
    // message.
    let mut cause = Some(error);
    while let Some(error) = cause {
        if let Some(failure) = error.downcast_ref::<Failure>() {
            return failure.clone();
        }

        if let Some(error) = error.downcast_ref::<hyper::Error>() {
            if error.is_incomplete_message() {
                return Failure::Broken(Fault::Closed.saying(closed));
            }
            if error.is_parse() {
                return Failure::Broken(Fault::Closed.saying(
                    "net/http: HTTP/1.x transport connection broken: malformed HTTP response",
                ));
            }
        }

        if let Some(error) = error.downcast_ref::<io::Error>() {
            if error.kind() == io::ErrorKind::UnexpectedEof {
                return Failure::Broken(Fault::Closed.saying("unexpected EOF"));
            }
            #[cfg(feature = "tls")]
            if error.kind() == io::ErrorKind::InvalidData {
                // With TLS 1.3, the server refuses a client's certificate only after the handshake.
                return Failure::Broken(tls::cause(error));
            }
            let text = format!("read tcp {endpoint}: read: {}", system(error));
            return Failure::Reset(Fault::of(error).saying(text));
        }

        cause = error.source();
    }
    Failure::Broken(Fault::Other.saying(error.to_string()))
}

/// The text of a system error without its number, in lower case: `connection refused`, not
/// `Connection refused (os error 111)`.
fn system(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut letters = text.chars();
    let first = letters.next().map(|letter| letter.to_ascii_lowercase());
    first.into_iter().chain(letters).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dial_errors_are_formatted_like_go() {
        let refused = io::Error::from_raw_os_error(111);
        assert_eq!(
            dial("tcp", "127.0.0.1:2379", &refused).to_string(),
            "dial tcp 127.0.0.1:2379: connect: connection refused"
        );
        let late = io::Error::from(io::ErrorKind::TimedOut);
        assert_eq!(
            dial("tcp", "10.0.0.1:1", &late).to_string(),
            "dial tcp 10.0.0.1:1: i/o timeout"
        );
    }
}
