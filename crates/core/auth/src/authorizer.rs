//! Decides what a user may do. As in a request, an empty `range_end` stands for a single key.

use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, TxnRequest};
use types::{EtcdError, LeaseId};

use crate::key_set::KeySet;
use crate::store::{Account, ROOT, Store};

/// Who makes a request. The default is a client that has not logged in.
#[derive(Clone, Copy, Debug, Default)]
pub struct Identity<'a> {
    /// Name of the user.
    pub name: &'a str,
    /// The value of [`Store::revision()`] when the user's credentials were verified. If users or
    /// roles have changed after that, requests for keys fail with `AuthOldRevision`.
    pub revision: u64,
}

/// Checks the requests of one user. While auth is off, it permits everything.
///
/// A check fails with `UserEmpty` if the client has not logged in, with `AuthOldRevision` if it
/// concerns keys and the identity is older than the last change of users or roles, with
/// `UserNotFound` if it requires a role and the user does not exist, and otherwise with
/// `PermissionDenied`.
pub struct Authorizer<'a> {
    store: &'a Store,
    leases: &'a lease::SharedTable,
    identity: Identity<'a>,
    account: Option<&'a Account>,
}

type Verdict = Result<(), EtcdError>;

#[expect(clippy::missing_errors_doc, reason = "the type lists the errors of all checks")]
impl<'a> Authorizer<'a> {
    /// Creates the authorizer for one user.
    #[must_use]
    pub fn new(store: &'a Store, leases: &'a lease::SharedTable, identity: Identity<'a>) -> Self {
        Self {
            store,
            leases,
            identity,
            account: store.users.get(identity.name.as_bytes()).map(AsRef::as_ref),
        }
    }

    /// Requires that the request has a user name, but not that the user exists. As in etcd, the
    /// name in a client certificate is therefore enough, even if no user has that name.
    pub fn login(&self) -> Verdict {
        let is_missing = self.store.is_enabled && self.identity.name.is_empty();
        if is_missing { Err(EtcdError::UserEmpty) } else { Ok(()) }
    }

    /// Requires the role `root`. Fails with `UserNotFound` if the user does not exist.
    pub fn root(&self) -> Verdict {
        self.role(ROOT)
    }

    /// Requires that the user has the given role or the role `root`.
    pub fn role(&self, role: &str) -> Verdict {
        if !self.store.is_enabled {
            return Ok(());
        }

        self.login()?;
        let account = self.account.ok_or(EtcdError::UserNotFound)?;
        permit_if(account.has_role(ROOT) || account.has_role(role))
    }

    /// Requires that the client is the user `name` or has the role `root`.
    pub fn user(&self, name: &str) -> Verdict {
        if self.identity.name == name { self.login() } else { self.root() }
    }

    /// Requires the permission to read a range.
    pub fn read(&self, key: &[u8], range_end: &[u8]) -> Verdict {
        self.keys(|account| &account.readable, key, range_end)
    }

    /// Checks a put.
    pub fn put(&self, put: &PutRequest) -> Verdict {
        self.write(&put.key, &[])?;
        // Revoking a lease requires the permission to write all its keys. Without this check, a
        // user could attach a private key to another user's lease, and so keep that other user
        // from revoking the lease.
        self.write_lease(LeaseId(put.lease))?;
        if put.prev_kv { self.read(&put.key, &[]) } else { Ok(()) }
    }

    /// Checks a delete.
    pub fn delete(&self, delete: &DeleteRangeRequest) -> Verdict {
        self.write(&delete.key, &delete.range_end)?;
        if delete.prev_kv { self.read(&delete.key, &delete.range_end) } else { Ok(()) }
    }

    /// Checks the compares and both branches of a transaction, at every depth.
    pub fn txn(&self, txn: &TxnRequest) -> Verdict {
        txn.compare.iter().try_for_each(|compare| self.read(&compare.key, &compare.range_end))?;
        txn.success.iter().chain(&txn.failure).try_for_each(|op| match &op.request {
            Some(Request::RequestRange(range)) => self.read(&range.key, &range.range_end),
            Some(Request::RequestPut(put)) => self.put(put),
            Some(Request::RequestDeleteRange(delete)) => self.delete(delete),
            Some(Request::RequestTxn(nested)) => self.txn(nested),
            None => Ok(()),
        })
    }

    /// Requires the permission to write all keys of a lease.
    pub fn write_lease(&self, id: LeaseId) -> Verdict {
        // The ID 0 means "no lease". A user with the role `root` may write every key.
        if id == LeaseId(0) || self.root().is_ok() {
            return Ok(());
        }

        // A lease without keys needs no permission, and so no valid login either.
        let leases = self.leases.read();
        if leases.keys(id).next().is_none() {
            return Ok(());
        }
        permit_if(self.limited()?.is_none_or(|account| account.writable.covers_lease(&leases, id)))
    }

    /// Requires the permission to read the keys of all leases.
    pub fn read_leases(&self) -> Verdict {
        let leases = self.leases.read();
        let mut keys = leases.ids().flat_map(|id| leases.keys(id));
        // Whatever the reason why `root` fails, the keys decide. So if no lease has a key, the
        // check succeeds even for a client that has not logged in.
        self.root().or_else(|_| keys.try_for_each(|key| self.read(key, &[])))
    }

    /// Returns `[readable, writable]`: the keys that the user may read, and the keys that the user
    /// may write. Returns `None` if the user may access all keys.
    pub fn key_sets(&self) -> Result<Option<[&'a KeySet; 2]>, EtcdError> {
        Ok(self.limited()?.map(|account| [&account.readable, &account.writable]))
    }

    fn write(&self, key: &[u8], range_end: &[u8]) -> Verdict {
        self.keys(|account| &account.writable, key, range_end)
    }

    fn keys(&self, granted: fn(&Account) -> &KeySet, key: &[u8], range_end: &[u8]) -> Verdict {
        permit_if(self.limited()?.is_none_or(|account| granted(account).covers(key, range_end)))
    }

    /// Returns the account whose permissions limit the user's access to keys. Returns `None` if
    /// there is no limit, because auth is off or the user has the role `root`.
    fn limited(&self) -> Result<Option<&'a Account>, EtcdError> {
        if !self.store.is_enabled {
            return Ok(None);
        }

        // Auth revisions start at 1, so only a client that has not logged in has revision 0.
        if self.identity.revision == 0 {
            return Err(EtcdError::UserEmpty);
        }

        // Users or roles have changed since the credentials were verified, so the credentials may
        // no longer be valid.
        if self.identity.revision < self.store.revision {
            return Err(EtcdError::AuthOldRevision);
        }

        // No user has this name. That can happen if the name comes from a client certificate.
        let account = self.account.ok_or(EtcdError::PermissionDenied)?;
        Ok((!account.has_role(ROOT)).then_some(account))
    }
}

fn permit_if(is_permitted: bool) -> Verdict {
    if is_permitted { Ok(()) } else { Err(EtcdError::PermissionDenied) }
}
