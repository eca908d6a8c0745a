//! The flags of `v2-to-v3`, and the rules for combining them.

use std::path::PathBuf;

use cli::{Call, Flag, Flags, Kind, Stop};
use tls::ClientSettings;

use super::plan::{EmptyDirectories, Leases, Rules};
use crate::MISUSED;

/// The default client URL of a member.
const DEFAULT_ENDPOINT: &str = "http://127.0.0.1:2379";

const EMPTY_DIRECTORIES: &[&str] = &["report", "keep"];
const LEASES: &[&str] = &["shared", "per-key"];

pub(super) const FLAGS: &[Flag] = &[
    Flag::new(
        &["endpoints"],
        Kind::Texts,
        "members of the cluster whose v2 keys are read (default: etcdctl's variables, or http://127.0.0.1:2379)",
    ),
    Flag::new(
        &["data-dir"],
        Kind::Path,
        "read the v2 keys from this data directory or backup instead; without --target-endpoints \
         they are also written to it, so its member must be stopped and be the only one in its \
         cluster",
    ),
    Flag::new(&["wal-dir"], Kind::Path, "WAL directory, if outside the data directory"),
    Flag::new(
        &["target-endpoints"],
        Kind::Texts,
        "members of the cluster that gets the v3 keys (default: where the v2 keys are)",
    ),
    Flag::new(&["path"], Kind::Text, "copy only this v2 directory or key").or("/"),
    Flag::new(&["prefix"], Kind::Text, "prefix to add to each key: /old gives /old/a/b/c"),
    Flag::new(
        &["empty-directories"],
        Kind::Choice(EMPTY_DIRECTORIES),
        "report empty directories, or keep them as keys that end in a slash",
    )
    .or("report"),
    Flag::new(&["skip-hidden"], Kind::Switch, "skip hidden keys (_name)"),
    Flag::new(
        &["hidden"],
        Kind::Texts,
        "also copy this hidden key or directory from a cluster that cannot list them, such as Go's; may be repeated",
    ),
    Flag::new(
        &["leases"],
        Kind::Choice(LEASES),
        "one lease for all keys that expire in the same second, or one per key",
    )
    .or("shared"),
    Flag::new(
        &["overwrite"],
        Kind::Switch,
        "replace keys that have a different value or lease in v3, instead of refusing to write anything",
    ),
    Flag::new(&["dry-run"], Kind::Switch, "only show what would be done"),
    Flag::new(&["user"], Kind::Text, "v2 user as NAME:PASSWORD"),
    Flag::new(&["target-user"], Kind::Text, "v3 user as NAME:PASSWORD"),
    Flag::new(&["cacert"], Kind::Path, "CA certificate file for verifying servers"),
    Flag::new(&["cert"], Kind::Path, "TLS client certificate file"),
    Flag::new(&["key"], Kind::Path, "private key file for the client certificate"),
    Flag::new(
        &["insecure-skip-tls-verify"],
        Kind::Switch,
        "do not check the server's certificate; only for tests",
    ),
];

/// Pairs of flags that exclude each other.
const CONFLICTS: &[(&str, &str)] =
    &[("endpoints", "data-dir"), ("hidden", "data-dir"), ("user", "data-dir")];
/// Pairs of flags of which the first one requires the second one.
const NEEDS: &[(&str, &str)] = &[("wal-dir", "data-dir"), ("cert", "key"), ("key", "cert")];

/// The values of all flags of `v2-to-v3`.
pub(super) struct Arguments {
    endpoints: Vec<String>,
    pub(super) data_dir: Option<PathBuf>,
    pub(super) wal_dir: Option<PathBuf>,
    target_endpoints: Vec<String>,
    pub(super) path: String,
    pub(super) hidden: Vec<String>,
    pub(super) overwrite: bool,
    pub(super) dry_run: bool,
    pub(super) user: Option<String>,
    pub(super) target_user: Option<String>,
    pub(super) tls: ClientSettings,
    prefix: String,
    skip_hidden: bool,
    empty_directories: EmptyDirectories,
    leases: Leases,
}

impl Arguments {
    pub(super) fn of(call: &Call) -> Result<Self, Stop> {
        let flags = &call.flags;
        check(call).map_err(|text| Stop::error(MISUSED, text))?;
        let path = |name| flags.text(name).map(PathBuf::from);
        let some = |name| Some(flags.string(name)).filter(|text| !text.is_empty());
        Ok(Self {
            endpoints: list(flags, "endpoints"),
            data_dir: path("data-dir"),
            wal_dir: path("wal-dir"),
            target_endpoints: list(flags, "target-endpoints"),
            path: flags.string("path"),
            hidden: flags.texts("hidden"),
            overwrite: flags.is("overwrite"),
            dry_run: flags.is("dry-run"),
            user: some("user"),
            target_user: some("target-user"),
            tls: ClientSettings {
                ca: path("cacert"),
                cert: path("cert"),
                key: path("key"),
                skip_verify: flags.is("insecure-skip-tls-verify"),
                ..ClientSettings::default()
            },
            prefix: flags.string("prefix"),
            skip_hidden: flags.is("skip-hidden"),
            empty_directories: match flags.string("empty-directories").as_str() {
                "keep" => EmptyDirectories::Keep,
                _ => EmptyDirectories::Report,
            },
            leases: match flags.string("leases").as_str() {
                "per-key" => Leases::PerKey,
                _ => Leases::Shared,
            },
        })
    }

    /// Endpoints from which the v2 keys are read if no data directory is given.
    pub(super) fn source_endpoints(&self) -> Vec<String> {
        if !self.endpoints.is_empty() {
            return self.endpoints.clone();
        }

        // A shell that is set up for another cluster must not migrate the one on this machine.
        let variables = ["ETCDCTL_ENDPOINTS", "ETCDCTL_ENDPOINT", "ETCDCTL_PEERS"];
        let mut values = variables.iter().filter_map(|name| std::env::var(name).ok());
        let list = values.find(|list| !list.is_empty());
        let urls = list.as_deref().unwrap_or(DEFAULT_ENDPOINT).split_terminator(',');
        urls.map(str::to_owned).collect()
    }

    /// Endpoints to which the v3 keys are written, if they were given.
    pub(super) fn target(&self) -> Option<Vec<String>> {
        Some(self.target_endpoints.clone()).filter(|endpoints| !endpoints.is_empty())
    }

    /// The v2 directory or key to move; empty to move all keys.
    pub(super) fn root(&self) -> String {
        match self.path.trim_matches('/') {
            "" => String::new(),
            path => format!("/{path}"),
        }
    }

    pub(super) fn rules(&self) -> Rules {
        Rules {
            // Only reading from a data directory needs this filter. From a cluster, only the wanted
            // keys are requested.
            below: self.data_dir.as_ref().map(|_| self.root()).unwrap_or_default(),
            prefix: self.prefix.clone(),
            skip_hidden: self.skip_hidden,
            empty_directories: self.empty_directories,
            leases: self.leases,
        }
    }
}

/// The values of a flag that may be repeated and may contain several values, separated by commas.
fn list(flags: &Flags, name: &str) -> Vec<String> {
    let texts = flags.texts(name);
    texts.iter().flat_map(|text| text.split(',')).map(str::to_owned).collect()
}

fn check(call: &Call) -> Result<(), String> {
    let flags = &call.flags;
    if let Some(arg) = call.arguments.first() {
        return Err(format!("unexpected argument {:?}", arg.to_string_lossy()));
    }
    let both = |(one, other): &&(&str, &str)| flags.is_given(one) && flags.is_given(other);
    if let Some((one, other)) = CONFLICTS.iter().find(both) {
        return Err(format!("--{one} cannot be used with --{other}"));
    }
    let alone = |(one, other): &&(&str, &str)| flags.is_given(one) && !flags.is_given(other);
    if let Some((one, other)) = NEEDS.iter().find(alone) {
        return Err(format!("--{one} needs --{other}"));
    }
    let has_source = flags.is_given("endpoints") || flags.is_given("data-dir");
    if !has_source && std::env::var_os("ETCDCTL_DISCOVERY_SRV").is_some_and(|it| !it.is_empty()) {
        return Err("etcdutl does not look up ETCDCTL_DISCOVERY_SRV; pass --endpoints".to_owned());
    }
    for (name, choices) in [("empty-directories", EMPTY_DIRECTORIES), ("leases", LEASES)] {
        let value = flags.string(name);
        if !choices.contains(&value.as_str()) {
            return Err(format!("--{name} must be one of {}, not {value:?}", choices.join(", ")));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v2_to_v3::COMMAND;

    static MOVE: cli::Command = COMMAND;

    #[test]
    fn conflicting_or_incomplete_flags_are_refused() {
        let refused = |line: &str| {
            let args: Vec<_> = line.split(' ').map(Into::into).collect();
            Arguments::of(&MOVE.parse(&args).unwrap()).err().map(|stop| stop.text().to_owned())
        };
        for (line, expected) in [
            ("--data-dir=d --endpoints=e", "--endpoints cannot be used with --data-dir"),
            ("--data-dir=d --hidden=/h", "--hidden cannot be used with --data-dir"),
            ("--data-dir=d --user=u:p", "--user cannot be used with --data-dir"),
            ("--wal-dir=w", "--wal-dir needs --data-dir"),
            ("--cert=c", "--cert needs --key"),
            ("--leases=none", "--leases must be one of shared, per-key, not \"none\""),
            ("more", "unexpected argument \"more\""),
        ] {
            assert_eq!(refused(line), Some(format!("Error: {expected}\n")), "{line}");
        }
        assert_eq!(refused("--data-dir=d --wal-dir=w --leases per-key --target-user=u:p"), None);
    }
}
