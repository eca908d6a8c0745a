//! Instances that fail or are disabled, and what Prometheus gets.

use e2e::{Cluster, Exit, Process, Program, TIMEOUT, http, metrics};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::{Site, wait_for};

/// Lists the instances without timestamps, and counts the keys that consumers read.
const LIST: &str = "etcdctl service list --all | sed 's/ since 20[^ ]*:/:/'; etcdctl get --prefix /s --keys-only | grep -c .";

fn register(site: &Site, flags: &str) -> Process {
    let quick = "--check-interval 50ms --check-timeout 30s --drain 0s --layout registrator";
    site.shell.start(&format!("etcdctl service register {quick} {flags}"))
}

fn metrics(site: &Site) -> String {
    let all = metrics::page(site.cluster.member(0).client());
    let lines = all.lines().filter_map(|line| line.strip_prefix("etcd_service_"));
    lines.filter(|line| !line.ends_with(" 0")).collect::<Vec<_>>().join("\n")
}

#[test]
fn a_failed_service_is_listed_as_down_until_service_forget() {
    let site = Site::start("service-status", Program::Ours);
    site.shell.ok("touch up");
    let mut process = register(
        &site,
        "web --port 80 --check cmd:true --check 'cmd:[ -e up ] || ! echo disk full'",
    );
    site.wait_output(LIST, "web 127.0.0.1:80 passing\n2\n");
    site.shell.ok("rm up");
    site.wait_output(
        LIST,
        "web 127.0.0.1:80 failing: check 2: exit status: 1: disk full\nweb down\n0\n",
    );
    let rows: Value =
        serde_json::from_str(&site.shell.ok("etcdctl service list web --all -w json")).unwrap();
    assert_eq!((&rows[0]["state"], &rows[0]["port"]), (&json!("failing"), &json!(80)));
    assert_eq!(rows[1], json!({"service": "web", "state": "down"}));
    assert!(site.shell.ok("etcdctl service list --all -w table").contains("disk full |"));
    let down = r#"down{service="web.service.internal"} 1"#;
    let failing = r#"instances{service="web.service.internal",state="failing"} 1"#;
    assert_eq!(metrics(&site), format!("{down}\n{failing}"));
    assert!(
        site.shell
            .run("etcdctl service forget web")
            .stderr
            .contains("still has the failing instance")
    );

    process.signal(Signal::SIGTERM);
    process.wait(TIMEOUT);
    assert_eq!(site.shell.ok("etcdctl service list --all"), "web down\n");
    assert_eq!(metrics(&site), down);
    assert_eq!(
        site.shell.ok("etcdctl service forget web; etcdctl get --prefix ''"),
        "Forgot web\n"
    );
}

#[test]
fn a_disabled_instance_stays_disabled_after_a_restart() {
    let site = Site::start("service-disable", Program::Ours);
    let mut first = register(&site, "web --port 80 --check none --id a");
    wait_for(&first, ": registered", 1);
    site.shell
        .ok("etcdctl service disable web 127.0.0.1:80 --reason 'new disk' --command-timeout 1m");
    let disabled = "web 127.0.0.1:80 disabled: new disk\nweb down\n0\n";
    assert_eq!(site.shell.run(LIST).stdout, disabled);
    first.signal(Signal::SIGTERM);
    first.wait(TIMEOUT);

    let second = register(&site, "web --port 80 --check none --id a");
    wait_for(&second, "not registered yet, because it is disabled: new disk", 1);
    assert_eq!(site.shell.run(LIST).stdout, disabled);
    site.shell.ok("etcdctl service enable web a");
    site.wait_output(LIST, "web 127.0.0.1:80 passing\n2\n");

    // Nobody removes a record that was written by hand.
    site.shell.ok(r#"etcdctl put /skydns/internal/service/web/b '{"host":"h","port":1}'"#);
    for (name, error) in [("b", "so it was not disabled"), ("c", "has no instance")] {
        let failed =
            site.shell.run(&format!("etcdctl service disable web {name} --command-timeout 3s"));
        assert!(failed.exit == Exit::Code(1) && failed.stderr.contains(error), "{failed:?}");
    }
    assert_eq!(site.shell.ok("etcdctl get --prefix /etch/services/disabled"), "");
}

#[test]
fn prometheus_discovery_lists_only_instances_that_the_user_may_read() {
    let site = Site::of(Cluster::start_with("service-sd", &[Program::Ours], |_, it| {
        it.set("bcrypt-cost", "4")
    }));
    let flags = ["web --port 1 --tag a,b --meta rack.id=7", "web --port 2 --tag a", "db --port 3"];
    let all = flags.map(|flags| register(&site, &format!("{flags} --check none --ttl 3600")));
    all.iter().for_each(|process| wait_for(process, ": registered", 1));
    assert_eq!(site.shell.ok("etcdctl service list --tag a --tag b"), "web 127.0.0.1:1\n");
    let get = |query: &str, login: Option<&str>| {
        let headers = Vec::from_iter(login.map(|login| ("Authorization", login)));
        let path = format!("/etch/services/prometheus{query}");
        let response =
            http::request(site.cluster.member(0).client(), "GET", &path, &headers, "").unwrap();
        (response.status, serde_json::from_str::<Vec<Value>>(&response.body).unwrap_or_default())
    };
    let labels = json!({
        "__meta_etcd_service": "web",
        "__meta_etcd_service_id": "127-0-0-1-1",
        "__meta_etcd_service_metadata_rack_id": "7",
        "__meta_etcd_tags": ",a,b,",
    });
    assert_eq!(
        get("?tag=b", None),
        (200, vec![json!({"targets": ["127.0.0.1:1"], "labels": labels})])
    );

    site.shell.ok(
        "set -e; export ETCDCTL_API=3; etcdctl user add root:r; etcdctl user grant-role root root
        etcdctl user add web:w; etcdctl role add web; etcdctl user grant-role web web
        etcdctl role grant-permission web read /skydns/internal/service/web/ --prefix; etcdctl auth enable",
    );
    let [root, web, wrong] = ["Basic cm9vdDpy", "Basic d2ViOnc=", "Basic d2ViOng="].map(Some);
    for (query, login, status, count) in [
        ("", root, 200, 3),
        ("?layout=registrator&service=db", root, 200, 1),
        ("", web, 200, 2),
        ("?service=db", web, 403, 0),
        ("", wrong, 401, 0),
        ("", None, 401, 0),
        ("?tags=a", root, 400, 0),
    ] {
        let (found, groups) = get(query, login);
        assert_eq!((found, groups.len()), (status, count), "{query} {login:?}");
    }
    assert_eq!(metrics(&site), r#"instances{service="",state="passing"} 3"#);
}

#[test]
fn a_service_is_listed_as_down_before_its_first_check_passes() {
    let site = Site::start("service-crash", Program::Ours);
    let _starting = register(&site, "web --port 80 --check cmd:false --check-interval 1h");
    site.wait_output(LIST, "web down\n0\n");
}

/// Starts an instance of `job` that exits with the code that is written to the file `id`.
fn job(site: &Site, id: &str, flags: &str) -> Process {
    let script =
        format!("trap \"exit 0\" TERM; until [ -s {id} ]; do sleep 0.02; done; exit $(cat {id})");
    let flags = format!("--port 1 --id {id} --drain 0s --command-timeout 1m {flags}");
    site.shell.start(&format!("etcdctl service run job {flags} -- sh -c '{script}'"))
}

#[test]
fn a_finished_job_is_reported_as_down_unless_it_succeeded() {
    let site = Site::start("service-job", Program::Ours);
    let start = |id| {
        let process = job(&site, id, "--check none");
        wait_for(&process, ": registered", 1);
        process
    };
    let end = |mut process: Process, id, code| {
        site.write(id, code);
        process.wait(TIMEOUT);
        metrics(&site)
    };
    let down = r#"down{service="job.service.internal"} 1"#;
    assert_eq!(end(start("a"), "a", "3"), down);
    assert_eq!(end(start("b"), "b", "0"), "");

    // A success clears only the failures from before its start.
    let (slow, failing) = (start("slow"), start("failing"));
    end(failing, "failing", "3");
    assert_eq!(end(slow, "slow", "0"), down);
    site.shell.ok("etcdctl service run job --port 1 --check none -- true");
    assert_eq!(metrics(&site), "");
    let (slow, quick) = (start("first"), start("second"));
    end(quick, "second", "0");
    assert_eq!(end(slow, "first", "0"), "");

    // A server that is told to stop also exits with 0. Its sibling must not have retired it.
    let mut server = start("c");
    assert!(end(start("d"), "d", "0").contains("passing"));
    server.signal(Signal::SIGTERM);
    server.wait(TIMEOUT);
    assert_eq!(metrics(&site), down);

    // An instance has no key before the result of its first check, so its sibling cannot see it.
    site.shell.ok("etcdctl service forget job");
    let starting = job(&site, "e", "--check 'cmd:sleep 60' --check-timeout 1m");
    site.wait_output("etcdctl service list --all", "job down\n");
    end(start("f"), "f", "0");
    assert_eq!(end(starting, "e", "3"), down);
}

#[test]
fn an_operator_can_publish_the_names_of_services_despite_auth() {
    let mut site = e2e::Operator::start("service-names", 1, &[("auth-open-service-names", "true")]);
    site.ok(
        "etcdctl service register web --port 80 --check cmd:true --drain 0s > registered 2>&1 &",
    );
    site.ok("retry eval 'etcdctl service list | grep web' && etcdctl user add root:word && etcdctl auth enable");

    let page = metrics::page(site.cluster.member(0).client());
    assert!(page.contains(r#"etcd_service_down{service="web.service.internal"}"#), "{page}");
}
