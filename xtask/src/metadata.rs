//! The part of the output of `cargo metadata` that the checks need.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// The packages of the workspace.
#[derive(Debug, Default)]
pub(crate) struct Metadata {
    pub(crate) packages: Vec<Package>,
}

/// One package.
#[derive(Debug, Default)]
pub(crate) struct Package {
    pub(crate) name: String,
    /// The directory of its manifest, relative to the root.
    pub(crate) directory: String,
    pub(crate) dependencies: Vec<Dependency>,
}

/// A dependency of a package.
#[derive(Debug)]
pub(crate) struct Dependency {
    pub(crate) name: String,
    pub(crate) is_ours: bool,
    pub(crate) is_dev: bool,
}

impl Metadata {
    /// Runs `cargo metadata`.
    pub(crate) fn load(root: &Path) -> Result<Self> {
        let output = crate::cargo()
            .args(["metadata", "--format-version", "1", "--locked", "--no-deps"])
            .current_dir(root)
            .output()
            .context("run cargo metadata")?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "cargo metadata: {errors}");
        let tree: Value = serde_json::from_slice(&output.stdout).context("parse cargo metadata")?;
        let root = format!("{}/", string(&tree, "workspace_root").unwrap_or_default());
        let packages = list(&tree, "packages").iter().map(|value| package(value, &root));
        Ok(Self { packages: packages.collect() })
    }
}

fn package(value: &Value, root: &str) -> Package {
    let manifest = string(value, "manifest_path").unwrap_or_default();
    Package {
        directory: manifest.trim_start_matches(root).trim_end_matches("/Cargo.toml").to_owned(),
        name: string(value, "name").unwrap_or_default(),
        dependencies: list(value, "dependencies").iter().map(dependency).collect(),
    }
}

fn dependency(value: &Value) -> Dependency {
    Dependency {
        name: string(value, "name").unwrap_or_default(),
        is_ours: string(value, "source").is_none(),
        is_dev: string(value, "kind").as_deref() == Some("dev"),
    }
}

fn string(value: &Value, key: &str) -> Option<String> {
    value.get(key).and_then(Value::as_str).map(str::to_owned)
}

fn list<'a>(value: &'a Value, key: &str) -> &'a [Value] {
    value.get(key).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}
