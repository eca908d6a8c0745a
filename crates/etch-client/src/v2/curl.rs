//! Formats a request as a curl command, for `--debug`.
//!
//! Never:      prints the `Authorization` header. Like etcd's tool, it prints whole bodies, even if they contain the
//!             password of a new user.
//! Source:     etcdctl 3.4.

use std::fmt::Write as _;

/// Formats a request, for example as `curl -X PUT http://h:2379/v2/keys/a -d "value=b"`.
pub(crate) fn line(method: &str, url: &str, body: Option<&str>) -> String {
    let mut line = format!("curl -X {method} {url}");
    if let Some(body) = body {
        line.push_str(" -d ");
        push_quoted(&mut line, body);
    }
    line
}

/// Quotes a string like Go's `%q`. Only the characters that occur in forms and JSON are handled.
fn push_quoted(out: &mut String, text: &str) {
    out.push('"');
    for letter in text.chars() {
        match letter {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\t' => out.push_str("\\t"),
            '\r' => out.push_str("\\r"),
            '\0'..='\u{1f}' | '\u{7f}' => {
                let _ = write!(out, "\\x{:02x}", u32::from(letter));
            }
            _ => out.push(letter),
        }
    }
    out.push('"');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_bodies_are_quoted_in_the_printed_curl_command() {
        assert_eq!(line("GET", "http://a:1/v2/members", None), "curl -X GET http://a:1/v2/members");
        assert_eq!(line("PUT", "http://a/x", Some("value=a+b")), {
            r#"curl -X PUT http://a/x -d "value=a+b""#
        });
        assert_eq!(line("PUT", "u", Some("{\"a\\\n\"}")), r#"curl -X PUT u -d "{\"a\\\n\"}""#);
    }
}
