//! Directories with one file per key.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use keyfile::{Contents, Error, Location, Naming, read_directory};

use crate::pairs;

struct Tree(PathBuf);

impl Tree {
    /// Creates files from `path=content`, links from `path>target`, and directories from `path`.
    fn new(label: &str, entries: &[&str]) -> Self {
        let root = std::env::temp_dir().join(format!("keyfile-{}-{label}", std::process::id()));
        for entry in entries {
            let (name, content) = entry.split_once(['=', '>']).unwrap_or((entry, ""));
            let path = root.join(name);
            fs::create_dir_all(path.parent().expect("a parent")).expect("create the parent");

            let created = match entry.as_bytes().get(name.len()) {
                Some(b'=') => fs::write(path, content),
                Some(_) => symlink(content, path),
                None => fs::create_dir(path),
            };
            created.expect("create the entry");
        }
        Self(root)
    }

    fn read(&self) -> Result<Contents, Error> {
        read_directory(&self.0, Naming { prefix: b"/app/", strip: None })
    }
}

impl Drop for Tree {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}

#[test]
fn a_git_checkout_gives_its_visible_files() {
    let entries = [
        ".git/HEAD=x",
        ".gitignore=x",
        "logs/.gitkeep=",
        ".env=x",
        "db/port=1\r\n",
        "db/port~=0",
        "db-old=2",
        "alias>db",
        "submodule/.git=x",
    ];
    let contents = Tree::new("git", &entries).read().unwrap();

    assert_eq!(pairs(&contents), ["/app/alias/port=1\r\n", "/app/db-old=2", "/app/db/port=1\r\n"]);
    assert_eq!(contents.skipped, [".env", "alias/port~", "db/port~"].map(PathBuf::from));
    assert_eq!(contents.empty_directory, Some("submodule".into()));
}

#[test]
fn a_mounted_config_map_gives_the_files_of_its_current_version() {
    // The kubelet has switched `..data`, but has not yet updated the links beside it.
    let entries =
        ["..old/gone=1", "..new/port=2", "..new/.env=3", "..data>..new", "gone>..data/gone"];
    let contents = Tree::new("config-map", &entries).read().unwrap();
    assert_eq!(pairs(&contents), ["/app/.env=3", "/app/port=2"]);
}

#[test]
fn a_file_that_cannot_be_read_is_an_error() {
    for (label, entry) in
        [("dangling", "bad>missing"), ("loop", "bad>."), ("device", "bad>/dev/null")]
    {
        let error = Tree::new(label, &["good=1", entry]).read().unwrap_err();
        let is_named = matches!(&error.location, Location::File(path) if path.starts_with("bad"));
        assert!(is_named, "{label}: {error:?}");
    }
}
