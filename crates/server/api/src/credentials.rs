//! Parses the `Authorization` header of a client that sends a password (RFC 7617).

const SCHEME: &[u8] = b"basic ";

/// Returns the user name and the password, or `None` if the header has another scheme or is
/// malformed.
#[must_use]
pub fn parse(header: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    let (scheme, encoded) = header.split_at_checked(SCHEME.len())?;
    if !scheme.eq_ignore_ascii_case(SCHEME) {
        return None;
    }

    // The first colon ends the name. A password may contain more of them.
    let mut name = decode(encoded)?;
    let colon = name.iter().position(|byte| *byte == b':')?;
    let password = name.split_off(colon + 1);
    name.truncate(colon);
    Some((name, password))
}

/// Decodes Base64 text with padding.
fn decode(text: &[u8]) -> Option<Vec<u8>> {
    if !text.len().is_multiple_of(4) {
        return None;
    }
    let digits = text.strip_suffix(b"==").or_else(|| text.strip_suffix(b"=")).unwrap_or(text);

    // Each digit adds six bits, and every eight bits make a byte.
    let mut bytes = Vec::with_capacity(digits.len() / 4 * 3 + 2);
    let mut bits = 0_u16;
    let mut bit_count = 0;
    for digit in digits {
        bits = (bits << 6) | u16::from(value(*digit)?);
        bit_count += 6;
        if bit_count >= 8 {
            bit_count -= 8;
            let [_, byte] = (bits >> bit_count).to_be_bytes();
            bytes.push(byte);
        }
    }
    Some(bytes)
}

fn value(digit: u8) -> Option<u8> {
    match digit {
        b'A'..=b'Z' => Some(digit - b'A'),
        b'a'..=b'z' => Some(digit - b'a' + 26),
        b'0'..=b'9' => Some(digit - b'0' + 52),
        b'+' => Some(62),
        b'/' => Some(63),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn basic_auth_headers_are_parsed_as_in_go() {
        let cases: [(&str, Option<(&str, &str)>); 12] = [
            ("Basic dTpw", Some(("u", "p"))),
            ("bAsIc dTpw", Some(("u", "p"))),
            ("Basic dTpwOnE=", Some(("u", "p:q"))),
            ("Basic Og==", Some(("", ""))),
            ("Basic dTo/Pz8+Pg==", Some(("u", "???>>"))),
            ("Basic dTpwOnE", None),
            ("Basic dTp*", None),
            ("Basic d===", None),
            ("Basic dQ==", None),
            ("Basic  dTpw", None),
            ("Bearer dTpw", None),
            ("Basi", None),
        ];
        for (header, expected) in cases {
            let parsed = parse(header.as_bytes());
            let expected = expected.map(|(name, password)| (name.into(), password.into()));
            assert_eq!(parsed, expected, "{header}");
        }
    }

    #[test]
    fn base64_decodes_every_length_and_byte() {
        const DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
        let bytes: Vec<u8> = (0..=255).collect();
        for length in 0..=bytes.len() {
            let mut text = Vec::new();
            for group in bytes[..length].chunks(3) {
                let mut three = [0; 4];
                three[1..=group.len()].copy_from_slice(group);
                let bits = u32::from_be_bytes(three);
                let digit = |place: u32| DIGITS[((bits >> (18 - 6 * place)) & 63) as usize];
                text.extend(
                    (0..4).map(
                        |place| {
                            if place as usize <= group.len() { digit(place) } else { b'=' }
                        },
                    ),
                );
            }
            assert_eq!(decode(&text).as_deref(), Some(&bytes[..length]));
        }
    }
}
