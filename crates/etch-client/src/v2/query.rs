//! Builds the paths, queries and forms of requests.
//!
//! Never:      lets a key such as `../x` leave the prefix that is put before it.

use percent_encoding::percent_encode;

use crate::escape::IN_QUERY;

/// Escapes a name or value of a query or form. A space becomes `+`.
fn parameter(bytes: &[u8]) -> String {
    percent_encode(bytes, IN_QUERY).map(|part| if part == "%20" { "+" } else { part }).collect()
}

/// The parameters of a query or form. They are written in the order of their names.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pairs(Vec<(&'static str, String)>);

impl Pairs {
    /// Adds a parameter. Each name may be added only once.
    pub(crate) fn add(&mut self, name: &'static str, value: impl AsRef<[u8]>) {
        self.0.push((name, parameter(value.as_ref())));
    }

    /// Returns the escaped parameters, such as `a=1&b=2`.
    pub(crate) fn encode(mut self) -> String {
        self.0.sort_unstable();
        let pairs: Vec<String> =
            self.0.iter().map(|(name, value)| format!("{name}={value}")).collect();
        pairs.join("&")
    }
}

/// Appends a key to a prefix. `//`, `.` and `..` are resolved within the key; a slash at its end stays.
pub(crate) fn below(prefix: &str, key: &[u8]) -> Vec<u8> {
    let mut path = prefix.as_bytes().to_vec();
    for part in resolved(key) {
        path.push(b'/');
        path.extend_from_slice(part);
    }
    if key.ends_with(b"/") || path.is_empty() {
        path.push(b'/');
    }
    path
}

/// Converts the path of a key to the form that roles need: it begins with one slash and has no double slashes, `.` or
/// `..`. A slash at the end stays.
#[must_use]
pub fn canonical_path(path: &str) -> String {
    // The path is only cut at slashes, so it stays valid UTF-8.
    String::from_utf8_lossy(&below("", path.as_bytes())).into_owned()
}

/// Splits a key into its names. A `..` at the top has nothing to remove, and is dropped.
fn resolved(key: &[u8]) -> Vec<&[u8]> {
    let mut parts = Vec::new();
    for part in key.split(|byte| *byte == b'/') {
        match part {
            b"" | b"." => {}
            b".." => {
                parts.pop();
            }
            _ => parts.push(part),
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::escape::path;

    #[test]
    fn key_paths_are_normalized_and_cannot_escape_the_url_prefix() {
        for (key, expected) in [
            ("", "/v2/keys"),
            ("/", "/v2/keys/"),
            ("a", "/v2/keys/a"),
            ("//a//b/./c/../d/", "/v2/keys/a/b/d/"),
            ("a/..", "/v2/keys"),
            ("../../version", "/v2/keys/version"),
        ] {
            assert_eq!(below("/v2/keys", key.as_bytes()), expected.as_bytes(), "{key}");
        }
        assert_eq!(canonical_path("a//b/"), "/a/b/");
        assert_eq!(canonical_path(""), "/");
    }

    #[test]
    fn paths_and_query_parameters_are_percent_encoded_like_go() {
        assert_eq!(path("/a b?c%#[é]'!*()@:$&+,;=".as_bytes()), {
            "/a%20b%3Fc%25%23%5B%C3%A9%5D%27%21%2A%28%29@:$&+,;="
        });
        assert_eq!(path(b"/\xff\x00\n"), "/%FF%00%0A");
        let mut pairs = Pairs::default();
        pairs.add("value", "a b+c&d=e/~*\n");
        pairs.add("ttl", "5");
        assert_eq!(pairs.encode(), "ttl=5&value=a+b%2Bc%26d%3De%2F~%2A%0A");
    }

    #[test]
    fn each_of_the_256_byte_values_is_escaped_like_go() {
        for byte in 0..=u8::MAX {
            let expected = |kept: &[u8]| match byte.is_ascii_alphanumeric() || kept.contains(&byte)
            {
                true => char::from(byte).to_string(),
                false => format!("%{byte:02X}"),
            };
            assert_eq!(path(&[byte]), expected(b"-_.~$&+,/:;=@"));
            assert_eq!(parameter(&[byte]), expected(b"-_.~ ").replace(' ', "+"));
        }
    }
}
