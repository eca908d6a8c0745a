//! What `apply` writes, and when it stops.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::Stdio;

use e2e::operator::{exported, hinted};
use e2e::{Operator, TIMEOUT, eventually};

use super::{exits, revision};

#[test]
fn settings_are_exported_compared_applied_and_undone() {
    check_the_three_commands(Operator::start("settings", 1, &[]));
}

#[cfg(feature = "real")]
#[test]
fn the_commands_work_with_every_release_of_go() {
    use e2e::{Cluster, Program};
    for program in [Program::GoEtcd34, Program::GoEtcd351, Program::GoEtcd37] {
        check_the_three_commands(Operator::of(Cluster::start("settings-go", program, 1)));
    }
}

fn check_the_three_commands(mut site: Operator) {
    site.ok("etcdctl put /app/db/host db1 && etcdctl put /app/port 010 && etcdctl put /app/new 1");
    site.ok(
        r"printf '\0\377' | etcdctl put $(printf '/app//odd\377') && etcdctl put /app/lock me --ttl 600",
    );
    site.ok("etcdctl put /staging/db/host db0 && etcdctl put /staging/port 010");
    site.ok(
        "etcdctl put /staging/old x && etcdctl put /staging-2/keep y && etcdctl put /staging z",
    );
    site.ok("etcdctl put /staging/lock other --ttl 600");

    let file = site.ok("etcdctl export /app > app.yaml && cat app.yaml");
    assert_eq!(
        file,
        exported("'\\x2fodd\\xff': !!binary AP8=\ndb/host: db1\nnew: 1\nport: '010'\n")
    );
    assert_eq!(site.ok("etcdctl diff /app/ app.yaml"), "");
    site.ok("etcdctl export /app/ -w json | etcdctl diff /app/ -");

    let difference = site.run("etcdctl diff /staging app.yaml --show-values");
    let expected = "create  /staging//odd\\xff\n  + (2 bytes of binary data)\n\
                    change  /staging/db/host\n  - db0\n  + db1\ncreate  /staging/new\n  + 1\n\
                    delete  /staging/old\n  - x\n2 to create, 1 to change, 1 to delete\n";
    assert_eq!((difference.code, difference.stdout.as_str()), (1, expected));

    let before = revision(&mut site);
    let preview = site.run("etcdctl apply /staging app.yaml --prune --dry-run");
    assert!(preview.code == 0 && !preview.to_string().contains("db1"), "{preview}");
    assert_eq!(revision(&mut site), before, "a preview writes nothing");

    let original = site.keys("/staging");
    let written = site.run(&hinted(&preview.stderr, "to write this"));
    assert_eq!((written.code, revision(&mut site)), (0, before + 1), "{written}");
    assert_eq!(site.ok("etcdctl export /staging/"), file);
    site.ok("for key in /staging /staging-2/keep /staging/lock; do etcdctl get --fail $key || exit; done");

    site.ok("etcdctl apply /staging/ app.yaml --prune --yes");
    assert_eq!(revision(&mut site), before + 1, "only what differs is written");

    site.ok(&format!("{} --yes", hinted(&written.stderr, "to undo")));
    assert_eq!(site.keys("/staging"), original);
}

#[test]
fn nothing_is_deleted_by_accident() {
    let mut site = Operator::start("settings-accidents", 1, &[]);
    site.ok("etcdctl put /app/a 1 && etcdctl put /app/b 2 && echo 'a: 1' > a.yaml");
    site.ok("mkdir -p empty tree/submodule && printf 1 > tree/a && : > blank.yaml");
    let before = revision(&mut site);

    for (source, text) in [
        ("blank.yaml", "the file is empty"),
        ("missing.yaml", "no such file"),
        ("empty", "--allow-empty"),
        ("tree", "tree/submodule"),
    ] {
        exits(&mut site, &format!("etcdctl apply /app/ {source} --prune --yes"), 3, &[text]);
    }
    for (producer, text) in [
        ("etcdctl export /typo/", "--allow-empty"),
        ("etcdctl export /app/ --rev 99", "the file is empty"),
        ("etcdctl get --prefix /app/ --limit 1 -w json", "cut off"),
        ("etcdctl get --prefix /app/ --keys-only -w json", "no values"),
        (r"printf 'c: 3\nd: *e\n'", "standard input:2:4: invalid YAML"),
    ] {
        exits(&mut site, &format!("{producer} | etcdctl apply /app/ - --prune --yes"), 3, &[text]);
    }
    for prefix in ["''", "/$UNSET", "--v2 /"] {
        let line = format!("etcdctl apply {prefix} a.yaml --prune --yes");
        exits(&mut site, &line, 128, &["--allow-root"]);
    }
    assert!(site.run("etcdctl apply /app/ a.yaml --yes").stderr.contains("kept 1 key"));
    site.ok("etcdctl diff /app/ a.yaml --ignore-extra");
    assert_eq!(revision(&mut site), before);

    site.ok("etcdctl put /app/a mine --ttl 600");
    exits(&mut site, "etcdctl apply /app/ a.yaml --prune --yes", 75, &["nothing was written"]);
    assert_eq!(site.keys("/app/"), "/app/a mine /app/b 2");
    exits(&mut site, "etcdctl diff /app/ a.yaml", 1, &["skip    /app/a"]);
    site.ok("etcdctl put /app/c 3 && etcdctl apply /app/ empty --prune --allow-empty --yes");
    assert_eq!(site.keys("/app/"), "/app/a mine");
}

#[test]
fn only_a_dry_run_succeeds_without_writing() {
    let mut site = Operator::start("settings-consent", 1, &[]);
    site.ok("etcdctl put /app/a 1 && etcdctl put /app/a 2 && echo 'a: 1' > a.yaml");

    let lines = ["etcdctl apply /app/ a.yaml", "etcdctl revert /app/a --to-revision 2"];
    for line in lines {
        exits(&mut site, line, 1, &["nothing was written", "--dry-run"]);
        site.ok(&format!("{line} --dry-run && {line} --dry-run --yes"));
    }
    assert_eq!(revision(&mut site), 3);

    site.ok("etcdctl put /app/a 1");
    site.ok(&lines.join(" && "));
}

#[test]
fn values_are_shown_only_on_a_terminal_or_on_request() {
    let mut site = Operator::start("settings-values", 1, &[]);
    site.ok("etcdctl put /app/a old-secret && etcdctl put /app/a secret && echo 'a: new-secret' > a.yaml");

    for line in [
        "diff /app/ a.yaml",
        "apply /app/ a.yaml --dry-run",
        "revert /app/a --to-revision 2 --dry-run",
    ] {
        for (flag, is_terminal, is_shown) in [
            ("", false, false),
            ("--show-values", false, true),
            ("", true, true),
            ("--hide-values", true, false),
        ] {
            let terminal = nix::pty::openpty(None, None).unwrap();
            let arguments: Vec<_> = line.split(' ').chain(flag.split_terminator(' ')).collect();
            let mut command = site.cluster.etcdctl().command(&arguments);
            command.current_dir(site.cluster.directory().join("home"));
            let screen = terminal.slave.try_clone().unwrap();
            if is_terminal {
                command.stdout(screen);
            } else {
                command.stderr(screen);
            }
            let mut output = command.output().unwrap();

            // Other tests' processes may have inherited the terminal, so it has no end of file.
            let mut screen = File::from(terminal.slave);
            screen.write_all(b"\0").unwrap();
            BufReader::new(File::from(terminal.master)).read_until(0, &mut output.stdout).unwrap();
            let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert!(text.contains("change  /app/a"), "{line} {flag}: {text}");
            assert_eq!(text.contains("secret"), is_shown, "{line} {flag}: {text}");
        }
    }
}

#[test]
fn a_binary_key_has_no_lossy_name_in_json() {
    let mut site = Operator::start("settings-json", 1, &[]);
    site.ok(r"etcdctl put /app/a 1 && etcdctl put $(printf '/app/\377') 1 && echo 'a: 1' > a.yaml");

    for line in
        ["diff /app/ a.yaml", "apply /app/ a.yaml --prune", "revert --prefix /app/ --to-revision 2"]
    {
        let output = site.run(&format!("etcdctl {line} -w json"));
        let expected = r#"{"keys":[{"action":"delete","key_base64":"L2FwcC//"}]"#;
        assert!(output.stdout.starts_with(expected), "{output}");
    }
}

#[test]
fn the_undo_of_many_keys_leaves_later_writes_alone() {
    let mut site = Operator::start("settings-undo", 1, &[]);
    let written = site.run("seq -f 'k%g: 1' 17 | etcdctl apply /app/ - --yes");
    let undo = format!("{} --yes", hinted(&written.stderr, "to undo"));

    site.ok("etcdctl put /app/theirs 1 && etcdctl put /app/k1 theirs");
    exits(&mut site, &undo, 75, &["skip    /app/k1 ", "--skip-changed"]);
    assert_eq!(revision(&mut site), 4);

    site.ok(&format!("{undo} --skip-changed"));
    assert_eq!(site.keys("/app/"), "/app/k1 theirs /app/theirs 1");
}

#[test]
fn pruning_can_be_limited_to_the_keys_of_an_earlier_file() {
    let mut site = Operator::start("settings-prune-from", 1, &[]);
    site.ok(r"printf 'a: 1\nb: 2\n' > old.yaml && etcdctl apply / old.yaml --yes && etcdctl put /theirs 3");

    site.ok("echo 'a: 1' | etcdctl apply / - --prune-from old.yaml --yes");
    assert_eq!(site.keys("/"), "/a 1 /theirs 3");
    site.ok("echo 'a: 1' | etcdctl apply / - --prune --allow-root --yes");
    assert_eq!(site.keys("/"), "/a 1");
}

#[test]
fn no_failure_of_diff_looks_like_a_difference() {
    let mut site = Operator::start("settings-diff", 1, &[]);
    site.ok("echo 'a: 1' > a.yaml");
    let is_error = |site: &mut Operator, line: &str| {
        let output = site.run(line);
        assert!(output.code > 1 && !output.stderr.is_empty(), "$ {line}\n{output}");
    };

    for line in [
        "etcdctl diff /app/",
        "etcdctl diff /app/ missing.yaml",
        "etcdctl diff /app/ a.yaml --bogus",
        "etcdctl --bogus diff /app/ a.yaml",
        "etcdctl diff /app/ a.yaml -w table",
        "etcdctl diff /app/ a.yaml --endpoints $M0",
        "etcdctl diff /app/ a.yaml > /dev/full",
        "ETCDCTL_API=4 etcdctl diff /app/ a.yaml",
    ] {
        is_error(&mut site, line);
    }

    site.cluster.member_mut(0).kill9();
    is_error(&mut site, "etcdctl diff /app/ a.yaml --command-timeout 200ms");
    is_error(&mut site, "etcdctl diff /app/ a.yaml --command-timeout 200ms --v2");
}

#[test]
fn of_two_concurrent_applies_the_later_one_reports_the_other() {
    let mut site = Operator::start("settings-concurrent", 1, &[]);
    let mut race = |first: &str, second: &str, text: &str| {
        site.ok("echo '{\"x\": 0, \"y\": 0}' | etcdctl apply /app/ - --yes");
        site.ok(&format!("echo '{first}' > first.yaml && echo '{second}' > second.yaml"));
        let [first, second] = ["first", "second"].map(|name| {
            hinted(&site.run(&format!("etcdctl apply /app/ {name}.yaml")).stderr, "to write this")
        });

        site.ok(&first);
        exits(&mut site, &second, 75, &[text, "run the command again"]);
        let between = site.keys("/app/");
        site.ok("etcdctl apply /app/ second.yaml --yes && etcdctl diff /app/ second.yaml");
        between
    };

    let same_key = race("{x: 1, y: 0}", "{x: 2, y: 2}", "/app/x was changed");
    assert_eq!(same_key, "/app/x 1 /app/y 0");
    race("{x: 1, y: 0}", "{x: 0, y: 2}", "others have changed 1 key since the preview: /app/x");
}

#[test]
fn the_limits_of_the_cluster_decide_what_is_one_revision() {
    let limits = [("max-txn-ops", "200"), ("max-request-bytes", "100000")];
    let mut site = Operator::start("settings-limits", 1, &limits);

    let before = revision(&mut site);
    let one = site.run("seq -f 'k%g: 1' 200 | etcdctl apply /app/ - --yes");
    assert!(!one.stderr.contains("do not fit"), "{one}");
    assert_eq!(revision(&mut site), before + 1);

    let original = site.keys("/app/");
    let many = site.run("seq -f 'k%g: 2' 100 300 | etcdctl apply /app/ - --prune --yes");
    assert!(many.code == 0 && many.stderr.contains("300 changes do not fit"), "{many}");
    site.ok(&format!("{} --yes", hinted(&many.stderr, "to undo")));
    assert_eq!(site.keys("/app/"), original);

    let before = revision(&mut site);
    site.ok(r"(seq -f 'a%g: 1' 300; printf 'z: %0100001d\n' 0) > large.yaml");
    let line = "etcdctl apply /app/ large.yaml --yes --hide-values";
    exits(&mut site, line, 3, &["large.yaml:301:1: /app/z is larger than the cluster accepts"]);
    assert_eq!(revision(&mut site), before);
}

#[test]
fn an_apply_that_is_killed_can_be_rerun_or_reverted() {
    let mut site = Operator::start("settings-kill", 1, &[("max-txn-ops", "2")]);
    site.ok("etcdctl put /app/old 1 && seq -f 'k%04g: 1' 2000 > app.yaml");
    let file = site.ok("echo -n $PWD/app.yaml");
    let client = site.cluster.connect(0);

    let arguments = ["apply", "/app/", &file, "--prune", "--allow-unrelated", "--yes"];
    let mut command = site.cluster.etcdctl().command(&arguments);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    eventually("the first writes", TIMEOUT, || (client.get("/app/k0002") == "1").then_some(()));
    child.kill().unwrap();
    let stderr = String::from_utf8(child.wait_with_output().unwrap().stderr).unwrap();
    assert!(!stderr.contains("applied"), "it was not killed midway: {stderr}");
    site.ok("etcdctl get --fail /app/old");

    site.restart(|spec| spec.unset("max-txn-ops"));
    site.ok(
        "etcdctl apply /app/ app.yaml --prune --yes > /dev/null && etcdctl diff /app/ app.yaml",
    );
    assert!(stderr.contains("after revision 2;"), "{stderr}");
    site.ok("etcdctl revert --prefix /app/ --to-revision 2 --yes > /dev/null");
    assert_eq!(site.keys("/app/"), "/app/old 1");
}

#[test]
fn rights_to_the_prefix_are_enough() {
    let mut site = Operator::start("settings-auth", 1, &[("bcrypt-cost", "4")]);
    site.ok("etcdctl user add root:root && etcdctl user add ci:secret && etcdctl role add app");
    site.ok("etcdctl role grant-permission app --prefix readwrite /app/ && etcdctl user grant-role ci app");
    site.ok("etcdctl put /app/old 1 && etcdctl auth enable && export ETCDCTL_USER=ci:secret");

    site.ok("seq -f 'k%03g: 1' 300 > app.yaml");
    let written = site.run("etcdctl apply /app app.yaml --prune --allow-unrelated --yes");
    assert_eq!(written.code, 0, "{written}");
    site.ok("etcdctl diff /app app.yaml && etcdctl export /app | grep -v '^#' | cmp - app.yaml");
    site.ok(&format!("{} --yes", hinted(&written.stderr, "to undo")));
    assert_eq!(site.keys("/app/"), "/app/old 1");

    exits(&mut site, "etcdctl diff /other/ app.yaml", 2, &["permission denied"]);
    assert_eq!(site.fails("etcdctl export /", &["permission denied"]).stdout, "");
}
