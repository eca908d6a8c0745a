//! `user`: the commands for users.
//!
//! Source:     etcdctl 3.4.

use cli::{Command, Flag, Kind, Stop, ask_password, escape, print};
use etch_client::v2::{Client, Credentials};

use super::session::{self, Call, credentials};
use super::stop::{misused, refused};

pub(crate) const COMMAND: Command = Command::group(
    "user",
    "manage users and their roles",
    &[ADD, GET, LIST, REMOVE, GRANT, REVOKE, PASSWD],
);

const NEW_PASSWORD: &str = "New password: ";
const ROLES: Flag = Flag::new(&["roles"], Kind::Texts, "a role; may be repeated");

const ADD: Command =
    Command::new("add", "<user[:password]>", "create a user", &[], |call| session::run(call, add));

async fn add(call: &Call) -> Result<(), Stop> {
    // With its invalid bytes replaced, a password would also match others.
    if std::str::from_utf8(call.bytes(0)).is_err() {
        return Err(Stop::plain("the name or password is not UTF-8"));
    }

    let (client, name) = client_and_name(call).await?;
    let Credentials { user, password } = credentials(&name, NEW_PASSWORD)?;
    call.in_time(client.add_user(&user, &password)).await.map_err(refused)?;
    print(&format!("User {user} created\n"))
}

const GET: Command =
    Command::new("get", "<user>", "print the roles of a user", &[], |call| session::run(call, get));

async fn get(call: &Call) -> Result<(), Stop> {
    let (client, name) = client_and_name(call).await?;
    let user = call.in_time(client.user(&name)).await.map_err(refused)?;
    // The list of roles is indented by one space per role. Scripts may rely on these columns.
    let padding = " ".repeat(user.roles.len());
    let (name, roles) = (escape(user.name.as_bytes()), escape(user.roles.join(" ").as_bytes()));
    print(&format!("User: {name}\nRoles: {padding}{roles}\n"))
}

const LIST: Command =
    Command::new("list", "", "list all users", &[], |call| session::run(call, list));

async fn list(call: &Call) -> Result<(), Stop> {
    if !call.arguments.is_empty() {
        return Err(misused("No arguments accepted"));
    }
    let client = call.connect_for_auth().await?;
    let users = call.in_time(client.users()).await.map_err(refused)?;
    print(&users.iter().map(|user| escape(user.as_bytes()) + "\n").collect::<String>())
}

const REMOVE: Command =
    Command::new("remove", "<user>", "remove a user", &[], |call| session::run(call, remove));

async fn remove(call: &Call) -> Result<(), Stop> {
    let (client, name) = client_and_name(call).await?;
    call.in_time(client.remove_user(&name)).await.map_err(refused)?;
    print(&format!("User {name} removed\n"))
}

const GRANT: Command = Command::new("grant", "<user>", "grant roles to a user", &[ROLES], |call| {
    session::run(call, grant)
});

async fn grant(call: &Call) -> Result<(), Stop> {
    let roles = roles(call)?;
    let (client, name) = client_and_name(call).await?;
    call.in_time(client.grant_roles(&name, &roles)).await.map_err(refused)?;
    print(&format!("User {name} updated\n"))
}

const REVOKE: Command =
    Command::new("revoke", "<user>", "revoke roles from a user", &[ROLES], |call| {
        session::run(call, revoke)
    });

async fn revoke(call: &Call) -> Result<(), Stop> {
    let roles = roles(call)?;
    let (client, name) = client_and_name(call).await?;
    call.in_time(client.revoke_roles(&name, &roles)).await.map_err(refused)?;
    print(&format!("User {name} updated\n"))
}

const PASSWD: Command =
    Command::new("passwd", "<user>", "change the password of a user", &[], |call| {
        session::run(call, passwd)
    });

async fn passwd(call: &Call) -> Result<(), Stop> {
    let (client, name) = client_and_name(call).await?;
    let password = ask_password(NEW_PASSWORD)
        .map_err(|error| Stop::plain(format_args!("Error reading password: {error}")))?;
    call.in_time(client.set_password(&name, &password)).await.map_err(refused)?;
    print("Password updated\n")
}

fn roles(call: &Call) -> Result<Vec<String>, Stop> {
    let roles = call.flags.texts("roles");
    if roles.is_empty() {
        return Err(Stop::plain("No roles specified; please use `--roles`"));
    }
    Ok(roles)
}

async fn client_and_name(call: &Call) -> Result<(Client, String), Stop> {
    if call.arguments.len() != 1 {
        return Err(misused("Please provide a username"));
    }
    Ok((call.connect_for_auth().await?, call.arg(0)))
}
