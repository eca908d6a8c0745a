//! Prints the steps of a plan, as lines or as JSON.

use cli::{Stop, escape_json, print};
use serde_json::{Value, json};

use super::plan::Step;
use crate::shared::session::{BAD_FEATURE, Session};
use crate::shared::show::Kind;

/// Returns whether the output is JSON.
pub(super) fn is_json(session: &Session) -> Result<bool, Stop> {
    match session.format.kind {
        Kind::Simple => Ok(false),
        Kind::Json => Ok(true),
        _ => {
            let name = session.call.name();
            Err(Stop::error(
                BAD_FEATURE,
                format!("{name} supports only the output formats simple and json"),
            ))
        }
    }
}

pub(super) fn show(session: &Session, steps: &[&Step]) -> Result<(), Stop> {
    if is_json(session)? {
        let steps = Vec::from_iter(steps.iter().copied().map(object));
        return print(&(escape_json(json!({ "changes": steps }).to_string()) + "\n"));
    }
    print(&steps.iter().map(|step| line(step) + "\n").collect::<String>())
}

/// Names are quoted, so that `alice` and `alice ` differ.
pub(super) fn line(step: &Step) -> String {
    match step {
        Step::AddRole(role) => format!("create  role {role:?}"),
        Step::DeleteRole(role) => format!("delete  role {role:?}"),
        Step::AddUser(user) => format!("create  user {user:?}"),
        Step::DeleteUser(user) => format!("delete  user {user:?}"),
        Step::GrantRole { user, role } => format!("grant   role {role:?} to user {user:?}"),
        Step::RevokeRole { user, role } => format!("revoke  role {role:?} from user {user:?}"),
        Step::Grant { role, keys, change, .. } => {
            format!("grant   {} on {keys} to role {role:?}", change.name())
        }
        Step::Revoke { role, keys, change, .. } => {
            format!("revoke  {} on {keys} from role {role:?}", change.name())
        }
    }
}

fn object(step: &Step) -> Value {
    match step {
        Step::AddRole(role) => json!({"action": "create", "role": role}),
        Step::DeleteRole(role) => json!({"action": "delete", "role": role}),
        Step::AddUser(user) => json!({"action": "create", "user": user}),
        Step::DeleteUser(user) => json!({"action": "delete", "user": user}),
        Step::GrantRole { user, role } => json!({"action": "grant", "role": role, "user": user}),
        Step::RevokeRole { user, role } => json!({"action": "revoke", "role": role, "user": user}),
        Step::Grant { role, keys, change, .. } | Step::Revoke { role, keys, change, .. } => {
            let action = if matches!(step, Step::Grant { .. }) { "grant" } else { "revoke" };
            let mut object = json!({"action": action, "role": role, "allow": change.name()});
            for (name, key) in keys.fields() {
                object[name] = key.into();
            }
            object
        }
    }
}
