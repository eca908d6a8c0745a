//! The rules for changing users and roles, and for switching auth on and off.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use proto::authpb::{Permission, Role, User};
use proto::etcdserverpb as pb;
use types::{Bucket, EtcdError, Op};

use crate::store::{ROOT, Store};

/// The bcrypt cost with which a plaintext password in a log entry is hashed. Each member computes
/// the hash itself, so the cost is a constant: all members must store the same hash.
const CLEAR_PASSWORD_COST: u32 = 10;
/// Maximum length of a name of a user or role, because the name is the key of a database row.
const NAME_MAX_BYTES: usize = 32_768;

/// A request that changes the [`Store`].
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "the names are those of the RPCs")]
pub enum Change<'a> {
    AuthEnable,
    AuthDisable,
    UserAdd(&'a pb::AuthUserAddRequest),
    UserDelete(&'a pb::AuthUserDeleteRequest),
    UserChangePassword(&'a pb::AuthUserChangePasswordRequest),
    UserGrantRole(&'a pb::AuthUserGrantRoleRequest),
    UserRevokeRole(&'a pb::AuthUserRevokeRoleRequest),
    RoleAdd(&'a pb::AuthRoleAddRequest),
    RoleDelete(&'a pb::AuthRoleDeleteRequest),
    RoleGrantPermission(&'a pb::AuthRoleGrantPermissionRequest),
    RoleRevokePermission(&'a pb::AuthRoleRevokePermissionRequest),
}

type Rows = Result<Vec<Op>, EtcdError>;

impl Store {
    /// Applies a change and returns the changed rows. A log entry written by etcd 3.4 contains the
    /// plaintext password, which this method hashes with `salt`. The salt must be unique to the
    /// log entry.
    ///
    /// # Errors
    /// etcd's error for an invalid change, such as a duplicate name or an unknown role.
    pub fn change(&mut self, change: Change<'_>, salt: [u8; 16]) -> Rows {
        let mut rows = match change {
            // As in Go etcd, enabling auth does not raise the auth revision.
            Change::AuthEnable => return self.enable(),
            Change::AuthDisable if self.is_enabled => vec![self.set_enabled(false)],
            Change::AuthDisable => Vec::new(),
            Change::UserAdd(request) => self.add_user(request, salt)?,
            Change::UserDelete(request) => self.delete_user(&request.name)?,
            Change::UserChangePassword(request) => {
                let user = self.user(&request.name)?.clone();
                self.set_password(user, &request.password, &request.hashed_password, salt)?
            }
            Change::UserGrantRole(request) => self.grant_role(&request.user, &request.role)?,
            Change::UserRevokeRole(request) => self.revoke_role(&request.name, &request.role)?,
            Change::RoleAdd(request) => self.add_role(&request.name)?,
            Change::RoleDelete(request) => self.delete_role(&request.role)?,
            Change::RoleGrantPermission(request) => self.grant_permission(request)?,
            Change::RoleRevokePermission(request) => self.revoke_permission(request)?,
        };

        // A request without effect, such as granting a role twice, leaves the revision alone.
        if !rows.is_empty() {
            rows.push(self.next_revision());
        }
        Ok(rows)
    }

    fn enable(&mut self) -> Rows {
        if self.is_enabled {
            return Ok(Vec::new());
        }

        // Only the role `root` can change users and roles or disable auth. Without a user who has
        // that role, enabling auth would lock everybody out.
        let root = self.users.get(ROOT.as_bytes()).ok_or(EtcdError::RootUserNotExist)?;
        if !root.has_role(ROOT) {
            return Err(EtcdError::RootRoleNotExist);
        }

        Ok(vec![self.set_enabled(true)])
    }

    fn add_user(&mut self, request: &pb::AuthUserAddRequest, salt: [u8; 16]) -> Rows {
        let name = new_name(&request.name, EtcdError::UserEmpty)?;
        if self.users.contains_key(&name) {
            return Err(EtcdError::UserAlreadyExist);
        }

        let options = Some(request.options.unwrap_or_default());
        let user = User { name, options, ..User::default() };
        self.set_password(user, &request.password, &request.hashed_password, salt)
    }

    fn set_password(&mut self, user: User, clear: &str, hashed: &str, salt: [u8; 16]) -> Rows {
        let hash = if user.options.is_some_and(|options| options.no_password) {
            Some(Vec::new())
        } else if hashed.is_empty() && !clear.is_empty() {
            // etcd 3.4 writes the plaintext password into the log, and each member hashes it.
            let hash = bcrypt::hash_with_salt(clear, CLEAR_PASSWORD_COST, salt).ok();
            hash.map(|hash| hash.format_for_version(bcrypt::Version::TwoA).into_bytes())
        } else {
            // Later releases hash the password before they propose the change. A request with
            // neither a password nor a hash leads here too, and stores an empty hash.
            STANDARD.decode(hashed).ok()
        };

        // `hash` is `None` if `hashed` is not valid base64, or if bcrypt failed. Both cases are
        // reported as `NoPasswordUser`, although the user may have a password.
        let password = hash.ok_or(EtcdError::NoPasswordUser)?.into();
        Ok(vec![self.put_user(User { password, ..user })])
    }

    fn delete_user(&mut self, name: &str) -> Rows {
        self.protect_root(&[name])?;
        let account = self.users.remove(name.as_bytes()).ok_or(EtcdError::UserNotFound)?;
        Ok(vec![Op::delete(Bucket::AuthUsers, account.user.name.clone())])
    }

    fn grant_role(&mut self, name: &str, role: &str) -> Rows {
        let mut user = self.user(name)?.clone();

        // As in Go etcd, the role `root` can be granted without having been added.
        if role != ROOT {
            self.role(role)?;
        }

        // The roles of a user are stored in sorted order. Granting a role twice is not an error.
        let Err(at) = user.roles.binary_search_by(|held| held.as_str().cmp(role)) else {
            return Ok(Vec::new());
        };
        user.roles.insert(at, role.to_owned());
        Ok(vec![self.put_user(user)])
    }

    fn revoke_role(&mut self, name: &str, role: &str) -> Rows {
        self.protect_root(&[name, role])?;

        let mut user = self.user(name)?.clone();
        let at = user.roles.iter().position(|held| held == role);
        user.roles.remove(at.ok_or(EtcdError::RoleNotGranted)?);
        Ok(vec![self.put_user(user)])
    }

    fn add_role(&mut self, name: &str) -> Rows {
        let name = new_name(name, EtcdError::RoleEmpty)?;
        if self.roles.contains_key(&name) {
            return Err(EtcdError::RoleAlreadyExist);
        }
        Ok(vec![self.put_role(Role { name, key_permission: Vec::new() })])
    }

    fn delete_role(&mut self, name: &str) -> Rows {
        self.protect_root(&[name])?;
        let role = self.roles.remove(name.as_bytes()).ok_or(EtcdError::RoleNotFound)?;
        let mut rows = vec![Op::delete(Bucket::AuthRoles, role.name.clone())];

        // Users refer to roles by name. A user who still listed the deleted role would get any
        // later role that is added under the same name.
        for mut user in self.holders(name.as_bytes()) {
            user.roles.retain(|held| held != name);
            rows.push(self.put_user(user));
        }
        Ok(rows)
    }

    fn grant_permission(&mut self, request: &pb::AuthRoleGrantPermissionRequest) -> Rows {
        let Permission { perm_type, key, range_end } =
            request.perm.as_ref().ok_or(EtcdError::PermissionNotGiven)?;

        // An empty end stands for a single key, and a zero byte for all keys from `key` on.
        let is_valid_range =
            !key.is_empty() && (matches!(**range_end, [] | [0]) || key < range_end);
        if !is_valid_range {
            return Err(EtcdError::InvalidAuthMgmt);
        }

        let mut role = self.role(&request.name)?.clone();
        let granted = &mut role.key_permission;

        // If the role already has the range, the grant changes only the permission's type. But Go
        // etcd compares the range only with the role's first permission that has the same start
        // key. If a role has [a, b) followed by [a, c), granting [a, c) again adds a duplicate. All
        // members must store the same permissions, so etch does the same.
        let first = granted.iter_mut().find(|granted| granted.key == key);
        if let Some(same) = first.filter(|first| first.range_end == range_end) {
            same.perm_type = *perm_type;
        } else {
            // The request's `key` and `range_end` point into the log entry's buffer. They are
            // copied, so that the stored role does not keep the whole buffer in memory.
            let [key, range_end] = [key, range_end].map(|bytes| Bytes::copy_from_slice(bytes));
            let at = granted.partition_point(|granted| granted.key <= key);
            granted.insert(at, Permission { perm_type: *perm_type, key, range_end });
        }

        Ok(vec![self.put_role(role)])
    }

    fn revoke_permission(&mut self, request: &pb::AuthRoleRevokePermissionRequest) -> Rows {
        let mut role = self.role(&request.role)?.clone();
        let before = role.key_permission.len();
        role.key_permission
            .retain(|granted| granted.key != request.key || granted.range_end != request.range_end);

        if role.key_permission.len() == before {
            return Err(EtcdError::PermissionNotGranted);
        }

        Ok(vec![self.put_role(role)])
    }

    /// Refuses to delete the user `root` or the role `root`, or to revoke that role from that user,
    /// while auth is on. Such a change could leave nobody who can manage the cluster.
    fn protect_root(&self, names: &[&str]) -> Result<(), EtcdError> {
        let is_protected = self.is_enabled && names.iter().all(|name| *name == ROOT);
        if is_protected { Err(EtcdError::InvalidAuthMgmt) } else { Ok(()) }
    }
}

fn new_name(name: &str, if_empty: EtcdError) -> Result<Bytes, EtcdError> {
    match name.len() {
        0 => Err(if_empty),
        1..=NAME_MAX_BYTES => Ok(Bytes::copy_from_slice(name.as_bytes())),
        _ => Err(EtcdError::RequestTooLarge),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_add_prefers_the_no_password_option_then_hash_then_plaintext() {
        let stored = |clear: &str, hashed: &str, no_password| {
            let (mut store, mut request) = (Store::default(), pb::AuthUserAddRequest::default());
            (request.name, request.password) = ("ann".into(), clear.into());
            request.hashed_password = STANDARD.encode(hashed);
            request.options.get_or_insert_default().no_password = no_password;
            store.change(Change::UserAdd(&request), [0; 16]).unwrap();
            String::from_utf8(store.user("ann").unwrap().password.to_vec()).unwrap()
        };
        assert_eq!(stored("clear", "hash", false), "hash");
        assert_eq!(stored("clear", "hash", true), "");
        assert_eq!(stored("", "", false), "");
        assert!(bcrypt::verify("clear", &stored("clear", "", false)).unwrap());
    }

    #[test]
    fn a_permission_with_an_empty_key_or_range_is_refused() {
        let mut store = Store::default();
        store
            .change(Change::RoleAdd(&pb::AuthRoleAddRequest { name: "r".into() }), [0; 16])
            .unwrap();
        for (key, end, is_valid) in [
            ("b", "", true),
            ("b", "\0", true),
            ("b", "c", true),
            ("b", "b", false),
            ("b", "a", false),
            ("", "c", false),
        ] {
            let perm = Some(Permission { perm_type: 0, key: key.into(), range_end: end.into() });
            let request = pb::AuthRoleGrantPermissionRequest { name: "r".into(), perm };
            let granted = store.change(Change::RoleGrantPermission(&request), [0; 16]);
            assert_eq!(granted.is_ok(), is_valid, "{key:?} to {end:?}");
        }
    }
}
