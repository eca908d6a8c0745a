//! The errors of `/v2/auth`, with their messages and HTTP statuses.

/// Why a request about users or roles, or to enable or disable auth, is refused. The messages are
/// exactly etcd's, which is why only some of them end with a full stop.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the texts say it")]
pub enum AuthError {
    #[error("Invalid JSON in request body.")]
    InvalidJson,
    #[error("Invalid path")]
    InvalidPath,
    #[error("User JSON name does not match the name in the URL")]
    OtherUser,
    #[error("Role JSON name does not match the name in the URL")]
    OtherRole,
    #[error("User JSON contains both roles and grant/revoke")]
    RolesAndGrants,
    #[error("Role JSON contains both permissions and grant/revoke")]
    PermissionsAndGrants,
    #[error("auth: Cannot create user {0} with an empty password")]
    EmptyPassword(String),
    #[error("auth: User not updated. Use grant/revoke/password to update the user.")]
    UserUnchanged,
    #[error("auth: Role not updated. Use grant/revoke to update the role.")]
    RoleUnchanged,
    #[error("Insufficient credentials")]
    Unauthorized,
    #[error("auth: Cannot modify role root: is root role.")]
    RootRole,
    #[error("auth: Cannot delete root user while auth is enabled.")]
    RootUserNeeded,
    #[error("auth: User {0} does not exist.")]
    NoUser(String),
    #[error("auth: User {0} does not exist")]
    NoUserToDelete(String),
    #[error("auth: Role {0} does not exist.")]
    NoRole(String),
    #[error("auth: Role {0} doesn't exist.")]
    NoRoleToDelete(String),
    #[error("auth: User {0} already exists.")]
    UserExists(String),
    #[error("auth: Role {0} already exists.")]
    RoleExists(String),
    #[error("auth: Granting duplicate role {role} for user {user}")]
    RoleGranted { role: String, user: String },
    #[error("auth: Revoking ungranted role {role} for user {user}")]
    RoleNotGranted { role: String, user: String },
    #[error("auth: Granting duplicate read permission {0}")]
    ReadGranted(String),
    #[error("auth: Granting duplicate write permission {0}")]
    WriteGranted(String),
    #[error("auth: No root user available, please create one")]
    NoRootUser,
    #[error("auth: already enabled")]
    AlreadyEnabled,
    #[error("auth: already disabled")]
    AlreadyDisabled,
}

impl AuthError {
    /// The HTTP status of the reply.
    #[must_use]
    pub fn http_status(&self) -> u16 {
        match self {
            Self::InvalidJson
            | Self::InvalidPath
            | Self::OtherUser
            | Self::OtherRole
            | Self::RolesAndGrants
            | Self::PermissionsAndGrants
            | Self::EmptyPassword(_)
            | Self::UserUnchanged
            | Self::RoleUnchanged => 400,
            Self::Unauthorized => 401,
            Self::RootRole | Self::RootUserNeeded => 403,
            Self::NoUser(_)
            | Self::NoUserToDelete(_)
            | Self::NoRole(_)
            | Self::NoRoleToDelete(_) => 404,
            Self::UserExists(_)
            | Self::RoleExists(_)
            | Self::RoleGranted { .. }
            | Self::RoleNotGranted { .. }
            | Self::ReadGranted(_)
            | Self::WriteGranted(_)
            | Self::NoRootUser
            | Self::AlreadyEnabled
            | Self::AlreadyDisabled => 409,
        }
    }
}
