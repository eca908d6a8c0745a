//! The kinds of artifacts, and how the tarballs, the `.deb` and the `.rpm` are packed.
//!
//! All use gzip, which every release of tar, dpkg and rpm can read.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::{Binaries, Target, VERSION, build, copy, image, output, set_modes, source, tar, write};

/// The units for systemd, in the directory `packaging`.
const UNITS: [&str; 4] = [
    "etcd.service",
    "etcdctl-containers.service",
    "etcdctl-register@.service",
    "etcdctl-template.service",
];
/// The licence files, in `share/doc/etch`.
const LICENCES: [&str; 3] = ["LICENSE", "THIRD-PARTY-LICENSES", "CONSOLE-LICENSES"];

/// A kind of artifact.
#[derive(Clone, Copy, Debug)]
pub(super) enum Format {
    /// Unpacks into `/usr/local`.
    Tar,
    Deb,
    Rpm,
    /// Named and laid out like etcd's tarball.
    FlatTar,
    Image,
}

impl Format {
    pub(super) const ALL: [Self; 5] = [Self::Tar, Self::Deb, Self::Rpm, Self::FlatTar, Self::Image];

    /// Whether this format is made from binaries for `target`.
    pub(super) fn takes(self, target: Target) -> bool {
        target.is_static == matches!(self, Self::FlatTar | Self::Image)
    }

    /// Fails if this machine lacks something that the format needs.
    pub(super) fn check_tools(self) -> Result<()> {
        let find = |tool| {
            output(Command::new(tool).arg("--version"))
                .with_context(|| format!("install {tool}, or choose another format with --only"))
        };
        match self {
            Self::Tar => find("tar"),
            Self::Deb => find("dpkg-deb"),
            Self::Rpm => find("rpmbuild"),
            Self::FlatTar => build::musl_licence(),
            Self::Image => build::musl_licence().and(image::authorities()),
        }
        .map(drop)
    }

    /// Packs the binaries that this format takes, and returns the artifacts' paths in `staging`.
    pub(super) fn pack(
        self,
        built: &[Binaries],
        share: &Path,
        staging: &Path,
    ) -> Result<Vec<PathBuf>> {
        let taken = built.iter().filter(|it| self.takes(it.target));
        let staging = staging.join(format!("{self:?}"));
        let pack = match self {
            Self::Tar => prefix_tarball,
            Self::Deb => deb,
            Self::Rpm => rpm,
            Self::FlatTar => flat_tarball,
            Self::Image => return Ok(vec![image::pack(taken, share, &staging)?]),
        };
        taken.map(|it| pack(it, share, &staging.join(it.target.to_string()))).collect()
    }
}

fn prefix_tarball(binaries: &Binaries, share: &Path, staging: &Path) -> Result<PathBuf> {
    let name = format!("etch-{VERSION}-linux-{}", binaries.target.architecture.rust);
    fill_prefix(binaries, share, &staging.join(&name))?;
    write_units(&staging.join(&name), "/usr/local/bin/")?;
    tarball(staging, &name)
}

fn flat_tarball(binaries: &Binaries, share: &Path, staging: &Path) -> Result<PathBuf> {
    let name = format!("etcd-v{VERSION}-linux-{}", binaries.target.architecture.go);
    binaries.install(&staging.join(&name))?;
    copy(&share.join("doc/etch"), &staging.join(&name).join("Documentation"))?;
    tarball(staging, &name)
}

/// Packs a directory of `staging` into a tarball of the same name.
pub(super) fn tarball(staging: &Path, directory: &str) -> Result<PathBuf> {
    set_modes(&staging.join(directory))?;
    let name = format!("{directory}.tar.gz");
    tar(staging, 0, &["-czf", &name, directory])?;
    Ok(staging.join(name))
}

fn deb(binaries: &Binaries, share: &Path, staging: &Path) -> Result<PathBuf> {
    let root = staging.join("etcd-server");
    fill_prefix(binaries, share, &root.join("usr"))?;
    let zsh = root.join("usr/share/zsh");
    fs::rename(zsh.join("site-functions"), zsh.join("vendor-completions"))?;
    // Systems that exclude /usr/share/doc from packages usually keep the `copyright` files.
    let licences = output(Command::new("cat").args(LICENCES).current_dir(share.join("doc/etch")))?;
    write(&root.join("usr/share/doc/etcd-server/copyright"), licences)?;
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

    let architecture = binaries.target.architecture.go;
    let size = output(Command::new("du").args(["-sk", "--apparent-size"]).arg(&root))?;
    let control = source("deb/control")?
        .replace("@VERSION@", &package_version())
        .replace("@ARCHITECTURE@", architecture)
        .replace("@SIZE@", size.split('\t').next().unwrap_or_default())
        .replace("@LIBRARIES@", &binaries.debian_libraries());
    write(&root.join("DEBIAN/control"), control)?;
    set_modes(&root)?;
    let name = format!("etch_{VERSION}_{architecture}.deb");
    let arguments = ["--root-owner-group", "-Zgzip", "-z6", "--build"];
    output(Command::new("dpkg-deb").args(arguments).args([root, staging.join(&name)]))?;
    Ok(staging.join(name))
}

fn rpm(binaries: &Binaries, share: &Path, staging: &Path) -> Result<PathBuf> {
    let root = staging.join("SOURCES");
    fill_prefix(binaries, share, &root.join("usr"))?;
    write_units(&root.join("usr"), "/usr/bin/")?;
    write(&root.join("etc/etcd/etcd.conf"), source("etcd.conf")?)?;
    write(&root.join("etc/default/etcd"), source("etcd.default")?)?;
    set_modes(&root)?;
    let architecture = binaries.target.architecture.rust;
    let name = format!("etch-{VERSION}.{architecture}.rpm");
    let macros = [
        format!("--target={architecture}-linux"),
        format!("--define=_topdir {}", staging.display()),
        format!("--define=_rpmdir {}", staging.display()),
        format!("--define=_dbpath {}/rpmdb", staging.display()),
        format!("--define=_rpmfilename {name}"),
        format!("--define=etch_version {}", package_version()),
    ];
    let spec = crate::workspace().join("packaging/rpm/etcd.spec");
    output(Command::new("rpmbuild").args(["-bb", "--quiet"]).args(macros).arg(spec))?;
    Ok(staging.join(name))
}

fn fill_prefix(binaries: &Binaries, share: &Path, prefix: &Path) -> Result<()> {
    binaries.install(&prefix.join("bin"))?;
    copy(share, &prefix.join("share"))
}

/// Writes the units below `prefix`, for binaries that are installed in the directory `programs`.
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
