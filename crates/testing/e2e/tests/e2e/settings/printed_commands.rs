//! A command in a hint does the same in every shell and directory.

use e2e::Operator;
use e2e::operator::hinted;

use super::exits;

#[test]
fn a_pasted_command_reaches_the_cluster_for_which_it_was_printed() {
    let [mut production, mut staging] =
        ["settings-production", "settings-staging"].map(|label| Operator::start(label, 1, &[]));
    let (wrong, right) =
        (production.cluster.endpoints().join(","), staging.cluster.endpoints().join(","));
    production.ok(
        "etcdctl put /app/a 1 && etcdctl put /app/old 1 && v2 set /app/a 1 && v2 set /app/old 1",
    );
    production.ok("export TMPDIR=$PWD; echo 'a: 2' > app.yaml");
    staging.ok(
        "etcdctl put /app/a 1 && etcdctl put /app/old 1 && v2 set /app/a 1 && v2 set /app/old 1",
    );

    let shells = [
        ":".to_owned(),
        format!("export ETCDCTL_ENDPOINTS={right}"),
        "unset ETCDCTL_ENDPOINTS ETCDCTL_API".to_owned(),
        format!("unset ETCDCTL_ENDPOINTS; export ETCDCTL_API=2 ETCDCTL_PEERS={wrong}"),
        "export ETCDCTL_USER=root:other ETCDCTL_CACERT=missing.pem".to_owned(),
    ];
    let ways = [
        (format!("ETCDCTL_ENDPOINTS={right} etcdctl"), "--v2=false"),
        (format!("ETCDCTL_ENDPOINTS= etcdctl --endpoints {right}"), "--v2=false"),
        (format!("ETCDCTL_ENDPOINTS= ETCDCTL_API=2 ETCDCTL_PEERS={right} etcdctl"), "--v2"),
    ];
    for (program, api) in ways {
        let keys = format!("etcdctl export /app/ {api} -w json");
        let original = staging.ok(&keys);

        for shell in &shells {
            let preview = production.run(&format!("{program} apply /app/ app.yaml --prune"));
            let line = format!("(cd /; {shell}; {})", hinted(&preview.stderr, "to write this"));
            let written = production.run(&line);
            assert!(written.code == 0 && !staging.ok(&keys).contains("old"), "$ {line}\n{written}");

            production
                .ok(&format!("(cd /; {shell}; {} --yes)", hinted(&written.stderr, "to undo")));
            assert_eq!(staging.ok(&keys), original, "$ {line}");
        }
        assert_eq!(production.ok(&keys), original);
    }

    // As if a port-forward led elsewhere by now.
    for (command, purpose) in [
        ("apply /app/ app.yaml --prune", "to write this"),
        ("revert --prefix /app/ --to-revision 2", "to write exactly this"),
    ] {
        let line = hinted(
            &staging.run(&format!("echo 'a: 2' > app.yaml; etcdctl {command}")).stderr,
            purpose,
        );
        production.fails(&line.replace(&right, &wrong), &["not to cluster"]);
    }

    let refused = production.fails(&format!("via {right} auth enable"), &["user add root"]);
    production.ok(&format!("{}:pw", refused.stderr.split('`').nth(1).unwrap()));
    assert_eq!(
        [&mut staging, &mut production].map(|it| it.ok("etcdctl user list")),
        ["root\n", ""]
    );
}

#[test]
fn a_source_that_cannot_be_read_again_gets_no_command() {
    let mut site = Operator::start("settings-pipes", 1, &[]);
    site.ok("echo 'a: 1' > app.yaml");

    for source in [
        "- < app.yaml",
        "/dev/stdin < app.yaml",
        "<(cat app.yaml)",
        "app.yaml --prune-from <(cat app.yaml)",
    ] {
        let line = format!("bash -c 'etcdctl apply /app/ {source}'");
        let stderr = exits(&mut site, &line, 1, &["again with --looked-at 1 --digest"]);
        assert!(!stderr.contains("etcdctl"), "{stderr}");
    }
}

#[test]
fn a_password_is_neither_printed_nor_sent_to_another_cluster() {
    let mut site = Operator::start("settings-passwords", 1, &[("bcrypt-cost", "4")]);
    site.ok("etcdctl user add root:hunter2 && etcdctl auth enable && echo hunter2 > pw");

    for (number, (variables, flags)) in [
        ("ETCDCTL_USER=root:hunter2", ""),
        ("ETCDCTL_USER=root ETCDCTL_PASSWORD=hunter2", ""),
        ("ETCDCTL_API= ETCDCTL_USERNAME=root:hunter2", ""),
        ("", "--user root --password-file pw"),
    ]
    .into_iter()
    .enumerate()
    {
        let written = site
            .run(&format!("echo 'a: {number}' | {variables} etcdctl apply /app/ - --yes {flags}"));
        assert!(written.code == 0 && !written.stderr.contains("hunter2"), "{written}");
        site.ok(&format!("(cd /; {variables} {} --yes)", hinted(&written.stderr, "to undo")));
    }

    for flags in ["--user root:hunter2", "--user root --password hunter2"] {
        let written = site.run(&format!("echo a: $(now) | etcdctl apply /app/ - --yes {flags}"));
        assert!(written.code == 0 && !written.stderr.contains("hunter2"), "{written}");

        let undo = hinted(&written.stderr, "to undo");
        let elsewhere = "ETCDCTL_ENDPOINTS=unix://other:1 ETCDCTL_USER=root:hunter2";
        site.fails(&format!("{elsewhere} {undo} --yes < /dev/null"), &["assword"]);
    }
}

#[test]
fn a_pasted_command_writes_only_the_keys_of_its_preview() {
    let mut site = Operator::start("settings-digest", 1, &[]);
    site.ok("export TMPDIR=$PWD; etcdctl put /app/a 1 && etcdctl put /app/b 1 && v2 set /app/a 1");

    for (api, meanwhile) in [("--v2=false", "echo 'a: 2' > app.yaml"), ("--v2", "v2 set /app/c 1")]
    {
        site.ok(r"printf 'a: 2\nb: 1\n' > app.yaml");
        let preview = site.run(&format!("etcdctl apply /app/ app.yaml --prune --dry-run {api}"));
        site.ok(meanwhile);
        exits(&mut site, &hinted(&preview.stderr, "to write this"), 75, &["since the preview"]);
    }
}

#[test]
fn an_undo_notices_another_history_and_a_key_that_was_created_again() {
    let mut site = Operator::start("settings-undo-digest", 1, &[]);
    site.ok("etcdctl put /app/theirs 1");
    let written = site.run(r"printf 'a: 1\nb: 1\n' | etcdctl apply /app/ - --yes");
    let undo = format!("{} --yes", hinted(&written.stderr, "to undo"));

    // As on a replaced cluster with the same ID, where that revision is somebody else's.
    site.fails(&undo.replace("--undo 3", "--undo 2"), &["wrote other keys"]);

    site.ok("etcdctl put /app/later 1");
    site.fails(&undo.replace("--undo 3", "--undo 3-4"), &["wrote other keys"]);

    site.ok("etcdctl del /app/b && etcdctl put /app/b theirs");
    exits(&mut site, &undo, 75, &["others have changed"]);
}

#[test]
fn the_commands_in_the_messages_of_go_reach_their_cluster_too() {
    let mut site = Operator::start("settings-go-messages", 1, &[("bcrypt-cost", "4")]);
    let endpoints = site.cluster.endpoints().join(",");
    site.ok("etcdctl put '/a b/k' 1");

    let refused = site.fails("etcdctl check perf --prefix '/a b/'", &[&endpoints]);
    let delete = refused.stderr.split('`').nth(1).unwrap();
    assert_eq!(site.ok(&format!("(export ETCDCTL_ENDPOINTS=unix://none; {delete})")), "1\n");
    site.fails("v2 member remove m0", &[&endpoints]);

    site.ok("v2 user add root:pw && v2 auth enable");
    site.ok(&format!(
        "ETCDCTL_API=2 ETCDCTL_USERNAME=root:pw etcdctl --isolated --endpoints {endpoints} --user root user list < /dev/null"
    ));
}
