//! The files that accompany the binaries, laid out as in `/usr/share`.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::{BINARIES, Binaries, Inventory, build, copy, output, sbom, write};

/// Files and directories of the repository, and where they go.
const COPIED: &[(&str, &str)] = &[
    ("LICENSE", "doc/etch/LICENSE"),
    ("CHANGELOG.md", "doc/etch/CHANGELOG.md"),
    (sbom::CONSOLE_LICENCES, "doc/etch/CONSOLE-LICENSES"),
    ("docs/guides/install.md", "doc/etch/install.md"),
    ("examples/load-balancing", "etch/load-balancing"),
    ("packaging/etcd.conf", "etch/etcd.conf"),
    ("packaging/etcd.default", "etch/etcd.default"),
    ("packaging/etcdctl", "etch/etcdctl"),
    ("packaging/monitoring", "etch/monitoring"),
];

/// Fills the directory `share`.
pub(super) fn collect(built: &[Binaries], inventory: &Inventory, share: &Path) -> Result<()> {
    if let Some(binaries) = built.iter().find(|it| it.target.runs_here()) {
        write_manuals(&binaries.directory, share)?;
    }
    for (from, to) in COPIED {
        copy(&crate::workspace().join(from), &share.join(to))?;
    }
    write(&share.join("etch/sbom.cdx.json"), inventory.cyclonedx())?;
    let mut licences = inventory.licence_texts()?;
    if built.iter().any(|it| it.target.is_static) {
        licences +=
            &format!("==== musl, in static binaries: MIT ====\n\n{}", build::musl_licence()?);
    }
    write(&share.join("doc/etch/THIRD-PARTY-LICENSES"), licences)
}

/// Has the binaries in `directory` write their man pages and completion scripts.
fn write_manuals(directory: &Path, share: &Path) -> Result<()> {
    let pages = share.join("man/man1");
    std::fs::create_dir_all(&pages)?;
    for name in BINARIES {
        let binary = directory.join(name);
        // Variables such as ETCDCTL_API would change which commands are described.
        output(Command::new(&binary).env_clear().arg("man").arg(&pages))?;
        for (shell, path) in [
            ("bash", format!("bash-completion/completions/{name}")),
            ("zsh", format!("zsh/site-functions/_{name}")),
            ("fish", format!("fish/vendor_completions.d/{name}.fish")),
        ] {
            let script = output(Command::new(&binary).env_clear().args(["completion", shell]))?;
            write(&share.join(path), script)?;
        }
    }
    output(Command::new("gzip").args(["--best", "--no-name", "--recursive"]).arg(&pages)).map(drop)
}
