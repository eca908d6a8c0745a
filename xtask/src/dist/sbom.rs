//! The crates and npm packages in the binaries: a CycloneDX bill of materials, and their licences.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use walkdir::WalkDir;

use super::{BINARIES, VERSION, cargo, cargo_on_binaries, output};

/// Written by the console's build, with a heading `## NAME - VERSION (LICENCE)` for each package.
pub(super) const CONSOLE_LICENCES: &str = "crates/server/consolepage/generated/licenses.txt";
/// Name prefixes of licence files, and of directories with such files.
const LICENCE_FILES: [&str; 5] = ["LICENSE", "LICENCE", "COPYING", "COPYRIGHT", "NOTICE"];

/// What the binaries are made of. Crates are described as in `cargo metadata`.
pub(super) struct Inventory {
    /// The packages by Cargo's ID, which can contain a local path and is never written.
    packages: BTreeMap<String, Value>,
    /// The dependencies of each package.
    nodes: Vec<Value>,
    /// The npm packages in the console, as CycloneDX components.
    console: Vec<Value>,
}

impl Inventory {
    /// Asks Cargo about the binaries as they are built for this machine.
    pub(super) fn load() -> Result<Self> {
        let host = output(Command::new("rustc").arg("--print=host-tuple"))?;
        let arguments = ["--format-version=1", "--filter-platform", host.trim()];
        let metadata: Value = serde_json::from_str(&output(cargo("metadata").args(arguments))?)
            .context("parse cargo metadata")?;
        // Unlike the tree, the metadata includes the crates and features of tests and tools.
        let tree = output(cargo_on_binaries("tree").args(["--edges=normal", "--prefix=none"]))?;
        let used: BTreeSet<&str> =
            tree.lines().filter_map(|line| line.split(" (").next()).collect();
        let packages = list(&metadata["packages"])
            .filter(|package| used.contains(label(package).as_str()))
            .map(|package| (text(&package["id"]).to_owned(), package.clone()))
            .collect();
        let console = fs::read_to_string(crate::workspace().join(CONSOLE_LICENCES))
            .context(CONSOLE_LICENCES)?;
        let console = console.lines().filter_map(npm_component).collect();
        Ok(Self {
            packages,
            nodes: list(&metadata["resolve"]["nodes"]).cloned().collect(),
            console,
        })
    }

    /// Returns the bill of materials as CycloneDX 1.5 in JSON.
    pub(super) fn cyclonedx(&self) -> String {
        let programs = self.packages.values().filter(|package| is_binary(package)).map(component);
        let parts = programs.chain(self.console.clone()).map(|part| part["bom-ref"].clone());
        let mut dependencies = vec![json!({"ref": "etch", "dependsOn": Value::from_iter(parts)})];
        let components = self.packages.values().map(component).chain(self.console.clone());
        dependencies.extend(self.nodes.iter().filter_map(|node| self.dependencies(node)));
        let product =
            json!({"type": "application", "bom-ref": "etch", "name": "etch", "version": VERSION});
        let document = json!({
            "bomFormat": "CycloneDX",
            "specVersion": "1.5",
            "version": 1,
            "metadata": {"component": product},
            "components": Value::from_iter(components),
            "dependencies": dependencies,
        });
        format!("{document:#}\n")
    }

    /// Returns the licence of each third-party crate, with its texts and those of bundled code.
    pub(super) fn licence_texts(&self) -> Result<String> {
        let mut texts = String::new();
        for package in self.packages.values().filter(|package| !is_ours(package)) {
            texts += &format!("==== {}: {} ====\n\n", label(package), text(&package["license"]));
            let directory = Path::new(text(&package["manifest_path"])).with_file_name("");
            for entry in WalkDir::new(&directory).sort_by_file_name() {
                let path = entry?.into_path();
                let relative = path.strip_prefix(&directory)?;
                if is_licence(relative) && path.is_file() {
                    let bytes =
                        fs::read(&path).with_context(|| format!("read {}", path.display()))?;
                    let licence = String::from_utf8_lossy(&bytes);
                    texts += &format!("-- {} --\n\n{licence}\n", relative.display());
                }
            }
        }
        Ok(texts)
    }

    fn dependencies(&self, node: &Value) -> Option<Value> {
        let reference = |id: &Value| self.packages.get(text(id)).map(label);
        let needed: BTreeSet<String> = list(&node["deps"])
            .filter(|edge| list(&edge["dep_kinds"]).any(|kind| kind["kind"].is_null()))
            .filter_map(|edge| reference(&edge["pkg"]))
            .collect();
        Some(json!({"ref": reference(&node["id"])?, "dependsOn": needed}))
    }
}

fn component(package: &Value) -> Value {
    let (name, version) = (text(&package["name"]), text(&package["version"]));
    let kind = if is_binary(package) { "application" } else { "library" };
    let mut component =
        json!({"type": kind, "bom-ref": label(package), "name": name, "version": version});
    if let Some(licence) = package["license"].as_str() {
        // Old crates write a slash for OR.
        let choices: Vec<&str> = licence.split('/').map(str::trim).collect();
        component["licenses"] = json!([{"expression": choices.join(" OR ")}]);
    }
    // With a package URL, scanners would take our crates for published ones of the same name.
    if !is_ours(package) {
        component["purl"] = format!("pkg:cargo/{name}@{}", version.replace('+', "%2B")).into();
    }
    component
}

/// Parses a line of [`CONSOLE_LICENCES`], if it is a heading.
fn npm_component(line: &str) -> Option<Value> {
    let (name, rest) = line.strip_prefix("## ")?.split_once(" - ")?;
    let (version, licence) = rest.strip_suffix(')')?.split_once(" (")?;
    let url = format!("pkg:npm/{}@{version}", name.replace('@', "%40"));
    Some(json!({
        "type": "library",
        "bom-ref": url,
        "purl": url,
        "name": name,
        "version": version,
        "licenses": [{"expression": licence}],
    }))
}

fn is_licence(path: &Path) -> bool {
    let mut names = path.iter().map(|name| name.to_string_lossy().to_uppercase());
    names.any(|name| LICENCE_FILES.iter().any(|start| name.starts_with(start)))
}

/// Names a package as `cargo tree` does.
fn label(package: &Value) -> String {
    format!("{} v{}", text(&package["name"]), text(&package["version"]))
}

fn is_ours(package: &Value) -> bool {
    package["source"].is_null()
}

fn is_binary(package: &Value) -> bool {
    BINARIES.contains(&text(&package["name"]))
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}
