//! Settings for tokens and passwords of the v3 API.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use goflag::duration::{parse_nanos, positive};

use crate::load::Note;

const BCRYPT_COST_DEFAULT: u32 = 10;

/// The tokens that a login returns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenType {
    /// No tokens: clients can only use certificates.
    None,
    /// Random tokens, which members learn through the log.
    Simple,
    /// Signed tokens.
    Jwt {
        /// Name of the signing method, not checked yet.
        method: String,
        /// File with the private key or the shared secret.
        private_key: Option<PathBuf>,
        /// File with the public key or a certificate.
        public_key: Option<PathBuf>,
        /// Lifetime of a token.
        ttl: Duration,
    },
}

pub(crate) fn token_type(text: &str, notes: &mut Vec<Note>) -> Result<TokenType, String> {
    let invalid = |part: &str| format!("auth: invalid auth options: {part:?} in --auth-token");
    let mut parts = text.split(',');
    let name = parts.next().unwrap_or_default();
    let mut options = BTreeMap::new();
    for part in parts {
        let (key, value) = part.split_once('=').ok_or_else(|| invalid(part))?;
        if options.insert(key, value).is_some() {
            return Err(invalid(part));
        }
    }
    let mut take = |key| options.remove(key).filter(|value| !value.is_empty());
    let tokens = match name {
        "" => TokenType::None,
        "simple" => TokenType::Simple,
        "jwt" => {
            let ttl = take("ttl").unwrap_or("5m");
            TokenType::Jwt {
                method: take("sign-method").unwrap_or_default().to_owned(),
                private_key: take("priv-key").map(PathBuf::from),
                public_key: take("pub-key").map(PathBuf::from),
                ttl: parse_nanos(ttl).and_then(positive).ok_or_else(|| invalid(ttl))?,
            }
        }
        _ => return Err(invalid(name)),
    };
    for key in options.into_keys() {
        notes.push(Note::warn("ignoring unknown option of --auth-token").with("option", key));
    }
    Ok(tokens)
}

pub(crate) fn bcrypt_cost(given: u64, notes: &mut Vec<Note>) -> u32 {
    u32::try_from(given).ok().filter(|cost| (4..=31).contains(cost)).unwrap_or_else(|| {
        notes.push(Note::warn("--bcrypt-cost is not between 4 and 31; using the default"));
        BCRYPT_COST_DEFAULT
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jwt_token_options_are_parsed_and_invalid_options_are_refused() {
        let mut notes = Vec::new();
        let jwt = TokenType::Jwt {
            method: "HS256".to_owned(),
            private_key: Some("k".into()),
            public_key: None,
            ttl: Duration::from_secs(300),
        };
        assert_eq!(token_type("jwt,priv-key=k,sign-method=HS256,x=y", &mut notes), Ok(jwt));
        assert_eq!(notes.len(), 1);
        for bad in ["plain", "jwt,ttl", "jwt,ttl=1s,ttl=2s", "jwt,ttl=soon", "jwt,ttl=-1s"] {
            assert!(token_type(bad, &mut notes).is_err(), "{bad}");
        }
    }

    #[test]
    fn an_out_of_range_bcrypt_cost_falls_back_to_the_default() {
        assert_eq!([3, 4, 31, 32].map(|cost| bcrypt_cost(cost, &mut Vec::new())), [10, 4, 31, 10]);
    }
}
