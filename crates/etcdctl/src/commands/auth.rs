//! `auth`: enables or disables auth. The commands for access files are in `files::access`.
//!
//! Source:     Go's etcdctl.

use cli::{Call, Command, Stop, print};
use etch_client::Reason;
use etch_client::etcdserverpb::{
    AuthDisableRequest, AuthEnableRequest, AuthRoleAddRequest, AuthStatusRequest,
    AuthUserGrantRoleRequest,
};

use super::files::access;
use crate::shared::session::{self, BAD_ARGUMENTS, Session, failed};

pub(crate) const COMMAND: Command = Command::group(
    "auth",
    "enable or disable authentication, and manage access as a file",
    &[ENABLE, DISABLE, STATUS, access::EXPORT, access::DIFF, access::APPLY, access::WHO],
);

/// Name of a user and of a role. Auth cannot be enabled without this user and role, because nobody
/// could disable it again.
const ROOT: &str = "root";

const ENABLE: Command = Command::new(
    "enable",
    "",
    "enable authentication: requests need a user with permission",
    &[],
    enable,
)
.with_details(
    "The user root must exist. If it does not have the role root, the role is created and granted.",
);

fn enable(call: &Call) -> Result<(), Stop> {
    require_no_arguments(call, "enable")?;
    session::run(call, async |session: Session| {
        let client = &session.client;
        let mut enabled = client.auth_enable(AuthEnableRequest {}).await;
        if enabled.as_ref().is_err_and(|error| error.is(Reason::NoRootRole)) {
            let role = AuthRoleAddRequest { name: ROOT.to_owned() };
            match client.role_add(role).await {
                Ok(_) => {}
                Err(error) if error.is(Reason::RoleExists) => {}
                Err(error) => return Err(failed(error)),
            }
            let grant = AuthUserGrantRoleRequest { user: ROOT.to_owned(), role: ROOT.to_owned() };
            client.user_grant_role(grant).await.map_err(failed)?;
            enabled = client.auth_enable(AuthEnableRequest {}).await;
        }
        enabled.map_err(failed)?;
        print("Authentication Enabled\n")?;

        // The check is anonymous. Clearing the user also avoids a second password prompt.
        let mut anonymous = session.call.clone();
        anonymous.globals.set_text("user", "");
        if let Ok(config) = session::config(&anonymous).await {
            crate::shared::open_access::warn(config).await;
        }
        Ok(())
    })
}

const DISABLE: Command = Command::new(
    "disable",
    "",
    "disable authentication: all clients get full access",
    &[],
    disable,
);

fn disable(call: &Call) -> Result<(), Stop> {
    require_no_arguments(call, "disable")?;
    session::run(call, async |session: Session| {
        session.client.auth_disable(AuthDisableRequest {}).await.map_err(failed)?;
        print("Authentication Disabled\n")
    })
}

const STATUS: Command =
    Command::new("status", "", "print whether authentication is enabled", &[], status);

fn status(call: &Call) -> Result<(), Stop> {
    require_no_arguments(call, "status")?;
    session::run(call, async |session: Session| {
        session.show(&session.client.auth_status(AuthStatusRequest {}).await.map_err(failed)?)
    })
}

fn require_no_arguments(call: &Call, name: &str) -> Result<(), Stop> {
    if call.arguments.is_empty() {
        return Ok(());
    }
    let text = format!("auth {name} command does not accept any arguments");
    Err(Stop::error(BAD_ARGUMENTS, text))
}
