//! The simple tokens that a member knows. Each member learns them from the log and
//! lets them expire by its own clock.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Maximum number of tokens. With the default lifetime of 300 s, the maximum is reached at roughly
/// 3,300 logins per second. Further logins then displace valid tokens, whose clients must log in
/// again.
const TOKENS_MAX: usize = 1_000_000;
/// Number of tokens that each login checks for expiry.
const CHECKS_PER_LOGIN: usize = 4;

/// Maps the random part of each simple token to its user.
#[derive(Debug)]
pub struct Tokens {
    ttl_ms: u64,
    logins: BTreeMap<Arc<str>, Login>,
    /// The tokens in the order in which they are checked for expiry.
    to_check: VecDeque<Arc<str>>,
}

#[derive(Debug)]
struct Login {
    user: Arc<str>,
    expires_ms: u64,
}

impl Tokens {
    /// Creates an empty table whose tokens expire `ttl_ms` after their last use.
    #[must_use]
    pub fn new(ttl_ms: u64) -> Self {
        Self { ttl_ms, logins: BTreeMap::new(), to_check: VecDeque::new() }
    }

    /// Adds the token of a login.
    pub fn add(&mut self, now_ms: u64, secret: &str, user: &str) {
        // No timer removes expired tokens. Instead each login checks a few tokens in rotation, and
        // because a login checks more tokens than it adds, expired tokens cannot pile up.
        for _ in 0..CHECKS_PER_LOGIN {
            let Some(next) = self.to_check.pop_front() else { break };
            // A token is missing from `logins` if `remove_user` has removed it, because that method
            // leaves `to_check` as it is.
            let is_valid = self.logins.get(&next).is_some_and(|login| now_ms < login.expires_ms);
            // At `TOKENS_MAX`, a checked token is removed even if it is still valid, to make room
            // for the new token.
            let has_room = self.logins.len() < TOKENS_MAX;
            if is_valid && has_room {
                self.to_check.push_back(next);
            } else {
                self.logins.remove(&next);
            }
        }

        let secret = Arc::from(secret);
        self.to_check.push_back(Arc::clone(&secret));
        let expires_ms = now_ms.saturating_add(self.ttl_ms);
        self.logins.insert(secret, Login { user: user.into(), expires_ms });
    }

    /// Returns the user of a valid token, and restarts the token's lifetime.
    pub fn user(&mut self, now_ms: u64, secret: &str) -> Option<Arc<str>> {
        let login = self.logins.get_mut(secret).filter(|login| now_ms < login.expires_ms)?;
        login.expires_ms = now_ms.saturating_add(self.ttl_ms);
        Some(Arc::clone(&login.user))
    }

    /// Removes the tokens of one user.
    pub fn remove_user(&mut self, user: &str) {
        self.logins.retain(|_, login| *login.user != *user);
    }

    /// Removes all tokens.
    pub fn clear(&mut self) {
        *self = Self::new(self.ttl_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_expires_only_after_being_unused_for_its_ttl() {
        let mut tokens = Tokens::new(100);
        tokens.add(0, "secret", "ann");
        for (now_ms, user) in [(99, Some("ann")), (198, Some("ann")), (298, None), (299, None)] {
            assert_eq!(tokens.user(now_ms, "secret").as_deref(), user, "{now_ms}");
        }
    }

    #[test]
    fn expired_tokens_do_not_pile_up() {
        let mut tokens = Tokens::new(100);
        for now_ms in 0..10_000 {
            tokens.add(now_ms, &now_ms.to_string(), "ann");
            assert!(tokens.user(now_ms, "0").is_some());
            assert!(tokens.logins.len() < 200 && tokens.to_check.len() < 200);
        }
    }
}
