//! The keys that a registration writes, and what `service list` and `service watch` make of them.

use e2e::{Exit, Program, TIMEOUT};
use nix::sys::signal::Signal;

use super::{Site, wait_for};

#[test]
fn registered_instances_can_be_listed_and_watched() {
    check_keys(&Site::start("service-keys", Program::Ours));
}

#[cfg(feature = "real")]
#[test]
fn registered_instances_can_be_listed_and_watched_with_a_go_server() {
    let cluster = e2e::Cluster::start_with("service-keys-go", &[Program::GoEtcd34], |_, spec| {
        spec.set("heartbeat-interval", "20").set("election-timeout", "100")
    });
    check_keys(&Site::of(cluster));
}

fn check_keys(site: &Site) {
    let watch = site.shell.start("etcdctl service watch web");
    let json = site.shell.start("etcdctl service watch -w json");
    let flags = "--port 80 --address fd00::5 --id a --tag x,y --weight 5 --check none --drain 0s";
    let line = format!("etcdctl service register web {flags} --ttl 5 --layout registrator,grpc");
    let mut register = site.shell.start(&line);
    wait_for(&register, "registered [fd00::5]:80 as a", 1);
    let keys = r#"/etch/services/status/skydns/internal/service/web/
web.service.internal
/services/web/a
[fd00::5]:80
/skydns/internal/service/web/a
{"host":"fd00::5","port":80,"weight":5,"ttl":2,"tags":["x","y"]}
web/a
{"Op":0,"Addr":"[fd00::5]:80","Metadata":null}
"#;
    assert_eq!(site.shell.ok("etcdctl get '' --prefix"), keys);
    assert_eq!(site.shell.ok("ETCDCTL_API=2 etcdctl get /services/web/a"), "[fd00::5]:80\n");
    let fields = r#""service":"web","id":"a","address":"fd00::5","port":80,"priority":10,"weight":5,"tags":["x","y"]"#;
    assert_eq!(site.shell.ok("etcdctl service list web -w json"), format!("[{{{fields}}}]\n"));
    assert!(site.shell.ok("etcdctl service list -w table").contains("| [fd00::5]:80 |"));
    wait_for(&json, &format!("{{\"event\":\"add\",{fields}}}\n"), 1);
    wait_for(&watch, "+ [fd00::5]:80\n", 1);

    // A service with a similar name, a broken record, one with control characters, and a nested
    // one.
    site.shell.ok(r#"zone=/skydns/internal/service
        etcdctl put $zone/web-2/a '{"host":"10.0.0.2","port":2}'
        etcdctl put $zone/web/broken oops
        etcdctl put $zone/web/odd '{"host":"a\u001b\nb","port":3}'
        etcdctl put $zone/web/eu/c '{"host":"c.lan","port":3}'"#);
    let part = "c.lan:3";
    assert_eq!(site.shell.ok("etcdctl service list web"), format!("[fd00::5]:80\n{part}\n"));
    let all = format!("web-2 10.0.0.2:2\nweb [fd00::5]:80\neu.web {part}\n");
    assert_eq!(site.shell.ok("etcdctl service list"), all);
    assert_eq!(site.shell.ok("etcdctl service list web --zone other.lan -w json"), "[]\n");
    wait_for(&watch, part, 1);

    // A refresh sends no value, and must not lose it.
    let v2_key = || e2e::http::get(site.cluster.member(0).client(), "/v2/keys/services/web/a");
    let first = v2_key().expect("a response").body;
    let expiration =
        |body: &str| body.split('"').skip_while(|it| *it != "expiration").nth(2).map(str::to_owned);
    let renewed = e2e::eventually("a refresh", TIMEOUT, || {
        Some(v2_key().expect("a response").body)
            .filter(|body| expiration(body) != expiration(&first))
    });
    assert!(renewed.contains(r#""value":"[fd00::5]:80""#), "{renewed}");

    register.signal(Signal::SIGINT);
    assert_eq!(register.wait(TIMEOUT), Exit::Code(0));
    wait_for(&watch, "- [fd00::5]:80\n", 1);
    wait_for(&json, &format!("{{\"event\":\"remove\",{fields}}}\n"), 1);
    assert_eq!(watch.log(), format!("+ [fd00::5]:80\n+ {part}\n- [fd00::5]:80\n"));
    assert_eq!(site.shell.ok("etcdctl ls /services/web; etcdctl lease list"), "found 0 leases\n");
}

#[test]
fn a_denied_registration_is_logged_once_and_retried() {
    let cluster =
        e2e::Cluster::with_options("service-auth", &[Program::Ours], &[("bcrypt-cost", "4")]);
    let site = Site::of(cluster);
    site.shell.ok(
        "set -e; etcdctl user add root:r; etcdctl user grant-role root root; etcdctl user add web:w
        etcdctl role add web; etcdctl user grant-role web web; ETCDCTL_API=3 etcdctl auth enable",
    );
    let wrong = site.shell.run("etcdctl --user web:x service run web --port 80 -- echo started");
    assert_eq!((wrong.exit, wrong.stdout.as_str()), (Exit::Code(2), ""));
    assert!(wrong.stderr.contains("hint: check the name and the password"), "{}", wrong.stderr);
    let register = site
        .shell
        .start("etcdctl --user web:w service register web --port 80 --check none --ttl 2");
    wait_for(&register, "permission denied", 1);
    wait_for(&register, "hint: none of the user's roles allows this", 1);
    for command in ["list", "watch"] {
        let refused = site.shell.run(&format!("etcdctl --user web:w service {command}"));
        assert!(refused.exit == Exit::Code(1) && refused.stderr.contains("permission denied"));
    }
    let key = "/skydns/internal/service/web/";
    site.shell
        .ok(&format!("etcdctl --user root:r role grant-permission web readwrite {key} --prefix"));
    wait_for(&register, "the entries are up to date again", 1);
    assert_eq!(site.shell.ok("etcdctl --user web:w service list web"), "127.0.0.1:80\n");
    assert_eq!(register.log().matches("permission denied").count(), 1);
}

#[test]
fn key_layouts_of_other_registries_are_written_listed_and_rendered() {
    let site = Site::start("service-layouts", Program::Ours);
    let flags = "--address 10.0.0.1 --port 80 --id a --check none --meta version=v2 --scheme grpc";
    let layouts = ["go-zero", "kratos", "traefik", "grpc=/g", "registrator"];
    let register = site.shell.start(&format!(
        "etcdctl service register user.rpc {flags} --layout {}",
        layouts.join(",")
    ));
    wait_for(&register, ": registered", 1);
    for layout in layouts {
        let list = format!("etcdctl service list --layout {layout}");
        assert_eq!(
            site.shell.ok(&format!("{list}; {list} user.rpc; {list} user")),
            "user.rpc 10.0.0.1:80\n10.0.0.1:80\n"
        );
        site.write(
            "t",
            &r#"{{range service "user.rpc@LAYOUT"}}{{.Name}} {{.Address}}{{end}}"#
                .replace("LAYOUT", layout),
        );
        assert_eq!(
            site.shell.ok("etcdctl template -once -template t:out && cat out"),
            "user.rpc 10.0.0.1"
        );
    }
    site.write("t", r#"{{range service "grpc.user.rpc@kratos"}}{{.ServiceMeta.version}}{{end}}"#);
    assert_eq!(site.shell.ok("etcdctl template -once -template t:out && cat out"), "v2");
}
