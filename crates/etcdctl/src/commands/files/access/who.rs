//! `auth who`: shows which users may read or write a key, and through which roles.

use cli::{Call, Command, Stop, caveat, columns, escape_json, print};
use etch_client::Code;
use etch_client::etcdserverpb::AuthStatusRequest;
use keyfile::access::{Access, Allow};
use serde_json::json;

use super::{cluster, preview};
use crate::shared::session::{self, BAD_ARGUMENTS, Session, failed};

pub(crate) const COMMAND: Command = Command::new(
    "who",
    "<key>",
    "show who may read or write a key, and through which roles",
    &[],
    run,
)
.with_full_name();

/// A user, and those of its roles that let it read the key, and write it.
struct Row<'a> {
    user: &'a str,
    read: Vec<&'a str>,
    write: Vec<&'a str>,
}

fn run(call: &Call) -> Result<(), Stop> {
    if call.bytes(0).is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "auth who takes a key"));
    }

    session::run(call, async |session: Session| {
        let is_json = preview::is_json(&session)?;
        let access = cluster::read(&session.client).await?;
        let rows = rows(&access, call.bytes(0));

        let is_enabled = match session.client.auth_status(AuthStatusRequest {}).await {
            Ok(status) => Some(status.enabled),
            // Go's etcd has this call from 3.5 on.
            Err(error) if error.code() == Some(Code::Unimplemented) => None,
            Err(error) => return Err(failed(error)),
        };

        if is_json {
            let users = Vec::from_iter(rows.iter().map(
                |Row { user, read, write }| json!({"user": user, "read": read, "write": write}),
            ));
            return print(
                &(escape_json(json!({"auth_enabled": is_enabled, "users": users}).to_string())
                    + "\n"),
            );
        }

        match is_enabled {
            Some(true) => {}
            Some(false) => caveat(
                "auth is off, so everybody may read and write; the table holds once it is on",
            ),
            None => caveat(
                "this member does not tell whether auth is on; the table holds only if it is",
            ),
        }
        let names =
            |roles: &[&str]| if roles.is_empty() { "-".to_owned() } else { roles.join(", ") };
        let cells = |row: &Row<'_>| vec![row.user.to_owned(), names(&row.read), names(&row.write)];
        print(&columns(
            &["user", "reads through", "writes through"],
            &Vec::from_iter(rows.iter().map(cells)),
        ))
    })
}

fn rows<'a>(access: &'a Access, key: &[u8]) -> Vec<Row<'a>> {
    let mut rows = Vec::new();
    for (user, roles) in &access.users {
        let mut row = Row { user, read: Vec::new(), write: Vec::new() };
        for role in roles {
            let covering =
                access.permissions(role).into_iter().filter(|(keys, _)| keys.contains(key));
            let allow = covering.fold(Allow::NONE, |all, (_, allow)| all.or(allow));
            row.read.extend(allow.read.then_some(role.as_str()));
            row.write.extend(allow.write.then_some(role.as_str()));
        }

        if !row.read.is_empty() || !row.write.is_empty() {
            rows.push(row);
        }
    }
    rows
}
