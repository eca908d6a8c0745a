//! Encryption in the `age` format, with X25519 keys.
//!
//! Never:      implements a cipher; `aws-lc-rs` has them all.
//! Source:     the specification age-encryption.org/v1; BIP 173 for the encoding of keys.

use std::fmt;
use std::str::FromStr;

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::agreement::{self, PrivateKey, UnparsedPublicKey, X25519};
use aws_lc_rs::error::Unspecified;
use aws_lc_rs::{hkdf, hmac, rand};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;

const VERSION_LINE: &str = "age-encryption.org/v1\n";
/// The format encrypts the payload in chunks of this size.
const CHUNK_BYTES: usize = 64 * 1024;
/// Size of the authentication tag after each chunk.
const TAG_BYTES: usize = 16;
/// Length of the header's MAC: 32 bytes in Base64 without padding.
const MAC_CHARS: usize = 43;
/// Length of a key in Bech32: 52 digits of five bits for its 32 bytes, and 6 for the checksum.
const KEY_DIGITS: usize = 58;

type Key = [u8; 32];
type FileKey = [u8; 16];

/// A public key, `age1...`, to which objects are encrypted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recipient {
    key: Key,
    text: String,
}

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl FromStr for Recipient {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.to_ascii_uppercase().starts_with("AGE-SECRET-KEY") {
            return Err("this is a secret key; `age-keygen -y` prints its public key");
        }

        let recipient =
            bech32(text, "age").map(|key| Self { key, text: text.to_ascii_lowercase() });

        // With a few invalid public keys, X25519 key agreement always fails. Without a check, the
        // error would appear only when the first object is written. So encrypt an empty message
        // now, and reject the key if the encryption fails.
        let usable =
            recipient.filter(|recipient| encrypt(std::slice::from_ref(recipient), b"").is_ok());
        usable.ok_or(
            "expected a public key as `age-keygen` prints it: age1 followed by 58 characters",
        )
    }
}

/// The secret keys in a file written by `age-keygen`.
#[derive(Clone, Default)]
pub struct Identities(Vec<Key>);

impl fmt::Debug for Identities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} identities", self.0.len())
    }
}

impl FromStr for Identities {
    type Err = String;

    /// Parses a key file. The input is secret, so the error message never quotes it.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let lines = (1..).zip(text.lines().map(str::trim));
        let keys = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));

        let key = |(number, line): (u32, &str)| {
            let key = bech32(line, "age-secret-key-");
            key.ok_or_else(|| format!("line {number} is not a valid AGE-SECRET-KEY-1 key"))
        };
        let keys = keys.map(key).collect::<Result<Vec<_>, _>>()?;
        if keys.is_empty() { Err("no key found".to_owned()) } else { Ok(Self(keys)) }
    }
}

/// Why a file cannot be decrypted.
#[derive(Debug, PartialEq, Eq)]
pub enum DecryptError {
    /// It is not encrypted to any of the given keys. If the header's entry for one of those keys is
    /// corrupt, the file looks the same, and gives this error too.
    WrongIdentity,
    /// It is malformed, or fails authentication.
    Corrupt,
}

impl From<Unspecified> for DecryptError {
    fn from(_: Unspecified) -> Self {
        Self::Corrupt
    }
}

impl Identities {
    /// Whether there is no key.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Decrypts a file in the binary format of `age`.
    ///
    /// # Errors
    /// See [`DecryptError`].
    pub fn decrypt(&self, file: &[u8]) -> Result<Vec<u8>, DecryptError> {
        // The header ends with the line `--- MAC`, and the MAC covers the header up to the dashes.
        // The nonce and the payload follow.
        let end =
            file.windows(5).position(|bytes| bytes == b"\n--- ").ok_or(DecryptError::Corrupt)?;
        let (header, rest) = file.split_at(end + "\n---".len());
        let (mac, rest) = rest[1..].split_at_checked(MAC_CHARS).ok_or(DecryptError::Corrupt)?;
        // Even an empty message is encrypted as one chunk with its tag. A file without a payload
        // was cut off, and would otherwise be accepted as an empty message.
        let rest = rest.strip_prefix(b"\n").and_then(|rest| rest.split_first_chunk::<16>());
        let (nonce, payload) =
            rest.filter(|(_, payload)| !payload.is_empty()).ok_or(DecryptError::Corrupt)?;

        // Each recipient has a stanza of two lines, which holds the file key, encrypted to that
        // recipient.
        let stanzas = str::from_utf8(header).ok().and_then(|text| text.strip_prefix(VERSION_LINE));
        let lines: Vec<&str> = stanzas.ok_or(DecryptError::Corrupt)?.lines().collect();
        let file_key = lines.windows(2).find_map(|stanza| self.unwrap(stanza[0], stanza[1]));
        let file_key = file_key.ok_or(DecryptError::WrongIdentity)?;

        // The MAC's key is derived from the file key, so the header cannot be verified earlier.
        let mac = BASE64.decode(mac).map_err(|_| DecryptError::Corrupt)?;
        hmac::verify(&header_key(&file_key)?, header, &mac)?;

        let key = cipher(&file_key, nonce, "payload")?;
        let count = payload.len().div_ceil(CHUNK_BYTES + TAG_BYTES);
        let mut plain = Vec::with_capacity(payload.len());
        for (number, chunk) in payload.chunks(CHUNK_BYTES + TAG_BYTES).enumerate() {
            let start = plain.len();
            plain.extend_from_slice(chunk);
            let nonce = chunk_nonce(number, count);
            let length = key.open_in_place(nonce, Aad::empty(), &mut plain[start..])?.len();
            plain.truncate(start + length);
        }
        Ok(plain)
    }

    /// Decrypts the file key from a *stanza*: the two header lines that hold the file key,
    /// encrypted to one recipient. Returns `None` unless one of the secret keys in `self` decrypts
    /// it. So the result is also `None` for a malformed stanza, for a stanza of a type other than
    /// X25519, and for two lines that are not a stanza, because the caller tries every adjacent
    /// pair.
    fn unwrap(&self, arguments: &str, body: &str) -> Option<FileKey> {
        let share = BASE64.decode(arguments.strip_prefix("-> X25519 ")?).ok()?;
        self.0.iter().find_map(|secret| {
            let secret = PrivateKey::from_private_key(&X25519, secret).ok()?;
            let salt = [&share, secret.compute_public_key().ok()?.as_ref()].concat();
            let key = wrapping_key(&secret, &share, &salt).ok()?;

            let mut body = BASE64.decode(body).ok()?;
            let file_key = key.open_in_place(zero_nonce(), Aad::empty(), &mut body).ok()?;
            FileKey::try_from(&*file_key).ok()
        })
    }
}

/// Encrypts bytes so that the secret key of each recipient decrypts them.
pub(crate) fn encrypt(recipients: &[Recipient], plain: &[u8]) -> Result<Vec<u8>, Unspecified> {
    let mut file_key = FileKey::default();
    let mut nonce = [0; 16];
    rand::fill(&mut file_key).and_then(|()| rand::fill(&mut nonce))?;

    // Encrypt the file key to each recipient. Every stanza has a new ephemeral key, so the
    // all-zero nonce is never used twice with one key.
    let mut header = VERSION_LINE.to_owned();
    for Recipient { key: recipient, .. } in recipients {
        let secret = PrivateKey::generate(&X25519)?;
        let share = secret.compute_public_key()?;
        let mut body = file_key.to_vec();
        let key = wrapping_key(&secret, recipient, &[share.as_ref(), recipient].concat())?;
        key.seal_in_place_append_tag(zero_nonce(), Aad::empty(), &mut body)?;
        header += &format!("-> X25519 {}\n{}\n", BASE64.encode(share), BASE64.encode(body));
    }

    header += "---";
    let mac = BASE64.encode(hmac::sign(&header_key(&file_key)?, header.as_bytes()));
    let mut file = format!("{header} {mac}\n").into_bytes();

    // Even an empty payload has one chunk, whose nonce marks it as the last.
    let key = cipher(&file_key, &nonce, "payload")?;
    let count = plain.len().div_ceil(CHUNK_BYTES).max(1);
    file.reserve(nonce.len() + plain.len() + count * TAG_BYTES);
    file.extend_from_slice(&nonce);
    for number in 0..count {
        let start = file.len();
        let rest = &plain[number * CHUNK_BYTES..];
        file.extend_from_slice(&rest[..rest.len().min(CHUNK_BYTES)]);
        let nonce = chunk_nonce(number, count);
        let tag = key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut file[start..])?;
        file.extend_from_slice(tag.as_ref());
    }
    Ok(file)
}

fn wrapping_key(
    secret: &PrivateKey,
    public: &[u8],
    salt: &[u8],
) -> Result<LessSafeKey, Unspecified> {
    agreement::agree(secret, UnparsedPublicKey::new(&X25519, public), Unspecified, |shared| {
        cipher(shared, salt, "age-encryption.org/v1/X25519")
    })
}

fn header_key(file_key: &FileKey) -> Result<hmac::Key, Unspecified> {
    Ok(hmac::Key::new(hmac::HMAC_SHA256, &derive(file_key, b"", "header")?))
}

fn cipher(secret: &[u8], salt: &[u8], purpose: &str) -> Result<LessSafeKey, Unspecified> {
    UnboundKey::new(&CHACHA20_POLY1305, &derive(secret, salt, purpose)?).map(LessSafeKey::new)
}

fn derive(secret: &[u8], salt: &[u8], purpose: &str) -> Result<Key, Unspecified> {
    let mut key = Key::default();
    let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(secret);
    extracted.expand(&[purpose.as_bytes()], hkdf::HKDF_SHA256)?.fill(&mut key)?;
    Ok(key)
}

/// Returns the nonce with which a stanza encrypts the file key.
fn zero_nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

/// Returns the nonce for a chunk of the payload. It encodes the chunk's number, and whether the
/// chunk is the last of `count` chunks. As a result, a file whose chunks were reordered or cut off
/// fails authentication.
fn chunk_nonce(number: usize, count: usize) -> Nonce {
    let mut nonce = [0; 12];
    nonce[3..11].copy_from_slice(&(number as u64).to_be_bytes());
    nonce[11] = u8::from(number + 1 == count);
    Nonce::assume_unique_for_key(nonce)
}

/// Decodes a Bech32 key with this prefix, in upper or lower case.
fn bech32(text: &str, prefix: &str) -> Option<Key> {
    const DIGITS: &[u8] = b"qpzry9x8gf2tvdw0s3jn54khce6mua7l";
    const GENERATOR: [u32; 5] = [0x3b6a_57b2, 0x2650_8e6d, 0x1ea1_19fa, 0x3d42_33dd, 0x2a14_62b3];

    let text = text.to_ascii_lowercase();
    let digit = |letter| (0..).zip(DIGITS).find(|(_, it)| **it == letter).map(|(value, _)| value);
    let digits = text.strip_prefix(prefix)?.strip_prefix('1')?.bytes().map(digit);
    let digits = digits.collect::<Option<Vec<u8>>>().filter(|digits| digits.len() == KEY_DIGITS)?;

    // BIP 173's checksum covers the high bits of the prefix, a zero, the low bits of the prefix,
    // and the digits. The checksum is 1 for a valid string.
    let high = prefix.bytes().map(|letter| letter >> 5);
    let low = prefix.bytes().map(|letter| letter & 31);
    let checksum =
        high.chain([0]).chain(low).chain(digits.iter().copied()).fold(1, |sum: u32, digit| {
            let terms = (25..).zip(GENERATOR).filter(|(bit, _)| (sum >> bit) & 1 == 1);
            terms.fold(((sum & 0x1ff_ffff) << 5) ^ u32::from(digit), |sum, (_, term)| sum ^ term)
        });

    // Regroup the five-bit digits into bytes, most significant bit first.
    let bit = |position: usize| (digits[position / 5] >> (4 - position % 5)) & 1;
    let byte =
        |number: usize| (0..8).fold(0, |byte, position| (byte << 1) | bit(8 * number + position));
    (checksum == 1).then(|| std::array::from_fn(byte))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{OTHER_SECRET, PUBLIC, SECRET};

    #[test]
    fn decryption_fails_with_the_wrong_key_or_a_modified_file() {
        let identities: Identities =
            format!("# note\r\n{OTHER_SECRET}\r\n {SECRET}").parse().unwrap();
        let other: Identities = OTHER_SECRET.parse().unwrap();
        for length in [0, 1, CHUNK_BYTES, 2 * CHUNK_BYTES + 1] {
            let plain = vec![7; length];
            let file = encrypt(&[PUBLIC.parse().unwrap()], &plain).unwrap();
            assert_eq!(identities.decrypt(&file), Ok(plain));
            assert_eq!(other.decrypt(&file), Err(DecryptError::WrongIdentity));
            for position in (0..200).chain([file.len() - 1, file.len().saturating_sub(17)]) {
                let mut changed = file.clone();
                changed[position] ^= 1;
                assert!(identities.decrypt(&changed).is_err(), "{length} {position}");
                assert!(identities.decrypt(&file[..position]).is_err(), "{length} {position}");
            }
        }
    }

    #[test]
    fn a_mistyped_key_is_refused() {
        for text in
            [SECRET, &PUBLIC[..61], &PUBLIC.replacen("age1", "age1q", 1)[..62], "ssh-ed25519 AAAA"]
        {
            assert!(text.parse::<Recipient>().is_err(), "{text}");
        }
        assert!(["", "# nothing", PUBLIC].iter().all(|text| text.parse::<Identities>().is_err()));
    }
}
