//! Replaces values that differ between the servers by placeholders, so that they are not compared:
//! the ID, the URL, the host and the name of the member.

use std::net::SocketAddr;

use e2e::http;
use serde_json::Value;

use super::reply::Reply;

/// The values that only one server has, each with its placeholder.
pub(super) struct ServerValues(Vec<(&'static str, String)>);

impl ServerValues {
    pub(super) fn of(server: SocketAddr) -> Self {
        let reply = http::get(server, "/v2/members").expect("members");
        let members: Value = serde_json::from_str(&reply.body).expect("JSON");
        let text = |value: &Value| value.as_str().expect("a text").to_owned();
        let member = &members["members"][0];
        Self(vec![
            ("{id}", text(&member["id"])),
            ("{peer}", text(&member["peerURLs"][0])),
            ("{host}", server.ip().to_string()),
            ("{name}", text(&member["name"])),
        ])
    }

    /// Replaces the placeholders in a request by the values of this server.
    pub(super) fn fill_in(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, (sign, own)| text.replace(sign, own))
    }

    /// Replaces the values of this server in a reply by their placeholders.
    pub(super) fn take_out(&self, reply: &Reply) -> Reply {
        let mut clean = Reply::default();
        for (path, value) in reply.fields() {
            let value =
                self.0.iter().fold(value.to_owned(), |text, (sign, own)| text.replace(own, sign));
            clean.set(path, value);
        }
        clean
    }
}

/// The value of an `Authorization` header for this user name and password.
pub(super) fn basic(name: &str, password: &str) -> String {
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut value = String::from("Basic ");
    for bytes in format!("{name}:{password}").as_bytes().chunks(3) {
        let group = (0..3).fold(0_usize, |group, at| {
            group << 8 | usize::from(bytes.get(at).copied().unwrap_or(0))
        });
        for at in 0..4 {
            let letter = LETTERS[group >> (18 - 6 * at) & 63];
            value.push(if at > bytes.len() { '=' } else { char::from(letter) });
        }
    }
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_encoded_as_http_basic_auth() {
        assert_eq!(basic("a", "b"), "Basic YTpi");
        assert_eq!(basic("root", "p"), "Basic cm9vdDpw");
        assert_eq!(basic("u1", "p"), "Basic dTE6cA==");
        assert_eq!(basic("u1", "pw"), "Basic dTE6cHc=");
    }
}
