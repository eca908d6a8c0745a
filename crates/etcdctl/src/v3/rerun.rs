//! Builds the command lines that hints suggest.

use cli::{Call, quote};

/// The global flags that say how to reach the cluster and who the user is.
const CONNECTION_FLAGS: [&str; 9] = [
    "endpoints",
    "discovery-srv",
    "discovery-srv-name",
    "cacert",
    "cert",
    "key",
    "user",
    "password-file",
    "max-request-bytes",
];
const CONNECTION_SWITCHES: [&str; 3] =
    ["insecure-transport", "insecure-skip-tls-verify", "insecure-discovery"];

/// Returns a command line for the same cluster and user as `call`, without the password. `command`
/// comes before the arguments, and `flags` after them; each flag begins with a space.
pub(super) fn line(call: &Call, command: &str, arguments: &[&[u8]], flags: &str) -> String {
    let program = program(call);
    let quoted = arguments.iter().map(|argument| quote(argument)).collect::<Vec<_>>().join(" ");

    let looks_like_flag = |argument: &&[u8]| argument.starts_with(b"-");
    if arguments.iter().any(looks_like_flag) {
        return format!("{program} {command}{flags} -- {quoted}");
    }
    format!("{program} {command} {quoted}{flags}")
}

fn program(call: &Call) -> String {
    let globals = &call.globals;
    let mut line = "etcdctl".to_owned();

    for name in CONNECTION_FLAGS.into_iter().filter(|name| globals.is_given(name)) {
        let value = match name {
            "endpoints" => globals.texts(name).join(","),
            "user" => globals.string(name).split(':').next().unwrap_or_default().to_owned(),
            _ => globals.display(name),
        };
        line += &format!(" --{name} {}", quote(value.as_bytes()));
    }
    for name in CONNECTION_SWITCHES.into_iter().filter(|name| globals.is_given(name)) {
        line += &format!(" --{name}={}", globals.is(name));
    }
    line
}

/// Returns those of the switches that are on, each after a space.
pub(super) fn switches(call: &Call, names: &[&str]) -> String {
    names.iter().filter(|name| call.flags.is(name)).map(|name| format!(" --{name}")).collect()
}

/// Returns those of the text flags that were given, with their values, each after a space.
pub(super) fn texts(call: &Call, names: &[&str]) -> String {
    let given = names.iter().filter(|name| call.flags.is_given(name));
    given.map(|name| format!(" --{name} {}", quote(&call.flags.bytes(name)))).collect()
}
