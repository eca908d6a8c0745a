//! Moves the symbols of the binaries into files of their own, which a profiler finds by name.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::{BINARIES, Binaries, VERSION, create_parent, formats, output};

/// Writes stripped copies of `binaries` below `staging`. Returns them, and the path of a tarball
/// with their symbols.
pub(super) fn split(binaries: &Binaries, staging: &Path) -> Result<(Binaries, PathBuf)> {
    let objcopy = find_objcopy()?;
    let name = format!("etch-{VERSION}-symbols-{}", binaries.target);
    let stripped = staging.join("stripped").join(binaries.target.to_string());

    for program in BINARIES {
        let source = binaries.directory.join(program);
        let symbols = staging.join(&name).join(format!("{program}.debug"));
        create_parent(&symbols)?;
        output(Command::new(&objcopy).arg("--only-keep-debug").args([&source, &symbols]))?;

        // The link has the name and the checksum of the symbols, so no tool takes those of another
        // build.
        let link = format!("--add-gnu-debuglink={}", symbols.display());
        let copy = stripped.join(program);
        create_parent(&copy)?;
        output(Command::new(&objcopy).args(["--strip-all", &link]).args([&source, &copy]))?;
    }

    Ok((Binaries::inspect(stripped)?, formats::tarball(staging, &name)?))
}

/// Prefers the `objcopy` that comes with Rust. That of the system knows only its own architecture.
fn find_objcopy() -> Result<PathBuf> {
    let libraries = output(Command::new("rustc").arg("--print=target-libdir"))?;
    let host = Path::new(libraries.trim()).parent().context("find the tools of rustc")?;
    let of_rust = host.join("bin/rust-objcopy");
    Ok(if of_rust.exists() { of_rust } else { PathBuf::from("objcopy") })
}
