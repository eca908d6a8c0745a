//! `user get`: prints the roles of a user.

use cli::{Call, Command, Flag, Kind, Stop, escape, print};
use client::v3::etcdserverpb::{AuthRoleGetRequest, AuthUserGetRequest};

use crate::v3::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::v3::show::{RoleOf, UserOf};

const FLAGS: &[Flag] =
    &[Flag::new(&["detail"], Kind::Switch, "also print the permissions of each role")];

pub(super) const COMMAND: Command =
    Command::new("get", "<name>", "print the roles of a user", FLAGS, run);

fn run(call: &Call) -> Result<(), Stop> {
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
