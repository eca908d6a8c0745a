//! Builds the command lines that `apply` and `revert` print.
//!
//! Invariants: a line means the same in every shell and directory, and on no other cluster.

use std::ffi::OsStr;
use std::path::Path;

use cli::{Call, Flag, Flags, Kind, Stop, quote};
use etch_client::etcdserverpb::RangeRequest;
use etch_client::op;

use super::isolated;
use super::session::{FAILED, Session, failed};

pub(crate) const CLUSTER_ID: Flag = Flag::new(
    &["cluster-id"],
    Kind::Text,
    "fail unless the cluster has this hexadecimal ID; printed commands have it",
);

/// Makes command lines for the cluster and the user of a session.
pub(crate) struct Printer {
    program: String,
    /// The flag that refuses other clusters, to which a tunnel may lead later.
    binding: String,
}

impl Printer {
    /// Checks `--cluster-id`, with a read of a key that the command reads anyway.
    pub(crate) async fn for_v3(session: &Session, key: &[u8]) -> Result<Self, Stop> {
        let key = if key.is_empty() { &[0] } else { key };
        let response = session.client.range(RangeRequest { count_only: true, ..op::get(key) });
        let id =
            format!("{:x}", response.await.map_err(failed)?.header.unwrap_or_default().cluster_id);

        let flags = &session.call.flags;
        let expected = flags.string("cluster-id");
        if flags.is_given("cluster-id") && expected != id {
            let text = format!("the endpoints lead to cluster {id}, not to cluster {expected}");
            return Err(Stop::error(FAILED, text)
                .with_hint("check --endpoints, and where a tunnel or port-forward leads"));
        }

        let program = format!("ETCDCTL_API=3 {}", isolated::program(&session.call));
        Ok(Self { program, binding: format!(" --cluster-id {id}") })
    }

    pub(crate) fn for_v2(session: &Session) -> Self {
        let program = format!("ETCDCTL_API=2 {}", isolated::program(&session.call));
        Self { program, binding: String::new() }
    }

    /// Returns a line with `command` before the arguments, and `flags` after them. Each flag begins
    /// with a space.
    pub(crate) fn line(&self, command: &str, arguments: &[&[u8]], flags: &str) -> String {
        let Self { program, binding } = self;
        let quoted = arguments.iter().map(|argument| quote(argument)).collect::<Vec<_>>().join(" ");

        if arguments.iter().any(|argument| argument.starts_with(b"-")) {
            return format!("{program} {command}{flags}{binding} -- {quoted}");
        }
        format!("{program} {command} {quoted}{flags}{binding}")
    }
}

/// Repeats the flags of a command, apart from those about confirming it and those in `replaced`.
/// Returns `None` if one of them names a file that cannot be read again.
pub(crate) fn flags(call: &Call, replaced: &[&str]) -> Option<String> {
    let is_repeated = |flag: &&Flag| {
        let name = flag.names[0];
        call.flags.is_given(name)
            && !["yes", "dry-run", "looked-at", "cluster-id"].contains(&name)
            && !replaced.contains(&name)
    };
    let table = call.path.iter().flat_map(|command| command.flags);
    table.filter(is_repeated).map(|repeated| flag(&call.flags, repeated)).collect()
}

/// Returns those of the switches that are on, each after a space.
pub(crate) fn switches(call: &Call, names: &[&str]) -> String {
    names.iter().filter(|name| call.flags.is(name)).map(|name| format!(" --{name}")).collect()
}

/// Returns a flag after a space; `None` if it was not given, or its file cannot be read again.
pub(crate) fn flag(flags: &Flags, flag: &Flag) -> Option<String> {
    let name = flag.names[0];
    if !flags.is_given(name) {
        return None;
    }

    let is_url = gourl::Url::split(&flags.string(name)).scheme().is_some();
    let values = match flag.kind {
        Kind::Switch if flags.is(name) => return Some(format!(" --{name}")),
        Kind::Switch => return Some(format!(" --{name}=false")),
        Kind::Number | Kind::Time => vec![flags.display(name).into_bytes()],
        _ if name == "endpoints" => {
            let urls = flags.list(name).into_iter().map(|url| gourl::without_password(&url));
            vec![urls.collect::<Vec<_>>().join(",").into_bytes()]
        }
        Kind::Path if is_url => vec![gourl::without_password(&flags.string(name)).into_bytes()],
        // `Flags` has only the last value as bytes.
        Kind::Path if flags.texts(name).len() == 1 => vec![path(flags.text(name)?)?],
        Kind::Path => {
            flags.texts(name).iter().map(|it| path(it.as_ref())).collect::<Option<_>>()?
        }
        Kind::Texts => flags.texts(name).into_iter().map(String::into_bytes).collect(),
        Kind::Text | Kind::Choice(_) => vec![flags.bytes(name)],
    };
    Some(values.iter().map(|value| format!(" --{name} {}", quote(value))).collect())
}

/// Returns the absolute form of a path; `None` if another process would read something else there,
/// as with standard input and `<(…)`.
pub(crate) fn path(path: &OsStr) -> Option<Vec<u8>> {
    let absolute = std::path::absolute(path).ok().filter(|_| path != "-")?;
    let is_own =
        ["/dev/stdin", "/dev/fd", "/proc"].iter().any(|it| absolute.starts_with(Path::new(it)));
    let is_pipe = absolute.metadata().is_ok_and(|found| !found.is_file() && !found.is_dir());
    (!is_own && !is_pipe).then(|| absolute.into_os_string().into_encoded_bytes())
}
