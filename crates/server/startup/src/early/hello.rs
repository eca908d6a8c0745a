//! Recognises the TLS hellos of the clients that may ask a waiting member why it waits.
//!
//! Source:     RFC 8446, section 4.1.2; RFC 8701.

/// The record's header, the message's header, the version and the random number.
const FIXED_BYTES: usize = 5 + 4 + 2 + 32;

const EXTENSION_ALPN: [u8; 2] = [0x00, 0x10];
const EXTENSION_ENCRYPTED_HELLO: [u8; 2] = [0xfe, 0x0d];

/// Whether a complete hello is from a browser or from `etcdctl doctor`.
///
/// Load balancers may offer the same protocols as browsers, and take a handshake for readiness. But
/// only browsers also send a reserved cipher suite (Chromium, Safari), or the extension for
/// encrypted hellos without having been configured for it (Chromium, Firefox).
pub(super) fn is_exempt(head: &[u8]) -> bool {
    let Some(hello) = Hello::parse(head) else { return false };
    if hello.protocols.contains(&tls::WAITING_PROTOCOL) {
        return true;
    }

    let speaks_http1 = hello.protocols.contains(&&b"http/1.1"[..]);
    speaks_http1 && (hello.has_reserved_suite || hello.has_encrypted_hello)
}

#[derive(Default)]
struct Hello<'a> {
    protocols: Vec<&'a [u8]>,
    has_reserved_suite: bool,
    has_encrypted_hello: bool,
}

impl<'a> Hello<'a> {
    /// Returns `None` if the hello is incomplete or malformed.
    fn parse(head: &'a [u8]) -> Option<Self> {
        let mut rest = head.get(FIXED_BYTES..)?;
        let _session = take_field(&mut rest, 1)?;
        let suites = take_field(&mut rest, 2)?;
        let _compression = take_field(&mut rest, 1)?;
        let mut extensions = take_field(&mut rest, 2)?;

        // Browsers list a reserved (GREASE) cipher suite first. Such a suite is two equal bytes of
        // the form 0x?A.
        let has_reserved_suite =
            matches!(suites, [high, low, ..] if high == low && low & 0x0f == 0x0a);
        let mut hello = Self { has_reserved_suite, ..Self::default() };

        while let Some((kind, after)) = extensions.split_first_chunk() {
            extensions = after;
            let mut content = take_field(&mut extensions, 2)?;
            match *kind {
                EXTENSION_ENCRYPTED_HELLO => hello.has_encrypted_hello = true,
                EXTENSION_ALPN => {
                    let mut list = take_field(&mut content, 2)?;
                    hello.protocols = std::iter::from_fn(|| take_field(&mut list, 1)).collect();
                }
                _ => {}
            }
        }
        Some(hello)
    }
}

/// Takes a field that begins with its length, which has `length_bytes` bytes.
fn take_field<'a>(rest: &mut &'a [u8], length_bytes: usize) -> Option<&'a [u8]> {
    let (length, after) = rest.split_at_checked(length_bytes)?;
    let length = length.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte));
    let (field, after) = after.split_at_checked(length)?;
    *rest = after;
    Some(field)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDINARY: [u8; 2] = [0x13, 0x01];
    const RESERVED: [u8; 2] = [0x7a, 0x7a];
    const OTHER_EXTENSION: [u8; 2] = [0x00, 0x17];

    fn field(length_bytes: usize, content: &[u8]) -> Vec<u8> {
        [&content.len().to_be_bytes()[size_of::<usize>() - length_bytes..], content].concat()
    }

    fn hello(suite: [u8; 2], extension: [u8; 2], protocols: &str) -> Vec<u8> {
        let list = Vec::from_iter(protocols.split(',').flat_map(|it| field(1, it.as_bytes())));
        let alpn = field(2, &field(2, &list));
        let extensions = [&extension[..], &field(2, b""), &EXTENSION_ALPN, &alpn].concat();
        let fields = [field(1, b""), field(2, &suite), field(1, b"\0"), field(2, &extensions)];
        [vec![0x16; FIXED_BYTES], fields.concat()].concat()
    }

    #[test]
    fn only_complete_hellos_of_browsers_and_doctor_are_exempt() {
        for (client, suite, extension, protocols, expected) in [
            ("Safari", RESERVED, OTHER_EXTENSION, "h2,http/1.1", true),
            ("Firefox", ORDINARY, EXTENSION_ENCRYPTED_HELLO, "h2,http/1.1", true),
            ("doctor", ORDINARY, OTHER_EXTENSION, "http/1.1,etch-waiting", true),
            ("a load balancer", ORDINARY, OTHER_EXTENSION, "h2,http/1.1", false),
            ("a v2 client", ORDINARY, OTHER_EXTENSION, "http/1.1", false),
            ("a gRPC client", RESERVED, EXTENSION_ENCRYPTED_HELLO, "h2", false),
        ] {
            let hello = hello(suite, extension, protocols);
            assert_eq!(is_exempt(&hello), expected, "{client}");
            assert!(!(0..hello.len()).any(|length| is_exempt(&hello[..length])), "{client}");
        }
    }
}
