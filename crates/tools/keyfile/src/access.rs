//! The roles and users of v3 auth as a file, without passwords.
//!
//! Invariants: what [`Access::export`] writes, [`Access::parse`] reads back. A line that is missing or
//!             empty never allows more keys.
//! Source:     docs/format/access-files.md.

mod parse;
mod permission;
mod write;

use std::collections::{BTreeMap, BTreeSet};

pub use permission::{Allow, Keys};

/// The name of the role that may do everything, and of the user who must have it.
pub const ROOT: &str = "root";

/// What a role allows on each set of keys.
pub type Permissions = BTreeMap<Keys, Allow>;

/// Who may do what.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// The roles by name.
    pub roles: BTreeMap<String, Permissions>,
    /// The names of each user's roles.
    pub users: BTreeMap<String, BTreeSet<String>>,
}

impl Access {
    /// Returns what a role allows. The role `root` allows everything, even if it was never added.
    #[must_use]
    pub fn permissions(&self, role: &str) -> Vec<(Keys, Allow)> {
        if role == ROOT {
            return vec![(Keys::all(), Allow::BOTH)];
        }
        let stored = self.roles.get(role).into_iter().flatten();
        stored.map(|(keys, allow)| (keys.clone(), *allow)).collect()
    }

    /// Returns the names of a user's roles, which are none for an unknown user.
    pub fn roles_of(&self, user: &str) -> impl Iterator<Item = &String> {
        self.users.get(user).into_iter().flatten()
    }

    /// Returns the users who have a role.
    pub fn holders(&self, role: &str) -> impl Iterator<Item = &String> {
        self.users.iter().filter(move |(_, roles)| roles.contains(role)).map(|(user, _)| user)
    }
}
