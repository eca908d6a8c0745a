//! Continuous runs, with changes of keys, services, resources and templates.

use std::time::{Duration, Instant};

use e2e::{Cluster, Exit, eventually};
use nix::sys::signal::Signal;
use proto::etcdserverpb::PutRequest;

use super::{Host, TIMEOUT, member};

/// Puts keys, a hundred in each transaction.
fn put_all(cluster: &Cluster, pairs: impl IntoIterator<Item = (String, String)>) {
    let put = |(key, value): (String, String)| PutRequest {
        key: key.into(),
        value: value.into(),
        ..PutRequest::default()
    };
    let client = cluster.connect(0);
    for puts in pairs.into_iter().map(put).collect::<Vec<_>>().chunks(100) {
        client.put_all(puts.to_vec()).expect("a transaction");
    }
}

#[test]
fn changed_resources_and_templates_are_reloaded() {
    let cluster = member();
    for mode in ["-interval 1", "-watch"] {
        let host = Host::new(&cluster);
        host.sh("resource a one; resource b kept");
        let running = host.start(mode);
        host.wait_for("out/b", "kept");
        host.sh(r#"printf two > etc/templates/a; rm etc/conf.d/b.toml; resource c "$NAME"; resource d '{{end}}'"#);
        host.wait_for("out/a", "two");
        host.wait_for("out/c", "shop\n");
        running.wait_log("out/b is kept, but no longer updated");
        running.wait_log("Unable to process template etc/templates/d, template: d:1:");
        assert_eq!(host.sh("ls -A out"), "a\nb\nc\n");
    }
}

#[test]
fn keys_are_read_at_each_interval() {
    let cluster = member();
    let host = Host::new(&cluster);
    host.sh(r#"resource a '{{getv "/k" "none"}}' 'keys = "/k"'"#);
    let _running = host.start("-interval 1 -prefix /interval");
    host.wait_for("out/a", "none");
    host.sh("put /interval/k new");
    host.wait_for("out/a", "new");
}

#[test]
fn a_burst_of_changes_causes_one_reload() {
    let cluster = member();
    let host = Host::new(&cluster);
    host.sh(r#"for n in a b; do
        resource $n '{{getv "/k" "none"}} ' 'keys = "/k"' 'reload_cmd = "cat out/a out/b >> log; echo >> log; sleep 0.2"'
    done"#);
    let mut running = host.start("-watch -prefix /merged");
    host.wait_for("log", "none none \n");
    host.sh("put /merged/k x");
    host.wait_for("log", "none none \nx x \n");
    (1..=20).for_each(|value| put_all(&cluster, [("/merged/k".to_owned(), value.to_string())]));
    eventually("the last reload", TIMEOUT, || host.read("log").ends_with("20 20 \n").then_some(()));
    assert!(host.read("log").lines().count() < 2 + 20);
    assert_eq!(running.end(Signal::SIGTERM), Exit::Code(0));
}

#[test]
fn continuous_changes_are_written_after_the_maximum_wait() {
    let cluster = member();
    let host = Host::new(&cluster);
    host.sh(r#"printf '{{keyOrDefault "/steady" "none"}}' > t"#);
    let running =
        host.start("-template t:out/a -wait 200ms:600ms -backend etcdv3 -log-level debug");
    host.wait_for("out/a", "none");
    running.wait_log("Watching");
    let (began, mut value) = (Instant::now(), 0);
    let writes = || running.0.log().matches("has been updated").count();
    eventually("three more writes", TIMEOUT, || {
        value += 1;
        put_all(&cluster, [("/steady".to_owned(), value.to_string())]);
        (writes() >= 4).then_some(())
    });
    assert!(began.elapsed() >= Duration::from_millis(400), "{:?}", began.elapsed());
    host.wait_for("out/a", &value.to_string());
}

#[test]
fn failures_are_retried_and_a_hanging_command_blocks_no_other_template() {
    let cluster = member();
    let host = Host::new(&cluster);
    host.sh(r#"resource a x 'check_cmd = "sleep 100"'
        resource b x 'check_cmd = "[ -e mended ]"'
        resource c x 'reload_cmd = "[ -e mended ] && echo done > log"'
        resource d '{{getv "/held"}}' 'keys = "/held"'"#);
    let mut running = host.start("-watch -check-cmd-timeout 0");
    for text in ["Config check failed", "Reload failed", "key does not exist: /held"] {
        running.wait_log(text);
    }
    host.sh("touch mended; put /held v3");
    for (name, text) in [("out/b", "x"), ("log", "done\n"), ("out/d", "v3")] {
        host.wait_for(name, text);
    }
    host.sh("rm out/d");
    running.0.signal(Signal::SIGHUP);
    host.wait_for("out/d", "v3");
    assert_eq!(running.end(Signal::SIGINT), Exit::Code(0));
    assert_eq!(host.sh("ls -A out | grep -v reload"), "b\nc\nd\n");
}

#[test]
fn a_template_is_rendered_again_when_its_keys_or_services_change() {
    let cluster = member();
    let host = Host::new(&cluster);
    host.sh(r#"printf '{{range service (key "/asked")}}{{.Address}}:{{.Port}} {{end}}' > t
        put /dns/lan/web/1 '{"host":"10.0.0.1","port":80}'; put /dns/lan/web-2/1 '{"host":"10.0.0.9","port":80}'"#);
    let running = host.start("-template t:out/a -dns-prefix /dns -zone lan");
    running.wait_log("WARNING Waiting for a key");
    for (script, expected) in [
        ("put /asked web", "10.0.0.1:80 "),
        (
            r#"put /dns/lan/web/0 oops; put /dns/lan/web/2 '{"host":"10.0.0.2","port":81}'"#,
            "10.0.0.1:80 10.0.0.2:81 ",
        ),
        ("put /asked web-2", "10.0.0.9:80 "),
        ("etcdctl del /dns/lan/web-2/1", ""),
    ] {
        host.sh(script);
        host.wait_for("out/a", expected);
    }
}

#[test]
fn adding_and_removing_ten_thousand_instances_causes_few_file_updates() {
    let cluster = member();
    let host = Host::new(&cluster);
    host.sh(r#"printf '{{len (service "web")}}' > t"#);
    let running = host.start("-template t:out/a -dns-prefix /flap -zone lan");
    host.wait_for("out/a", "0");
    let record = r#"{"host":"10.0.0.1","port":80}"#;
    put_all(&cluster, (0..10_000).map(|it| (format!("/flap/lan/web/{it}"), record.to_owned())));
    host.wait_for("out/a", "10000");
    host.sh("etcdctl del --prefix /flap/");
    host.wait_for("out/a", "0");
    assert!(running.0.log().matches("has been updated").count() < 100);
}

#[test]
fn templates_share_watches_and_a_change_renders_only_the_affected_template() {
    let cluster = member();
    let host = Host::new(&cluster);
    host.sh(r#"printf '{{getv "/k" "none"}}' > etc/templates/t; for n in $(seq 100 199); do
        printf '[template]\nsrc = "t"\ndest = "out/%s"\nprefix = "/many/%s"\nkeys = ["/"]\n' $n $n > etc/conf.d/$n.toml
    done"#);
    let running = host.start("-watch -log-level debug");
    eventually("all files", TIMEOUT, || {
        (running.0.log().matches("has been updated").count() == 100).then_some(())
    });
    host.sh("put /many/150/k three; put /many/160/k two");
    host.wait_for("out/150", "three");
    host.wait_for("out/160", "two");
    host.sh("etcdctl del --prefix /many/160/");
    host.wait_for("out/160", "none");
    let log = running.0.log();
    assert_eq!((log.matches("Watching").count(), log.matches(" sync\n").count()), (2, 103));
    assert!(std::fs::read_dir(format!("/proc/{}/fd", running.0.id())).unwrap().count() < 60);
}
