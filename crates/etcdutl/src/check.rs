//! `check upgrade`: predicts what happens when members are migrated to another server or release.

mod facts;
mod findings;
mod v2store;

use std::path::{Path, PathBuf};

use cli::{Call, Command, Flag, Kind, Stop, escape, print};
use etch_client::{Client, Config, User};
use membership::{ClusterVersion, Release};
use tls::ClientSettings;

use self::facts::Facts;
use crate::advice::connection_hint;
use crate::local_member::runtime;

/// Exit code if the check found obstacles.
const HAS_OBSTACLES: i32 = 1;
/// Exit code if the check could not be run.
const FAILED: i32 = 2;

const TARGETS: &[&str] = &["etch", "3.4", "3.5", "3.6", "3.7"];

pub(crate) const COMMAND: Command =
    Command::group("check", "look for obstacles before a change", &[UPGRADE, v2store::COMMAND]);

const UPGRADE: Command = Command::new(
    "upgrade",
    "<data-dir | endpoints>",
    "check whether members can be migrated to etch or to an etcd release",
    &[
        Flag::new(&["to"], Kind::Choice(TARGETS), "the server to migrate to").or("etch"),
        Flag::new(&["wal-dir"], Kind::Path, "WAL directory, if outside the data directory"),
        Flag::new(&["user"], Kind::Text, "v3 user as NAME:PASSWORD"),
        Flag::new(&["cacert"], Kind::Path, "CA certificate file for verifying servers"),
        Flag::new(&["cert"], Kind::Path, "TLS client certificate file"),
        Flag::new(&["key"], Kind::Path, "private key file for the client certificate"),
    ],
    run,
)
.with_details(
    "The argument is a data directory, whose member may be running, or client URLs separated by \
     commas. Nothing is changed. The exit code is 0 without obstacles, 1 with obstacles, and 2 if \
     the check could not be run.",
);

fn run(call: &Call) -> Result<(), Stop> {
    let [subject] = &call.arguments[..] else {
        return Err(Stop::error(
            FAILED,
            "specify one data directory, or the endpoints of one cluster",
        ));
    };
    let target = match call.flags.string("to").as_str() {
        "etch" => Release::Etch(membership::Etch::this(false)),
        minor => Release::parse_go(&format!("{minor}.0"))
            .filter(|_| TARGETS.contains(&minor))
            .ok_or_else(|| {
                Stop::error(FAILED, format!("--to must be one of {}", TARGETS.join(", ")))
            })?,
    };
    let path = Path::new(subject);
    let is_cluster = !path.exists() && call.arg(0).contains(':');
    let facts = if is_cluster {
        ask_cluster(call)
    } else {
        Facts::of_directory(path, call.flags.text("wal-dir").map(Path::new))
    };
    let facts = facts.map_err(|error| {
        Stop::error(FAILED, format!("{error:#}")).with_hints(connection_hint(&error))
    })?;
    let findings = findings::of(&facts, target);
    let to = target.go_minor().map_or("etch".to_owned(), |it| format!("etcd {}", short(it)));
    let mut report = facts.to_string();
    report
        .extend(findings.effects.iter().map(|text| format!("note: {}\n", escape(text.as_bytes()))));
    report.extend(
        findings.obstacles.iter().map(|text| format!("obstacle: {}\n", escape(text.as_bytes()))),
    );
    report += &match findings.obstacles.len() {
        0 => format!("{to} can take over\n"),
        count => format!("{to} cannot take over yet; obstacles: {count}\n"),
    };
    print(&report)?;
    if findings.obstacles.is_empty() { Ok(()) } else { Err(Stop::silent(HAS_OBSTACLES)) }
}

fn ask_cluster(call: &Call) -> anyhow::Result<Facts> {
    let path = |name| call.flags.text(name).filter(|it| !it.is_empty()).map(PathBuf::from);
    let mut config = Config::new(call.arg(0).split(',').map(str::to_owned).collect());
    config.tls =
        ClientSettings { ca: path("cacert"), cert: path("cert"), key: path("key"), ..config.tls };
    config.user = match call.flags.string("user").as_str() {
        "" => None,
        user => {
            let Some((name, password)) = user.split_once(':') else {
                anyhow::bail!("--user must be NAME:PASSWORD");
            };
            Some(User::Password { name: name.to_owned(), password: password.to_owned() })
        }
    };
    runtime()?.block_on(async { Facts::of_cluster(&Client::new(config)?).await })
}

/// Formats a version as commands take it: `3.5`.
fn short(version: ClusterVersion) -> String {
    format!("{}.{}", version.major, version.minor)
}
