//! Reads and changes the roles and users of a cluster.

use cli::Stop;
use etch_client::authpb::permission::Type;
use etch_client::authpb::{Permission, UserAddOptions};
use etch_client::etcdserverpb as pb;
use etch_client::{Client, Error, Reason};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use keyfile::access::{Access, Allow, Keys, Permissions};

use super::plan::{Step, new_bridge_name};
use crate::shared::session::{UNMET, failed};

/// The number of reads that are under way at once. Each goes through the log, so they share syncs.
const READS_AT_ONCE: usize = 32;
/// How often everything is read before others' changes count as an error.
const ROUNDS_MAX: usize = 5;

/// Returns the roles and users. No call returns all of them at one moment, so they are read until two
/// rounds agree.
pub(super) async fn read(client: &Client) -> Result<Access, Stop> {
    let mut earlier = None;
    for _ in 0..ROUNDS_MAX {
        match read_once(client).await {
            Ok(access) if earlier.as_ref() == Some(&access) => return Ok(access),
            Ok(access) => earlier = Some(access),
            Err(error) if error.is(Reason::UserNotFound) || error.is(Reason::RoleNotFound) => {
                earlier = None
            }
            Err(error) => return Err(failed(error)),
        }
    }
    Err(Stop::error(UNMET, "others keep changing the users or roles; run the command again later"))
}

async fn read_once(client: &Client) -> Result<Access, Error> {
    let role =
        async |name: String| Ok::<_, Error>((name.clone(), permissions(client, &name).await?));
    // The role that stores the limits of prefixes gives no access, and must survive a prune.
    let is_access = |role: &String| role != prefix_limits::ROLE;

    let names =
        client.role_list(pb::AuthRoleListRequest {}).await?.roles.into_iter().filter(is_access);
    let roles = stream::iter(names).map(role).buffered(READS_AT_ONCE).try_collect().await?;

    let user = async |name: String| {
        let response = client.user_get(pb::AuthUserGetRequest { name: name.clone() }).await?;
        Ok::<_, Error>((name, response.roles.into_iter().filter(is_access).collect()))
    };
    let names = client.user_list(pb::AuthUserListRequest {}).await?.users;
    let users = stream::iter(names).map(user).buffered(READS_AT_ONCE).try_collect().await?;
    Ok(Access { roles, users })
}

async fn permissions(client: &Client, role: &str) -> Result<Permissions, Error> {
    let response = client.role_get(pb::AuthRoleGetRequest { role: role.to_owned() }).await?;

    // The role `root` may do everything, whatever is stored. Some releases report a made-up permission.
    let mut permissions = Permissions::new();
    if role == keyfile::access::ROOT {
        return Ok(permissions);
    }

    for Permission { perm_type, key, range_end } in response.perm {
        let allow = match Type::try_from(perm_type) {
            Ok(Type::Read) => Allow::READ,
            Ok(Type::Write) => Allow::WRITE,
            Ok(Type::Readwrite) => Allow::BOTH,
            Err(_) => continue,
        };

        // A role can have the same keys twice (see `narrow`).
        if let Some(keys) = Keys::new(key.into(), range_end.into()) {
            let known = permissions.entry(keys).or_default();
            *known = known.or(allow);
        }
    }
    Ok(permissions)
}

/// Makes one change.
pub(super) async fn write(client: &Client, step: Step) -> Result<(), Stop> {
    let written = match step {
        Step::AddRole(name) => add_role(client, name).await,
        Step::DeleteRole(role) => delete_role(client, role).await,
        Step::AddUser(name) => add_user(client, name).await,
        Step::DeleteUser(name) => {
            client.user_delete(pb::AuthUserDeleteRequest { name }).await.map(drop)
        }
        Step::GrantRole { user, role } => grant_role(client, user, role).await,
        Step::RevokeRole { user, role } => client
            .user_revoke_role(pb::AuthUserRevokeRoleRequest { name: user, role })
            .await
            .map(drop),
        Step::Grant { role, keys, result, .. } => grant(client, &role, &keys, result).await,
        Step::Revoke { role, keys, result: Allow::NONE, .. } => revoke(client, &role, &keys).await,
        Step::Revoke { role, keys, result, .. } => narrow(client, &role, &keys, result).await,
    };
    written.map_err(failed)
}

/// Lets a role allow less on some keys, without interrupting the rest.
async fn narrow(client: &Client, role: &str, keys: &Keys, result: Allow) -> Result<(), Error> {
    // A revoke ignores the type, but a grant normally replaces it.
    grant(client, role, keys, result).await?;
    if permissions(client, role).await?.get(keys) == Some(&result) {
        return Ok(());
    }

    // If another range of the role begins at the same key, etcd may have added the new type beside the
    // old one. Both must then be revoked, while a temporary role keeps the access that stays.
    let bridge = new_bridge_name();
    add_role(client, bridge.clone()).await?;
    grant(client, &bridge, keys, result).await?;
    for user in read_once(client).await?.holders(role) {
        grant_role(client, user.clone(), bridge.clone()).await?;
    }

    revoke(client, role, keys).await?;
    grant(client, role, keys, result).await?;
    delete_role(client, bridge).await
}

/// etcd refuses a later password for a user who was created without one. So the user gets a random
/// password that nobody learns.
async fn add_user(client: &Client, name: String) -> Result<(), Error> {
    let password = format!("{:032x}", rand::random::<u128>());
    let options = Some(UserAddOptions { no_password: false });
    let request = pb::AuthUserAddRequest { name, password, options, ..Default::default() };
    client.user_add(request).await.map(drop)
}

async fn add_role(client: &Client, name: String) -> Result<(), Error> {
    client.role_add(pb::AuthRoleAddRequest { name }).await.map(drop)
}

async fn delete_role(client: &Client, role: String) -> Result<(), Error> {
    client.role_delete(pb::AuthRoleDeleteRequest { role }).await.map(drop)
}

async fn grant_role(client: &Client, user: String, role: String) -> Result<(), Error> {
    client.user_grant_role(pb::AuthUserGrantRoleRequest { user, role }).await.map(drop)
}

async fn grant(client: &Client, role: &str, keys: &Keys, allow: Allow) -> Result<(), Error> {
    let kind = match allow {
        Allow::READ => Type::Read,
        Allow::WRITE => Type::Write,
        Allow::BOTH => Type::Readwrite,
        Allow::NONE => unreachable!("a plan grants nothing empty"),
    };
    let (key, range_end) = keys.clone().into_request();
    let perm =
        Some(Permission { perm_type: kind.into(), key: key.into(), range_end: range_end.into() });
    let request = pb::AuthRoleGrantPermissionRequest { name: role.to_owned(), perm };
    client.role_grant_permission(request).await.map(drop)
}

async fn revoke(client: &Client, role: &str, keys: &Keys) -> Result<(), Error> {
    let (key, range_end) = keys.clone().into_request();
    let request = pb::AuthRoleRevokePermissionRequest {
        role: role.to_owned(),
        key: key.into(),
        range_end: range_end.into(),
    };
    client.role_revoke_permission(request).await.map(drop)
}
