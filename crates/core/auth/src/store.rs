//! The users and roles, and their rows in the database.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use proto::authpb::permission::Type;
use proto::authpb::{Permission, Role, User};
use types::{Bucket, EtcdError, Op};

use crate::key_set::KeySet;

/// Name of the role that may do everything, and of the user who must have it while auth is on.
pub const ROOT: &str = "root";
/// The buckets of a [`Store`], in the order in which they must be restored. Roles come before
/// users, because the permissions of a user are merged from its roles.
pub const BUCKETS: [Bucket; 3] = [Bucket::Auth, Bucket::AuthRoles, Bucket::AuthUsers];

const ENABLED_KEY: &[u8] = b"authEnabled";
const REVISION_KEY: &[u8] = b"authRevision";

/// Users, roles, and whether auth is enabled. Clones share the memory of their users and roles, but
/// a change of one clone does not affect the others.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Store {
    pub(crate) is_enabled: bool,
    pub(crate) revision: u64,
    pub(crate) users: BTreeMap<Bytes, Arc<Account>>,
    pub(crate) roles: BTreeMap<Bytes, Arc<Role>>,
}

/// A user, with the merged permissions of the user's roles.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Account {
    pub(crate) user: User,
    pub(crate) readable: KeySet,
    pub(crate) writable: KeySet,
}

impl Account {
    pub(crate) fn has_role(&self, role: &str) -> bool {
        self.user.roles.iter().any(|held| held == role)
    }
}

impl Store {
    /// Loads a database row from one of the [`BUCKETS`] into the store. Returns `None` if the row
    /// is malformed.
    pub fn restore(&mut self, bucket: Bucket, key: &[u8], value: &[u8]) -> Option<()> {
        match (bucket, key) {
            (Bucket::Auth, ENABLED_KEY) => self.is_enabled = value == [1],
            (Bucket::Auth, REVISION_KEY) => {
                self.revision = u64::from_be_bytes(value.try_into().ok()?);
            }
            (Bucket::AuthRoles, _) => {
                self.put_role(Role::decode(value).ok().filter(|role| role.name == key)?);
            }
            (Bucket::AuthUsers, _) => {
                self.put_user(User::decode(value).ok().filter(|user| user.name == key)?);
            }
            // Any other row is ignored, such as an unknown key in the bucket `auth`.
            _ => {}
        }
        Some(())
    }

    /// Completes the store after all rows were passed to [`Store::restore`]. A new database has no
    /// auth revision yet. In that case, sets the revision to 1 and returns the row to write.
    pub fn finish_restore(&mut self) -> Option<Op> {
        (self.revision == 0).then(|| self.next_revision())
    }

    /// Whether requests need permissions.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// The auth revision. It starts at 1 and grows with each change, except for enabling auth.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// All users, ordered by name.
    pub fn users(&self) -> impl Iterator<Item = &User> {
        self.users.values().map(|account| &account.user)
    }

    /// All roles, ordered by name.
    pub fn roles(&self) -> impl Iterator<Item = &Role> {
        self.roles.values().map(Arc::as_ref)
    }

    /// Returns a user.
    ///
    /// # Errors
    /// `UserNotFound`.
    pub fn user(&self, name: &str) -> Result<&User, EtcdError> {
        self.users.get(name.as_bytes()).map(|account| &account.user).ok_or(EtcdError::UserNotFound)
    }

    /// Returns the permissions of a role as clients see them: the role `root` has all keys.
    ///
    /// # Errors
    /// `RoleNotFound`.
    pub fn permissions(&self, name: &str) -> Result<Vec<Permission>, EtcdError> {
        let role = self.role(name)?;
        if name != ROOT {
            return Ok(role.key_permission.clone());
        }

        let key = Bytes::new();
        let range_end = Bytes::from_static(&[0]);
        Ok(vec![Permission { perm_type: Type::Readwrite.into(), key, range_end }])
    }

    /// Returns the bcrypt hash that the password of a login must match.
    ///
    /// # Errors
    /// `AuthNotEnabled`; `AuthFailed` for an unknown user; `NoPasswordUser`.
    pub fn password_hash(&self, name: &str) -> Result<Bytes, EtcdError> {
        if !self.is_enabled {
            return Err(EtcdError::AuthNotEnabled);
        }

        let user = self.user(name).map_err(|_| EtcdError::AuthFailed)?;
        if user.options.is_some_and(|options| options.no_password) {
            return Err(EtcdError::NoPasswordUser);
        }
        Ok(user.password.clone())
    }

    pub(crate) fn role(&self, name: &str) -> Result<&Role, EtcdError> {
        self.roles.get(name.as_bytes()).map(Arc::as_ref).ok_or(EtcdError::RoleNotFound)
    }

    /// Returns copies of the users who have this role.
    pub(crate) fn holders(&self, role: &[u8]) -> Vec<User> {
        let holds = |user: &&User| user.roles.iter().any(|held| held.as_bytes() == role);
        self.users().filter(holds).cloned().collect()
    }

    pub(crate) fn put_user(&mut self, user: User) -> Op {
        // The permissions of all roles are merged here, so that checking a request needs only one
        // set of keys.
        // A role can be missing here, because `root` can be granted without having been added.
        let roles = user.roles.iter().filter_map(|name| self.role(name).ok());
        let permissions = roles.flat_map(|role| &role.key_permission);
        let [readable, writable] = [Type::Read, Type::Write].map(|wanted| {
            let types = [i32::from(wanted), Type::Readwrite.into()];
            KeySet::of(permissions.clone().filter(|granted| types.contains(&granted.perm_type)))
        });

        let row = Op::put(Bucket::AuthUsers, user.name.clone(), user.encode_to_vec());
        self.users.insert(user.name.clone(), Arc::new(Account { user, readable, writable }));
        row
    }

    pub(crate) fn put_role(&mut self, role: Role) -> Op {
        let row = Op::put(Bucket::AuthRoles, role.name.clone(), role.encode_to_vec());
        self.roles.insert(role.name.clone(), Arc::new(role));

        // Each user's account caches the merged permissions of the user's roles, so the accounts
        // that have this role are recomputed. Their database rows stay the same.
        for user in self.holders(&row.key) {
            self.put_user(user);
        }
        row
    }

    pub(crate) fn set_enabled(&mut self, is_enabled: bool) -> Op {
        self.is_enabled = is_enabled;
        Op::put(Bucket::Auth, ENABLED_KEY, vec![u8::from(is_enabled)])
    }

    /// Raises the auth revision, and returns its row.
    pub(crate) fn next_revision(&mut self) -> Op {
        self.revision = self.revision.saturating_add(1);
        Op::put(Bucket::Auth, REVISION_KEY, self.revision.to_be_bytes().to_vec())
    }
}
