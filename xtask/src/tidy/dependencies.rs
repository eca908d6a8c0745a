//! Checks the dependencies between crates: they point to the same or a lower layer, and core crates
//! use nothing that is not deterministic.

use super::{Finding, SourceFile};
use crate::metadata::{Metadata, Package};

/// The layers from the lowest to the highest (ARCHITECTURE.md). A crate's directory decides its
/// layer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Layer {
    Base,
    Core,
    Storage,
    Net,
    Client,
    Server,
    Tools,
    Programs,
    Testing,
}

impl Layer {
    fn of(package: &Package) -> Option<Self> {
        match *package.directory.split('/').collect::<Vec<_>>() {
            ["crates", "base", _] => Some(Self::Base),
            ["crates", "core", _] => Some(Self::Core),
            ["crates", "storage", _] => Some(Self::Storage),
            ["crates", "net", _] => Some(Self::Net),
            ["crates", "etch-client"] => Some(Self::Client),
            ["crates", "server", _] => Some(Self::Server),
            ["crates", "tools", _] => Some(Self::Tools),
            ["crates", "etcd" | "etcdctl" | "etcdutl"] => Some(Self::Programs),
            ["crates", "testing", _] | ["xtask"] => Some(Self::Testing),
            _ => None,
        }
    }
}

/// Third-party crates that any core crate may use.
const CORE_ALLOWED: &[&str] = &["bytes", "thiserror"];
/// Additional third-party crates for single core crates. The header or manifest of the crate gives
/// the reason.
const CORE_EXTRA: &[(&str, &[&str])] = &[
    // `raft` is the consensus algorithm; its constructor requires a `slog` logger.
    ("consensus", &["raft", "slog"]),
    // `membership`: IDs are SHA-1 hashes; database rows and the contexts of conf changes are JSON.
    ("membership", &["serde", "serde_json", "sha1"]),
    // `joining`: its messages are JSON.
    ("joining", &["serde"]),
    // `diagnosis`: members exchange their reports as JSON.
    ("diagnosis", &["serde"]),
    // `v2store`: the v2 tree in `.snap` files is JSON, and so are replies; event rows use varints.
    ("v2store", &["serde", "serde_json", "prost"]),
    // `v2auth`: users and roles are stored as JSON.
    ("v2auth", &["serde", "serde_json"]),
    // `mvcc` and `apply`: stored key-value pairs and entries are protobuf; HashKV uses CRC-32C.
    ("mvcc", &["prost", "crc32c"]),
    ("apply", &["prost"]),
    // `authors`: its rows use the varints of protobuf.
    ("authors", &["prost"]),
    // `auth`: rows are protobuf; entries have a hash in Base64 or, from etcd 3.4, a clear password.
    ("auth", &["prost", "base64", "bcrypt"]),
    // `lease`: permission checks read the table while an entry is applied.
    ("lease", &["parking_lot"]),
    // `browse`: searches are regular expressions.
    ("browse", &["regex", "regex-syntax"]),
];

/// Checks all crates of the workspace.
pub(super) fn check(metadata: &Metadata, files: &[SourceFile]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for package in &metadata.packages {
        let manifest = format!("{}/Cargo.toml", package.directory);
        let finding = |text| Finding::whole(&manifest, text);
        let Some(layer) = Layer::of(package) else {
            findings.push(finding("crate is not in the directory of a layer".to_owned()));
            continue;
        };
        findings.extend(upward(package, layer, metadata).map(finding));
        if layer == Layer::Core {
            findings.extend(foreign(package).map(finding));
            findings.extend(bans(package, files));
        }
        findings.extend(lints(&manifest, files));
    }
    findings
}

fn upward(package: &Package, layer: Layer, metadata: &Metadata) -> impl Iterator<Item = String> {
    package.dependencies.iter().filter(|used| used.is_ours).filter_map(move |used| {
        let name = &used.name;
        let other = Layer::of(metadata.packages.iter().find(|other| other.name == *name)?)?;
        if other == Layer::Programs {
            return Some(format!("depends on the program {name}"));
        }
        (!used.is_dev && other > layer)
            .then(|| format!("a crate in {layer:?} depends on {name} in {other:?}"))
    })
}

fn foreign(package: &Package) -> impl Iterator<Item = String> {
    let extra = CORE_EXTRA.iter().find(|(name, _)| *name == package.name);
    let extra = extra.map_or(&[][..], |(_, names)| *names);
    let names = package.dependencies.iter().filter(|used| !used.is_ours && !used.is_dev);
    names
        .map(|dependency| dependency.name.as_str())
        .filter(|name| !CORE_ALLOWED.contains(name) && !extra.contains(name))
        .map(|name| format!("core crate may not depend on {name}"))
}

/// Clippy reads only the nearest configuration file.
fn bans(package: &Package, files: &[SourceFile]) -> Option<Finding> {
    let path = format!("{}/clippy.toml", package.directory);
    let exists = files.iter().any(|file| file.path == path);
    exists.then(|| Finding::whole(&path, "replaces the bans of crates/core/clippy.toml"))
}

fn lints(manifest: &str, files: &[SourceFile]) -> Option<Finding> {
    let file = files.iter().find(|file| file.path == manifest)?;
    let inherits = file.text.contains("[lints]\nworkspace = true");
    // The crates that only turn on features have no code, and Cargo cannot add an exception to
    // inherited lints.
    let has_no_code = file.text.contains("[lints.cargo]\nunused_dependencies = \"allow\"");
    (!inherits && !has_no_code)
        .then(|| Finding::whole(manifest, "does not take the lints of the workspace"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::Dependency;

    fn package(directory: &str) -> Package {
        let name = directory.rsplit('/').next().unwrap().to_owned();
        Package { name, directory: format!("crates/{directory}"), ..Package::default() }
    }

    /// Counts the findings for a crate that depends on `used`. A slash in `used` marks one of our
    /// crates.
    fn count(directory: &str, used: &str, is_dev: bool) -> usize {
        let (mut user, is_ours) = (package(directory), used.contains('/'));
        let used = package(used.trim_start_matches('/'));
        user.dependencies.push(Dependency { name: used.name.clone(), is_ours, is_dev });
        let packages = if is_ours { vec![user, used] } else { vec![user] };
        check(&Metadata { packages }, &[]).len()
    }

    #[test]
    fn dependencies_point_to_the_same_or_a_lower_layer() {
        assert_eq!(count("core/apply", "core/mvcc", false), 0);
        assert_eq!(count("server/startup", "/etch-client", false), 0);
        assert_eq!(count("core/mvcc", "storage/wal", false), 1);
        assert_eq!(count("storage/wal", "testing/simdisk", true), 0);
        assert_eq!(count("storage/wal", "testing/simdisk", false), 1);
        assert_eq!(count("testing/e2e", "/etcd", true), 1);
        assert_eq!(count("newcomer", "bytes", false), 1);
    }

    #[test]
    fn core_crates_may_depend_only_on_allowed_external_crates() {
        assert_eq!(count("core/lease", "bytes", false), 0);
        assert_eq!(count("core/lease", "rand", false), 1);
        assert_eq!(count("core/lease", "proptest", true), 0);
        assert_eq!(count("server/member", "rand", false), 0);
    }

    #[test]
    fn a_core_crate_may_not_have_its_own_clippy_toml() {
        let files = [super::super::file("crates/core/lease/clippy.toml", "")];
        assert_eq!(check(&Metadata { packages: vec![package("core/lease")] }, &files).len(), 1);
    }
}
