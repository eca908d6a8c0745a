//! The flags of confd and consul-template, and the command line of a link named `confd`.

use std::ffi::OsString;
use std::fmt::Write as _;
use std::sync::LazyLock;

use cli::{Flag, Flags, Kind, Stop};

use crate::settings::Caller;

/// confd's exit code for a wrong flag.
const BAD_FLAG: i32 = 2;

/// The flags of `etcdctl template`.
pub const FLAGS: &[Flag] = &[
    Flag::new(
        &["template"],
        Kind::Texts,
        "IN:OUT[:COMMAND]: render IN to OUT, then run COMMAND; may be repeated",
    ),
    Flag::new(&["confdir"], Kind::Path, "directory with conf.d/ and templates/").or("/etc/confd"),
    Flag::new(&["config-file"], Kind::Path, "configuration file; flags override it")
        .or("/etc/confd/confd.toml"),
    Flag::new(&["onetime", "once"], Kind::Switch, "render each file once, and exit"),
    Flag::new(
        &["watch"],
        Kind::Switch,
        "render whenever a key changes; the default with --template",
    ),
    Flag::number(&["interval"], "seconds between renders without --watch").or("600"),
    Flag::new(
        &["wait", "debounce"],
        Kind::Text,
        "MIN[:MAX]: render after MIN without a change, at the latest after MAX",
    ),
    Flag::new(&["noop"], Kind::Switch, "print the diff; write nothing and run nothing"),
    Flag::new(&["dry"], Kind::Switch, "print each file; write nothing and run nothing"),
    Flag::new(&["sync-only"], Kind::Switch, "write the files, but run no check and no reload"),
    Flag::new(
        &["in-place"],
        Kind::Switch,
        "write into existing files, so that containers which mount them see it",
    ),
    Flag::new(&["keep-stage-file"], Kind::Switch, "keep the staged files"),
    Flag::new(&["check-cmd-timeout"], Kind::Time, "timeout for the check command; 0 for none")
        .or("30s"),
    Flag::new(&["reload-cmd-timeout"], Kind::Time, "timeout for the reload command; 0 for none")
        .or("60s"),
    Flag::new(&["template-error-fatal"], Kind::Switch, "exit if a template of --template fails")
        .or("true"),
    Flag::new(&["prefix"], Kind::Text, "key prefix; replaces the prefix of each resource"),
    Flag::new(&["join-prefix"], Kind::Switch, "prepend --prefix to each resource's prefix instead"),
    Flag::new(&["zone"], Kind::Text, "zone of the services").or(skydns::ZONE),
    Flag::new(&["dns-prefix"], Kind::Text, "key prefix of the DNS records").or(skydns::PREFIX),
    Flag::new(
        &["exec"],
        Kind::Text,
        "command to run once all files exist, and to restart after a change",
    ),
    Flag::new(
        &["exec-reload-signal"],
        Kind::Text,
        "signal for that command after a change, instead of a restart",
    ),
    Flag::new(&["exec-kill-signal"], Kind::Text, "signal that stops that command").or("SIGINT"),
    Flag::new(&["exec-kill-timeout"], Kind::Time, "time after that signal until SIGKILL").or("30s"),
    Flag::new(
        &["exec-splay"],
        Kind::Time,
        "maximum random delay before a restart or reload signal",
    )
    .or("0s"),
    Flag::new(&["reload-signal"], Kind::Text, "signal that renders all files again").or("SIGHUP"),
    Flag::new(&["kill-signal"], Kind::Text, "signal that stops this process, besides SIGTERM")
        .or("SIGINT"),
    Flag::new(&["backend"], Kind::Text, "etcd (the API that has keys), etcdv2 or etcdv3")
        .or("etcd"),
    Flag::new(&["backend-timeout"], Kind::Time, "request timeout").or("3s"),
    Flag::new(
        &["outage-grace"],
        Kind::Time,
        "how long to keep keys that expired during an outage; 0 disables this",
    )
    .or("20s"),
    Flag::new(&["node", "n"], Kind::Texts, "endpoint of the cluster; may be repeated"),
    Flag::new(
        &["srv-domain"],
        Kind::Text,
        "domain whose SRV records _BACKEND._tcp name the endpoints",
    ),
    Flag::new(&["srv-record"], Kind::Text, "full name of the SRV records that name the endpoints"),
    Flag::new(&["scheme"], Kind::Text, "http or https, for endpoints from SRV records"),
    Flag::new(&["client-ca-keys"], Kind::Path, "CA certificate file for verifying servers"),
    Flag::new(&["client-cert"], Kind::Path, "TLS client certificate file"),
    Flag::new(&["client-key"], Kind::Path, "private key file for the client certificate"),
    Flag::new(
        &["client-insecure"],
        Kind::Switch,
        "do not check the server's certificate; only for tests",
    ),
    Flag::new(&["basic-auth"], Kind::Switch, "log in with --username and --password"),
    Flag::new(&["username"], Kind::Text, "name of the user, with --basic-auth"),
    Flag::new(&["password"], Kind::Text, "password of the user"),
    Flag::new(&["log-level"], Kind::Text, "error, warn, info or debug").or("info"),
    Flag::new(&["version"], Kind::Switch, "print the version, and exit"),
];

/// Flags of confd's other backends. Scripts pass them whatever the backend is.
pub(crate) const OTHER_BACKENDS: Flag = Flag::new(
    &[
        "auth-token",
        "auth-type",
        "app-id",
        "user-id",
        "role-id",
        "secret-id",
        "path",
        "table",
        "separator",
        "file",
        "filter",
    ],
    Kind::Text,
    "for backends other than etcd; no effect",
);
const KEYRING: Flag =
    Flag::new(&["secret-keyring"], Kind::Path, "refused: encrypted values are not supported");

static CONFD_FLAGS: LazyLock<Vec<Flag>> =
    LazyLock::new(|| [FLAGS, &[OTHER_BACKENDS, KEYRING]].concat());

/// The commands of the fork abtreece/confd, which are its backends.
const FORK_COMMANDS: &[&str] = &[
    "etcd",
    "consul",
    "vault",
    "redis",
    "zookeeper",
    "dynamodb",
    "ssm",
    "acm",
    "secretsmanager",
    "env",
    "file",
];

/// Parses the arguments of `confd`, as Go's package `flag` does, or those of the fork's
/// `confd etcd`.
///
/// # Errors
/// The usage: with exit code 2 after a wrong flag, with 0 after `-help`.
pub fn confd_flags(args: &[OsString]) -> Result<(Flags, Caller), Stop> {
    let (mut flags, mut rest) = leading_flags(args)?;
    let mut caller = Caller::Confd;
    if let Some(command) = rest.first().filter(|arg| FORK_COMMANDS.iter().any(|it| arg == it)) {
        // The fork has no v2.
        let backend = if command == "etcd" { "etcdv3".into() } else { command.clone() };
        let before = &args[..args.len() - rest.len()];
        (flags, rest) =
            leading_flags(&[&["-backend".into(), backend], before, &rest[1..]].concat())?;
        caller = Caller::Fork;
    }
    if flags.is("help") {
        return Err(Stop::new(0, usage()));
    }
    if flags.text("secret-keyring").is_some() {
        return Err(Stop::plain("-secret-keyring: encrypted values are not supported"));
    }
    if let Some(arg) = rest.first() {
        // It would hide all later flags, such as -noop.
        let text =
            format!("{arg:?} is not a flag; write a boolean flag as -watch or -watch=false\n");
        return Err(Stop::new(BAD_FLAG, text));
    }
    Ok((flags, caller))
}

/// Returns the flags at the start of `args`, and the rest. An empty argument that is not a flag's
/// value is skipped: scripts pass one for an unset variable, as in `"$EXTRA"`.
fn leading_flags(args: &[OsString]) -> Result<(Flags, Vec<OsString>), Stop> {
    let mut args = args.to_vec();
    loop {
        let (flags, rest) = Flags::leading(&CONFD_FLAGS, &args)
            .map_err(|error| Stop::new(BAD_FLAG, format!("{error}\n{}", usage())))?;
        if rest.first().is_none_or(|arg| !arg.is_empty()) {
            return Ok((flags, rest));
        }
        args.remove(args.len() - rest.len());
    }
}

fn usage() -> String {
    let mut text = "Usage of confd:\n".to_owned();
    for flag in &*CONFD_FLAGS {
        let value = if flag.kind == Kind::Switch { "" } else { " value" };
        let (names, help) = (flag.names.join(", -"), flag.help.replace("--", "-"));
        let _ = write!(text, "  -{names}{value}\n    \t{help}");
        if !flag.default.is_empty() {
            let _ = write!(text, " (default {})", flag.default);
        }
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<(Flags, Caller), Stop> {
        confd_flags(&line.split(' ').map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn flags_of_other_backends_are_accepted() {
        let (flags, caller) = parse("-table t --watch=false -onetime").unwrap();
        assert!(flags.is("onetime") && !flags.is("watch"));
        assert_eq!(caller, Caller::Confd);
    }

    #[test]
    fn flags_are_accepted_before_and_after_a_backend_subcommand() {
        let (flags, caller) = parse("--onetime etcd --node a -n b").unwrap();
        assert_eq!((caller, flags.string("backend").as_str()), (Caller::Fork, "etcdv3"));
        assert!(flags.is("onetime") && flags.texts("node") == ["a", "b"]);
    }

    #[test]
    fn empty_arguments_are_skipped_unless_they_are_values() {
        for line in ["-prefix  -noop ", " -prefix   -noop", " etcd  -prefix  -noop "] {
            let (flags, _) = parse(line).unwrap();
            assert!(flags.is("noop") && flags.is_given("prefix"), "{line}");
            assert_eq!(flags.string("prefix"), "", "{line}");
        }
    }

    #[test]
    fn errors_and_help_print_the_usage() {
        for (line, code, text) in [
            ("-bogus", 2, "flag provided but not defined: -bogus\nUsage of confd:\n"),
            ("-interval x", 2, "invalid value \"x\" for flag -interval: parse error\nUsage"),
            ("-onetime true -noop", 2, "\"true\" is not a flag"),
            ("-h", 0, "Usage of confd:\n"),
            ("-secret-keyring k", 1, "-secret-keyring: "),
        ] {
            let stop = parse(line).unwrap_err();
            assert!(stop.code() == code && stop.text().starts_with(text), "{line}: {stop:?}");
            assert!(stop.text().ends_with('\n'), "{line}");
        }
    }
}
