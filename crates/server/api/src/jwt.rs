//! Signs and verifies the JSON Web Tokens of `--auth-token=jwt`.
//!
//! Owns:       the keys.
//! Uses:       `aws-lc-rs` for all cryptography.
//! Never:      reads files or clocks; lets a token choose the algorithm.
//! Invariants: claims are parsed only after the signature is verified.
//! Source:     RFC 7515, 7518, 7519 and 8037; etcd's v3 API.

mod keys;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Deserializer, Serialize};

pub use keys::{KeyError, Keys};

/// A token's claims. Times are Unix seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    /// The time at which the token expires.
    #[serde(
        default,
        deserialize_with = "optional_number",
        skip_serializing_if = "Option::is_none"
    )]
    pub exp: Option<u64>,
    /// The time from which the token is valid; only other issuers set it.
    #[serde(
        default,
        deserialize_with = "optional_number",
        skip_serializing_if = "Option::is_none"
    )]
    pub nbf: Option<u64>,
    /// The auth revision at the login.
    #[serde(deserialize_with = "number")]
    pub revision: u64,
    /// The user who has logged in.
    pub username: String,
    /// Only etch sets and reads this.
    #[serde(rename = "etch-login", skip_serializing_if = "Option::is_none")]
    pub login: Option<Login>,
}

/// The claim that lets a member reject a token after its user's password has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    /// A digest of the password's hash.
    pub fingerprint: String,
    /// When the token was issued. The standard claim `iat` is not used, because a Go member whose
    /// clock is behind would refuse the token.
    pub unix_ms: u128,
}

/// Reads any JSON number, and rounds it down as Go does. Other issuers write `1700000000.25` or `1.7e9`.
fn number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    serde_json::Number::deserialize(deserializer).map(|number| round_down(&number))
}

fn optional_number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    Ok(Option::deserialize(deserializer)?.as_ref().map(round_down))
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
fn round_down(number: &serde_json::Number) -> u64 {
    number.as_u64().unwrap_or_else(|| number.as_f64().unwrap_or_default() as u64)
}

impl Claims {
    /// Whether the token is valid at this time.
    #[must_use]
    pub fn is_valid_at(&self, now: u64) -> bool {
        self.nbf.is_none_or(|start| start <= now) && self.exp.is_none_or(|end| now < end)
    }
}

impl Keys {
    /// Returns a signed token, or `None` if there is only a public key.
    #[must_use]
    pub fn issue(&self, claims: &Claims) -> Option<String> {
        let header = URL_SAFE_NO_PAD.encode(format!(r#"{{"alg":"{}","typ":"JWT"}}"#, self.method));
        let claims = URL_SAFE_NO_PAD.encode(serde_json::to_vec(claims).ok()?);

        let signed = format!("{header}.{claims}");
        let signature = URL_SAFE_NO_PAD.encode(self.sign(signed.as_bytes())?);
        Some(format!("{signed}.{signature}"))
    }

    /// Returns the claims of a token that was signed with these keys. The caller checks its times.
    #[must_use]
    pub fn verify(&self, token: &str) -> Option<Claims> {
        let decode = |part| URL_SAFE_NO_PAD.decode(part).ok();
        let (signed, signature) = token.rsplit_once('.')?;
        if !self.has_signed(signed.as_bytes(), &decode(signature)?) {
            return None;
        }

        // The configured method has verified the signature. The header must merely agree with it.
        let (header, claims) = signed.split_once('.')?;
        let header: serde_json::Value = serde_json::from_slice(&decode(header)?).ok()?;
        if header["alg"] != self.method {
            return None;
        }

        serde_json::from_slice(&decode(claims)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::KeyPair;

    use super::*;

    fn claims() -> Claims {
        Claims {
            exp: Some(20),
            nbf: Some(10),
            revision: 7,
            username: "a\"b".to_owned(),
            login: None,
        }
    }

    fn pair(algorithm: &'static rcgen::SignatureAlgorithm) -> (Vec<u8>, Vec<u8>) {
        let pair = KeyPair::generate_for(algorithm).unwrap();
        (pair.serialize_pem().into(), pair.public_key_pem().into())
    }

    #[test]
    fn each_signing_method_verifies_only_tokens_that_it_signed() {
        let mut issued = Vec::new();
        for (methods, (private, public)) in [
            ("RS256 RS384 RS512 PS256 PS384 PS512", pair(&rcgen::PKCS_RSA_SHA256)),
            ("ES256", pair(&rcgen::PKCS_ECDSA_P256_SHA256)),
            ("ES384", pair(&rcgen::PKCS_ECDSA_P384_SHA384)),
            ("ES512", pair(&rcgen::PKCS_ECDSA_P521_SHA512)),
            ("EdDSA", pair(&rcgen::PKCS_ED25519)),
            ("HS256 HS384 HS512", (b"secret".to_vec(), Vec::new())),
        ] {
            for method in methods.split(' ') {
                let keys = Keys::new(method, &private, &[]).unwrap();
                let token = keys.issue(&claims()).unwrap();
                if !public.is_empty() {
                    let verifier = Keys::new(method, &[], &public).unwrap();
                    assert_eq!(verifier.verify(&token), Some(claims()), "{method}");
                    assert_eq!(verifier.issue(&claims()), None);
                }
                issued.push((keys, token));
            }
        }
        for (keys, own) in &issued {
            for (_, token) in &issued {
                assert_eq!(keys.verify(token), (token == own).then(claims), "{}", keys.method);
            }
            let unsigned = &own[..=own.rfind('.').unwrap()];
            assert!([unsigned, &own[1..], "", ".."].iter().all(|bad| keys.verify(bad).is_none()));
        }
    }

    #[test]
    fn missing_mismatched_or_wrong_type_signing_keys_are_refused() {
        let (private, public) = pair(&rcgen::PKCS_ECDSA_P256_SHA256);
        let (_, other) = pair(&rcgen::PKCS_ECDSA_P256_SHA256);
        for (method, private, public, expected) in [
            ("none", &private[..], &public[..], KeyError::Method),
            ("ES256", &[], &[], KeyError::Missing),
            ("HS256", &[], &public, KeyError::Missing),
            ("ES256", &private, &other, KeyError::Mismatch),
            ("RS256", &private, &[], KeyError::Unusable("priv-key")),
            ("ES384", &[], &public, KeyError::Unusable("pub-key")),
        ] {
            assert_eq!(Keys::new(method, private, public).err(), Some(expected));
        }
    }

    #[test]
    fn key_files_with_a_bom_and_crlf_are_accepted() {
        let (private, public) = pair(&rcgen::PKCS_ED25519);
        let saved =
            |pem| format!("\u{feff}{}", String::from_utf8(pem).unwrap().replace('\n', "\r\n"));
        Keys::new("EdDSA", saved(private).as_bytes(), saved(public).as_bytes()).unwrap();
    }

    #[test]
    fn the_label_of_a_key_does_not_matter() {
        let (private, public) = pair(&rcgen::PKCS_ED25519);
        let relabel = |pem, from, to| String::from_utf8(pem).unwrap().replace(from, to);
        let private = relabel(private, "PRIVATE KEY", "ED25519 PRIVATE KEY");
        let public = relabel(public, "PUBLIC KEY", "RSA PUBLIC KEY");
        Keys::new("EdDSA", private.as_bytes(), public.as_bytes()).unwrap();
    }

    #[test]
    fn numbers_in_claims_may_have_fractions_and_exponents() {
        let json = r#"{"exp":20.75,"nbf":1e1,"revision":7.0,"username":"a\"b"}"#;
        assert_eq!(serde_json::from_str::<Claims>(json).unwrap(), claims());
    }

    #[test]
    fn a_token_is_valid_at_its_start_time_but_not_at_expiry() {
        assert_eq!(
            [9, 10, 19, 20].map(|now| claims().is_valid_at(now)),
            [false, true, true, false]
        );
    }
}
