//! Finds the user of a token.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_lc_rs::digest::{SHA256, digest};
use parking_lot::Mutex;
use runtime::Handle;
use runtime::access::User;
use types::EtcdError;
use types::limits::CREDENTIALS_REMEMBERED_MAX;

use crate::jwt::{Claims, Keys, Login};
use crate::services::login::Verified;

/// The tokens that a member issues and accepts, `--auth-token`.
pub enum TokenIssuer {
    /// No tokens: clients can only use certificates.
    None,
    /// Random letters, a dot, and the index of the log entry that registered the token.
    Simple,
    /// Signed tokens.
    Jwt(Arc<JwtIssuer>),
}

/// Issues and verifies JWTs.
pub struct JwtIssuer {
    ttl: Duration,
    /// When this member started.
    started_unix_ms: u128,
    current: Mutex<Arc<Generation>>,
}

/// One set of keys, with the tokens that they have verified. Both are replaced together.
struct Generation {
    keys: Arc<Keys>,
    /// Cache of tokens with a verified signature, because verification takes longer than most
    /// requests.
    verified: Mutex<BTreeMap<Box<str>, Arc<Claims>>>,
}

impl TokenIssuer {
    /// Returns the user of a valid token. `revision` is the current auth revision.
    pub(crate) fn user(&self, handle: &Handle, token: &[u8], revision: u64) -> Option<User> {
        let token = std::str::from_utf8(token).ok()?;
        match self {
            Self::None => None,
            Self::Simple => {
                // The index is not compared, because releases of etcd disagree about it.
                let (secret, _) = token.split_once('.')?;
                Some(User { name: handle.token_user(secret)?, revision })
            }
            Self::Jwt(issuer) => {
                // The cache only vouches for the signature. The token's validity period and the
                // user's password are checked each time.
                let claims = issuer.current().claims(token)?;
                if !claims.is_valid_at(now().as_secs())
                    || !issuer.has_current_password(handle, &claims)
                {
                    return None;
                }
                Some(User { name: claims.username.as_str().into(), revision: claims.revision })
            }
        }
    }
}

impl JwtIssuer {
    /// Creates an issuer whose tokens are valid for `ttl`.
    #[must_use]
    pub fn new(keys: Arc<Keys>, ttl: Duration) -> Arc<Self> {
        Arc::new(Self {
            ttl,
            started_unix_ms: now().as_millis(),
            current: Generation::new(keys).into(),
        })
    }

    /// Replaces the keys. Tokens signed with the old keys are refused from now on, so clients log
    /// in again.
    pub fn renew(&self, keys: Arc<Keys>) {
        *self.current.lock() = Generation::new(keys);
    }

    fn current(&self) -> Arc<Generation> {
        Arc::clone(&self.current.lock())
    }

    /// Whether the token's user exists, and has the same password as at the login.
    fn has_current_password(&self, handle: &Handle, claims: &Claims) -> bool {
        let Some(password) = handle.password(&claims.username) else { return false };
        let is_issued_after_change = password.since <= claims.revision;

        // A token from another issuer has only its auth revision to go by.
        let Some(login) = &claims.login else { return is_issued_after_change };

        // Revisions from before this start prove nothing, because a restore repeats them. The
        // fingerprint alone does not suffice either: members of etcd 3.4 stored different hashes.
        (is_issued_after_change && login.unix_ms >= self.started_unix_ms)
            || login.fingerprint == fingerprint(&password.hash)
    }

    /// Signs a token on a blocking thread, because RSA takes milliseconds.
    pub(crate) async fn issue(
        self: Arc<Self>,
        name: &str,
        Verified { hash, revision }: &Verified,
    ) -> Result<String, EtcdError> {
        let exp = Some((now() + self.ttl).as_secs());
        let claims = Claims {
            exp,
            nbf: None,
            revision: *revision,
            username: name.to_owned(),
            login: Some(Login { fingerprint: fingerprint(hash), unix_ms: now().as_millis() }),
        };

        let signed = tokio::task::spawn_blocking(move || self.current().keys.issue(&claims)).await;
        signed.map_err(|_| EtcdError::Stopped)?.ok_or(EtcdError::VerifyOnly)
    }
}

impl Generation {
    fn new(keys: Arc<Keys>) -> Arc<Self> {
        Arc::new(Self { keys, verified: Mutex::default() })
    }

    /// Returns the claims of a token with a valid signature.
    fn claims(&self, token: &str) -> Option<Arc<Claims>> {
        if let Some(claims) = self.verified.lock().get(token) {
            return Some(Arc::clone(claims));
        }

        // The cache is not locked during the slow verification.
        let claims = Arc::new(self.keys.verify(token)?);

        let mut verified = self.verified.lock();
        if verified.len() >= CREDENTIALS_REMEMBERED_MAX {
            verified.clear();
        }
        verified.insert(token.into(), Arc::clone(&claims));
        Some(claims)
    }
}

/// Returns a short digest of a bcrypt hash, for a token. Its holder cannot test password guesses
/// against it, because the hash's salt stays on the server.
fn fingerprint(hash: &[u8]) -> String {
    digest(&SHA256, hash).as_ref()[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}
