//! Moves the symbols of the binaries into files of their own, which a profiler finds by name.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};

use super::{BINARIES, Binaries, VERSION, build, create_parent, formats, output};

/// Writes stripped copies of `binaries` below `staging`. Returns them, and the path of a tarball
/// with their symbols.
pub(super) fn split(binaries: &Binaries, staging: &Path) -> Result<(Binaries, PathBuf)> {
    // `objcopy` accepts a stripped binary, and writes a file without symbols for it.
    ensure!(
        binaries.have_symbols(),
        "the binaries in {} are stripped; build them with their symbols",
        binaries.directory.display()
    );

    let name = format!("etch-{VERSION}-symbols-{}", binaries.target);
    let stripped = staging.join("stripped").join(binaries.target.to_string());

    for program in BINARIES {
        let source = binaries.directory.join(program);
        let symbols = staging.join(&name).join(format!("{program}.debug"));
        create_parent(&symbols)?;
        output(objcopy()?.arg("--only-keep-debug").args([&source, &symbols]))?;

        // The link has the name and the checksum of the symbols, so no tool takes those of another
        // build.
        let link = format!("--add-gnu-debuglink={}", symbols.display());
        let copy = stripped.join(program);
        create_parent(&copy)?;
        output(objcopy()?.args(["--strip-all", &link]).args([&source, &copy]))?;
    }

    Ok((Binaries::inspect(stripped)?, formats::tarball(staging, &name)?))
}

/// Prefers the `objcopy` that comes with Rust. That of the system knows only its own architecture.
fn objcopy() -> Result<Command> {
    let target = output(Command::new("rustc").arg("--print=target-libdir"))?;
    let of_rust = Path::new(target.trim()).with_file_name("bin").join("rust-objcopy");
    if !of_rust.exists() {
        return Ok(Command::new("objcopy"));
    }

    // It needs the toolchain's LLVM, which only rustup and Cargo put on the search path.
    let mut command = Command::new(of_rust);
    command.env("LD_LIBRARY_PATH", build::rust_libraries()?.with_file_name(""));
    Ok(command)
}
