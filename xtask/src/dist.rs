//! `cargo xtask dist`: makes a tarball, a `.deb` and an `.rpm`; see docs/guides/install.md.

mod contents;
mod formats;
mod sbom;

use std::fs;
use std::path::{Path, PathBuf, absolute};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};

use formats::Format;
use sbom::Inventory;

const USAGE: &str =
    "usage: cargo xtask dist [--programs DIRECTORY] [--out DIRECTORY] [--only tar|deb|rpm]";
const PROGRAMS: [&str; 3] = ["etcd", "etcdctl", "etcdutl"];
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// What the command line asks for.
struct Options {
    /// A directory with programs that are already built.
    programs: Option<PathBuf>,
    out: PathBuf,
    formats: Vec<Format>,
}

impl Options {
    fn parse(arguments: &[&str], target: &Path) -> Result<Self> {
        let formats = vec![Format::Tar, Format::Deb, Format::Rpm];
        let mut options = Self { programs: None, out: target.join("packages"), formats };
        for pair in arguments.chunks(2) {
            match pair {
                ["--programs", path] => options.programs = Some(absolute(path)?),
                ["--out", path] => options.out = absolute(path)?,
                ["--only", "tar"] => options.formats = vec![Format::Tar],
                ["--only", "deb"] => options.formats = vec![Format::Deb],
                ["--only", "rpm"] => options.formats = vec![Format::Rpm],
                _ => bail!("{USAGE}"),
            }
        }
        Ok(options)
    }
}

/// Makes the packages, their bill of materials and their checksums, and prints their paths.
pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let target = std::env::var_os("CARGO_TARGET_DIR")
        .map_or_else(|| Ok(crate::workspace().join("target")), absolute)?;
    let Options { programs, out, formats } = Options::parse(arguments, &target)?;
    // A missing tool is reported before the long build.
    for tool in formats.iter().map(|format| format.tool()) {
        output(Command::new(tool).arg("--version"))
            .with_context(|| format!("install {tool}, or choose another format with --only"))?;
    }
    let programs = programs.map_or_else(|| build(&target), Ok)?;

    let staging = out.join(".etch-staging");
    if staging.exists() {
        fs::remove_dir_all(&staging).context("remove the files of an interrupted run")?;
    }
    let inventory = Inventory::load()?;
    let prefix = staging.join("prefix");
    contents::collect(&programs, &inventory, &prefix)?;
    let mut names = vec![format!("etch-{VERSION}.cdx.json")];
    write(&out.join(&names[0]), inventory.cyclonedx())?;
    for format in formats {
        names.push(format.pack(&prefix, &staging, &out)?);
    }
    let sums = output(Command::new("sha256sum").args(&names).current_dir(&out))?;
    write(&out.join("SHA256SUMS"), sums)?;
    for name in names {
        println!("{}", out.join(name).display());
    }
    fs::remove_dir_all(&staging).context("remove the staging directory")
}

/// Builds the programs and returns their directory.
fn build(target: &Path) -> Result<PathBuf> {
    output(cargo_on_programs("build").args(["--profile", "dist", "--target-dir"]).arg(target))?;
    Ok(target.join("dist"))
}

/// Selects only the programs, so that no feature that tests switch on gets into them.
fn cargo_on_programs(subcommand: &str) -> Command {
    let mut command = cargo(subcommand);
    command.args(PROGRAMS.map(|program| format!("--package={program}")));
    command
}

fn cargo(subcommand: &str) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args([subcommand, "--locked"]).current_dir(crate::workspace());
    command
}

/// Runs a command that must succeed, and returns its standard output.
fn output(command: &mut Command) -> Result<String> {
    let result = command.stderr(Stdio::inherit()).output();
    let result = result.with_context(|| format!("run {command:?}"))?;
    ensure!(result.status.success(), "{command:?} failed: {}", result.status);
    String::from_utf8(result.stdout).with_context(|| format!("read the output of {command:?}"))
}

/// Reads a file of the directory `packaging`.
fn source(name: &str) -> Result<String> {
    fs::read_to_string(crate::workspace().join("packaging").join(name))
        .with_context(|| format!("read packaging/{name}"))
}

/// Writes a file, with the directories above it.
fn write(path: &Path, text: String) -> Result<()> {
    create_parent(path)?;
    fs::write(path, text).with_context(|| format!("write {}", path.display()))
}

/// Copies a file or a directory to a new path.
fn copy(from: &Path, to: &Path) -> Result<()> {
    create_parent(to)?;
    output(Command::new("cp").arg("-RLT").args([from, to])).map(drop)
}

fn create_parent(path: &Path) -> Result<()> {
    let parent = path.parent().unwrap_or(path);
    fs::create_dir_all(parent).with_context(|| format!("create {}", parent.display()))
}
