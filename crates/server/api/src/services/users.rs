//! The methods of the service Auth that read and change users and roles.

use std::net::SocketAddr;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use proto::etcdserverpb as pb;
use proto::etch::{ChangePasswordRequest, ChangePasswordResponse};
use runtime::{ProposeReply, Release};
use types::EtcdError;
use types::error::GrpcCode;

use super::login::{random_secret, verify_password};
use crate::call::{Call, Caller};
use crate::error::{Error, Result};

/// bcrypt would ignore the rest of a longer password.
const PASSWORD_MAX_BYTES: usize = 72;

/// Defines handlers that propose their request unchanged, in the named field of the log entry.
macro_rules! changes {
    ($($handler:ident: $field:ident($request:ident) -> $response:ident;)*) => {$(
        pub(crate) async fn $handler(call: &mut Call, request: pb::$request) -> Result<pb::$response> {
            let done = propose(call, |entry| entry.$field = Some(request)).await?;
            Ok(pb::$response { header: Some(call.header_of(&done)) })
        }
    )*};
}

changes! {
    enable: auth_enable(AuthEnableRequest) -> AuthEnableResponse;
    disable: auth_disable(AuthDisableRequest) -> AuthDisableResponse;
    delete_user: auth_user_delete(AuthUserDeleteRequest) -> AuthUserDeleteResponse;
    grant_role: auth_user_grant_role(AuthUserGrantRoleRequest) -> AuthUserGrantRoleResponse;
    revoke_role: auth_user_revoke_role(AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse;
    add_role: auth_role_add(AuthRoleAddRequest) -> AuthRoleAddResponse;
    delete_role: auth_role_delete(AuthRoleDeleteRequest) -> AuthRoleDeleteResponse;
    grant_permission: auth_role_grant_permission(AuthRoleGrantPermissionRequest)
        -> AuthRoleGrantPermissionResponse;
    revoke_permission: auth_role_revoke_permission(AuthRoleRevokePermissionRequest)
        -> AuthRoleRevokePermissionResponse;
}

pub(crate) async fn add_user(
    call: &mut Call,
    mut request: pb::AuthUserAddRequest,
) -> Result<pb::AuthUserAddResponse> {
    if request.options.is_some_and(|options| options.no_password) {
        request.password.clear();
    } else {
        request.hashed_password = hash(call, &request.password).await?;
        request.password = password_for_3_4(call, request.password);
    }

    let done = propose(call, |entry| entry.auth_user_add = Some(request)).await?;
    Ok(pb::AuthUserAddResponse { header: Some(call.header_of(&done)) })
}

pub(crate) async fn change_password(
    call: &mut Call,
    mut request: pb::AuthUserChangePasswordRequest,
) -> Result<pb::AuthUserChangePasswordResponse> {
    // As in etcd, a request without a password sets the hash that the client has sent, if any.
    if !request.password.is_empty() {
        request.hashed_password = rehash(call, &request.name, &request.password).await?;
        request.password = password_for_3_4(call, request.password);
    }

    let done = propose(call, |entry| entry.auth_user_change_password = Some(request)).await?;
    Ok(pb::AuthUserChangePasswordResponse { header: Some(call.header_of(&done)) })
}

/// Changes the caller's own password. Every release applies such an entry only for root, so it is
/// proposed in root's name once the current password is verified.
pub(crate) async fn change_own(
    call: &mut Call,
    request: ChangePasswordRequest,
) -> Result<ChangePasswordResponse> {
    let name = call.checks.user().ok_or(EtcdError::AuthNotEnabled)?.name.to_string();
    if request.new_password.is_empty() {
        return Err(Error::new(GrpcCode::InvalidArgument, "etch: the new password is empty"));
    }

    let verified = verify_password(call, &name, request.password.as_bytes()).await?;
    let hashed_password = rehash(call, &name, &request.new_password).await?;

    // An administrator may have reset the password meanwhile, and that must not be overwritten.
    call.handle().linearize().await?;
    if call.handle().password(&name).is_none_or(|stored| stored.hash != verified.hash) {
        return Err(EtcdError::AuthOldRevision.into());
    }

    let mut root = call_as_root(&call.api, call.caller.address).await?;
    let password = password_for_3_4(call, request.new_password);
    let change = pb::AuthUserChangePasswordRequest { name, password, hashed_password };
    root.propose(|entry| entry.auth_user_change_password = Some(change)).await?;
    Ok(ChangePasswordResponse {})
}

/// Returns a call in root's name, without checking any credentials.
pub(crate) async fn call_as_root(
    api: &Arc<crate::Api>,
    address: Option<SocketAddr>,
) -> Result<Call> {
    // The name in a certificate identifies a user without a password or a token.
    let certificate_names = Some([auth::ROOT.to_owned()].into());
    let root = Caller { certificate_names, address, ..Caller::default() };

    let mut call = Call::new(Arc::clone(api), root);
    call.authorize(|may| may.root()).await?;
    Ok(call)
}

/// Proposes a change of users or roles.
async fn propose(
    call: &mut Call,
    fill: impl FnOnce(&mut pb::InternalRaftRequest),
) -> Result<ProposeReply> {
    // Apply checks the caller's role, but not the token. This member may lag behind a password
    // change that has revoked the token, so it catches up and checks again.
    if call.checks.user().is_some() {
        call.handle().linearize().await?;
        call.reauthorize(|may| may.root())?;
    }
    Ok(call.propose(fill).await?)
}

/// Returns the field `hashed_password` for a log entry: a bcrypt hash in Base64.
async fn hash(call: &Call, password: &str) -> std::result::Result<String, EtcdError> {
    if password.len() > PASSWORD_MAX_BYTES {
        return Err(EtcdError::PasswordTooLong);
    }
    let client = call.caller.address.map(|address| address.ip());
    Ok(STANDARD.encode(call.api.passwords.hash(client, password.to_owned()).await?))
}

/// Like [`hash`], but an unchanged password keeps its hash. Configuration management sets the same
/// password on each run, and a new hash would end the user's streams.
async fn rehash(call: &Call, name: &str, password: &str) -> std::result::Result<String, EtcdError> {
    let client = call.caller.address.map(|address| address.ip());
    let passwords = &call.api.passwords;
    let stored = call.handle().password(name);
    let stored = stored.map(|stored| String::from_utf8_lossy(&stored.hash).into_owned());

    // A hash with another cost is replaced. An overlong password must reach `hash`, which refuses
    // it; bcrypt would match it by its beginning alone.
    if let Some(stored) = stored
        && passwords.has_current_cost(&stored)
        && password.len() <= PASSWORD_MAX_BYTES
    {
        let is_unchanged =
            passwords.check(client, name, Some(stored.clone()), password.into()).await?;
        if is_unchanged {
            return Ok(STANDARD.encode(stored));
        }
    }

    hash(call, password).await
}

/// Returns the field `password` for a log entry that has a hash. Only etcd 3.4 reads this field, so
/// it has the real password only while such a member exists. Otherwise it is random: if it were
/// empty, a 3.4 member that joins later would let the user in with an empty password.
fn password_for_3_4(call: &Call, password: String) -> String {
    let peers = call.handle().peer_releases();
    let is_needed = peers.iter().any(|peer| matches!(peer, Some(Release::Go([3, ..=4, _]))));
    if is_needed { password } else { random_secret() }
}

pub(crate) async fn status(
    call: &mut Call,
    _: pb::AuthStatusRequest,
) -> Result<pb::AuthStatusResponse> {
    let (enabled, auth_revision) =
        read(call, |store| (store.is_enabled(), store.revision())).await?;
    Ok(pb::AuthStatusResponse { header: Some(call.current_header()), enabled, auth_revision })
}

pub(crate) async fn user(
    call: &mut Call,
    request: pb::AuthUserGetRequest,
) -> Result<pb::AuthUserGetResponse> {
    let user = read(call, |store| store.user(&request.name).cloned()).await?;

    // A denial comes before "not found", so that it does not reveal whether the user exists.
    call.authorize(|may| may.user(&request.name)).await?;
    Ok(pb::AuthUserGetResponse { header: Some(call.current_header()), roles: user?.roles })
}

pub(crate) async fn role(
    call: &mut Call,
    request: pb::AuthRoleGetRequest,
) -> Result<pb::AuthRoleGetResponse> {
    let permissions = read(call, |store| store.permissions(&request.role)).await?;

    // A denial comes before "not found", so that it does not reveal whether the role exists.
    call.authorize(|may| may.role(&request.role)).await?;
    Ok(pb::AuthRoleGetResponse { header: Some(call.current_header()), perm: permissions? })
}

pub(crate) async fn users(
    call: &mut Call,
    _: pb::AuthUserListRequest,
) -> Result<pb::AuthUserListResponse> {
    let users = read(call, |store| store.users().map(|user| text(&user.name)).collect()).await?;
    call.reauthorize(|may| may.root())?;
    Ok(pb::AuthUserListResponse { header: Some(call.current_header()), users })
}

pub(crate) async fn roles(
    call: &mut Call,
    _: pb::AuthRoleListRequest,
) -> Result<pb::AuthRoleListResponse> {
    let roles = read(call, |store| store.roles().map(|role| text(&role.name)).collect()).await?;
    call.reauthorize(|may| may.root())?;
    Ok(pb::AuthRoleListResponse { header: Some(call.current_header()), roles })
}

/// Reads users and roles linearizably. Unlike in etcd, this writes no log entry.
async fn read<T>(call: &Call, look: impl FnOnce(&auth::Store) -> T) -> Result<T> {
    call.handle().linearize().await?;
    Ok(call.handle().with_machine(|machine| look(machine.auth())).await)
}

fn text(name: &[u8]) -> String {
    String::from_utf8_lossy(name).into_owned()
}
