//! The files that every package has, laid out as below `/usr`.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::{Inventory, PROGRAMS, copy, output, write};

/// Files and directories of the repository, and where they go.
const COPIED: &[(&str, &str)] = &[
    ("LICENSE", "share/doc/etch/LICENSE"),
    ("CHANGELOG.md", "share/doc/etch/CHANGELOG.md"),
    ("crates/server/frontend/generated/licenses.txt", "share/doc/etch/CONSOLE-LICENSES"),
    ("docs/guides/install.md", "share/doc/etch/install.md"),
    ("examples/load-balancing", "share/etch/load-balancing"),
    ("packaging/etcd.conf", "share/etch/etcd.conf"),
    ("packaging/etcd.default", "share/etch/etcd.default"),
    ("packaging/etcdctl", "share/etch/etcdctl"),
    ("packaging/monitoring", "share/etch/monitoring"),
];

/// Fills `prefix` with the stripped programs and all that accompanies them.
pub(super) fn collect(programs: &Path, inventory: &Inventory, prefix: &Path) -> Result<()> {
    let pages = prefix.join("share/man/man1");
    std::fs::create_dir_all(&pages)?;
    for name in PROGRAMS {
        let program = prefix.join("bin").join(name);
        copy(&programs.join(name), &program)?;
        output(Command::new("strip").arg(&program))?;
        // Variables such as ETCDCTL_API would change which commands are described.
        output(Command::new(&program).env_clear().arg("man").arg(&pages))?;
        for (shell, path) in [
            ("bash", format!("share/bash-completion/completions/{name}")),
            ("zsh", format!("share/zsh/site-functions/_{name}")),
            ("fish", format!("share/fish/vendor_completions.d/{name}.fish")),
        ] {
            let script = output(Command::new(&program).env_clear().args(["completion", shell]))?;
            write(&prefix.join(path), script)?;
        }
    }
    output(Command::new("gzip").args(["--best", "--no-name", "--recursive"]).arg(&pages))?;
    for (from, to) in COPIED {
        copy(&crate::workspace().join(from), &prefix.join(to))?;
    }
    write(&prefix.join("share/etch/sbom.cdx.json"), inventory.cyclonedx())?;
    write(&prefix.join("share/doc/etch/THIRD-PARTY-LICENSES"), inventory.licence_texts()?)
}
