//! Tests which API `etcdctl` uses, with and without `ETCDCTL_API`.
//!
//! Source:     decision 0042.

use std::time::Duration;

use e2e::{Cluster, Exit, Operator, Program, Shell};

const TIMEOUT: Duration = Duration::from_secs(30);

/// The commands that can work on either API. `$D` is a directory, and `$D/k` the key in question.
const COMMANDS: [&str; 6] = [
    "get $D/k",
    "template -once -dry -template t:out",
    "export $D",
    "du $D/",
    "member list",
    "user list",
];

/// What v2 and v3 hold, and the outcomes without the variable for each [`Auth`]. These have one letter
/// for each of [`COMMANDS`]: the API whose answer is given, or `F` for a failure that asks to choose.
#[rustfmt::skip]
const GRID: &[(&str, &str, [&str; 4])] = &[
    //                         Off       V2AsRoot  V2AsGuest V3AsUser
    ("",         "",         ["333333", "333332", "333332", "333333"]),
    ("$D/k old", "",         ["22F223", "22F232", "2FF232", "FFFF33"]),
    ("/other 1", "",         ["233323", "233332", "2FF232", "333333"]),
    ("",         "$D/k new", ["333333", "333333", "333333", "333333"]),
    ("/other 1", "$D/k new", ["333333", "333333", "333333", "333333"]),
    ("$D/k new", "$D/k new", ["333333", "333333", "333333", "FF3333"]),
    ("$D/k old", "$D/k new", ["FF3333", "FF3333", "333333", "FF3333"]),
    ("$D/k old", "/other 1", ["FFFF33", "FFFF33", "FFFF33", "FFFF33"]),
];

/// Which auth is on, and who runs the commands. v2's guests may do nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Auth {
    Off,
    V2AsRoot,
    V2AsGuest,
    V3AsUser,
}

const ENABLE_V2_AUTH: &str = "export ETCDCTL_API=2; etcdctl user add root:pw; etcdctl auth enable
    etcdctl -u root:pw role revoke guest --path '/*' --readwrite";
const ENABLE_V3_AUTH: &str =
    "export ETCDCTL_API=3; etcdctl user add root:pw; etcdctl user add app:pw
    etcdctl role add app; etcdctl role grant-permission app --prefix readwrite /app/
    etcdctl user grant-role app app; etcdctl auth enable";

fn start(program: Program, options: &[(&str, &str)]) -> (Cluster, Shell) {
    let cluster = Cluster::with_options("api-choice", &[program], options);
    let home = cluster.directory().join("home");
    let shell = Shell::new(home, Program::OurEtcdctl, &cluster.endpoints().join(","));
    (cluster, shell)
}

fn start_ours() -> (Cluster, Shell) {
    start(Program::Ours, &[("bcrypt-cost", "4")])
}

fn check_grid((_cluster, shell): (Cluster, Shell), auth: Auth) {
    let (enable, login) = match auth {
        Auth::Off => ("true", ""),
        Auth::V2AsRoot => (ENABLE_V2_AUTH, "ETCDCTL_USERNAME=root:pw ETCDCTL_USER=root:pw"),
        Auth::V2AsGuest => (ENABLE_V2_AUTH, ""),
        Auth::V3AsUser => (ENABLE_V3_AUTH, "ETCDCTL_USERNAME=app:pw ETCDCTL_USER=app:pw"),
    };
    shell.ok(enable);

    let mut failures = Vec::new();
    for (row, (in_v2, in_v3, outcomes)) in GRID.iter().enumerate() {
        shell.ok(&format!(
            r#"D=/app/{row}; root() {{ etcdctl --user root:pw "$@"; }}
            root rm -r /app; root rm /other; root del --prefix /; set -e
            [ -z "{in_v2}" ] || root set {in_v2}; [ -z "{in_v3}" ] || root put {in_v3}
            echo "{{{{keyOrDefault \"$D/k\" \"none\"}}}}" > t"#
        ));

        for (command, outcome) in COMMANDS.iter().zip(outcomes[auth as usize].chars()) {
            let run = |api| {
                shell.run(&format!("D=/app/{row}; {login} ETCDCTL_API={api} etcdctl {command}"))
            };
            let found = run("");
            let is_right = if outcome == 'F' {
                let names_remedy = ["ETCDCTL_API", "-backend"].map(|it| found.stderr.contains(it));
                found.exit == Exit::Code(1) && found.stdout.is_empty() && names_remedy != [false; 2]
            } else {
                let chosen = run(if outcome == '2' { "2" } else { "3" });
                (&found.stdout, found.exit) == (&chosen.stdout, chosen.exit)
            };
            if !is_right {
                failures.push(format!("row {row}, `{command}` is not {outcome}: {found:?}"));
            }
        }

        // With `ETCDCTL_API` set, `get`, `template` and `export` print the value in the selected API.
        let may_read_v2 = matches!(auth, Auth::Off | Auth::V2AsRoot);
        for (api, held) in [("2", if may_read_v2 { in_v2 } else { "" }), ("3", in_v3)] {
            for command in &COMMANDS[..3] {
                // Go's members cannot list hidden names.
                let skip = if (api, *command) == ("2", "export $D") { "--skip-hidden" } else { "" };
                let line =
                    format!("D=/app/{row}; {login} ETCDCTL_API={api} etcdctl {command} {skip}");
                let stdout = shell.run(&line).stdout;
                let value = ["old", "new"].into_iter().find(|value| stdout.contains(value));
                if value != held.strip_prefix("$D/k ") {
                    failures.push(format!("row {row}, `{line}` prints {stdout:?}"));
                }
            }
        }
    }
    assert!(failures.is_empty(), "{auth:?}:\n{}", failures.join("\n"));
}

#[test]
fn the_variable_or_else_the_data_decides() {
    std::thread::scope(|scope| {
        for auth in [Auth::Off, Auth::V2AsRoot, Auth::V2AsGuest, Auth::V3AsUser] {
            scope.spawn(move || check_grid(start_ours(), auth));
        }
        #[cfg(feature = "real")]
        check_grid(start(Program::GoEtcd34, &[("enable-v2", "true")]), Auth::Off);
    });
}

#[test]
fn root_reads_a_key_that_is_closed_to_guests_and_disables_v2_auth() {
    let (_cluster, shell) = start_ours();
    shell.ok(&format!("etcdctl set /k v; {ENABLE_V2_AUTH}"));
    assert_eq!(shell.ok("etcdctl get /k --user root:pw"), "v\n");
    assert_eq!(shell.ok("echo pw | etcdctl --user root --password-file /dev/stdin get /k"), "v\n");
    assert_ne!(shell.run("etcdctl auth disable").exit, Exit::Code(0));

    let unclear = shell.run("etcdctl put /new 1; etcdctl --user root:pw auth disable");
    assert!(unclear.exit == Exit::Code(1) && unclear.stderr.contains("ETCDCTL_API"), "{unclear:?}");

    shell.ok("etcdctl del /new; etcdctl --user root:pw auth disable");
    assert_eq!(shell.ok("ETCDCTL_API=2 etcdctl get /k"), "v\n");
}

#[test]
fn leftovers_of_a_migration_are_never_shown_and_stop_mattering_when_v2_is_off() {
    let mut site = Operator::start("migrated", 1, &[]);
    site.ok(r#"unset ETCDCTL_API; echo '{{range ls "/app"}}{{.Value}}{{end}}' > t"#);
    site.ok("etcdctl set /app/a old; etcdctl set /app/b old; etcdutl v2-to-v3 --endpoints $M0");
    let template = "etcdctl template -once -template t:out && cat out";
    assert_eq!(site.ok(template), "oldold\n");

    // The second delete leaves v3 without any key.
    for change in ["put /app/a new", "del /app/a", "del /app/b"] {
        site.ok(&format!("etcdctl {change}"));
        assert_eq!(site.fails("etcdctl get /app/a", &["ETCDCTL_API"]).stdout, "");
        site.fails(template, &["-backend etcdv3"]);
    }
    site.fails("etcdctl get app/a", &["ETCDCTL_API"]);
    site.fails(&format!("etcdctl set /app/0 fresh; {template}"), &["-backend etcdv3"]);

    site.restart(|spec| spec.set("enable-v2", "false"));
    assert_eq!(site.ok("etcdctl get /app/a"), "");
    assert_eq!(site.ok(template), "\n");
}

#[test]
#[cfg(feature = "real")]
fn a_key_that_was_deleted_from_v3_stays_deleted_on_members_of_go() {
    let (_cluster, shell) = start(Program::GoEtcd34, &[("enable-v2", "true")]);
    shell.ok("etcdctl set /moved old; etcdctl set /kept old; etcdctl put /moved old");
    shell.ok("etcdctl del /moved; etcdctl lock /l true; etcdctl lock /l true");

    let deleted = shell.run("etcdctl get /moved");
    assert!(deleted.exit == Exit::Code(1) && deleted.stderr.contains("ETCDCTL_API"), "{deleted:?}");
    assert_eq!(shell.ok("etcdctl get /kept"), "old\n");
}

#[test]
fn watch_follows_both_apis() {
    let (_cluster, shell) = start_ours();

    // Nothing shows when a watch has begun, so the write is repeated. It leaves both stores empty.
    for before in ["true", "etcdctl lock l true"] {
        shell.ok(before);
        let mut watch = shell.start("etcdctl watch /k");
        let write = "etcdctl set /k seen; etcdctl rm /k";
        let exit = e2e::until(TIMEOUT, || watch.exit().or_else(|| Some(shell.ok(write)).and(None)));
        assert!(exit == Some(Exit::Code(0)) && watch.log().contains("seen"), "{}", watch.log());
    }

    // A script for v3 is not disturbed by other keys of v2, but it is told of a change to its own.
    shell.ok("etcdctl set /other 1");
    let mut watch = shell.start("etcdctl watch /k");
    let is_seen = || shell.ok("etcdctl put /k new") == "OK\n" && watch.log().contains("PUT");
    assert!(e2e::until(TIMEOUT, || is_seen().then_some(())).is_some(), "{}", watch.log());

    let write = "etcdctl set /k old";
    let exit = e2e::until(TIMEOUT, || watch.exit().or_else(|| Some(shell.ok(write)).and(None)));
    assert!(exit == Some(Exit::Code(1)) && watch.log().contains("ETCDCTL_API"), "{}", watch.log());
}

#[test]
fn watch_follows_v2_past_a_silent_endpoint_and_fails_if_v2_refuses_it() {
    let (_cluster, shell) = start_ours();
    let silent = [(); 4].map(|()| std::net::TcpListener::bind("127.0.0.1:0").expect("a port"));
    let silent = silent.each_ref().map(|it| format!("http://{}", it.local_addr().expect("a port")));
    let line =
        format!("env ETCDCTL_ENDPOINTS=$ETCDCTL_ENDPOINTS,{} etcdctl watch /k", silent.join(","));
    let mut watch = shell.start(&line);
    let write = "etcdctl set /k seen; etcdctl rm /k";
    let exit = e2e::until(TIMEOUT, || watch.exit().or_else(|| Some(shell.ok(write)).and(None)));
    assert_eq!(exit, Some(Exit::Code(0)), "{}", watch.log());

    shell.ok(ENABLE_V2_AUTH);
    for line in ["etcdctl watch /k", "timeout 20 etcdctl --user root:wrong watch /k"] {
        let refused = shell.run(line);
        let names_variable = refused.stderr.contains("ETCDCTL_API");
        assert!(refused.exit == Exit::Code(1) && names_variable, "{refused:?}");
    }
}

#[test]
fn users_and_auth_are_those_of_v3_until_v2_has_a_user() {
    let (_cluster, shell) = start_ours();
    shell.ok("set -e; etcdctl set /flannel/config 1; etcdctl user add root:pw
        etcdctl user grant-role root root; etcdctl auth enable");
    assert_eq!(shell.run("etcdctl put k v").exit, Exit::Code(1));

    shell.ok("etcdctl --user root:pw auth disable; ETCDCTL_API=2 etcdctl user add ann:pw");
    assert_eq!(shell.ok("etcdctl user list"), "ann\n");
}

#[test]
fn hidden_keys_are_keys_of_v2_too() {
    let (_cluster, shell) = start_ours();
    shell.ok("etcdctl set /app/_secret s; etcdctl set /_fleet/m 1; etcdctl put /other 1");
    for command in ["export /app", "du /_fleet"] {
        let found = shell.run(&format!("etcdctl {command}"));
        assert!(found.exit == Exit::Code(1) && found.stderr.contains("ETCDCTL_API"), "{found:?}");
    }
}

#[test]
fn a_script_for_v3_runs_beside_unrelated_v2_keys() {
    let script = "set -e; etcdctl put k v; etcdctl get k; etcdctl get none; etcdctl del k
        etcdctl get k --prefix; etcdctl --command-timeout 9s get none; etcdctl put k v; etcdctl role list";
    let check = |(_cluster, shell): (Cluster, Shell)| {
        // This fails where v2 is off.
        let _ = shell.run("etcdctl set /flannel/config 1");
        let found = shell.run(script);
        assert_eq!((&*found.stdout, &*found.stderr), ("OK\nk\nv\n1\nOK\n", ""), "{found:?}");
    };

    check(start_ours());
    #[cfg(feature = "real")]
    {
        check(start(Program::GoEtcd34, &[("enable-v2", "true")]));
        check(start(Program::GoEtcd34, &[("enable-v2", "false")]));
        check(start(Program::GoEtcd37, &[]));
    }
}

#[test]
fn all_commands_reach_the_cluster_that_a_variable_of_v2_names() {
    let mut site = Operator::start("endpoint-variables", 1, &[]);
    site.ok("unset ETCDCTL_ENDPOINTS");
    for variable in ["ETCDCTL_ENDPOINT", "ETCDCTL_PEERS"] {
        for api in ["", "3"] {
            // An invalid format ends the command before it can reach the default endpoint.
            let etcdctl = format!("ETCDCTL_API={api} {variable}=$M0 etcdctl");
            let endpoints = format!("ETCDCTL_ENDPOINTS=[{}]", site.cluster.endpoints()[0]);
            site.fails(&format!("{etcdctl} --debug -w none del /k"), &[&endpoints]);
            assert_eq!(site.ok(&format!("{etcdctl} put /k v && {etcdctl} del /k")), "OK\n1\n");
        }
    }
    site.ok("ETCDCTL_ENDPOINTS=unix://none v2 -C $M0 ls");

    let report = site.ok("ETCDCTL_PEERS=$M0, etcdutl v2-to-v3 --dry-run");
    assert!(report.contains(&site.cluster.endpoints()[0]), "{report}");

    let with_domain =
        "ETCDCTL_PEERS=$M0 ETCDCTL_DISCOVERY_SRV=a.invalid etcdutl v2-to-v3 --dry-run";
    site.fails(with_domain, &["pass --endpoints"]);

    // The endpoints of confd's file count last.
    site.ok(r#"echo 'nodes = ["unix://none"]' >confd.toml; echo text >t"#);
    let template = "etcdctl template -config-file confd.toml -once -dry -template t:out";
    for line in [format!("ETCDCTL_PEERS=$M0 {template}"), format!("{template} --endpoints $M0")] {
        let output = site.run(&line);
        assert!(output.code == 0 && !output.stderr.contains("unix://none"), "{output}");
    }
}

#[test]
fn a_shell_that_is_set_up_for_v2_runs_the_commands_of_v3_that_need_none_of_its_keys() {
    let mut site = Operator::start("v2-shell", 1, &[("bcrypt-cost", "4")]);
    site.ok("export ETCDCTL_API=2; etcdctl set /k old");
    for (line, expected) in [
        ("etcdctl doctor", "m0"),
        ("etcdctl service list", ""),
        ("etcdctl lock l echo held", "held"),
        ("etcdctl history --v2 /k", "old"),
        ("etcdctl help lock", "etcdctl lock"),
        ("etcdctl member replace --help", "etcdctl member replace"),
        ("etcdctl help", "doctor"),
        ("etcdctl completion bash", "doctor"),
        // As with v2's commands, the flag wins over its variable.
        ("etcdctl --no-sync -o json --total-timeout 9s -C $M0 lease list", r#""cluster_id""#),
        ("(unset ETCDCTL_ENDPOINTS; ETCDCTL_PEERS=$M0 etcdctl endpoint status)", ", true, "),
        ("etcdctl -C $M0 get --search old /", "/k"),
        ("etcdctl export -- /", "k: old"),
        ("echo 'k: new' | TMPDIR=$PWD etcdctl apply /app - --yes; etcdctl get /app/k", "new\n"),
    ] {
        let stdout = site.ok(line);
        assert!(stdout.contains(expected), "{line}: {stdout}");
    }

    for command in ["del /k", "put --if-absent /k new", "wait --absent /k", "auth status"] {
        site.fails(&format!("etcdctl {command}"), &["set ETCDCTL_API=3"]);
    }

    site.ok("export ETCDCTL_API=3; etcdctl user add root:pw && etcdctl auth enable");
    site.ok("ETCDCTL_API=2 ETCDCTL_USERNAME=root:pw etcdctl lease list");
    site.ok("ETCDCTL_API=2 etcdctl -u root:pw lease list");
}

#[test]
fn the_commands_of_v2_take_the_flags_of_v3_but_fail_if_the_variable_selects_v3() {
    let mut site = Operator::start("v3-shell", 1, &[("bcrypt-cost", "4")]);
    site.ok("etcdctl cluster-health");
    for command in ["set /k v", "ls", "user remove ann"] {
        site.fails(&format!("etcdctl {command}"), &["set ETCDCTL_API=2"]);
    }

    site.ok("unset ETCDCTL_API; ETCDCTL_CACERT=/nonexistent etcdctl ls");
    site.ok("etcdctl user add root:pw && etcdctl auth enable");
    site.fails("etcdctl set /k v", &["v3 auth is on"]);
    site.ok("etcdctl --user root:pw set /k v");
    assert!(site.ok("etcdctl --user root --password pw -w json ls").contains(r#""key":"/k""#));

    // v3 has no keys, but it is the API whose auth is on.
    site.ok("etcdctl --user root:pw auth disable && etcdctl set /k v");
}
