//! `user`: manages users, their passwords and their roles.
//!
//! Source:     Go's etcdctl.

use cli::{Call, Command, Flag, Kind, Stop, ask_password, escape, print, read_password};
use etch_client::authpb::UserAddOptions;
use etch_client::etcdserverpb::{
    AuthRoleGetRequest, AuthUserAddRequest, AuthUserChangePasswordRequest, AuthUserDeleteRequest,
    AuthUserGetRequest, AuthUserGrantRoleRequest, AuthUserListRequest, AuthUserRevokeRoleRequest,
};

use crate::shared::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::shared::show::{Done, RoleOf, UserOf};

pub(crate) const COMMAND: Command = Command::group(
    "user",
    "manage users and their roles",
    &[ADD, DELETE, GET, LIST, PASSWD, GRANT_ROLE, REVOKE_ROLE],
);

const INTERACTIVE: Flag = Flag::new(
    &["interactive"],
    Kind::Switch,
    "ask twice for the password; false: read it once from standard input",
)
.or("true");

const ADD_FLAGS: &[Flag] = &[
    INTERACTIVE,
    Flag::new(&["new-user-password"], Kind::Text, "the password"),
    Flag::new(
        &["no-password"],
        Kind::Switch,
        "create a user without a password, who logs in with a client certificate",
    ),
];

const ADD: Command = Command::new("add", "<name[:password]>", "create a user", ADD_FLAGS, add);

fn add(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        let text = "user add command requires user name as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let (name, password) = name_and_password(call)?;
    let no_password = call.flags.is("no-password");
    session::run(call, async |session: Session| {
        let text = format!("User {name} created");
        let options = Some(UserAddOptions { no_password });
        let request = AuthUserAddRequest { name, password, options, ..Default::default() };
        let header = session.client.user_add(request).await.map_err(failed)?.header;
        session.show(&Done { text, header, has_fields: true })
    })
}

fn name_and_password(call: &Call) -> Result<(String, String), Stop> {
    // With its invalid bytes replaced, a password would also match others.
    let text = |bytes: &[u8]| {
        let text = "the name or password is not UTF-8";
        String::from_utf8(bytes.to_vec()).map_err(|_| Stop::error(BAD_ARGUMENTS, text))
    };
    let arg = text(call.bytes(0))?;
    let given = text(&call.flags.bytes("new-user-password"))?;
    match (call.flags.is("no-password"), given.is_empty()) {
        (true, false) => {
            let text = "--no-password cannot be combined with --new-user-password";
            return Err(Stop::error(BAD_ARGUMENTS, text));
        }
        (true, true) | (false, false) => return Ok((arg, given)),
        (false, true) => {}
    }

    let Some((name, password)) = arg.split_once(':') else {
        let password = new_password(&arg, call.flags.is("interactive"))?;
        return Ok((arg, password));
    };
    if name.is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "empty user name is not allowed"));
    }
    Ok((name.to_owned(), not_empty(password.to_owned())?))
}

/// An empty password comes from an unset variable or a failed program, and would let anybody log in.
fn not_empty(password: String) -> Result<String, Stop> {
    if password.is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "empty password"));
    }
    Ok(password)
}

const DELETE: Command = Command::new("delete", "<name>", "delete a user", &[], delete);

fn delete(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        let text = "user delete command requires user name as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let name = call.arg(0);
    session::run(call, async |session: Session| {
        let text = format!("User {name} deleted");
        let request = AuthUserDeleteRequest { name };
        let header = session.client.user_delete(request).await.map_err(failed)?.header;
        session.show(&Done { text, header, has_fields: true })
    })
}

const GET_FLAGS: &[Flag] =
    &[Flag::new(&["detail"], Kind::Switch, "also print the permissions of each role")];

const GET: Command = Command::new("get", "<name>", "print the roles of a user", GET_FLAGS, get);

fn get(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        let text = "user get command requires user name as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let name = call.arg(0);
    session::run(call, async |session: Session| {
        let request = AuthUserGetRequest { name: name.clone() };
        let response = session.client.user_get(request).await.map_err(failed)?;
        if !session.call.flags.is("detail") {
            return session.show(&UserOf { name: &name, response });
        }
        print(&format!("User: {}\n", escape(name.as_bytes())))?;
        for role in response.roles {
            print("\n")?;
            let request = AuthRoleGetRequest { role: role.clone() };
            let response = session.client.role_get(request).await.map_err(failed)?;
            session.show(&RoleOf { name: &role, response })?;
        }
        Ok(())
    })
}

const LIST: Command = Command::new("list", "", "list all users", &[], list);

fn list(call: &Call) -> Result<(), Stop> {
    if !call.arguments.is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "user list command requires no arguments"));
    }
    session::run(call, async |session: Session| {
        session.show(&session.client.user_list(AuthUserListRequest {}).await.map_err(failed)?)
    })
}

const PASSWD: Command =
    Command::new("passwd", "<name>", "change the password of a user", &[INTERACTIVE], passwd);

fn passwd(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        let text = "user passwd command requires user name as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let name = call.arg(0);
    let password = new_password(&name, call.flags.is("interactive"))?;
    session::run(call, async |session: Session| {
        let request = AuthUserChangePasswordRequest { name, password, ..Default::default() };
        let header = session.client.user_change_password(request).await.map_err(failed)?.header;
        session.show(&Done { text: "Password updated".to_owned(), header, has_fields: true })
    })
}

const GRANT_ROLE: Command =
    Command::new("grant-role", "<user> <role>", "grant a role to a user", &[], grant_role);

fn grant_role(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 2 {
        let text = "user grant command requires user name and role name as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let (user, role) = (call.arg(0), call.arg(1));
    session::run(call, async |session: Session| {
        let text = format!("Role {role} is granted to user {user}");
        let request = AuthUserGrantRoleRequest { user, role };
        let header = session.client.user_grant_role(request).await.map_err(failed)?.header;
        session.show(&Done { text, header, has_fields: true })
    })
}

const REVOKE_ROLE: Command =
    Command::new("revoke-role", "<user> <role>", "revoke a role from a user", &[], revoke_role);

fn revoke_role(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 2 {
        let text = "user revoke-role requires user name and role name as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let (user, role) = (call.arg(0), call.arg(1));
    session::run(call, async |session: Session| {
        let text = format!("Role {role} is revoked from user {user}");
        let request = AuthUserRevokeRoleRequest { name: user, role };
        let header = session.client.user_revoke_role(request).await.map_err(failed)?.header;
        session.show(&Done { text, header, has_fields: true })
    })
}

/// Reads a new password. If `is_interactive`, the user is asked for it twice. Otherwise, it is a line
/// of standard input.
fn new_password(name: &str, is_interactive: bool) -> Result<String, Stop> {
    let fail = |text: String| Stop::error(BAD_ARGUMENTS, text);
    if !is_interactive {
        let read = read_password();
        return not_empty(read.map_err(|error| fail(format!("failed to read password: {error}")))?);
    }

    let ask = |prompt: String| {
        ask_password(&prompt).map_err(|error| fail(format!("failed to ask password: {error}")))
    };
    let password = not_empty(ask(format!("Password of {name}: "))?)?;
    if ask(format!("Type password of {name} again for confirmation: "))? != password {
        return Err(fail("given passwords are different".to_owned()));
    }
    Ok(password)
}
