//! The users, roles and permissions of the v2 API, as plain data.
//!
//! Owns:       the rules for permissions and for changes of users and roles; the error messages.
//! Uses:       `serde_json` and `gojson` for the format in which etcd stores users and roles below
//!             `/2`.
//! Never:      hashes passwords, reads the store or handles requests. Password hashes are passed in
//!             as strings.
//! Invariants: the user `root` gets the role `root` whenever the user is created or parsed, so
//!             revoking that role has no lasting effect. After a grant or a revocation, lists are
//!             sorted and have no duplicates. No input causes a panic, whereas Go's etcd panics on
//!             an empty key pattern in a permission.
//! Source:     etcd 3.4 `etcdserver/api/v2auth`.

pub mod paths;

mod error;
mod json;
mod role;
mod user;

pub use error::AuthError;
pub use json::MalformedError;
pub use role::{GUEST, KeyAccess, Permissions, ROOT, Role, RoleChange};
pub use user::{User, UserChange, UserRequest};

/// A list as Go represents it. Absent (`null`) and empty (`[]`) are different, and replies show the
/// difference.
pub type List = Option<Vec<String>>;
