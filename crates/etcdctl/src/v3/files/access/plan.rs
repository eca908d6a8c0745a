//! Decides which calls turn the stored access into the wanted one, and in which order.
//!
//! etcd has no transaction for auth, so clients see each step. A removal that comes too early
//! interrupts access that stays. One that comes too late lets a leaving user see what its role has
//! just gained. So each removal comes as early as the access that stays permits.

use std::collections::BTreeSet;

use keyfile::access::{Access, Allow, Keys, ROOT};

/// The names of temporary roles begin with this. An interrupted `apply` may leave one.
pub(super) const BRIDGE_PREFIX: &str = "etcdctl-auth-apply-";

/// What happens to roles and users that a file does not list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Extras {
    Kept,
    Deleted,
}

/// One change. In a grant or a revoke, `change` is what the role gains or loses, and `result` what it
/// then allows on these keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    AddRole(String),
    DeleteRole(String),
    AddUser(String),
    DeleteUser(String),
    GrantRole { user: String, role: String },
    RevokeRole { user: String, role: String },
    Grant { role: String, keys: Keys, change: Allow, result: Allow },
    Revoke { role: String, keys: Keys, change: Allow, result: Allow },
}

/// The order of the steps.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    FirstRemovals,
    Permissions,
    RemovalsAfterPermissions,
    Roles,
    LastRemovals,
}

/// Returns the access that the cluster should have.
///
/// # Errors
/// Why the file cannot be applied to this cluster.
pub(super) fn target(stored: &Access, file: &Access, extras: Extras) -> Result<Access, String> {
    if file.roles.get(ROOT).is_some_and(|permissions| !permissions.is_empty()) {
        return Err("the role root may do everything, so it takes no permissions".to_owned());
    }

    // etcd needs the user and the role `root` while auth is on, so no file has to list them.
    let mut target = stored.clone();
    if extras == Extras::Deleted {
        target.roles.retain(|name, _| name == ROOT);
        target.users.retain(|name, _| name == ROOT);
    }
    target.roles.extend(file.roles.clone());
    target.users.extend(file.users.clone());

    let is_known = |role: &String| role == ROOT || target.roles.contains_key(role);
    for (user, roles) in &file.users {
        if let Some(role) = roles.iter().find(|role| !is_known(role)) {
            return Err(format!(
                "the user {user:?} has the role {role:?}, which is not among the file's roles"
            ));
        }
    }

    target.roles.retain(|name, _| !name.starts_with(BRIDGE_PREFIX));
    for roles in target.users.values_mut() {
        roles.retain(|role| role == ROOT || target.roles.contains_key(role));
    }
    Ok(target)
}

/// Returns the steps from `stored` to `target`, in order.
pub(super) fn steps(stored: &Access, target: &Access) -> Vec<Step> {
    let mut planner = Planner { stored, target, widened: BTreeSet::new(), steps: Vec::new() };
    planner.add();
    planner.remove_from_users();
    planner.remove_from_roles();

    planner.steps.sort_by_key(|(phase, _)| *phase);
    planner.steps.into_iter().map(|(_, step)| step).collect()
}

struct Planner<'a> {
    stored: &'a Access,
    target: &'a Access,
    /// The roles that gain a permission.
    widened: BTreeSet<&'a str>,
    steps: Vec<(Phase, Step)>,
}

impl Planner<'_> {
    fn add(&mut self) {
        let Self { stored, target, .. } = *self;
        for (role, permissions) in &target.roles {
            if !stored.roles.contains_key(role) {
                self.steps.push((Phase::Permissions, Step::AddRole(role.clone())));
            }

            for (keys, &wanted) in permissions {
                let old = allowed(stored, role, keys);
                let change = wanted.without(old);
                if change != Allow::NONE {
                    self.widened.insert(role);
                    let step = Step::Grant {
                        role: role.clone(),
                        keys: keys.clone(),
                        change,
                        result: old.or(wanted),
                    };
                    self.steps.push((Phase::Permissions, step));
                }
            }
        }

        for (user, roles) in &target.users {
            if !stored.users.contains_key(user) {
                self.steps.push((Phase::Roles, Step::AddUser(user.clone())));
            }
            for role in roles.iter().filter(|role| !has_role(stored, user, role)) {
                self.steps.push((
                    Phase::Roles,
                    Step::GrantRole { user: user.clone(), role: role.clone() },
                ));
            }
        }
    }

    fn remove_from_users(&mut self) {
        let Self { stored, target, .. } = *self;
        for (user, roles) in &stored.users {
            if !target.users.contains_key(user) {
                self.steps.push((Phase::FirstRemovals, Step::DeleteUser(user.clone())));
                continue;
            }

            for role in roles.iter().filter(|role| !has_role(target, user, role)) {
                let phase = self.phase_for(user, &stored.permissions(role));
                self.steps
                    .push((phase, Step::RevokeRole { user: user.clone(), role: role.clone() }));
            }
        }
    }

    fn remove_from_roles(&mut self) {
        let Self { stored, target, .. } = *self;
        for (role, permissions) in &stored.roles {
            // By the last phase, no user has the role any more.
            if !target.roles.contains_key(role) {
                self.steps.push((Phase::LastRemovals, Step::DeleteRole(role.clone())));
                continue;
            }

            for (keys, &old) in permissions {
                let result = allowed(target, role, keys);
                let change = old.without(result);
                if change == Allow::NONE {
                    continue;
                }

                // A change from read to write is a grant of both, and then this revoke.
                let has_grant = result.without(old) != Allow::NONE;
                let earliest =
                    if has_grant { Phase::RemovalsAfterPermissions } else { Phase::FirstRemovals };
                let lost = [(keys.clone(), change)];
                let phase = stored
                    .holders(role)
                    .map(|user| self.phase_for(user, &lost))
                    .fold(earliest, Phase::max);
                self.steps.push((
                    phase,
                    Step::Revoke { role: role.clone(), keys: keys.clone(), change, result },
                ));
            }
        }
    }

    /// Returns the first phase in which a user can lose these permissions.
    fn phase_for(&self, user: &str, lost: &[(Keys, Allow)]) -> Phase {
        let is_lost = |(keys, allow): &(Keys, Allow)| {
            lost.iter()
                .any(|(lost_keys, lost)| lost_keys.overlaps(keys) && allow.without(*lost) != *allow)
        };

        // Only a role that will allow a part of the same must be in place first.
        let wait_for = |role: &String| {
            if !self.target.permissions(role).iter().any(is_lost) {
                Phase::FirstRemovals
            } else if !has_role(self.stored, user, role) {
                Phase::LastRemovals
            } else if self.widened.contains(role.as_str()) {
                Phase::RemovalsAfterPermissions
            } else {
                Phase::FirstRemovals
            }
        };
        self.target.roles_of(user).map(wait_for).fold(Phase::FirstRemovals, Phase::max)
    }
}

pub(super) fn has_role(access: &Access, user: &str, role: &str) -> bool {
    access.users.get(user).is_some_and(|roles| roles.contains(role))
}

fn allowed(access: &Access, role: &str, keys: &Keys) -> Allow {
    access
        .roles
        .get(role)
        .and_then(|permissions| permissions.get(keys))
        .copied()
        .unwrap_or_default()
}

#[cfg(test)]
mod tests;
