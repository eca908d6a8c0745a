//! A stamp (the time and author of a change) in the form in which clients see it.

use proto::stamp::{Author, Stamp};

/// When and by whom a change was made. The default stands for a change without a stamp.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Authorship {
    /// Milliseconds since 1970.
    pub unix_ms: i64,
    /// Why the change was made: `client` for a client's request, `expiry` for an expired lease or
    /// v2 key, or `revert` for a request that the client marked as undoing earlier changes.
    pub cause: String,
    /// The user, if there was one.
    pub user: String,
    /// The common name in the client's certificate, if there was no user.
    pub certificate: String,
    /// The IP address of the client, if it had one.
    pub address: String,
}

impl From<Option<Stamp<'_>>> for Authorship {
    fn from(stamp: Option<Stamp<'_>>) -> Self {
        let Some(Stamp { unix_ms, author }) = stamp else { return Self::default() };
        let Author { cause, address, name, is_certificate } = Author::decode(author);
        let user = if is_certificate { "" } else { name };
        let certificate = if is_certificate { name } else { "" };

        Self {
            unix_ms: unix_ms.cast_signed(),
            cause: cause.name().to_owned(),
            user: user.to_owned(),
            certificate: certificate.to_owned(),
            address: address.map(|address| address.to_string()).unwrap_or_default(),
        }
    }
}
