//! DNS names, and the keys that they stand for.

/// Maximum length of a label.
const LABEL_MAX_BYTES: usize = 63;
/// Maximum length of a name, without the final dot.
const NAME_MAX_BYTES: usize = 253;

/// Why DNS does not allow a name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The name is empty, or has two dots in a row.
    #[error("it has an empty label")]
    EmptyLabel,
    /// A label is too long.
    #[error("a label has more than {LABEL_MAX_BYTES} characters")]
    LongLabel,
    /// The whole name is too long.
    #[error("it has more than {NAME_MAX_BYTES} characters")]
    Long,
    /// The name has this character.
    #[error("it contains {0:?}; use letters from a to z, digits, - and _")]
    Character(char),
    /// A label begins or ends with a hyphen.
    #[error("a label begins or ends with -")]
    Hyphen,
}

/// Checks that resolvers accept a name. It may have capitals and a final dot.
///
/// # Errors
/// The first rule that the name breaks.
pub fn check_name(name: &str) -> Result<(), NameError> {
    let name = name.strip_suffix('.').unwrap_or(name);
    for label in name.split('.') {
        if let Some(bad) = label.chars().find(|c| !is_allowed(*c)) {
            return Err(NameError::Character(bad));
        }
        match label.len() {
            0 => return Err(NameError::EmptyLabel),
            1..=LABEL_MAX_BYTES => {}
            _ => return Err(NameError::LongLabel),
        }
        if label.starts_with('-') || label.ends_with('-') {
            return Err(NameError::Hyphen);
        }
    }
    if name.len() > NAME_MAX_BYTES { Err(NameError::Long) } else { Ok(()) }
}

fn is_allowed(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '-' || c == '_'
}

/// Converts any string to a valid DNS label: in lower case, with `-` for other characters. A string
/// that is too long is truncated and gets a checksum, so that two with the same prefix stay
/// distinct.
#[must_use]
pub fn label(text: &str) -> String {
    let plain = |c: char| if is_allowed(c) { c.to_ascii_lowercase() } else { '-' };
    let plain: String = text.chars().map(plain).collect();
    let plain = plain.trim_matches('-');
    if (1..=LABEL_MAX_BYTES).contains(&plain.len()) {
        return plain.to_owned();
    }
    let checksum = format!("{:08x}", crc32c::crc32c(text.as_bytes()));
    match plain.get(..LABEL_MAX_BYTES - checksum.len() - 1) {
        Some(beginning) => format!("{beginning}-{checksum}"),
        None => checksum,
    }
}

/// The key of a name: `1.web.shop.lan` under `/skydns` is `/skydns/lan/shop/web/1`.
#[must_use]
pub fn key(prefix: &str, name: &str) -> String {
    let mut key = prefix.trim_end_matches('/').to_owned();
    for label in name.rsplit('.').filter(|label| !label.is_empty()) {
        key.push('/');
        key.push_str(&label.to_ascii_lowercase());
    }
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_dns_names_are_refused_with_a_specific_error() {
        let long = ["a".repeat(63).as_str(); 4].join(".");
        for (name, expected) in [
            ("Web.shop.lan.", Ok(())),
            ("_http._tcp.web", Ok(())),
            ("", Err(NameError::EmptyLabel)),
            ("a..b", Err(NameError::EmptyLabel)),
            ("a/b", Err(NameError::Character('/'))),
            ("wéb", Err(NameError::Character('é'))),
            ("web-", Err(NameError::Hyphen)),
            (&"a".repeat(64), Err(NameError::LongLabel)),
            (&long, Err(NameError::Long)),
        ] {
            assert_eq!(check_name(name), expected, "{name}");
        }
    }

    #[test]
    fn any_string_converts_to_a_valid_dns_label() {
        assert_eq!(label("Node1:web.1:80"), "node1-web-1-80");
        let (first, second) = ("a".repeat(70) + "1", "a".repeat(70) + "2");
        assert_ne!(label(&first), label(&second));
        for text in ["", "::", "é", &first] {
            assert_eq!(check_name(&label(text)), Ok(()), "{text}");
        }
    }

    #[test]
    fn the_key_of_a_dns_name_has_its_lowercased_labels_in_reverse() {
        assert_eq!(key("/skydns/", "1.WEB.shop.lan."), "/skydns/lan/shop/web/1");
    }
}
