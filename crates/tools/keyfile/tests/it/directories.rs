//! Directories with one file per key.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use keyfile::{Contents, Error, Hidden, Location, Naming, Problem, Roots, read_directory};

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
        self.read_under("", Hidden::Skipped)
    }

    fn read_under(&self, name: &str, hidden: Hidden) -> Result<Contents, Error> {
        let naming = Naming { prefix: b"/app/", strip: None };
        read_directory(&self.0.join(name), naming, hidden, &Roots::default())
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
    let tree = Tree::new("git", &entries);
    let contents = tree.read().unwrap();

    assert_eq!(pairs(&contents), ["/app/alias/port=1\r\n", "/app/db-old=2", "/app/db/port=1\r\n"]);
    assert_eq!(contents.skipped_files, [".env", "alias/port~", "db/port~"].map(PathBuf::from));
    assert_eq!(contents.empty_directory, Some("submodule".into()));

    for key in [".env", ".git/refs/main", ".gitignore", "alias/port~", "logs/", "logs/.gitkeep"] {
        assert!(contents.skipped.contains(format!("/app/{key}").as_bytes()), "{key}");
    }
    for key in [".envoy", ".other", "logs", "logs/old", "old/"] {
        assert!(!contents.skipped.contains(format!("/app/{key}").as_bytes()), "{key}");
    }

    let all = pairs(&tree.read_under("", Hidden::Read).unwrap()).join(" ");
    assert!(all.contains("/app/.env=x") && all.contains("port~") && !all.contains("HEAD"), "{all}");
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
fn what_is_mounted_beside_the_files_of_a_config_map_is_read_too() {
    let volume = ["..1/port=2", "..1/host=old", "..data>..1", "port>..data/port"];
    let beside = ["host=new", "alias>..data/port", ".env=x", "tls/..2/key=k", "tls/..data>..2"];
    let contents = Tree::new("mounts", &[&volume[..], &beside].concat()).read().unwrap();

    assert_eq!(
        pairs(&contents),
        ["/app/alias=2", "/app/host=new", "/app/port=2", "/app/tls/key=k"]
    );
    assert_eq!(contents.skipped_files, [PathBuf::from(".env")]);
}

#[test]
fn links_stay_in_the_directory_and_out_of_git() {
    for link in [
        "app/a>../private/key",
        "app/a>../private",
        "app/a>../app-2/key",
        "app/a>.hop",
        "app/a>.git/config",
        "app/a>sub/.git",
        "app/..data>../private",
        "app/..data>.git",
        "app/a>.aws/key",
        "app/a>token~",
        "app/..data>.aws",
    ] {
        let files = ["private/key=1", "app-2/key=1", "app/.git/config=1", "app/sub/.git/config=1"];
        let hidden = ["app/.hop>../private/key", "app/.aws/key=1", "app/token~=1"];
        let tree = Tree::new("escape", &[&files[..], &hidden, &[link]].concat());
        let error = tree.read_under("app", Hidden::Skipped).unwrap_err();
        assert!(matches!(error.problem, Problem::EscapingLink), "{link}: {error:?}");
    }

    let tree = Tree::new("hidden-target", &[".shared/key=1", "a>.shared/key"]);
    assert_eq!(tree.read_under("", Hidden::Read).unwrap().entries.len(), 2);
}

#[test]
fn a_link_in_the_path_of_a_source_leads_only_under_its_own_directory() {
    let files = ["private/key=1", "repo/.git/config=1", "repo/releases/2/key=1"];
    let links = ["repo/current>releases/2", "repo/out>../private", "repo/git>.git", "repo/all>."];
    let hidden = ["repo/.env=1", "repo/env>.env", "repo/.worktrees/a", "repo/sync>.worktrees/a"];
    let tree = Tree::new("arguments", &[&files[..], &links, &hidden].concat());
    let is_allowed = |roots: &Roots, name| roots.check_path(&tree.0.join(name)).is_ok();

    let mut roots = Roots::default();
    for name in ["repo/current", "repo/current/key", "repo/sync", "repo/../private/key"] {
        assert!(is_allowed(&roots, name), "{name}");
    }
    for name in [
        "repo/out",
        "repo/out/",
        "repo/out/.",
        "repo/out/key",
        "repo/git/config",
        "repo/all",
        "repo/env",
    ] {
        assert!(!is_allowed(&roots, name), "{name}");
    }

    roots.add(&tree.0).unwrap();
    assert!(is_allowed(&roots, "repo/out/key") && !is_allowed(&roots, "repo/git/config"));
}

#[test]
fn links_that_double_the_files_at_each_level_are_refused() {
    let level = |number| ["a", "b"].map(|name| format!("{number}/{name}>../{}", number + 1));
    let entries: Vec<String> = (0..30).flat_map(level).chain(["30".to_owned()]).collect();
    let entries: Vec<&str> = entries.iter().map(String::as_str).collect();
    let error = Tree::new("doubling", &entries).read().unwrap_err();
    assert!(matches!(error.problem, Problem::TooLarge), "{error:?}");
}

#[test]
fn a_file_that_sops_has_encrypted_is_refused_in_each_syntax() {
    for text in [
        "a: ENC[x]\nsops:\n    mac: ENC[x]\n",
        r#"{"data": "ENC[x]", "sops": {"mac": "ENC[x]"}}"#,
        "a=ENC[x]\nsops_mac=ENC[x]\n",
        "a = ENC[x]\n[sops]\nmac     = ENC[x]\n",
    ] {
        let error = Tree::new("sops", &[&format!("secret={text}")]).read().unwrap_err();
        assert!(matches!(error.problem, Problem::Encrypted), "{text}: {error:?}");
    }
    Tree::new("sops", &["a=ENC[x]", "b=mac: ENC[x]", "c=sops writes ENC[x]"]).read().unwrap();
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
