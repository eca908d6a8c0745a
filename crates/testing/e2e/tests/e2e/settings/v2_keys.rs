//! `--v2`.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::Stdio;

use e2e::Operator;
use e2e::operator::{exported, hinted};

use super::exits;

#[test]
fn v2_keys_are_exported_compared_applied_and_undone() {
    check_the_three_commands(Operator::start("settings-v2", 1, &[]));
}

#[cfg(feature = "real")]
#[test]
fn v2_keys_of_go_are_handled_alike() {
    let options = [("enable-v2", "true")];
    let cluster = e2e::Cluster::with_options("settings-v2-go", &[e2e::Program::GoEtcd34], &options);
    check_the_three_commands(Operator::of(cluster));
}

fn check_the_three_commands(mut site: Operator) {
    site.ok(
        "export TMPDIR=$PWD; v2 set /app/db x && v2 set /app/old/deep/key 1 && v2 set /apple 1",
    );
    site.ok("v2 set /app/same 1 && v2 set /app/locks/mine me --ttl 600");
    site.ok(r#"printf '%s\n' 'db/host: db1' 'jobs/: ""' 'same: 1' 'text: a+b&c=%41 é' > app.yaml"#);
    let original = site.ok("etcdctl export --v2 --skip-hidden app");
    assert_eq!(original, exported("db: x\nold/deep/key: 1\nsame: 1\n"));
    site.fails("ETCDCTL_API= etcdctl export /app", &["add --v2"]);

    exits(&mut site, "etcdctl apply --v2 /app app.yaml --yes", 3, &["app.yaml:1:1", "--prune"]);
    exits(&mut site, "etcdctl diff --v2 /app app.yaml", 1, &["delete  /app/old/deep/key"]);
    assert_eq!(site.ok("etcdctl export --v2 --skip-hidden /app"), original);

    let written = site.run("etcdctl apply --v2 /app app.yaml --prune --yes");
    assert_eq!(written.code, 0, "{written}");
    site.ok("etcdctl diff --v2 /app app.yaml && etcdctl export --v2 --skip-hidden /app | grep -v '^#' | cmp - app.yaml");
    assert_eq!(site.ok("v2 get /app/locks/mine && v2 get /apple"), "me\n1\n");

    site.ok(&format!("{} --yes", hinted(&written.stderr, "to undo")));
    assert_eq!(site.ok("etcdctl export --v2 --skip-hidden /app"), original);
}

#[test]
fn the_undo_of_v2_touches_only_what_was_applied() {
    let mut site = Operator::start("settings-v2-undo", 1, &[]);
    site.ok("export TMPDIR=$PWD; v2 set /app/a old-secret && v2 mkdir /app/empty && v2 mkdir /app/short --ttl 600");
    exits(
        &mut site,
        "echo 'short/k: 1' | etcdctl apply --v2 /app - --yes",
        3,
        &["directory with a TTL"],
    );

    site.ok(r"printf 'a: new-secret\n_flag: 1\nempty/k: 1\nnew/k: 1\n' > app.yaml");
    let written = site.run("etcdctl apply --v2 /app app.yaml --hide-values --yes");
    site.ok("v2 set /app/theirs 1");
    assert!(!site.ok(&format!("{} --yes", hinted(&written.stderr, "to undo"))).contains("secret"));

    assert_eq!(
        site.ok("etcdctl export --v2 /app"),
        exported("a: old-secret\nempty/: \"\"\ntheirs: 1\n")
    );
    site.fails("v2 get /app/_flag", &["Key not found"]);
}

#[test]
fn the_undo_of_v2_leaves_later_writes_alone() {
    let mut site = Operator::start("settings-v2-later", 1, &[]);
    site.ok("export TMPDIR=$PWD; for key in a b deleted changed; do v2 set /app/$key old; done");
    let written =
        site.run(r"printf '%s: 1\n' a b changed created | etcdctl apply --v2 /app - --prune --yes");
    let undo = format!("{} --yes", hinted(&written.stderr, "to undo"));

    site.ok("v2 rm /app/b; for key in deleted changed created; do v2 set /app/$key theirs; done");
    exits(&mut site, &undo, 75, &["others have changed 4 keys", "--skip-changed"]);

    site.ok(&format!("{undo} --skip-changed"));
    let expected = exported("a: old\nchanged: theirs\ncreated: theirs\ndeleted: theirs\n");
    assert_eq!(site.ok("etcdctl export --v2 /app"), expected);
}

#[test]
fn a_directory_with_hidden_keys_is_kept() {
    let mut site = Operator::start("settings-v2-hidden", 1, &[]);
    site.ok("export TMPDIR=$PWD; v2 set /app/d/_hidden 1");

    exits(
        &mut site,
        "echo 'd: 1' | etcdctl apply --v2 /app - --allow-unrelated --prune --yes",
        1,
        &["cannot replace /app/d/"],
    );
    let pruned =
        site.run("echo 'a: 1' | etcdctl apply --v2 /app - --allow-unrelated --prune --yes");
    assert!(pruned.code == 0 && pruned.stderr.contains("name it in the source"), "{pruned}");
    site.ok(r"printf 'a: 1\nd/:\n' | etcdctl diff --v2 /app - && v2 get /app/d/_hidden");
}

#[test]
fn what_v2_cannot_store_is_rejected_before_any_write() {
    let mut site = Operator::start("settings-v2-invalid", 1, &[]);
    for (entry, text) in [
        ("../other: 1", "is not a v2 path"),
        ("b//c: 1", "is not a v2 path"),
        ("b: !!binary /w==", "binary value"),
        ("b/: 1", "cannot have a value"),
        (r"b: 1\nb/c: 1", "both a key and a directory"),
    ] {
        let line = format!(r"printf 'a: 1\n{entry}\n' | etcdctl apply --v2 /app - --yes");
        exits(&mut site, &line, 3, &["standard input:2:1", text]);
    }
    exits(
        &mut site,
        "echo 'a: 1' | etcdctl apply --v2 /$UNSET/ - --prune --yes",
        128,
        &["v2 path"],
    );
    assert_eq!(site.ok("v2 ls /"), "");
}

#[test]
fn a_v2_key_that_changes_after_the_preview_is_not_overwritten() {
    let mut site = Operator::start("settings-v2-conflict", 1, &[]);
    site.ok("v2 set /app/a 1 && echo 'a: 2' > app.yaml");
    let home = site.ok("echo -n $PWD");

    let terminal = nix::pty::openpty(None, None).expect("a terminal");
    let mut command = site.cluster.etcdctl().command(&["apply", "--v2", "/app", "app.yaml"]);
    command.current_dir(&home).env("TMPDIR", &home).stdout(Stdio::piped());
    command.stdin(terminal.slave.try_clone().unwrap()).stderr(terminal.slave);
    let mut child = command.spawn().unwrap();
    let mut preview = BufReader::new(child.stdout.take().unwrap()).lines();
    assert!(preview.any(|line| line.unwrap().contains("1 to change")));

    site.ok("v2 set /app/a theirs");
    let mut keyboard = std::fs::File::from(terminal.master);
    keyboard.write_all(b"y\n").unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(75));
    assert_eq!(site.ok("v2 get /app/a"), "theirs\n");

    // Nothing was written, so the undo has no keys.
    assert_eq!(site.ok("cat etch-undo-*/*.yaml | grep -c a: || :"), "0\n");
}
