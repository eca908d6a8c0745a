//! User names and passwords.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use http::HeaderValue;

use crate::debug::debug_only;

/// The user who sends the requests.
#[derive(Clone)]
pub struct Credentials {
    /// Name of the user.
    pub user: String,
    /// Password.
    pub password: String,
}

debug_only!(Credentials, |it| { user: it.user });

impl Credentials {
    /// The value of the `Authorization` header for this user.
    #[must_use]
    pub fn header(&self) -> HeaderValue {
        basic_auth(&self.user, &self.password)
    }
}

/// Returns a user's current password, for example from a file. It is called on the async runtime,
/// so it must return quickly.
pub type PasswordSource = Arc<dyn Fn() -> String + Send + Sync>;

/// Returns the value of an `Authorization` header.
pub(crate) fn basic_auth(name: &str, password: &str) -> HeaderValue {
    let text = format!("Basic {}", BASE64.encode(format!("{name}:{password}")));
    let mut value = HeaderValue::from_str(&text).expect("base64 is plain text");
    value.set_sensitive(true);
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn basic_auth_encodes_user_and_password_in_base64() {
        assert_eq!(basic_auth("root", "pw"), "Basic cm9vdDpwdw==");
    }
}
