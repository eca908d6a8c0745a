//! The auth API of v2: manages users and roles, and enables or disables auth.
//!
//! Source:     etcd 3.4's v2 API.

use http::Method;
use serde::{Deserialize, Serialize};

use super::cluster::{Client, Repeat};
use super::error::Error;
use super::exchange::{Body, Reply, Request};
use super::members::{expect, parse, refused_unless};
use super::null;
use super::query::below;

const ENABLE: &str = "/v2/auth/enable";
const USERS: &str = "/v2/auth/users";
const ROLES: &str = "/v2/auth/roles";

/// A user and the names of its roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// Name.
    pub name: String,
    /// Names of the user's roles.
    pub roles: Vec<String>,
}

/// A role and what it allows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Role {
    /// Name.
    #[serde(rename = "role")]
    pub name: String,
    /// The paths that the role may access.
    pub permissions: Permissions,
}

/// Paths by kind of access. A path that ends with `*` stands for all paths with that prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Permissions {
    kv: Paths,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
struct Paths {
    read: Option<Vec<String>>,
    write: Option<Vec<String>>,
}

impl Permissions {
    /// Paths that may be read.
    #[must_use]
    pub fn read(&self) -> &[String] {
        self.kv.read.as_deref().unwrap_or_default()
    }

    /// Paths that may be written.
    #[must_use]
    pub fn write(&self) -> &[String] {
        self.kv.write.as_deref().unwrap_or_default()
    }

    fn of(path: &str, access: Access) -> Self {
        let paths = || Some(vec![path.to_owned()]);
        let kv = match access {
            Access::Read => Paths { read: paths(), write: None },
            Access::Write => Paths { read: None, write: paths() },
            Access::ReadWrite => Paths { read: paths(), write: paths() },
        };
        Self { kv }
    }
}

/// Kind of access.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Reading.
    Read,
    /// Writing.
    Write,
    /// Both reading and writing.
    ReadWrite,
}

/// The body of a request about a user. Go's client always sends `roles`, even if it is empty.
#[derive(Default, Serialize)]
struct UserChange<'a> {
    user: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    password: &'a str,
    roles: Option<Vec<String>>,
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    grant: &'a [String],
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    revoke: &'a [String],
}

#[derive(Default, Serialize)]
struct RoleChange<'a> {
    role: &'a str,
    permissions: Permissions,
    #[serde(skip_serializing_if = "Option::is_none")]
    grant: Option<Permissions>,
    #[serde(skip_serializing_if = "Option::is_none")]
    revoke: Option<Permissions>,
}

/// Some responses contain only the names of a user's roles, others the whole roles.
#[derive(Deserialize)]
#[serde(untagged)]
enum NamedRole {
    Name(String),
    Whole(Role),
}

#[derive(Deserialize)]
struct UserResponse {
    user: String,
    #[serde(default, deserialize_with = "null::as_default")]
    roles: Vec<NamedRole>,
}

#[derive(Deserialize)]
struct Users {
    #[serde(default, deserialize_with = "null::as_default")]
    users: Vec<UserResponse>,
}

#[derive(Deserialize)]
struct Roles {
    #[serde(default, deserialize_with = "null::as_default")]
    roles: Vec<Role>,
}

impl Client {
    /// Enables auth: from then on, a request is only allowed if the roles of its user permit it.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn enable_auth(&self) -> Result<(), Error> {
        accepted(&self.auth(Method::PUT, ENABLE.into(), None).await?)
    }

    /// Disables auth: from then on, every request is allowed.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn disable_auth(&self) -> Result<(), Error> {
        accepted(&self.auth(Method::DELETE, ENABLE.into(), None).await?)
    }

    /// Lists the names of all users.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn users(&self) -> Result<Vec<String>, Error> {
        let reply = self.auth(Method::GET, USERS.into(), None).await?;
        refused_unless(&reply, 200)?;
        Ok(parse::<Users>(&reply)?.users.into_iter().map(|user| user.user).collect())
    }

    /// Reads a user.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn user(&self, name: &str) -> Result<User, Error> {
        read_user(&self.auth(Method::GET, below(USERS, name.as_bytes()), None).await?)
    }

    /// Creates a user. If the user exists, this changes the password.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn add_user(&self, name: &str, password: &str) -> Result<(), Error> {
        let change = UserChange { user: name, password, ..UserChange::default() };
        accepted(&self.change_user(&change).await?)
    }

    /// Changes the password of a user.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn set_password(&self, name: &str, password: &str) -> Result<User, Error> {
        let change = UserChange { user: name, password, ..UserChange::default() };
        read_user(&self.change_user(&change).await?)
    }

    /// Removes a user.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn remove_user(&self, name: &str) -> Result<(), Error> {
        accepted(&self.auth(Method::DELETE, below(USERS, name.as_bytes()), None).await?)
    }

    /// Grants roles to a user.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn grant_roles(&self, name: &str, roles: &[String]) -> Result<User, Error> {
        let change = UserChange { user: name, grant: roles, ..UserChange::default() };
        read_user(&self.change_user(&change).await?)
    }

    /// Revokes roles from a user.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn revoke_roles(&self, name: &str, roles: &[String]) -> Result<User, Error> {
        let change = UserChange { user: name, revoke: roles, ..UserChange::default() };
        read_user(&self.change_user(&change).await?)
    }

    /// Lists all roles.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn roles(&self) -> Result<Vec<Role>, Error> {
        let reply = self.auth(Method::GET, ROLES.into(), None).await?;
        expect(&reply, &[200])?;
        Ok(parse::<Roles>(&reply)?.roles)
    }

    /// Reads a role.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn role(&self, name: &str) -> Result<Role, Error> {
        read_role(&self.auth(Method::GET, below(ROLES, name.as_bytes()), None).await?)
    }

    /// Creates a role without permissions.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn add_role(&self, name: &str) -> Result<(), Error> {
        let change = RoleChange { role: name, ..RoleChange::default() };
        accepted(&self.change_role(&change).await?)
    }

    /// Removes a role.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn remove_role(&self, name: &str) -> Result<(), Error> {
        accepted(&self.auth(Method::DELETE, below(ROLES, name.as_bytes()), None).await?)
    }

    /// Grants a role access to a path.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn grant_path(&self, role: &str, path: &str, access: Access) -> Result<Role, Error> {
        let grant = Some(Permissions::of(path, access));
        read_role(&self.change_role(&RoleChange { role, grant, ..RoleChange::default() }).await?)
    }

    /// Revokes a role's access to a path.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn revoke_path(&self, role: &str, path: &str, access: Access) -> Result<Role, Error> {
        let revoke = Some(Permissions::of(path, access));
        read_role(&self.change_role(&RoleChange { role, revoke, ..RoleChange::default() }).await?)
    }

    async fn change_user(&self, change: &UserChange<'_>) -> Result<Reply, Error> {
        let body = serde_json::to_string(change).expect("strings serialize to JSON");
        self.auth(Method::PUT, below(USERS, change.user.as_bytes()), Some(body)).await
    }

    async fn change_role(&self, change: &RoleChange<'_>) -> Result<Reply, Error> {
        let body = serde_json::to_string(change).expect("strings serialize to JSON");
        self.auth(Method::PUT, below(ROLES, change.role.as_bytes()), Some(body)).await
    }

    async fn auth(
        &self,
        method: Method,
        path: Vec<u8>,
        body: Option<String>,
    ) -> Result<Reply, Error> {
        let mut request = Request::new(method, path);
        request.body = body.map(Body::Json);

        // User and role changes are safe to retry. If the first attempt succeeded, the retry changes
        // nothing, and at worst fails with an error that is more useful than a missing response.
        self.send(&request, Repeat::Freely).await
    }
}

/// Fails with the message in the response unless its status is 200 or 201.
fn accepted(reply: &Reply) -> Result<(), Error> {
    if reply.status.as_u16() == 201 { Ok(()) } else { refused_unless(reply, 200) }
}

fn read_user(reply: &Reply) -> Result<User, Error> {
    refused_unless(reply, 200)?;
    let response: UserResponse = parse(reply)?;
    let roles = response.roles.into_iter().map(|role| match role {
        NamedRole::Name(name) => name,
        NamedRole::Whole(role) => role.name,
    });
    Ok(User { name: response.user, roles: roles.collect() })
}

fn read_role(reply: &Reply) -> Result<Role, Error> {
    refused_unless(reply, 200)?;
    parse(reply)
}
