//! Decides where symbolic links may lead. Whoever can add a link to a checkout must not be able to
//! make a job print or store the other files of its machine.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::directory::is_hidden;
use crate::{Hidden, Problem};

/// The system's own links are directly in these directories, such as `/dev/stdin` and `/var/run`.
const SYSTEM_DIRECTORIES: [&str; 3] = ["/dev", "/etc", "/var"];
/// The links under this directory are the kernel's, such as the pipe of `<(command)`.
const PROCESSES: &str = "/proc";
/// Git keeps credentials in this directory.
pub(crate) const GIT: &str = ".git";
/// git-sync keeps its checkouts in this directory.
const WORKTREES: &[u8] = b".worktrees";

/// The files and directories to which links may lead.
#[derive(Clone, Debug, Default)]
pub struct Roots(Vec<PathBuf>);

impl Roots {
    /// Adds a file or directory.
    ///
    /// # Errors
    /// The path does not exist.
    pub fn add(&mut self, path: &Path) -> io::Result<()> {
        self.0.push(fs::canonicalize(path)?);
        Ok(())
    }

    /// Checks the links in a path that the user has named. Besides the roots, each may lead to
    /// something under its own directory, as the link to a current release or a ConfigMap's file does.
    ///
    /// # Errors
    /// A link leads elsewhere, or nowhere.
    pub fn check_path(&self, path: &Path) -> Result<(), Problem> {
        let mut link = PathBuf::from(".");
        for part in path.components() {
            let directory = link.clone();
            link.push(part);
            if !link.is_symlink() {
                continue;
            }

            let directory = fs::canonicalize(directory)?;
            if directory.starts_with(PROCESSES)
                || SYSTEM_DIRECTORIES.map(Path::new).contains(&&*directory)
            {
                continue;
            }

            let target = fs::canonicalize(&link)?;
            let is_under = target != directory && is_within(&target, &directory, Hidden::Skipped);
            if !is_under && !self.contain(&target, Hidden::Skipped) {
                return Err(Problem::EscapingLink);
            }
        }
        Ok(())
    }

    /// Returns the target of a link in a directory.
    pub(crate) fn follow(&self, link: &Path, hidden: Hidden) -> Result<PathBuf, Problem> {
        let target = fs::canonicalize(link)?;
        if self.contain(&target, hidden) { Ok(target) } else { Err(Problem::EscapingLink) }
    }

    fn contain(&self, target: &Path, hidden: Hidden) -> bool {
        self.0.iter().any(|root| is_within(target, root, hidden))
    }
}

/// Skipped names do not count as being within a root, because jobs keep credentials beside their
/// checkout in files such as `.git/config` and `.env`.
fn is_within(target: &Path, root: &Path, hidden: Hidden) -> bool {
    let Ok(rest) = target.strip_prefix(root) else { return false };
    let names = || rest.iter().map(OsStr::as_encoded_bytes);

    // Some file systems ignore case.
    if names().any(|name| name.eq_ignore_ascii_case(GIT.as_bytes())) {
        return false;
    }

    // The kubelet's directories begin with two dots, and hold only the files of their volume.
    let mut outside_volume = names().take_while(|name| !name.starts_with(b".."));
    hidden == Hidden::Read || outside_volume.all(|name| !is_hidden(name) || name == WORKTREES)
}
