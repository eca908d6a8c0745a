//! Finds out whether a client misses keys because it does not read v2.

use etch_client::{Client, Error};

use crate::outage::is_outage;

/// What a member reveals over gRPC about a path in v2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnreadV2 {
    /// v2 has no keys there.
    Empty,
    /// v2 has keys there.
    Keys,
    /// v2 may have keys there, but the member has refused the request.
    Withheld,
    /// v2 may have keys there, but no member has responded.
    Unanswered,
    /// The member cannot tell, as with Go's etcd.
    Unsupported,
}

impl UnreadV2 {
    /// Asks about the keys at and under a path, which has no trailing slash. The root is the empty
    /// path.
    pub async fn under(client: &Client, path: &str) -> Self {
        Self::of(&client.v2_keys_exist(path, false).await)
    }

    /// Like [`Self::under`], but asks for a v2 directory that is empty in v3. Ignores the keys that
    /// remain after `etcdutl v2-to-v3`.
    pub async fn missing_in_v3(client: &Client, path: &str) -> Self {
        Self::of(&client.v2_keys_exist(path, true).await)
    }

    fn of(response: &Result<Option<bool>, Error>) -> Self {
        match response {
            Ok(Some(false)) => Self::Empty,
            Ok(Some(true)) => Self::Keys,
            Ok(None) => Self::Unsupported,
            Err(error) if is_outage(error) => Self::Unanswered,
            Err(_) => Self::Withheld,
        }
    }
}
