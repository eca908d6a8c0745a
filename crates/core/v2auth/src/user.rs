//! Users, and how a request changes them.

use std::collections::BTreeSet;

use crate::json::{self, MalformedError};
use crate::{AuthError, List, ROOT};

/// A user, as stored.
#[derive(Clone, PartialEq, Eq)]
pub struct User {
    /// The user name.
    pub name: String,
    /// The bcrypt hash of the password.
    pub hash: String,
    /// The names of the user's roles, which need not exist.
    pub roles: List,
}

/// The body of a request to create or change a user.
#[derive(Default)]
pub struct UserRequest {
    name: String,
    password: String,
    roles: List,
    grant: List,
    revoke: List,
}

/// The result of a request to create or change a user.
#[derive(Clone, PartialEq, Eq)]
pub struct UserChange {
    /// The changed user.
    pub user: User,
    /// Whether the user was created.
    pub is_new: bool,
    /// Whether the reply has status 201 instead of 200. This differs from `is_new` in one case: as
    /// in etcd, a request that creates a user with a list of roles gets status 200.
    pub is_created: bool,
}

impl User {
    /// Parses a stored user.
    ///
    /// # Errors
    /// If the text is not the JSON of a user.
    pub fn parse(text: &str) -> Result<Self, MalformedError> {
        let stored = UserRequest::read(text)?;
        Ok(Self { name: stored.name, hash: stored.password, roles: stored.roles }.with_root_role())
    }

    /// The JSON that is stored.
    #[must_use]
    pub fn to_json(&self) -> String {
        self.json(&self.hash)
    }

    /// The JSON for replies, without the password hash.
    #[must_use]
    pub fn to_reply(&self) -> String {
        self.json("")
    }

    /// Names of the roles.
    pub fn roles(&self) -> impl Iterator<Item = &str> {
        self.roles.iter().flatten().map(String::as_str)
    }

    /// Whether the user may change members, users and roles.
    #[must_use]
    pub fn is_root(&self) -> bool {
        self.roles().any(|role| role == ROOT)
    }

    fn json(&self, hash: &str) -> String {
        let mut out = String::new();
        let mut object = gojson::Object::open(&mut out);
        object.string("user", &self.name);
        if !hash.is_empty() {
            object.string("password", hash);
        }
        json::push_list(object.key("roles"), &self.roles);
        object.finish();
        out
    }

    /// Gives the user `root` the role `root`, whatever its stored or requested roles are.
    fn with_root_role(mut self) -> Self {
        if self.name == ROOT && !self.is_root() {
            self.roles.get_or_insert_default().push(ROOT.to_owned());
        }
        self
    }

    fn changed(&self, request: &UserRequest, hash: Option<String>) -> Result<Self, AuthError> {
        let mut roles: BTreeSet<&str> = self.roles().collect();
        for role in request.grant.iter().flatten() {
            if !roles.insert(role) {
                return Err(AuthError::RoleGranted { role: role.clone(), user: self.name.clone() });
            }
        }
        for role in request.revoke.iter().flatten() {
            if !roles.remove(role.as_str()) {
                return Err(AuthError::RoleNotGranted {
                    role: role.clone(),
                    user: self.name.clone(),
                });
            }
        }

        let changed = Self {
            name: self.name.clone(),
            hash: hash.unwrap_or_else(|| self.hash.clone()),
            roles: Some(roles.into_iter().map(str::to_owned).collect()),
        };

        // The new list of roles is sorted and never `null`. As in Go, a request therefore counts as
        // a change even if it only sorts the stored list, or turns `null` into `[]`.
        if changed == *self { Err(AuthError::UserUnchanged) } else { Ok(changed) }
    }
}

impl UserRequest {
    /// The roles that the request sets, grants or revokes.
    #[must_use]
    pub fn named_roles(&self) -> Vec<&str> {
        [&self.roles, &self.grant, &self.revoke]
            .into_iter()
            .flatten()
            .flatten()
            .map(String::as_str)
            .collect()
    }

    /// Parses the body of a request for the user `name`.
    ///
    /// # Errors
    /// The first error in the body; existing users are not checked.
    pub fn parse(body: &str, name: &str) -> Result<Self, AuthError> {
        let request = Self::read(body).map_err(|_| AuthError::InvalidJson)?;

        if request.name != name {
            return Err(AuthError::OtherUser);
        }
        // A request either creates a user with a list of roles, or changes an existing user.
        if request.is_for_roles() && request.has_roles() {
            return Err(AuthError::RolesAndGrants);
        }

        Ok(request)
    }

    /// The new password, if the request has one.
    #[must_use]
    pub fn password(&self) -> Option<&str> {
        (!self.password.is_empty()).then_some(self.password.as_str())
    }

    /// Applies the request to `old`, the existing user; `hash` is the hash of the new password.
    ///
    /// # Errors
    /// The reason why the change is refused.
    pub fn apply(&self, old: Option<&User>, hash: Option<String>) -> Result<UserChange, AuthError> {
        // The API uses one kind of request both to create and to change a user, so the fields of
        // the body tell which is meant. Grants and revocations always mean a change, and roles
        // always mean a creation; an empty list counts as absent. If a request has no grants,
        // revocations or roles, it sets the password of an existing user, or else creates the user.
        let is_change = self.is_for_roles() || (old.is_some() && !self.has_roles());
        if is_change {
            let old = old.ok_or_else(|| AuthError::NoUser(self.name.clone()))?;
            let user = old.changed(self, hash)?;
            return Ok(UserChange { user, is_new: false, is_created: false });
        }

        // If the password is missing and the user already exists, Go's etcd reports the missing
        // password. So the password is checked first.
        let hash = hash.ok_or_else(|| AuthError::EmptyPassword(self.name.clone()))?;
        if old.is_some() {
            return Err(AuthError::UserExists(self.name.clone()));
        }

        let user = User { name: self.name.clone(), hash, roles: self.roles.clone() };
        let is_created = !self.has_roles();
        Ok(UserChange { user: user.with_root_role(), is_new: true, is_created })
    }

    fn read(text: &str) -> Result<Self, MalformedError> {
        let mut request = Self::default();
        json::read_fields(text, |name, value| match name {
            "user" => value.read_text(&mut request.name),
            "password" => value.read_text(&mut request.password),
            "roles" => value.read_list(&mut request.roles),
            "grant" => value.read_list(&mut request.grant),
            "revoke" => value.read_list(&mut request.revoke),
            _ => Ok(()),
        })?;
        Ok(request)
    }

    fn has_roles(&self) -> bool {
        self.roles.iter().flatten().next().is_some()
    }

    /// Whether the request grants or revokes roles.
    fn is_for_roles(&self) -> bool {
        self.grant.iter().chain(&self.revoke).flatten().next().is_some()
    }
}

#[cfg(test)]
mod tests;
