//! Chooses the tests to run for a list of changed files.

use std::collections::BTreeSet;
use std::path::Path;

use crate::metadata::Package;

/// Has a module per subject. All subjects together take minutes, so only the changed ones run.
const E2E_TESTS: &str = "crates/testing/e2e/tests/e2e/";

/// What has changed.
#[derive(Debug, Default)]
pub(super) struct Selection {
    packages: BTreeSet<String>,
    e2e_subjects: BTreeSet<String>,
    /// The changed files that belong to no package.
    pub(super) outside: Vec<String>,
}

impl Selection {
    /// Assigns each file, given relative to the workspace, to its package or subject.
    pub(super) fn of(files: &[String], packages: &[Package]) -> Self {
        let mut selection = Self::default();
        for file in files {
            let owns_file = |package: &&Package| Path::new(file).starts_with(&package.directory);
            if let Some(subject) = e2e_subject(file) {
                selection.e2e_subjects.insert(subject.to_owned());
            } else if let Some(package) = packages.iter().find(owns_file) {
                selection.packages.insert(package.name.clone());
            } else {
                selection.outside.push(file.clone());
            }
        }
        selection
    }

    /// Whether an end-to-end test or the harness has changed.
    pub(super) fn includes_e2e(&self) -> bool {
        !self.e2e_subjects.is_empty() || self.packages.contains("e2e")
    }

    /// Returns the arguments of each Cargo command that has to run.
    pub(super) fn test_commands(&self) -> Vec<Vec<String>> {
        let mut commands = Vec::new();

        if !self.packages.is_empty() {
            let mut command = vec!["test".to_owned()];
            command.extend(self.packages.iter().map(|name| format!("--package={name}")));
            commands.push(command);
        }

        // The tests of the whole package include every subject.
        if !self.e2e_subjects.is_empty() && !self.packages.contains("e2e") {
            let mut command = ["test", "--test=e2e", "--"].map(str::to_owned).to_vec();
            command.extend(self.e2e_subjects.iter().map(|subject| format!("{subject}::")));
            commands.push(command);
        }
        commands
    }
}

/// Returns `kv` for `kv.rs` and for all files in the directory `kv`.
fn e2e_subject(file: &str) -> Option<&str> {
    let subject = file.strip_prefix(E2E_TESTS)?.split(['/', '.']).next()?;
    (subject != "main").then_some(subject)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(files: &str) -> Selection {
        let packages =
            [("etcd", "crates/etcd"), ("etcdctl", "crates/etcdctl"), ("e2e", "crates/testing/e2e")]
                .map(|(name, directory)| Package {
                    name: name.into(),
                    directory: directory.into(),
                    ..Package::default()
                });
        let files: Vec<_> = files.split(' ').map(|file| file.replace("E2E/", E2E_TESTS)).collect();
        Selection::of(&files, &packages)
    }

    #[test]
    fn changed_files_select_their_packages_and_subjects() {
        for (files, expected) in [
            ("README.md", ""),
            ("crates/etcdctl/src/main.rs crates/etcdctl/Cargo.toml", "test --package=etcdctl"),
            ("E2E/kv.rs E2E/kv/ranges.txt E2E/tls/peers.rs", "test --test=e2e -- kv:: tls::"),
            ("E2E/kv.rs crates/etcd/src/main.rs", "test --package=etcd; test --test=e2e -- kv::"),
            ("E2E/kv.rs E2E/main.rs", "test --package=e2e"),
        ] {
            let commands = select(files).test_commands();
            let lines: Vec<_> = commands.iter().map(|command| command.join(" ")).collect();
            assert_eq!(lines.join("; "), expected, "{files}");
        }
    }

    #[test]
    fn a_change_to_any_end_to_end_test_is_recognised() {
        assert!(select("E2E/faults.rs").includes_e2e());
        assert!(select("crates/testing/e2e/tests/upgrade.rs").includes_e2e());
        assert!(!select("crates/etcd/src/main.rs").includes_e2e());
    }

    #[test]
    fn files_outside_all_packages_are_reported() {
        assert_eq!(select("Cargo.lock crates/etcd/Cargo.toml").outside, ["Cargo.lock"]);
    }
}
