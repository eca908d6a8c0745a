//! Decides which calls turn the stored access into the wanted one, and in which order.
//!
//! etcd has no transaction for auth, so clients see each step, and an interruption may end the run at
//! any of them.
//!
//! Invariants: after each step, a user may do all that both the old and the new state allow, and
//!             nothing that neither allows.
//!
//! So removals come after the additions that replace them. But some additions must wait for the removals:
//! a role that a user leaves must not gain keys yet, and a role that loses keys must not gain users.
//! Where access depends on such an addition, a *bridge* provides it meanwhile: a temporary copy of the
//! role as it will be.

use std::collections::{BTreeMap, BTreeSet};

use keyfile::access::{Access, Allow, Keys, ROOT};

/// The names of temporary roles begin with this. An interrupted `apply` may leave one.
const BRIDGE_PREFIX: &str = "etcdctl-auth-apply-";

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

impl Step {
    /// Returns the role that the step concerns, if any.
    fn role(&self) -> Option<&str> {
        match self {
            Self::AddUser(_) | Self::DeleteUser(_) => None,
            Self::AddRole(role)
            | Self::DeleteRole(role)
            | Self::GrantRole { role, .. }
            | Self::RevokeRole { role, .. }
            | Self::Grant { role, .. }
            | Self::Revoke { role, .. } => Some(role),
        }
    }
}

/// The steps from one state to another.
pub(super) struct Plan {
    /// All steps, in order.
    pub(super) steps: Vec<Step>,
    /// The names of this plan's bridges begin with this.
    bridge_prefix: String,
}

/// The order of the steps.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    DeletedUsers,
    EarlyAdditions,
    Removals,
    LateAdditions,
    DeletedRoles,
}

/// Returns a name that no role has.
pub(super) fn new_bridge_name() -> String {
    format!("{BRIDGE_PREFIX}{:08x}", rand::random::<u32>())
}

/// Returns the access that the cluster should have.
///
/// # Errors
/// Why the file cannot be applied to this cluster.
pub(super) fn target(stored: &Access, file: &Access, extras: Extras) -> Result<Access, String> {
    if file.roles.get(ROOT).is_some_and(|permissions| !permissions.is_empty()) {
        return Err("the role root may do everything, so it takes no permissions".to_owned());
    }

    if let Some(role) = file.roles.keys().find(|role| role.starts_with(BRIDGE_PREFIX)) {
        return Err(format!(
            "the name {role:?} is reserved for the temporary roles of `auth apply`; remove that role from the file"
        ));
    }

    if file.roles.contains_key(prefix_limits::ROLE) {
        return Err(format!(
            "the role {} is reserved for `etcdctl limit`; remove it from the file",
            prefix_limits::ROLE
        ));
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

impl Plan {
    pub(super) fn new(stored: &Access, target: &Access) -> Self {
        let bridge_prefix = new_bridge_name();
        let mut planner = Planner {
            stored,
            target,
            widened_late: BTreeSet::new(),
            narrowed: BTreeSet::new(),
            steps: Vec::new(),
        };
        planner.change_roles();
        planner.change_users();
        planner.add_bridges(&bridge_prefix);

        // Within a phase, a user leaves a role before that role changes.
        planner
            .steps
            .sort_by_key(|(phase, step)| (*phase, !matches!(step, Step::RevokeRole { .. })));
        Self { steps: planner.steps.into_iter().map(|(_, step)| step).collect(), bridge_prefix }
    }

    /// Returns the steps that have a lasting effect.
    pub(super) fn changes(&self) -> Vec<&Step> {
        let is_lasting =
            |step: &&Step| step.role().is_none_or(|role| !role.starts_with(&self.bridge_prefix));
        self.steps.iter().filter(is_lasting).collect()
    }
}

struct Planner<'a> {
    stored: &'a Access,
    target: &'a Access,
    /// The roles that gain keys only after the removals.
    widened_late: BTreeSet<&'a String>,
    /// The roles that lose keys, and so gain users only after the removals.
    narrowed: BTreeSet<&'a String>,
    steps: Vec<(Phase, Step)>,
}

impl<'a> Planner<'a> {
    fn change_roles(&mut self) {
        let Self { stored, target, .. } = *self;
        for role in stored.roles.keys().filter(|role| !target.roles.contains_key(*role)) {
            self.steps.push((Phase::DeletedRoles, Step::DeleteRole(role.clone())));
        }

        for (role, wanted) in &target.roles {
            let old = stored.roles.get(role);
            if old.is_none() {
                self.steps.push((Phase::EarlyAdditions, Step::AddRole(role.clone())));
            }

            let is_leaving =
                |user: &String| target.users.contains_key(user) && !has_role(target, user, role);
            let has_leavers = stored.holders(role).any(is_leaving);
            let all_keys: BTreeSet<&Keys> =
                wanted.keys().chain(old.into_iter().flat_map(|it| it.keys())).collect();
            for keys in all_keys {
                self.change_permission(role, keys, has_leavers);
            }
        }
    }

    fn change_permission(&mut self, role: &'a String, keys: &Keys, has_leavers: bool) {
        let (old, new) = (allowed(self.stored, role, keys), allowed(self.target, role, keys));
        let (gained, lost) = (new.without(old), old.without(new));

        // A change from read to write is both a grant and a revoke. Their order decides what holds between them.
        let (phase, after_grant, after_revoke) = if has_leavers {
            (Phase::LateAdditions, new, old.without(lost))
        } else {
            (Phase::EarlyAdditions, old.or(new), new)
        };

        if gained != Allow::NONE {
            self.widened_late.extend(has_leavers.then_some(role));
            let step = Step::Grant {
                role: role.clone(),
                keys: keys.clone(),
                change: gained,
                result: after_grant,
            };
            self.steps.push((phase, step));
        }
        if lost != Allow::NONE {
            self.narrowed.insert(role);
            let step = Step::Revoke {
                role: role.clone(),
                keys: keys.clone(),
                change: lost,
                result: after_revoke,
            };
            self.steps.push((Phase::Removals, step));
        }
    }

    fn change_users(&mut self) {
        let Self { stored, target, .. } = *self;
        for user in stored.users.keys().filter(|user| !target.users.contains_key(*user)) {
            self.steps.push((Phase::DeletedUsers, Step::DeleteUser(user.clone())));
        }

        for (user, roles) in &target.users {
            if !stored.users.contains_key(user) {
                self.steps.push((Phase::EarlyAdditions, Step::AddUser(user.clone())));
            }
            for role in roles.iter().filter(|role| !has_role(stored, user, role)) {
                let phase = if self.narrowed.contains(role) {
                    Phase::LateAdditions
                } else {
                    Phase::EarlyAdditions
                };
                self.steps
                    .push((phase, Step::GrantRole { user: user.clone(), role: role.clone() }));
            }
            for role in stored.roles_of(user).filter(|role| !roles.contains(*role)) {
                self.steps.push((
                    Phase::Removals,
                    Step::RevokeRole { user: user.clone(), role: role.clone() },
                ));
            }
        }
    }

    fn add_bridges(&mut self, prefix: &str) {
        let mut bridged: BTreeMap<&String, Vec<&String>> = BTreeMap::new();
        for (user, roles) in &self.target.users {
            for role in roles.iter().filter(|role| self.needs_bridge(user, role)) {
                bridged.entry(role).or_default().push(user);
            }
        }

        for (number, (role, users)) in bridged.into_iter().enumerate() {
            let bridge = format!("{prefix}-{number}");
            let grant = |(keys, allow)| Step::Grant {
                role: bridge.clone(),
                keys,
                change: allow,
                result: allow,
            };
            let grants = self.target.permissions(role).into_iter().map(grant);
            let holders = users
                .into_iter()
                .map(|user| Step::GrantRole { user: user.clone(), role: bridge.clone() });

            let additions =
                [Step::AddRole(bridge.clone())].into_iter().chain(grants).chain(holders);
            self.steps.extend(additions.map(|step| (Phase::EarlyAdditions, step)));
            self.steps.push((Phase::DeletedRoles, Step::DeleteRole(bridge)));
        }
    }

    /// Whether a role will allow a user something that the removals take, and comes only after them.
    fn needs_bridge(&self, user: &str, role: &String) -> bool {
        let Self { stored, target, .. } = *self;
        let is_granted_late = self.narrowed.contains(role) && !has_role(stored, user, role);
        if !is_granted_late && !self.widened_late.contains(role) {
            return false;
        }

        let wanted = target.permissions(role);
        let is_wanted = |keys: &Keys, lost: Allow| {
            wanted
                .iter()
                .any(|(other, allow)| other.overlaps(keys) && allow.without(lost) != *allow)
        };
        stored.roles_of(user).any(|old_role| {
            stored.permissions(old_role).iter().any(|(keys, old)| {
                let kept = if has_role(target, user, old_role) {
                    allowed(target, old_role, keys)
                } else {
                    Allow::NONE
                };
                is_wanted(keys, old.without(kept))
            })
        })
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
