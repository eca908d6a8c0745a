//! Files and keys in the format of `age`. The encoder here has fixed secrets, so that it is
//! repeatable and can authenticate any header.

use std::sync::LazyLock;

use archive::{Identities, Recipient};
use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::agreement::{self, PrivateKey, UnparsedPublicKey, X25519};
use aws_lc_rs::hmac::{self, HMAC_SHA256};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;

const FILE_KEY: [u8; 16] = [1; 16];
const NONCE: [u8; 16] = [2; 16];
const CHUNK_BYTES: usize = 64 * 1024;
const PLAINTEXT: &[u8] = b"plaintext";
const BECH32_DIGITS: &[u8] = b"qpzry9x8gf2tvdw0s3jn54khce6mua7l";

/// The secret key that consists of zeros.
static IDENTITIES: LazyLock<Identities> =
    LazyLock::new(|| key("age-secret-key-", "q").parse().expect("the checksum is correct"));

pub(super) fn files() -> Vec<Vec<u8>> {
    let foreign = format!("-> other a b\n{}\n\n{}", "A".repeat(64), stanza(9));
    let file =
        |stanzas| encrypt(format!("age-encryption.org/v1\n{stanzas}---").as_bytes(), PLAINTEXT);
    vec![file(stanza(0)), file(foreign + &stanza(0))]
}

/// Decrypts the file as it is, and then its header with a correct MAC and a new payload.
pub(super) fn read_file(input: &[u8]) -> Option<()> {
    if let Ok(plaintext) = IDENTITIES.decrypt(input) {
        assert_eq!(plaintext, PLAINTEXT);
    }
    let end = input.windows(5).position(|bytes| bytes == b"\n--- ")? + 4;
    let choice = crc32c::crc32c(input) as usize;
    let sizes = [CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 2 * CHUNK_BYTES];
    let plaintext = vec![7; sizes.get(choice % 64).copied().unwrap_or(choice % 7)];
    let file = encrypt(&input[..end], &plaintext);
    assert!(IDENTITIES.decrypt(&file).ok()? == plaintext);
    // Without its last chunk, the file must not pass for a shorter one.
    let last_chunk = plaintext.chunks(CHUNK_BYTES).last().map_or(0, <[u8]>::len);
    let cut = file.len() - last_chunk - CHACHA20_POLY1305.tag_len();
    assert!(IDENTITIES.decrypt(&file[..cut]).is_err());
    Some(())
}

pub(super) fn keys() -> Vec<Vec<u8>> {
    let secret = key("age-secret-key-", "s").to_uppercase();
    let file = format!("# public key: {}\r\n{secret}\r\n\n {secret}\n", key("age", "s"));
    [file, secret, key("age", "s"), key("age", "q")].map(String::into_bytes).into()
}

/// Parses the input as it is, and with corrected checksums.
pub(super) fn read_keys(input: &[u8]) -> Option<()> {
    let parse =
        |text: &str| text.parse::<Recipient>().is_ok() || text.parse::<Identities>().is_ok();
    let text = str::from_utf8(input).ok()?;
    let correct = |line: &str| with_checksum(line.trim()).unwrap_or_else(|| line.to_owned());
    (parse(text) || parse(&text.lines().map(correct).collect::<Vec<_>>().join("\n"))).then_some(())
}

fn key(prefix: &str, digit: &str) -> String {
    with_checksum(&format!("{prefix}1{}", digit.repeat(58))).expect("the digit is valid")
}

/// Replaces the last six characters of a key with its Bech32 checksum.
fn with_checksum(key: &str) -> Option<String> {
    let mut key = key.get(..key.len().checked_sub(6)?)?.to_ascii_lowercase();
    let (prefix, digits) = key.rsplit_once('1')?;
    let mut values: Vec<usize> = prefix.bytes().map(|it| usize::from(it >> 5)).chain([0]).collect();
    values.extend(prefix.bytes().map(|it| usize::from(it & 31)));
    for digit in digits.bytes().chain(*b"qqqqqq") {
        values.push(BECH32_DIGITS.iter().position(|it| *it == digit)?);
    }
    let generator = [0x3b6a_57b2, 0x2650_8e6d, 0x1ea1_19fa, 0x3d42_33dd, 0x2a14_62b3];
    let sum = values.iter().fold(1_usize, |sum, value| {
        let terms = (25..).zip(generator).filter(|(bit, _)| (sum >> bit) & 1_usize == 1);
        terms.fold(((sum & 0x1ff_ffff) << 5) ^ value, |sum, (_, term)| sum ^ term)
    });
    key.extend(
        [25, 20, 15, 10, 5, 0]
            .map(|shift: u32| char::from(BECH32_DIGITS[((sum ^ 1) >> shift) & 31])),
    );
    Some(key)
}

/// Wraps the file key for the secret key that repeats `byte`, which also serves as the ephemeral key.
fn stanza(byte: u8) -> String {
    let secret = PrivateKey::from_private_key(&X25519, &[byte; 32]).expect("any bytes are a key");
    let public = secret.compute_public_key().expect("the key is valid").as_ref().to_vec();
    let key = agreement::agree(&secret, UnparsedPublicKey::new(&X25519, &public), (), |shared| {
        Ok(derive(shared, &public.repeat(2), "age-encryption.org/v1/X25519"))
    });
    let body = seal(key.expect("the key is valid").as_ref(), [0; 12], &FILE_KEY);
    format!("-> X25519 {}\n{}\n", BASE64.encode(public), BASE64.encode(body))
}

fn encrypt(header: &[u8], plaintext: &[u8]) -> Vec<u8> {
    let mac = BASE64.encode(mac(derive(&FILE_KEY, b"", "header").as_ref(), header));
    let mut file = [header, b" ", mac.as_bytes(), b"\n", &NONCE].concat();
    let key = derive(&FILE_KEY, &NONCE, "payload");
    let mut chunks = plaintext.chunks(CHUNK_BYTES);
    // The nonce ends with the chunk's number and a flag for the last chunk.
    let mut nonce = [0; 12];
    while nonce[11] == 0 {
        let chunk = chunks.next().unwrap_or_default();
        nonce[11] = u8::from(chunks.len() == 0);
        file.extend(seal(key.as_ref(), nonce, chunk));
        nonce[10] += 1;
    }
    file
}

fn seal(key: &[u8], nonce: [u8; 12], plaintext: &[u8]) -> Vec<u8> {
    let key = LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, key).expect("it has 32 bytes"));
    let mut sealed = plaintext.to_vec();
    key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut sealed)
        .expect("the plaintext is short");
    sealed
}

/// The first block of HKDF.
fn derive(secret: &[u8], salt: &[u8], purpose: &str) -> hmac::Tag {
    mac(mac(salt, secret).as_ref(), &[purpose.as_bytes(), &[1]].concat())
}

fn mac(key: &[u8], message: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(HMAC_SHA256, key), message)
}
