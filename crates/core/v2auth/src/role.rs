//! Roles: their permissions, and how a request changes them.

use std::collections::BTreeSet;

use crate::json::{self, MalformedError};
use crate::{AuthError, List};

/// The name of the role that permits everything, and of the user who always has that role.
pub const ROOT: &str = "root";
/// The role of clients without credentials.
pub const GUEST: &str = "guest";

/// A role, as stored and as sent in a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Role {
    /// The name of the role.
    pub name: String,
    /// The keys that the role may access.
    pub permissions: Permissions,
    /// Permissions that a request adds. A stored role normally has `None` here. But if the request
    /// that creates a role has a `grant` without any pattern, the role is stored and returned with
    /// that empty `grant`, as in Go.
    pub grant: Option<Permissions>,
    /// Permissions that a request removes. An empty `revoke` is stored and returned like an empty
    /// `grant`.
    pub revoke: Option<Permissions>,
}

/// The keys that a role may read and write, as patterns. A trailing `*` matches any suffix; all
/// other characters match themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Permissions {
    /// Patterns of the keys that may be read.
    pub read: List,
    /// Patterns of the keys that may be written.
    pub write: List,
}

/// The result of a request to create or change a role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleChange {
    /// The changed role.
    pub role: Role,
    /// Whether the role was created.
    pub is_new: bool,
}

/// A request to access a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyAccess<'a> {
    /// The path as the client sent it after `/v2/keys`. For a request to `/v2/keys` without a
    /// trailing slash it is empty, so that not even the pattern `/*` matches it.
    pub key: &'a str,
    /// Whether the request writes.
    pub writes: bool,
    /// Whether the request covers everything below the key.
    pub recursive: bool,
}

impl Role {
    /// The role [`ROOT`]. It is built in, and has no file in the v2 store.
    #[must_use]
    pub fn root() -> Self {
        Self::open(ROOT)
    }

    /// The role [`GUEST`], as created when auth is first enabled.
    #[must_use]
    pub fn guest() -> Self {
        Self::open(GUEST)
    }

    fn open(name: &str) -> Self {
        let all = || Some(vec!["/*".to_owned()]);
        let permissions = Permissions { read: all(), write: all() };
        Self { name: name.to_owned(), permissions, grant: None, revoke: None }
    }

    /// Parses a stored role.
    ///
    /// # Errors
    /// If the text is not the JSON of a role.
    pub fn parse(text: &str) -> Result<Self, MalformedError> {
        let mut role = Self::default();
        json::read_fields(text, |name, value| match name {
            "role" => value.read_text(&mut role.name),
            "permissions" => value.read_permissions(&mut role.permissions),
            "grant" => value.read_optional(&mut role.grant),
            "revoke" => value.read_optional(&mut role.revoke),
            // Unknown fields are ignored.
            _ => Ok(()),
        })?;
        Ok(role)
    }

    /// Parses the body of a request for the role `name`.
    ///
    /// # Errors
    /// The first error in the body, or [`AuthError::RootRole`] if the body is valid but `name` is
    /// [`ROOT`]. Existing roles are not checked.
    pub fn parse_request(body: &str, name: &str) -> Result<Self, AuthError> {
        let request = Self::parse(body).map_err(|_| AuthError::InvalidJson)?;

        if request.name != name {
            return Err(AuthError::OtherRole);
        }
        // A request either creates a role with its permissions, or changes an existing role.
        if request.is_change() && !request.permissions.is_empty() {
            return Err(AuthError::PermissionsAndGrants);
        }
        // The role `root` is built in and not stored, so it cannot be created or changed.
        if name == ROOT {
            return Err(AuthError::RootRole);
        }

        Ok(request)
    }

    /// Computes the role that results from a request. `self` is the body of the client's request,
    /// and `old` is the stored role with the same name, if there is one.
    ///
    /// # Errors
    /// The reason why the change is refused.
    pub fn apply(&self, old: Option<&Self>) -> Result<RoleChange, AuthError> {
        // A request with neither grants nor revocations creates the role.
        if !self.is_change() {
            return match old {
                Some(_) => Err(AuthError::RoleExists(self.name.clone())),
                None => Ok(RoleChange { role: self.clone(), is_new: true }),
            };
        }

        // Grants come first, so a pattern that is both granted and revoked ends up revoked.
        let old = old.ok_or_else(|| AuthError::NoRole(self.name.clone()))?;
        let mut permissions = old.permissions.clone();
        if let Some(grant) = &self.grant {
            permissions = permissions.with(grant)?;
        }
        if let Some(revoke) = &self.revoke {
            permissions = permissions.without(revoke);
        }
        let role = Self { name: old.name.clone(), permissions, grant: None, revoke: None };

        // The new lists are sorted and never `null`. As in Go, a request therefore counts as a
        // change even if it only sorts a stored list, or turns `null` into `[]`.
        if role == *old {
            return Err(AuthError::RoleUnchanged);
        }
        Ok(RoleChange { role, is_new: false })
    }

    /// Whether the role permits this access. The role [`ROOT`] permits every access, whatever its
    /// patterns are.
    #[must_use]
    pub fn allows(&self, access: KeyAccess<'_>) -> bool {
        let permissions = &self.permissions;
        let patterns = if access.writes { &permissions.write } else { &permissions.read };
        self.name == ROOT || patterns.iter().flatten().any(|pattern| matches(pattern, access))
    }

    /// Appends the JSON that is stored and returned to clients.
    pub fn push_json(&self, out: &mut String) {
        let mut object = gojson::Object::open(out);
        object.string("role", &self.name);
        self.permissions.push_json(object.key("permissions"));
        for (name, change) in [("grant", &self.grant), ("revoke", &self.revoke)] {
            if let Some(change) = change {
                change.push_json(object.entry(name));
            }
        }
        object.finish();
    }

    /// The JSON that is stored and returned to clients.
    #[must_use]
    pub fn to_json(&self) -> String {
        let mut out = String::new();
        self.push_json(&mut out);
        out
    }

    /// Whether this request grants or revokes at least one pattern, and so is meant to change an
    /// existing role. Any other request is meant to create a role.
    fn is_change(&self) -> bool {
        self.grant.iter().chain(&self.revoke).any(|change| !change.is_empty())
    }
}

/// Whether a pattern permits an access. A pattern without a trailing `*` never permits a recursive
/// access, even if the pattern equals the requested key.
fn matches(pattern: &str, access: KeyAccess<'_>) -> bool {
    match pattern.strip_suffix('*') {
        Some(prefix) => access.key.starts_with(prefix),
        // Go panics on an empty pattern. Here it matches nothing, not even the empty path.
        None => !access.recursive && !pattern.is_empty() && access.key == pattern,
    }
}

impl Permissions {
    fn is_empty(&self) -> bool {
        self.read.iter().chain(&self.write).flatten().next().is_none()
    }

    /// Adds the granted patterns. Granting a pattern that the role already has is an error.
    fn with(&self, grant: &Self) -> Result<Self, AuthError> {
        let mut read = set(&self.read);
        for pattern in grant.read.iter().flatten() {
            if !read.insert(pattern) {
                return Err(AuthError::ReadGranted(pattern.clone()));
            }
        }

        let mut write = set(&self.write);
        for pattern in grant.write.iter().flatten() {
            if !write.insert(pattern) {
                return Err(AuthError::WriteGranted(pattern.clone()));
            }
        }

        Ok(Self { read: list(&read), write: list(&write) })
    }

    /// Removes the revoked patterns. Revoking a pattern that the role lacks is not an error.
    fn without(&self, revoke: &Self) -> Self {
        let rest = |held: &List, revoked: &List| list(&(&set(held) - &set(revoked)));
        Self { read: rest(&self.read, &revoke.read), write: rest(&self.write, &revoke.write) }
    }

    fn push_json(&self, out: &mut String) {
        let mut object = gojson::Object::open(out);
        let mut kv = gojson::Object::open(object.key("kv"));
        json::push_list(kv.key("read"), &self.read);
        json::push_list(kv.key("write"), &self.write);
        kv.finish();
        object.finish();
    }
}

fn set(list: &List) -> BTreeSet<&str> {
    list.iter().flatten().map(String::as_str).collect()
}

fn list(set: &BTreeSet<&str>) -> List {
    Some(set.iter().map(|text| (*text).to_owned()).collect())
}

#[cfg(test)]
mod tests;
