//! One of the two stores refuses the user, is switched off, or is not served by the endpoint.

use std::time::Duration;

use e2e::{Cluster, Program, Proxy};

use super::{Host, Row, check, check_at};

/// Gives the user `app` all paths of the tests in v3, and enables v3 auth.
const ENABLE_AUTH: &str = r#"export ETCDCTL_API=3
    etcdctl user add root:r; etcdctl role add root; etcdctl user grant-role root root
    etcdctl user add app:p; etcdctl role add app; etcdctl user grant-role app app
    for path in old new none mixed copied services; do etcdctl role grant-permission app --prefix read /$path/; done
    etcdctl auth enable"#;

/// `/old` is in v2, `/new` in v3, and `/none` in neither. `/mixed` has a directory that is only in v2.
/// `/copied` was copied to v3, where a key was then deleted.
const KEYS: &str =
    "set2 /old/a 1; set2 /services/web/a 10.0.0.1:80; put /new/a 2; set2 /none-like 1
    set2 /mixed/list/a 1; put /mixed/b 2; set2 /copied/a 1; set2 /copied/list/b 1; put /copied/a 2";

const WITHHELD: &str = "may have keys in v2, which cannot be read";

#[rustfmt::skip]
const V2_REFUSES: &[Row] = &[
    ("v2 list", "echo kept > out/a; list /old; once $APP; cat out/a", "exit 1|kept", WITHHELD),
    ("v2 key", "list /old/a; once $APP; ls out", "exit 1", WITHHELD),
    ("one path of two", r#"resource a x 'keys = ["/new", "/old"]'; once $APP"#, "exit 1", WITHHELD),
    ("ls", r#"echo '{{ls "old"}}' > t; once $APP -template t:out/a; ls out"#, "exit 1", WITHHELD),
    ("service", r#"echo '{{service "web@registrator"}}' > t; once $APP -template t:out/a; ls out"#, "exit 1", WITHHELD),
    ("both stores", "list /mixed; once $APP; ls out", "exit 1", WITHHELD),
    ("half a copy", "list /copied; once $APP; ls out", "exit 1", WITHHELD),
    ("no user", "list /old; once; ls out", "exit 1", "user name is empty"),
    ("only v2", "list /old; once $APP -backend etcdv2; ls out", "exit 1", "v3 auth is on"),
    ("remedy: root", "list /old; once -backend etcdv2 -basic-auth -username root -password r; cat out/a", "exit 0|[1]", ""),
    ("remedy: only v3", "list /old; once $APP -backend etcdv3; cat out/a", "exit 0|[]", ""),
];

/// What users of v3 rely on, whatever becomes of v2.
#[rustfmt::skip]
const V3_WORKS: &[Row] = &[
    ("v3 list", "list /new; once $APP; cat out/a", "exit 0|[2]", ""),
    ("empty list", "list /none; once $APP; cat out/a", "exit 0|[]", ""),
    ("default", r#"echo '{{keyOrDefault "/none/a" "d"}}{{key "new/a"}}{{service "db@registrator"}}' > t
        once $APP -template t:out/a; cat out/a"#, "exit 0|d2[]", ""),
];

#[rustfmt::skip]
const V2_UNSUPPORTED: &[Row] = &[
    ("no v2", "list /old; once $APP; cat out/a", "exit 0|[]", ""),
    ("only v2", "list /old; once $APP -backend etcdv2; ls out", "exit 1", "the endpoint does not serve v2"),
];

fn start(program: Program, enable_v2: Option<&str>) -> Cluster {
    Cluster::start_with("templates-stores", &[program], |_, spec| {
        let spec = if program == Program::Ours { spec.set("bcrypt-cost", "4") } else { spec };
        match enable_v2 {
            Some(value) => spec.set("enable-v2", value),
            None => spec.unset("enable-v2"),
        }
    })
}

#[test]
fn v2_keys_that_v3_auth_withholds_are_not_rendered_as_empty() {
    let cluster = start(Program::Ours, None);
    Host::new(&cluster).sh(&format!("{KEYS}; {ENABLE_AUTH}"));
    check(&cluster, &[V2_REFUSES, V3_WORKS].concat());
}

#[test]
fn v2_keys_behind_a_grpc_proxy_are_not_rendered_as_empty() {
    let cluster = start(Program::Ours, None);
    Host::new(&cluster).sh(KEYS);
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);

    let row = ("v2 list", "list /old; once; ls out", "exit 1", WITHHELD);
    check_at(&format!("http://{}", proxy.address), &[&[row], V3_WORKS].concat());
}

#[test]
fn v3_users_can_render_while_guests_may_read_v2() {
    let cluster = start(Program::Ours, None);
    Host::new(&cluster).sh(&format!("{KEYS}; {}; {ENABLE_AUTH}", enable_v2_auth("--write")));
    check(&cluster, V3_WORKS);
}

#[test]
fn keys_that_v2_auth_withholds_are_not_rendered_as_empty_behind_a_proxy() {
    let cluster = start(Program::Ours, None);
    Host::new(&cluster).sh(&format!("{KEYS}; {}", enable_v2_auth("--readwrite")));
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);

    let list = "etcdctl service list web --layout registrator 2>&1 | grep -c 'not looked at'";
    let rows =
        [("v2 list", "list /old; once; ls out", "exit 1", WITHHELD), ("list", list, "1", "")];
    check_at(&format!("http://{}", proxy.address), &rows);
}

#[test]
fn v3_users_can_render_if_v2_has_auth_but_no_keys() {
    let cluster = start(Program::Ours, None);
    Host::new(&cluster).sh(&format!("put /new/a 2; {}", enable_v2_auth("--readwrite")));
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);
    check_at(&format!("http://{}", proxy.address), V3_WORKS);
}

/// Returns commands that enable v2 auth, and take `access` to all keys away from guests.
fn enable_v2_auth(access: &str) -> String {
    format!(
        "export ETCDCTL_API=2; etcdctl user add root:r; etcdctl auth enable
        etcdctl -u root:r role revoke guest --path '/*' {access} --admit-guests"
    )
}

#[test]
fn v2_users_need_no_v3_login_while_v2_is_open() {
    let cluster = start(Program::Ours, Some("true"));
    Host::new(&cluster).sh(&format!("{KEYS}; {ENABLE_AUTH}"));

    let service =
        r#"echo '{{len (service "web@registrator")}}' > t; once -template t:out/a; cat out/a"#;
    let rows = [
        ("v2 list", "list /old; once; ls out", "exit 1", "choose with -backend etcdv2"),
        ("remedy", "list /old; once -backend etcdv2; cat out/a", "exit 0|[1]", ""),
        ("service", service, "exit 0|1", "WARNING Cannot read v3, so only v2 keys are used"),
        ("v3 list", "list /new; once; ls out", "exit 1", "user name is empty"),
    ];
    check(&cluster, &[&rows, V3_WORKS].concat());
}

fn check_without_v2(program: Program, enable_v2: Option<&str>, rows: &[Row]) {
    let cluster = start(program, enable_v2);
    Host::new(&cluster).sh(&format!("put /new/a 2; {ENABLE_AUTH}"));
    check(&cluster, &[rows, V3_WORKS].concat());
}

#[test]
fn v3_users_can_render_if_v2_is_switched_off() {
    check_without_v2(Program::Ours, Some("false"), V2_UNSUPPORTED);
}

#[test]
fn a_template_that_renders_correctly_logs_no_error() {
    for enable_auth in [ENABLE_AUTH.to_owned(), enable_v2_auth("--readwrite")] {
        let cluster = start(Program::Ours, None);
        let host = Host::new(&cluster);
        host.sh(&format!(r#"put /new/a 2; printf %s '{{{{key "new/a"}}}}' > t; {enable_auth}"#));
        let running = host.start("-template t:out/a --user app:p");
        host.wait_for("out/a", "2");

        // A refused watch would be reported at its second attempt, after half a second.
        let error = e2e::until(Duration::from_secs(1), || running.0.log().find("ERROR"));
        assert!(error.is_none(), "{}", running.0.log());
    }
}

#[cfg(feature = "real")]
#[test]
fn v3_users_can_render_from_go_3_4_without_v2() {
    check_without_v2(Program::GoEtcd34, Some("false"), V2_UNSUPPORTED);
}

#[cfg(feature = "real")]
#[test]
fn v3_users_can_render_from_go_3_7() {
    check_without_v2(Program::GoEtcd37, None, V2_UNSUPPORTED);
}

#[test]
fn enabling_auth_under_a_running_template_is_logged_and_keeps_the_file() {
    let cluster = start(Program::Ours, None);
    let host = Host::new(&cluster);
    host.sh("set2 /old/a 1; list /old");
    let running = host.start("-watch --user app --password p -log-level debug");
    host.wait_for("out/a", "[1]");
    running.wait_log("Watching");

    host.sh(ENABLE_AUTH);
    host.sh("ETCDCTL_API=2 etcdctl --username root:r set /old/a 3");
    running.wait_log("Cannot read from v2");
    assert_eq!(host.read("out/a"), "[1]");

    host.sh("ETCDCTL_API=3 etcdctl --user root:r auth disable");
    host.wait_for("out/a", "[3]");
    host.sh("set2 /old/a 4");
    host.wait_for("out/a", "[4]");
}

#[test]
fn a_refused_key_stops_mattering_when_the_template_no_longer_asks_for_it() {
    let cluster = start(Program::Ours, None);
    let host = Host::new(&cluster);
    host.sh(&format!("put /new/next /secret; put /new/a 2; {ENABLE_AUTH}"));
    host.sh(r#"printf %s '{{with key "/new/next"}}{{key .}}{{end}}' > t"#);
    let running = host.start("-template t:out/a --user app --password p");
    running.wait_log("permission denied");

    host.sh("put --user root:r /new/next /new/a");
    host.wait_for("out/a", "2");
}
