//! `cert list`: shows when the CAs and the newest certificates expire.

use anyhow::Result;
use cli::{Call, Command, Flag, Kind, Stop, print};
use serde::Serialize;

use super::{arguments, report, stop};
use crate::pki::{Directory, Rotation, Side, State};

pub(super) const COMMAND: Command = Command::new(
    "list",
    "<dir>",
    "show when the CAs and certificates expire",
    &[Flag::new(&["within"], Kind::Text, "fail if any that is not revoked expires within this time, such as 30d")],
    run,
)
.with_details(
    "This shows the directory. `etcdctl doctor` checks the copies that members and their clients use.\n\
     -w json is for scripts.",
);

#[derive(Serialize)]
struct Row {
    name: String,
    kind: String,
    expires: String,
    expires_unix: i64,
    status: Status,
}

#[derive(Clone, Copy, Serialize)]
#[serde(into = "&str")]
enum Status {
    Valid,
    /// It expires within `--within`.
    Expiring,
    Expired,
    Revoked,
}

impl From<Status> for &str {
    fn from(status: Status) -> Self {
        match status {
            Status::Valid => "valid",
            Status::Expiring => "expiring",
            Status::Expired => "expired",
            Status::Revoked => "revoked",
        }
    }
}

fn run(call: &Call) -> Result<(), Stop> {
    offline::check_argument_count(call)?;
    let (state, within) = read(call).map_err(stop)?;
    let rows = rows(&state, within.unwrap_or(0));

    match call.globals.string("write-out").as_str() {
        "simple" | "table" => print(&table(&rows))?,
        "json" => {
            print(&(serde_json::to_string(&rows).expect("rows have only text and numbers") + "\n"))?
        }
        other => return Err(Stop::error(1, format!("{other} not supported as output format"))),
    }

    if let Some(rotation) = &state.rotation {
        let next = match rotation {
            Rotation::Added(_) => "switch",
            Rotation::Switched(_) => "remove",
        };
        cli::note(&format!(
            "the CAs are being replaced; the next step of `etcdutl cert rotate-ca` is {next}"
        ));
    }

    let due = rows.iter().filter(|row| matches!(row.status, Status::Expiring | Status::Expired));
    let due = Vec::from_iter(due.map(|row| row.name.as_str()));
    if within.is_some() && !due.is_empty() {
        let text = format!(
            "expired, or expiring within {}: {}",
            call.flags.string("within"),
            due.join(", ")
        );
        return Err(Stop::error(1, text).with_hint("`renew` certificates, `revoke` those that nobody needs, and replace CAs with `rotate-ca`"));
    }
    Ok(())
}

/// Returns the state, and `--within` in seconds.
fn read(call: &Call) -> Result<(State, Option<i64>)> {
    let (path, _) = arguments::split(call, 0)?;
    let within = call.flags.is_given("within").then(|| arguments::seconds(call, "within"));
    let within = within.transpose()?;
    Ok((Directory::open(path)?.state()?, within))
}

/// Returns a row for each CA and each holder, in the order of their expiry.
fn rows(state: &State, within: i64) -> Vec<Row> {
    let now = super::now();
    let row = |name: &str, kind: String, not_after: i64, is_revoked: bool| {
        let status = match not_after - now {
            _ if is_revoked => Status::Revoked,
            ..=0 => Status::Expired,
            left if left <= within => Status::Expiring,
            _ => Status::Valid,
        };
        Row {
            name: name.to_owned(),
            kind,
            expires: report::time(not_after),
            expires_unix: not_after,
            status,
        }
    };

    let mut rows = Vec::new();
    for (name, holder) in &state.holders {
        let kind = if holder.address.is_some() { "member" } else { "client" };
        rows.push(row(name, kind.to_owned(), holder.not_after, holder.is_revoked));
    }
    for authorities in state.trusted() {
        for side in Side::BOTH {
            let authority = authorities.of(side);
            rows.push(row(
                &authority.name,
                format!("{} CA", side.name()),
                authority.not_after,
                false,
            ));
        }
    }

    rows.sort_by_key(|row| row.expires_unix);
    rows
}

fn table(rows: &[Row]) -> String {
    let cells = |row: &Row| {
        [&row.name, &row.kind, &row.expires, <&str>::from(row.status)].map(str::to_owned).to_vec()
    };
    cli::columns(&["name", "kind", "expires", "status"], &Vec::from_iter(rows.iter().map(cells)))
}
