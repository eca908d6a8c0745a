//! `cargo xtask dist`: builds the release artifacts; see docs/guides/install.md.

mod binaries;
mod build;
mod contents;
mod formats;
mod image;
mod profile;
mod sbom;
mod symbols;

use std::fs;
use std::path::{Path, PathBuf, absolute};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};

use binaries::{Binaries, Target};
use formats::Format;
use sbom::Inventory;

const USAGE: &str = "usage: cargo xtask dist [--target TARGET]... [--programs DIRECTORY]... \
    [--only tar|deb|rpm|image] [--out DIRECTORY]
TARGET is amd64, arm64, amd64-static or arm64-static";
const BINARIES: [&str; 3] = ["etcd", "etcdctl", "etcdutl"];
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// What the command line asks for.
struct Options {
    /// Binaries that are already built.
    built: Vec<Binaries>,
    to_build: Vec<Target>,
    formats: Vec<Format>,
    out: PathBuf,
}

impl Options {
    fn parse(arguments: &[&str], target_dir: &Path) -> Result<Self> {
        let (mut built, mut to_build) = (Vec::new(), Vec::new());
        let mut formats = Format::ALL.to_vec();
        let mut out = target_dir.join("packages");
        for pair in arguments.chunks(2) {
            match pair {
                ["--programs", path] => built.push(Binaries::inspect(absolute(path)?)?),
                ["--target", name] => to_build.push(Target::named(name).context(USAGE)?),
                ["--out", path] => out = absolute(path)?,
                ["--only", "tar"] => formats = vec![Format::Tar, Format::FlatTar],
                ["--only", "deb"] => formats = vec![Format::Deb],
                ["--only", "rpm"] => formats = vec![Format::Rpm],
                ["--only", "image"] => formats = vec![Format::Image],
                _ => bail!("{USAGE}"),
            }
        }
        let is_used = |target: &Target| formats.iter().any(|format| format.takes(*target));
        if built.is_empty() && to_build.is_empty() {
            to_build.extend(Target::ALL.into_iter().filter(is_used));
        }
        let targets = Vec::from_iter(built.iter().map(|it| it.target).chain(to_build.clone()));
        for (at, target) in targets.iter().enumerate() {
            ensure!(!targets[..at].contains(target), "{target} is given twice");
            ensure!(
                is_used(target),
                "{target} does not fit --only: the image needs static binaries, deb and rpm dynamic ones"
            );
            ensure!(
                target.is_static || targets.iter().any(|it| it.runs_here()),
                "the man pages for {target} are written by binaries that run on this machine; add a --target for it"
            );
        }
        formats.retain(|format| targets.iter().any(|target| format.takes(*target)));
        Ok(Self { built, to_build, formats, out })
    }
}

/// Makes the artifacts, their bill of materials and their checksums, and prints their paths.
pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let target_dir = std::env::var_os("CARGO_TARGET_DIR")
        .map_or_else(|| Ok(crate::workspace().join("target")), absolute)?;
    let Options { mut built, to_build, formats, out } = Options::parse(arguments, &target_dir)?;
    // A missing tool is reported before the long build.
    formats.iter().try_for_each(|format| format.check_tools())?;
    built.extend(build::all(&to_build, &target_dir)?);

    let staging = out.join(".etch-staging");
    if staging.exists() {
        fs::remove_dir_all(&staging).context("remove the files of an interrupted run")?;
    }

    let mut artifacts = Vec::new();
    for binaries in &mut built {
        let (stripped, symbols) = symbols::split(binaries, &staging)?;
        *binaries = stripped;
        artifacts.push(symbols);
    }

    let inventory = Inventory::load()?;
    let share = staging.join("share");
    contents::collect(&built, &inventory, &share)?;
    for format in formats {
        artifacts.extend(format.pack(&built, &share, &staging)?);
    }

    let mut names = vec![format!("etch-{VERSION}.cdx.json")];
    write(&out.join(&names[0]), inventory.cyclonedx())?;
    for path in artifacts {
        let name = path.file_name().unwrap_or_default().display().to_string();
        fs::rename(&path, out.join(&name)).with_context(|| format!("move {name}"))?;
        names.push(name);
    }

    let sums = output(Command::new("sha256sum").args(&names).current_dir(&out))?;
    write(&out.join("SHA256SUMS"), sums)?;
    for name in names {
        println!("{}", out.join(name).display());
    }
    fs::remove_dir_all(&staging).context("remove the staging directory")
}

/// Selects only the binaries, so that they get no features that only tests enable.
fn cargo_on_binaries(subcommand: &str) -> Command {
    let mut command = cargo(subcommand);
    command.args(BINARIES.map(|program| format!("--package={program}")));
    command
}

fn cargo(subcommand: &str) -> Command {
    let mut command = crate::cargo();
    command.args(subcommand.split(' ')).arg("--locked").current_dir(crate::workspace());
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

/// Makes the permissions independent of the umask.
fn set_modes(root: &Path) -> Result<()> {
    output(Command::new("chmod").args(["-R", "u=rwX,go=rX,g-s"]).arg(root)).map(drop)
}

/// Runs `tar` in `directory`. The archived files belong to the user and group `owner`.
fn tar(directory: &Path, owner: u32, arguments: &[&str]) -> Result<()> {
    let owner = [format!("--owner={owner}"), format!("--group={owner}")];
    let mut command = Command::new("tar");
    command.args(["--sort=name", "--numeric-owner"]).args(owner).args(arguments);
    output(command.current_dir(directory)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_targets_that_a_format_needs_are_built() {
        for (arguments, expected) in [
            ("", "amd64 arm64 amd64-static arm64-static"),
            ("--only deb", "amd64 arm64"),
            ("--only image", "amd64-static arm64-static"),
            ("--target arm64-static", "arm64-static"),
            ("--target arm64 --only image", "arm64 does not fit --only"),
            ("--target amd64-static --target amd64-static", "amd64-static is given twice"),
            ("--target riscv", "usage"),
            ("--only", "usage"),
        ] {
            let options =
                Options::parse(&Vec::from_iter(arguments.split_whitespace()), Path::new("."));
            let names = options.map(|it| Vec::from_iter(it.to_build.iter().map(Target::to_string)));
            let found = names.map_or_else(|error| error.to_string(), |names| names.join(" "));
            assert_eq!(found.split(':').next(), Some(expected), "{arguments}");
        }
    }
}
