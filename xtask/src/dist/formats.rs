//! What the tarball, the `.deb` and the `.rpm` add to the common files, and how each is packed.
//!
//! All three use gzip, which every release of tar, dpkg and rpm can read.

use std::env::consts::ARCH;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use super::{PROGRAMS, VERSION, copy, output, source, write};

/// The units for systemd, in the directory `packaging`.
const UNITS: [&str; 4] = [
    "etcd.service",
    "etcdctl-containers.service",
    "etcdctl-register@.service",
    "etcdctl-template.service",
];

/// A kind of package.
#[derive(Clone, Copy)]
pub(super) enum Format {
    Tar,
    Deb,
    Rpm,
}

impl Format {
    /// Returns the program whose presence shows that this format can be made.
    pub(super) fn tool(self) -> &'static str {
        match self {
            Self::Tar => "tar",
            Self::Deb => "dpkg-shlibdeps",
            Self::Rpm => "rpmbuild",
        }
    }

    /// Packs the files of `prefix` into a file in `out`, and returns the name of that file.
    pub(super) fn pack(self, prefix: &Path, staging: &Path, out: &Path) -> Result<String> {
        let name = match self {
            Self::Tar => tar(prefix, staging),
            Self::Deb => deb(prefix, staging),
            Self::Rpm => rpm(prefix, staging),
        }?;
        fs::rename(staging.join(&name), out.join(&name)).with_context(|| format!("move {name}"))?;
        Ok(name)
    }
}

fn tar(prefix: &Path, staging: &Path) -> Result<String> {
    let directory = format!("etch-{VERSION}-linux-{ARCH}");
    let root = staging.join(&directory);
    copy(prefix, &root)?;
    write_units(&root, "/usr/local/bin/")?;
    set_modes(&root)?;
    let name = format!("{directory}.tar.gz");
    let arguments = ["--owner=0", "--group=0", "--sort=name", "-czf", &name, &directory];
    output(Command::new("tar").args(arguments).current_dir(staging))?;
    Ok(name)
}

fn deb(prefix: &Path, staging: &Path) -> Result<String> {
    let root = staging.join("debian/etcd-server");
    copy(prefix, &root.join("usr"))?;
    let zsh = root.join("usr/share/zsh");
    fs::rename(zsh.join("site-functions"), zsh.join("vendor-completions"))?;
    write_units(&root, "/usr/bin/")?;
    // A drop-in file would also change a unit that the operator has put in place of ours.
    let unit = source("etcd.service")? + &source("deb/etcd.service.tail")?;
    write(&root.join("lib/systemd/system/etcd.service"), unit)?;
    for script in ["postinst", "prerm", "postrm"] {
        let path = root.join("DEBIAN").join(script);
        write(&path, source(&format!("deb/{script}"))?)?;
        output(Command::new("chmod").arg("+x").arg(path))?;
    }
    let find = ["lib", "usr", "-type", "f", "-exec", "md5sum", "{}", "+"];
    let sums = output(Command::new("find").args(find).current_dir(&root))?;
    write(&root.join("DEBIAN/md5sums"), sums)?;

    let architecture = output(Command::new("dpkg").arg("--print-architecture"))?;
    let size = output(Command::new("du").args(["-sk", "--apparent-size"]).arg(&root))?;
    let control = source("deb/control")?
        .replace("@VERSION@", &package_version())
        .replace("@ARCHITECTURE@", architecture.trim())
        .replace("@SIZE@", size.split('\t').next().unwrap_or_default())
        .replace("@LIBRARIES@", &debian_libraries(&root, staging)?);
    write(&root.join("DEBIAN/control"), control)?;
    set_modes(&root)?;
    let name = format!("etch_{VERSION}_{}.deb", architecture.trim());
    let arguments = ["--root-owner-group", "-Zgzip", "-z6", "--build"];
    output(Command::new("dpkg-deb").args(arguments).args([root, staging.join(&name)]))?;
    Ok(name)
}

/// Returns the packages of the libraries that the programs need, with their oldest versions.
fn debian_libraries(root: &Path, staging: &Path) -> Result<String> {
    // The tool does not run without this file.
    write(&staging.join("debian/control"), "Source: etch\n".to_owned())?;
    let programs = PROGRAMS.map(|name| root.join("usr/bin").join(name));
    let text =
        output(Command::new("dpkg-shlibdeps").arg("-O").args(programs).current_dir(staging))?;
    Ok(text.trim().trim_start_matches("shlibs:Depends=").to_owned())
}

fn rpm(prefix: &Path, staging: &Path) -> Result<String> {
    let root = staging.join("SOURCES");
    copy(prefix, &root.join("usr"))?;
    write_units(&root.join("usr"), "/usr/bin/")?;
    write(&root.join("etc/etcd/etcd.conf"), source("etcd.conf")?)?;
    write(&root.join("etc/default/etcd"), source("etcd.default")?)?;
    set_modes(&root)?;
    let name = format!("etch-{VERSION}.{ARCH}.rpm");
    let macros = [
        format!("--define=_topdir {}", staging.display()),
        format!("--define=_rpmdir {}", staging.display()),
        format!("--define=_dbpath {}/rpmdb", staging.display()),
        format!("--define=_rpmfilename {name}"),
        format!("--define=etch_version {}", package_version()),
    ];
    let spec = crate::workspace().join("packaging/rpm/etcd.spec");
    output(Command::new("rpmbuild").args(["-bb", "--quiet"]).args(macros).arg(spec))?;
    Ok(name)
}

/// Writes the units below `prefix`, for programs that are installed in the directory `programs`.
fn write_units(prefix: &Path, programs: &str) -> Result<()> {
    UNITS.iter().try_for_each(|name| {
        let unit = source(name)?.replace("/usr/bin/", programs);
        write(&prefix.join("lib/systemd/system").join(name), unit)
    })
}

/// Spells the version so that dpkg and rpm sort a pre-release before its release.
fn package_version() -> String {
    VERSION.replace('-', "~")
}

/// Makes the permissions independent of the umask.
fn set_modes(root: &Path) -> Result<()> {
    output(Command::new("chmod").args(["-R", "u=rwX,go=rX,g-s"]).arg(root)).map(drop)
}
