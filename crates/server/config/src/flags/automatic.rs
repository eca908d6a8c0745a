//! The flags for clusters that run unattended.

use super::table::shown;
use super::{Flag, Group, Kind};

pub(super) static AUTOMATIC: &[Flag] = &[
    shown(
        "join-secret-file",
        Kind::Text,
        "",
        Group::Clustering,
        "File with the secret that members share for 'auto', if they have no peer certificates.",
    ),
    shown(
        "recover-from",
        Kind::Text,
        "",
        Group::Clustering,
        "With 'auto': ID of the member whose data continues the cluster if the majority is empty or the volumes have moved.",
    ),
    shown(
        "set-aside",
        Kind::Text,
        "",
        Group::Clustering,
        "With 'auto': comma-separated IDs of members that set their data aside and start empty.",
    ),
    shown(
        "rejoin-after-removal",
        Kind::Bool,
        "true",
        Group::Clustering,
        "With 'auto': a removed member that is restarted joins again, if --initial-cluster lists it.",
    ),
    shown(
        "restore-snapshot",
        Kind::Text,
        "",
        Group::Clustering,
        "With 'auto': snapshot file to start from if all members are empty. Each needs the same file.",
    ),
    shown(
        "leader-priority",
        Kind::Unsigned,
        "0",
        Group::Clustering,
        "While healthy, take over from a leader with a lower priority.",
    ),
    shown(
        "learner-serves-clients",
        Kind::Bool,
        "false",
        Group::Clustering,
        "As a learner, serve all calls, and never get promoted automatically.",
    ),
    shown(
        "archive-restore",
        Kind::Choice(&["wait", "auto", "never"]),
        "wait",
        Group::Archive,
        "If all members are empty but the archive is not: 'wait', restore ('auto') or start empty ('never').",
    ),
    shown(
        "archive-restore-time",
        Kind::Text,
        "",
        Group::Archive,
        "If all members are empty, restore the state at this time, such as 2026-12-24T17:59:00Z.",
    ),
    shown(
        "archive-restore-history",
        Kind::Text,
        "",
        Group::Archive,
        "If all members are empty, restore from this history of the archive.",
    ),
    shown(
        "archive-identity-file",
        Kind::Text,
        "",
        Group::Archive,
        "Secret key file from age-keygen, for restoring the archive.",
    ),
    shown(
        "root-password-file",
        Kind::Text,
        "",
        Group::Security,
        "If auth is off, give root the password in this file and enable auth before serving clients.",
    ),
    shown(
        "root-password-reset",
        Kind::Bool,
        "false",
        Group::Security,
        "At startup, set root's password from --root-password-file if it differs.",
    ),
];
