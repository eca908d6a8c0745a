//! Changes of users and permissions. Besides root there is one user, with a role of the same name.

use proto::authpb::{Permission, UserAddOptions, permission};
use proto::etcdserverpb as pb;

use super::v3_key;

pub(super) const ROOT: &str = "root";
pub(crate) const USER: &str = "app";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AuthChange {
    AddUser(&'static str),
    AddRole,
    GrantRole(&'static str),
    Enable,
    Disable,
    Permit(u8),
    Forbid(u8),
}

impl AuthChange {
    /// The changes that must come first, in this order.
    pub(crate) const SETUP: [Self; 6] = [
        Self::AddUser(ROOT),
        Self::GrantRole(ROOT),
        Self::AddUser(USER),
        Self::AddRole,
        Self::GrantRole(USER),
        Self::Enable,
    ];

    pub(super) fn to_request(self) -> pb::InternalRaftRequest {
        let mut request = pb::InternalRaftRequest::default();
        match self {
            Self::AddUser(name) => {
                let user = request.auth_user_add.get_or_insert_default();
                (user.name, user.options) =
                    (name.into(), Some(UserAddOptions { no_password: true }));
            }
            Self::AddRole => request.auth_role_add.get_or_insert_default().name = USER.into(),
            Self::GrantRole(name) => {
                let grant = pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() };
                request.auth_user_grant_role = Some(grant);
            }
            Self::Enable => request.auth_enable = Some(pb::AuthEnableRequest {}),
            Self::Disable => request.auth_disable = Some(pb::AuthDisableRequest {}),
            Self::Permit(key) => {
                let perm_type = permission::Type::Readwrite.into();
                let perm = Some(Permission { perm_type, key: v3_key(key), ..Default::default() });
                let grant = pb::AuthRoleGrantPermissionRequest { name: USER.into(), perm };
                request.auth_role_grant_permission = Some(grant);
            }
            Self::Forbid(key) => {
                let revoke = request.auth_role_revoke_permission.get_or_insert_default();
                (revoke.role, revoke.key) = (USER.into(), v3_key(key));
            }
        }
        request
    }
}
