//! Tests commands with members that restart, with large values, and with keys that contain control
//! characters.

use e2e::{Cluster, Process, Program, Shell, TIMEOUT, eventually};

const AUTH: &str = "etcdctl user add root:r && etcdctl auth enable";

fn start(label: &str, program: Program, options: &[(&str, &str)]) -> (Cluster, Shell) {
    let cluster = Cluster::with_options(label, &[program], options);
    let mut shell =
        Shell::new(cluster.directory().join("home"), Program::OurEtcdctl, &cluster.endpoints()[0]);
    shell.export("ETCDCTL_API", "3");
    shell.export("ETCDCTL_COMMAND_TIMEOUT", "60s");
    (cluster, shell)
}

/// Waits until `is_done`, while the process keeps running.
#[track_caller]
fn wait_for(process: &mut Process, is_done: impl Fn(&Process) -> bool) {
    eventually("the work of the command", TIMEOUT, || {
        assert_eq!(process.exit(), None, "{}", process.log());
        is_done(process).then_some(())
    });
}

/// A restart makes a member forget all simple tokens.
fn commands_log_in_again(label: &str, program: Program) {
    let (mut cluster, mut shell) = start(label, program, &[]);
    shell.ok(AUTH);
    shell.export("ETCDCTL_USER", "root:r");
    let lease = shell.ok("etcdctl lease grant 6 | cut -d' ' -f2");
    let mut keep_alive = shell.start(&format!("etcdctl lease keep-alive {lease}"));
    let mut watch = shell.start("etcdctl watch a/k --rev 1");
    let endpoint = &cluster.endpoints()[0];
    let mut mirror = shell.start(&format!(
        "etcdctl make-mirror {endpoint} --prefix a/ --dest-prefix b/ --dest-user root:r"
    ));
    let mut observer = shell.start("etcdctl elect -l a");
    for value in ["before", "after"] {
        shell.ok(&format!("etcdctl put a/k {value}"));
        wait_for(&mut watch, |it| it.log().contains(value));
        wait_for(&mut observer, |it| it.log().contains(value));
        wait_for(&mut mirror, |_| shell.ok("etcdctl get b/k").contains(value));
        if value == "before" {
            cluster.member_mut(0).kill_and_restart();
        }
    }
    assert_eq!(watch.log().matches("PUT").count(), 2, "{}", watch.log());
    // On a slow machine, the restart may take longer than the lease lives.
    let renewals = keep_alive.log().matches("keepalived").count();
    eventually("a renewal", TIMEOUT, || {
        (keep_alive.exit().is_some() || keep_alive.log().matches("keepalived").count() > renewals)
            .then_some(())
    });
    assert!(!keep_alive.log().contains("Error"), "{}", keep_alive.log());
}

#[test]
fn running_commands_survive_a_server_restart() {
    commands_log_in_again("etcdctl-restart", Program::Ours);
}

#[cfg(feature = "real")]
#[test]
fn running_commands_survive_the_restart_of_a_go_server() {
    commands_log_in_again("etcdctl-restart-go", Program::GoEtcd34);
}

#[test]
fn make_mirror_respects_the_transaction_limits_of_the_destination() {
    let (_source, shell) = start("mirror-source", Program::Ours, &[]);
    // Each transaction of the source writes 50 keys of 16 kB.
    let fill = |batch: &str| {
        let script = format!(
            "v=$(printf %016000d 0); (echo; for n in $(seq 50); do echo put {batch}$n $v; done; echo; echo) | etcdctl txn"
        );
        shell.ok(&script);
    };
    ["a", "b", "c", "d"].into_iter().for_each(fill);
    let low_limits = [("max-request-bytes", "100000"), ("max-txn-ops", "4")];
    // The first page is larger than this limit, too.
    let cases =
        [("mirror-default", &[][..], ""), ("mirror-low", &low_limits, "--max-recv-bytes 1000000")];
    let mut destinations = cases.map(|(label, options, flags)| {
        let (cluster, there) = start(label, Program::Ours, options);
        let mirror =
            shell.start(&format!("etcdctl make-mirror {} {flags}", cluster.endpoints()[0]));
        (mirror, there, cluster)
    });
    for count in [200, 250] {
        for (mirror, there, _) in &mut destinations {
            let line = "etcdctl get '' --prefix --count-only -w fields";
            wait_for(mirror, |_| there.ok(line).contains(&format!("\"Count\" : {count}\n")));
        }
        if count == 200 {
            fill("e");
        }
    }
    let sizes = shell.ok("etcdctl du --max-recv-bytes 1000000");
    assert!(sizes.ends_with("4.0 MB        250  total\n"), "{sizes}");
    assert!(destinations.iter().all(|(_, there, _)| there.ok("etcdctl du") == sizes));
}

#[test]
fn tables_and_listings_escape_control_characters_in_names() {
    let (_cluster, mut shell) = start("etcdctl-escape", Program::Ours, &[]);
    shell.export("K", "a\u{1b}[2J\nb");
    let lease = shell.ok("etcdctl lease grant 600 | cut -d' ' -f2");
    shell.export("L", lease.trim());
    shell.ok(r#"etcdctl put "$K" v --lease $L"#);
    for line in [
        "etcdctl du",
        "etcdctl du -w table",
        "etcdctl get a --prefix -w table",
        "etcdctl get a --search v",
        "etcdctl lease timetolive $L --keys",
        r#"etcdctl role add "$K""#,
        "etcdctl role list",
        r#"etcdctl role add r && etcdctl role grant-permission r read "$K" --prefix && etcdctl role get r"#,
        r#"etcdctl user add "$K:p" > added && etcdctl user list"#,
        r#"etcdctl user grant-role "$K" "$K" > granted && etcdctl user get "$K" --detail"#,
        r#"ETCDCTL_API=2 etcdctl rm "$K" 2>&1 | cat"#,
    ] {
        let shown = shell.ok(line);
        assert!(shown.contains(r"a\u{1b}[2J\nb") && !shown.contains('\u{1b}'), "{line}: {shown:?}");
    }
    assert_eq!(shell.ok("etcdctl get a --prefix"), "a\u{1b}[2J\nb\nv\n");
}

/// With TLS, Go's server sends the headers of a response before it refuses an unknown method.
#[cfg(feature = "real")]
#[test]
fn search_works_with_a_go_server_over_tls() {
    let (addresses, directory) = (e2e::Addresses::new(), e2e::TempDir::new("search-tls"));
    let host = addresses.claim();
    let authority = e2e::certificates::Authority::new(directory.path(), "ca");
    let server = authority.server("server", &[&host.to_string()]);
    let secure = format!("https://{host}:2479");
    let _member = e2e::Etcd::builder(Program::GoEtcd351)
        .member("m0", host, directory.path())
        .set("listen-client-urls", format!("{},{secure}", e2e::etcd::client_url(host)))
        .set("cert-file", server.cert.display().to_string())
        .set("key-file", server.key.display().to_string())
        .start();
    let mut shell = Shell::new(directory.join("home"), Program::OurEtcdctl, &secure);
    shell.export("ETCDCTL_CACERT", &authority.ca.display().to_string());
    let found = shell.ok("etcdctl put k apple && etcdctl get k --search ppl");
    assert_eq!(found, "OK\nk\napple\n");
}
