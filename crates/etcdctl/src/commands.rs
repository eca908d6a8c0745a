//! The commands of the v3 API and those that etch adds, one module for each.
//!
//! Owns:       the table of these commands.
//! Uses:       `shared` for what several commands need, `etch_client` for requests, `cli` for parsing and help.
//! Invariants: output and exit codes are those of etcdctl 3.5.
//! Source:     Go's etcdctl.
//!
//! Reading order: `shared::session` and `shared::show`, then any command.

mod alarm;
mod archive;
mod auth;
mod check;
mod compaction;
pub(crate) mod completion;
mod console;
mod defrag;
mod del;
mod doctor;
mod downgrade;
mod du;
mod elect;
mod endpoint;
pub(crate) mod files;
mod get;
mod history;
mod lease;
mod limit;
mod lock;
mod make_mirror;
mod man;
mod member;
mod move_leader;
mod put;
mod revert;
mod role;
mod service;
mod snapshot;
pub(crate) mod template;
mod top;
mod txn;
mod upgrade;
mod user;
mod version;
mod wait;
mod watch;

use cli::{Flag, Kind, Program, Style};

use crate::shared::show;

/// Returns the versions of the binary and of its API.
fn version_text() -> String {
    format!("etcdctl version: {}\nAPI version: {}\n", config::version::SERVER, config::version::API)
}

/// The flags that every command accepts.
pub(crate) const GLOBAL: &[Flag] = &[
    Flag::new(&["endpoints"], Kind::Text, "endpoints of the cluster, separated by commas")
        .or("127.0.0.1:2379"),
    Flag::new(&["write-out", "w"], Kind::Choice(show::FORMATS), "output format").or("simple"),
    Flag::new(&["hex"], Kind::Switch, "print bytes and IDs in hexadecimal"),
    Flag::new(
        &["user"],
        Kind::Text,
        "user as NAME[:PASSWORD]; asks for the password if it is missing",
    ),
    Flag::new(&["password"], Kind::Text, "password of the user; --user is then only the name"),
    Flag::new(&["password-file"], Kind::Path, "file with the password, used if no other is given"),
    Flag::new(&["auth-jwt-token"], Kind::Text, "auth token to use instead of a user and password"),
    Flag::new(&["cacert"], Kind::Path, "CA certificate file for verifying servers"),
    Flag::new(&["cert"], Kind::Path, "TLS client certificate file"),
    Flag::new(&["key"], Kind::Path, "private key file for the client certificate"),
    Flag::new(
        &["insecure-transport"],
        Kind::Switch,
        "do not use TLS for endpoints without a scheme",
    )
    .or("true"),
    Flag::new(
        &["insecure-skip-tls-verify"],
        Kind::Switch,
        "do not check the server's certificate; only for tests",
    ),
    Flag::new(&["discovery-srv", "d"], Kind::Text, "domain whose SRV records name the endpoints"),
    Flag::new(&["discovery-srv-name"], Kind::Text, "suffix of the service name in the SRV records"),
    Flag::new(
        &["insecure-discovery"],
        Kind::Switch,
        "also accept endpoints without TLS from SRV records",
    )
    .or("true"),
    Flag::new(&["dial-timeout"], Kind::Time, "timeout for opening a connection").or("2s"),
    Flag::new(
        &["command-timeout"],
        Kind::Time,
        "timeout for short commands, without --dial-timeout",
    )
    .or("5s"),
    Flag::new(
        &["keepalive-time"],
        Kind::Time,
        "time without data after which the server is pinged",
    )
    .or("2s"),
    Flag::new(&["keepalive-timeout"], Kind::Time, "timeout for the response to a ping").or("6s"),
    Flag::number(&["max-request-bytes"], "maximum request size; 0 means 2 MiB"),
    Flag::number(&["max-recv-bytes"], "maximum response size; 0 means no limit"),
    Flag::new(&["debug"], Kind::Switch, "print the value of each flag"),
];

const KEYS: &str = "KEYS";
const CLUSTER: &str = "CLUSTER";
const SERVICES: &str = "SERVICES";
const COORDINATION: &str = "COORDINATION";
const USERS: &str = "USERS";
const OTHERS: &str = "OTHERS";

/// The program with the commands of the v3 API.
pub(crate) static PROGRAM: Program = Program {
    name: "etcdctl",
    help: "a command line client for etcd",
    version: version_text,
    style: Style::Posix,
    has_help_on_stdout: true,
    globals: GLOBAL,
    commands: &[
        get::COMMAND.in_section(KEYS),
        put::COMMAND.in_section(KEYS),
        del::COMMAND.in_section(KEYS),
        txn::COMMAND.in_section(KEYS),
        watch::COMMAND.in_section(KEYS),
        wait::COMMAND.in_section(KEYS),
        files::EXPORT.in_section(KEYS),
        files::DIFF.in_section(KEYS),
        files::APPLY.in_section(KEYS),
        history::COMMAND.in_section(KEYS),
        revert::COMMAND.in_section(KEYS),
        du::COMMAND.in_section(KEYS),
        limit::COMMAND.in_section(KEYS),
        compaction::COMMAND.in_section(KEYS),
        lease::COMMAND.in_section(KEYS),
        doctor::COMMAND.in_section(CLUSTER),
        console::COMMAND.in_section(CLUSTER),
        member::COMMAND.in_section(CLUSTER),
        endpoint::COMMAND.in_section(CLUSTER),
        top::COMMAND.in_section(CLUSTER),
        alarm::COMMAND.in_section(CLUSTER),
        defrag::COMMAND.in_section(CLUSTER),
        snapshot::COMMAND.in_section(CLUSTER),
        archive::COMMAND.in_section(CLUSTER),
        move_leader::COMMAND.in_section(CLUSTER),
        downgrade::COMMAND.in_section(CLUSTER),
        upgrade::COMMAND.in_section(CLUSTER),
        service::COMMAND.in_section(SERVICES),
        template::COMMAND.in_section(SERVICES),
        lock::COMMAND.in_section(COORDINATION),
        elect::COMMAND.in_section(COORDINATION),
        auth::COMMAND.in_section(USERS),
        user::COMMAND.in_section(USERS),
        role::COMMAND.in_section(USERS),
        make_mirror::COMMAND.in_section(OTHERS),
        check::COMMAND.in_section(OTHERS),
        version::COMMAND.in_section(OTHERS),
        completion::COMMAND.in_section(OTHERS),
        man::COMMAND.in_section(OTHERS),
    ],
    notes: "Environment variables can set these flags, too: ETCDCTL_ENDPOINTS sets --endpoints.\n\
            With --isolated as the first argument, they set only the password of the same user.\n\
            Without ETCDCTL_API, the commands of v2 work too; `etcdctl help COMMAND` describes them:\n\
            backup, cluster-health, exec-watch, import, ls, mk, mkdir, rm, rmdir, set, setdir, update,\n\
            updatedir.\n",
};
