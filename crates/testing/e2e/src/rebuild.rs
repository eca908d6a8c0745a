//! Brings our binaries up to date before a test starts one.
//!
//! Cargo cannot express that a test depends on another package's binary. Without this module,
//! `cargo test --test e2e` would start whatever an earlier build has left behind.

use std::env;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

/// Returns the directory of `etcd`, `etcdctl` and `etcdutl`, after building them once per process.
///
/// All three are built together, so that no test waits for the compiler while its servers run.
///
/// # Panics
/// If the build has failed. Cargo has then printed the errors.
pub(crate) fn binary_directory() -> &'static Path {
    static BUILT: LazyLock<Result<PathBuf, String>> = LazyLock::new(|| {
        let test = env::current_exe().map_err(|error| format!("find the test binary: {error}"))?;
        build(Path::new(env!("CARGO_MANIFEST_DIR")), &test)
    });
    BUILT.as_deref().unwrap_or_else(|cause| {
        panic!(
            "cannot build the tested binaries: {cause}. To test existing ones, set ETCH_ETCD_BIN, \
             ETCH_ETCDCTL_BIN and ETCH_ETCDUTL_BIN"
        )
    })
}

/// Builds the binaries of the workspace that contains `source_directory`, with the settings of the
/// binary `test`, and returns their directory.
fn build(source_directory: &Path, test: &Path) -> Result<PathBuf, String> {
    let layout = Layout::of(test)
        .ok_or_else(|| format!("{} is not in a target directory", test.display()))?;

    // With the settings of the running test, Cargo reuses everything that it has just compiled.
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(source_directory).stdin(Stdio::null());
    cargo.args(["build", "--workspace", "--bin=etcd", "--bin=etcdctl", "--bin=etcdutl"]);
    cargo.args(["--profile", layout.profile, "--target-dir"]).arg(layout.target_directory);
    if let Some(triple) = layout.triple {
        cargo.args(["--target", triple]);
    }
    if platform::IS_PORTABLE {
        cargo.arg("--features=platform/portable");
    }

    let status = cargo.status().map_err(|error| format!("run cargo: {error}"))?;
    if !status.success() {
        return Err(format!("cargo build ended with {status}"));
    }
    Ok(layout.binary_directory.to_owned())
}

/// The build settings that show in a test's path,
/// `TARGET_DIRECTORY/[TRIPLE/]PROFILE/build/PACKAGE/HASH/out/TEST`.
struct Layout<'a> {
    target_directory: &'a Path,
    triple: Option<&'a str>,
    profile: &'a str,
    binary_directory: &'a Path,
}

impl<'a> Layout<'a> {
    fn of(test: &'a Path) -> Option<Self> {
        let build = test.ancestors().nth(4).filter(|directory| directory.ends_with("build"))?;
        let binary_directory = build.parent()?;
        let profile = match binary_directory.file_name()?.to_str()? {
            "debug" => "test",
            other => other,
        };

        let parent = binary_directory.parent()?;
        let is_triple = |name: &&str| name.contains("-unknown-linux-");
        let triple = parent.file_name()?.to_str().filter(is_triple);
        let target_directory = if triple.is_some() { parent.parent()? } else { parent };
        Some(Self { target_directory, triple, profile, binary_directory })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::TempDir;

    /// A workspace with the package and the feature that the build may name.
    const MANIFEST: &str = r#"
        package = { name = "platform", edition = "2024" }
        features = { portable = [] }
        workspace = {}
    "#;

    #[test]
    fn an_edit_is_either_compiled_or_reported() {
        let workspace = TempDir::new("rebuild");
        fs::create_dir_all(workspace.join("src/bin")).unwrap();
        fs::write(workspace.join("Cargo.toml"), MANIFEST).unwrap();
        let edit_and_build = |name: &str, body: &str| {
            let source = workspace.join(format!("src/bin/{name}.rs"));
            fs::write(source, format!("fn main() {{ {body} }}")).unwrap();
            build(workspace.path(), &workspace.join("target/debug/build/e2e/1/out/e2e-1"))
        };

        let names = ["etcd", "etcdctl", "etcdutl"];
        for name in names {
            fs::write(workspace.join(format!("src/bin/{name}.rs")), "fn main() {}").unwrap();
        }
        edit_and_build("etcd", "").unwrap();

        for name in names {
            let directory = edit_and_build(name, r#"print!("edited")"#).unwrap();
            let output = Command::new(directory.join(name)).output().unwrap();
            assert_eq!(output.stdout, b"edited", "{name}");
        }

        // The previous binary still exists, and must not be used.
        let failed = edit_and_build("etcd", r#"compile_error!("this test expects an error")"#);
        assert!(failed.unwrap_err().starts_with("cargo build ended with"));
    }

    #[test]
    fn the_build_settings_follow_from_the_path_of_the_test() {
        let musl = Some("x86_64-unknown-linux-musl");
        for (test, expected) in [
            ("/a/target/debug/build/e2e/1/out/e2e-1", Some(("/a/target", None, "test"))),
            ("/other/release/build/e2e/1/out/e2e-1", Some(("/other", None, "release"))),
            ("/t/x86_64-unknown-linux-musl/dist/build/e2e/1/out/e2e-1", Some(("/t", musl, "dist"))),
            ("/usr/local/bin/e2e-1", None),
        ] {
            let settings = Layout::of(Path::new(test)).map(|layout| {
                (layout.target_directory.to_str().unwrap(), layout.triple, layout.profile)
            });
            assert_eq!(settings, expected, "{test}");
        }
    }
}
