//! The Auth service: manages users and roles, and enables or disables auth.
//!
//! Source:     etcd's v3 API.

use super::client::{Client, Repeat};
use super::error::Error;
use super::etcdserverpb::{
    AuthDisableRequest, AuthDisableResponse, AuthEnableRequest, AuthEnableResponse,
    AuthRoleAddRequest, AuthRoleAddResponse, AuthRoleDeleteRequest, AuthRoleDeleteResponse,
    AuthRoleGetRequest, AuthRoleGetResponse, AuthRoleGrantPermissionRequest,
    AuthRoleGrantPermissionResponse, AuthRoleListRequest, AuthRoleListResponse,
    AuthRoleRevokePermissionRequest, AuthRoleRevokePermissionResponse, AuthStatusRequest,
    AuthStatusResponse, AuthUserAddRequest, AuthUserAddResponse, AuthUserChangePasswordRequest,
    AuthUserChangePasswordResponse, AuthUserDeleteRequest, AuthUserDeleteResponse,
    AuthUserGetRequest, AuthUserGetResponse, AuthUserGrantRoleRequest, AuthUserGrantRoleResponse,
    AuthUserListRequest, AuthUserListResponse, AuthUserRevokeRoleRequest,
    AuthUserRevokeRoleResponse,
};

impl Client {
    /// Enables auth: from then on, every request needs a user with the right permissions.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn auth_enable(
        &self,
        request: AuthEnableRequest,
    ) -> Result<AuthEnableResponse, Error> {
        self.call("/etcdserverpb.Auth/AuthEnable", Repeat::Unsent, request).await
    }

    /// Disables auth: from then on, every request is allowed.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn auth_disable(
        &self,
        request: AuthDisableRequest,
    ) -> Result<AuthDisableResponse, Error> {
        self.call("/etcdserverpb.Auth/AuthDisable", Repeat::Unsent, request).await
    }

    /// Asks whether auth is enabled.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn auth_status(
        &self,
        request: AuthStatusRequest,
    ) -> Result<AuthStatusResponse, Error> {
        self.call("/etcdserverpb.Auth/AuthStatus", Repeat::Freely, request).await
    }

    /// Creates a user.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn user_add(
        &self,
        request: AuthUserAddRequest,
    ) -> Result<AuthUserAddResponse, Error> {
        self.call("/etcdserverpb.Auth/UserAdd", Repeat::Unsent, request).await
    }

    /// Asks for the roles of a user.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn user_get(
        &self,
        request: AuthUserGetRequest,
    ) -> Result<AuthUserGetResponse, Error> {
        self.call("/etcdserverpb.Auth/UserGet", Repeat::Freely, request).await
    }

    /// Lists all users.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn user_list(
        &self,
        request: AuthUserListRequest,
    ) -> Result<AuthUserListResponse, Error> {
        self.call("/etcdserverpb.Auth/UserList", Repeat::Freely, request).await
    }

    /// Deletes a user.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn user_delete(
        &self,
        request: AuthUserDeleteRequest,
    ) -> Result<AuthUserDeleteResponse, Error> {
        self.call("/etcdserverpb.Auth/UserDelete", Repeat::Unsent, request).await
    }

    /// Changes a password.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn user_change_password(
        &self,
        request: AuthUserChangePasswordRequest,
    ) -> Result<AuthUserChangePasswordResponse, Error> {
        self.call("/etcdserverpb.Auth/UserChangePassword", Repeat::Unsent, request).await
    }

    /// Grants a role to a user.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn user_grant_role(
        &self,
        request: AuthUserGrantRoleRequest,
    ) -> Result<AuthUserGrantRoleResponse, Error> {
        self.call("/etcdserverpb.Auth/UserGrantRole", Repeat::Unsent, request).await
    }

    /// Revokes a role from a user.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn user_revoke_role(
        &self,
        request: AuthUserRevokeRoleRequest,
    ) -> Result<AuthUserRevokeRoleResponse, Error> {
        self.call("/etcdserverpb.Auth/UserRevokeRole", Repeat::Unsent, request).await
    }

    /// Creates a role.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn role_add(
        &self,
        request: AuthRoleAddRequest,
    ) -> Result<AuthRoleAddResponse, Error> {
        self.call("/etcdserverpb.Auth/RoleAdd", Repeat::Unsent, request).await
    }

    /// Asks for the permissions of a role.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn role_get(
        &self,
        request: AuthRoleGetRequest,
    ) -> Result<AuthRoleGetResponse, Error> {
        self.call("/etcdserverpb.Auth/RoleGet", Repeat::Freely, request).await
    }

    /// Lists all roles.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn role_list(
        &self,
        request: AuthRoleListRequest,
    ) -> Result<AuthRoleListResponse, Error> {
        self.call("/etcdserverpb.Auth/RoleList", Repeat::Freely, request).await
    }

    /// Deletes a role.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn role_delete(
        &self,
        request: AuthRoleDeleteRequest,
    ) -> Result<AuthRoleDeleteResponse, Error> {
        self.call("/etcdserverpb.Auth/RoleDelete", Repeat::Unsent, request).await
    }

    /// Grants a role a permission for a range of keys.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn role_grant_permission(
        &self,
        request: AuthRoleGrantPermissionRequest,
    ) -> Result<AuthRoleGrantPermissionResponse, Error> {
        self.call("/etcdserverpb.Auth/RoleGrantPermission", Repeat::Unsent, request).await
    }

    /// Revokes a permission from a role.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn role_revoke_permission(
        &self,
        request: AuthRoleRevokePermissionRequest,
    ) -> Result<AuthRoleRevokePermissionResponse, Error> {
        self.call("/etcdserverpb.Auth/RoleRevokePermission", Repeat::Unsent, request).await
    }
}
