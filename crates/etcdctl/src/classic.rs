//! The classic v2 tool: the commands of the v2 API, one file for each.
//!
//! Owns:       the table of the v2 commands.
//! Uses:       `etch-client` for requests, `offline` for files, `cli` for parsing and help.
//! Invariants: output and exit codes are those of etcdctl 3.4, so that scripts continue to work. The exceptions, where
//!             etcdctl 3.4 is clearly wrong, are in docs/internals/differences.md.
//! Source:     etcdctl 3.4.

mod advice;
mod auth;
mod backup;
mod cluster_health;
mod exec_watch;
pub(crate) mod format;
mod import;
mod json;
mod keys;
mod member;
mod role;
pub(crate) mod session;
mod stop;
mod user;
mod watch;

use cli::{Flag, Kind, Program, Style};

/// The flags that come before the command.
const GLOBAL: &[Flag] = &[
    Flag::new(&["debug"], Kind::Switch, "print each request as a curl command"),
    Flag::new(
        &["no-sync"],
        Kind::Switch,
        "use only the given endpoints, without asking the cluster for its members",
    ),
    Flag {
        names: &["output", "o"],
        kind: Kind::Choice(format::FORMATS),
        default: "simple",
        help: "output format",
    },
    Flag::new(&["discovery-srv", "D"], Kind::Text, "domain whose SRV records name the endpoints"),
    Flag::new(
        &["insecure-discovery"],
        Kind::Switch,
        "also accept endpoints without TLS from SRV records",
    ),
    Flag::new(&["peers", "C"], Kind::Text, "old name of --endpoints"),
    Flag::new(&["endpoint"], Kind::Text, "old name of --endpoints"),
    Flag {
        names: &["endpoints"],
        kind: Kind::Text,
        default: session::DEFAULT_ENDPOINTS,
        help: "client URLs of members, separated by commas",
    },
    Flag::new(&["cert-file"], Kind::Path, "TLS client certificate file"),
    Flag::new(&["key-file"], Kind::Path, "private key file for the client certificate"),
    Flag::new(&["ca-file"], Kind::Path, "CA certificate file for verifying servers"),
    Flag::new(
        &["username", "u"],
        Kind::Text,
        "user as NAME[:PASSWORD]; asks for the password if it is missing",
    ),
    Flag {
        names: &["timeout"],
        kind: Kind::Time,
        default: "2s",
        help: "timeout for a member to start responding",
    },
    Flag {
        names: &["total-timeout"],
        kind: Kind::Time,
        default: "5s",
        help: "timeout for the whole command, except watches",
    },
    Flag::new(&["version", "v"], Kind::Switch, "print the version"),
];

/// The program with the commands of the v2 API.
pub(crate) static PROGRAM: Program = Program {
    name: "etcdctl",
    help: "a command line client for etcd",
    version: || format!("etcdctl version: {}\nAPI version: 2\n", config::version::SERVER),
    style: Style::GoFlag,
    has_help_on_stdout: true,
    globals: GLOBAL,
    commands: &[
        backup::COMMAND,
        cluster_health::COMMAND,
        keys::MK,
        keys::MKDIR,
        keys::RM,
        keys::RMDIR,
        keys::GET,
        keys::LS,
        keys::SET,
        keys::SETDIR,
        keys::UPDATE,
        keys::UPDATEDIR,
        watch::COMMAND,
        exec_watch::COMMAND,
        member::COMMAND,
        user::COMMAND,
        role::COMMAND,
        auth::COMMAND,
        import::COMMAND,
        crate::commands::completion::COMMAND,
    ],
    notes: "ENVIRONMENT:\n   \
            ETCDCTL_API=2 selects the keys and users of v2; commands that need those of v3 then fail.\n   \
            `etcdctl help COMMAND` also describes the commands that only v3 has:\n   \
            alarm, apply, archive, check, compaction, console, defrag, del, diff, doctor, downgrade,\n   \
            du, elect, endpoint, export, history, lease, limit, lock, make-mirror, man, move-leader,\n   \
            put, revert, service, snapshot, template, top, txn, upgrade, version, wait.\n",
};
