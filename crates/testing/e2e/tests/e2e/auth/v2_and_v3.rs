//! v2 and v3 auth together: neither may weaken the other.

use std::net::SocketAddr;

use e2e::v3::json::expand;
use e2e::{Client, Cluster, Operator, Program, TIMEOUT, eventually, http};

use super::refusal;

const V3_ROOT: &str = "root:root-password";
const V2_ROOT: &str = "root:other";

/// `login` is empty, a token, or `NAME:PASSWORD`.
fn status(server: SocketAddr, login: &str, request: &str, body: &str) -> u16 {
    let basic = format!("Basic {}", expand(&format!("`{login}`")).trim_matches('"'));
    let authorization = if login.contains(':') { &basic } else { login };
    let headers = [("Authorization", authorization), ("Content-Type", "application/json")];
    let (method, path) = request.split_once(' ').expect("a method");
    http::request(server, method, path, &headers, body).expect("a response").status
}

#[test]
fn the_v3_root_user_has_full_access_to_v2_if_v3_auth_came_first() {
    for (is_open, options) in [(false, &[][..]), (true, &[("enable-v2", "true")])] {
        let cluster = Cluster::with_options("auth-two-apis", &[Program::Ours], options);
        let server = cluster.member(0).client();
        let root = Client::new(server).enable_auth();
        root.add_user("ann");
        let token = root.token.as_deref().expect("a token");
        let check = |has_v2_auth: bool| {
            for login in ["", "ann:ann-password", V2_ROOT, V3_ROOT, token] {
                let is_v3_root = login == V3_ROOT || login == token;
                let is_root = is_v3_root || (has_v2_auth && login == V2_ROOT);
                let may_use = is_root || (is_open && (login.is_empty() || !has_v2_auth));
                for (request, is_permitted) in [
                    ("GET /v2/keys/", may_use),
                    ("PUT /v2/keys/k", may_use),
                    ("GET /v2/members", may_use || is_open),
                    ("PUT /v2/auth/users/x", is_root),
                    ("DELETE /v2/%61uth/roles/x", is_root),
                    ("POST /v2/members", is_v3_root),
                    ("PUT /v2/members/1", is_v3_root),
                    ("DELETE /v2/%6dembers/1", is_v3_root),
                ] {
                    let status = status(server, login, request, "");
                    assert_eq!(
                        status != 401,
                        is_permitted,
                        "{request} as {login:?}, open {is_open}, v2 auth {has_v2_auth}"
                    );
                }
            }
            assert!(refusal(&root.call("maintenance/snapshot", "{}")).is_none());
        };
        check(false);
        let v2_root = r#"{"user":"root","password":"other"}"#;
        assert_eq!(status(server, V3_ROOT, "PUT /v2/auth/users/root", v2_root), 201);
        assert_eq!(
            ["", V3_ROOT].map(|it| status(server, it, "PUT /v2/auth/enable", "")),
            [401, 200]
        );
        check(true);

        let public = r#"{"role":"guest","grant":{"kv":{"read":["/k"]}},"revoke":{"kv":{"read":["/*"],"write":["/*"]}}}"#;
        assert_eq!(status(server, V2_ROOT, "PUT /v2/auth/roles/guest", public), 200);
        assert_eq!(
            ["GET /v2/keys/k", "GET /v2/keys/l"].map(|it| status(server, "", it, "")),
            [200, 401]
        );
    }
}

/// Turns on v2 auth for a key that only `root:other` may read.
fn close_v2(site: &mut Operator) {
    site.ok("v2 set /k secret && v2 user add root:other && v2 auth enable");
    site.ok("v2 -u root:other role remove guest");
}

/// Returns how many of the ways to v2's keys are open to a v3 user.
fn ways_into_v2(server: SocketAddr, name: &str, password: &str) -> usize {
    let login = format!(r#"{{"name":"{name}","password":"{password}"}}"#);
    let mut client = Client::new(server);
    client.token = client.ok("auth/authenticate", login)["token"].as_str().map(str::to_owned);
    let token = client.token.as_deref().expect("a token");

    let over_http = [
        ("GET /v2/keys/k", ""),
        ("GET /v2/auth/users", ""),
        ("GET /console/api/v2/keys/k", ""),
        ("POST /v3/etch/find", r#"{"v2":true}"#),
    ];
    let mut is_open = Vec::new();
    for login in [token, &format!("{name}:{password}")] {
        is_open
            .extend(over_http.map(|(request, body)| status(server, login, request, body) == 200));
    }
    is_open.push(refusal(&client.call("maintenance/snapshot", "{}")).is_none());

    // A new member would get all keys. These requests are invalid, and so add none.
    is_open.push(status(server, token, "POST /v2/members", "") != 401);
    is_open.push(status(server, token, "POST /v3/cluster/member/add", "{}") != 403);
    is_open.into_iter().filter(|is_open| *is_open).count()
}

const ALL_WAYS: usize = 11;

#[test]
fn only_the_password_of_the_v2_root_makes_a_v3_root_the_root_of_both() {
    let mut site = Operator::start("auth-no-way-up", 1, &[("bcrypt-cost", "4")]);
    let server = site.cluster.member(0).client();
    site.ok("etcdctl user add early:pw && etcdctl user grant-role early root");
    close_v2(&mut site);

    // A client without a password enables v3 auth.
    site.ok("etcdctl user add root:mine && etcdctl auth enable");
    assert_eq!(ways_into_v2(server, "root", "mine"), 0);
    assert_eq!(ways_into_v2(server, "early", "pw"), 0);
    let refused = site.fails("etcdctl --user root:mine snapshot save a.db", &["the same password"]);
    assert!(!refused.stderr.contains("use --user root"), "{refused}");

    // The operator takes over. The other user remains a root of v3.
    site.ok("echo other | etcdctl --user root:mine user passwd root --interactive=false");
    assert_eq!(ways_into_v2(server, "root", "other"), ALL_WAYS);
    assert_eq!(ways_into_v2(server, "early", "pw"), 0);
    site.ok("etcdctl --user root:other snapshot save b.db");

    site.ok("etcdctl --user root:other auth disable");
    site.ok("echo mine | etcdctl user passwd root --interactive=false && etcdctl auth enable");
    assert_eq!(ways_into_v2(server, "root", "mine"), 0);

    // Whoever controls a member can always get in.
    let file = site.cluster.directory().join("password");
    std::fs::write(&file, "from-file").expect("write");
    let file = file.to_string_lossy();
    site.restart(|spec| spec.set("root-password-file", file).set("root-password-reset", "true"));
    assert_eq!(ways_into_v2(server, "root", "from-file"), ALL_WAYS);
    assert_eq!(ways_into_v2(server, "early", "pw"), 0);
}

#[test]
fn a_v3_root_from_before_v2_auth_stays_the_root_of_both_until_v3_auth_is_disabled() {
    let mut site = Operator::start("auth-v3-first", 1, &[("bcrypt-cost", "4")]);
    let server = site.cluster.member(0).client();
    site.ok("etcdctl user add root:mine && etcdctl auth enable");
    site.ok("for it in 'set /k secret' 'user add root:other' 'auth enable'; do v2 -u root:mine $it; done");
    site.ok("echo new | etcdctl --user root:mine user passwd root --interactive=false");
    site.restart(|spec| spec);
    assert_eq!(ways_into_v2(server, "root", "new"), ALL_WAYS);

    site.ok("etcdctl --user root:new auth disable && etcdctl auth enable");
    assert_eq!(ways_into_v2(server, "root", "new"), 0);
    site.restart(|spec| spec);
    assert_eq!(ways_into_v2(server, "root", "new"), 0);
}

/// Go's client sends its token to any of its endpoints.
#[test]
fn the_token_of_a_root_of_both_counts_on_all_members() {
    let mut site = Operator::start("auth-root-token", 3, &[("bcrypt-cost", "4")]);
    close_v2(&mut site);
    site.ok("etcdctl user add root:other && etcdctl auth enable");

    let login = r#"{"name":"root","password":"other"}"#;
    let token = site.cluster.connect(0).ok("auth/authenticate", login)["token"].clone();
    for mut client in site.cluster.connect_all() {
        client.token = token.as_str().map(str::to_owned);
        assert!(refusal(&client.call("maintenance/snapshot", "{}")).is_none());
    }
}

#[test]
fn v2_auth_protects_the_members_in_v3_too() {
    let mut site = Operator::start("auth-v2-members", 1, &[("bcrypt-cost", "4")]);
    close_v2(&mut site);
    let add = "member add m --learner --peer-urls=http://127.0.0.1:1";
    site.fails(&format!("etcdctl {add}"), &["name a v2 user with role root"]);
    site.ok(&format!("etcdctl --user root:other {add}"));

    let id = "$(ETCDCTL_API=3 etcdctl member list | grep unstarted | cut -d , -f 1)";
    for change in [format!("update {id} --peer-urls=http://127.0.0.1:2"), format!("remove {id}")] {
        let command = format!("ETCDCTL_API=3 etcdctl member {change}");
        site.fails(&command, &["name a v2 user with role root"]);
        site.ok(&format!("{command} --user root:other"));
    }
}

#[cfg(feature = "real")]
#[test]
fn a_v3_root_that_a_go_member_has_admitted_has_no_rights_in_v2() {
    let options = [("enable-v2", "true"), ("bcrypt-cost", "4")];
    let programs = [Program::GoEtcd34, Program::Ours];
    let mut site = Operator::of(Cluster::with_options("auth-via-go", &programs, &options));
    close_v2(&mut site);
    drop(site.cluster.connect(0).enable_auth());
    assert_eq!(ways_into_v2(site.cluster.member(1).client(), "root", "root-password"), 0);
}

#[test]
fn top_shows_no_v2_key_names_while_v2_auth_is_on() {
    let mut site = Operator::start("auth-top", 1, &[("bcrypt-cost", "4")]);
    close_v2(&mut site);
    let server = site.cluster.member(0).client();
    let encoded = |name| expand(&format!("`{name}`"));
    let top = eventually("a counted request", TIMEOUT, || {
        std::thread::scope(|scope| {
            let request = r#"{"duration_ms":100,"depth":3}"#;
            let top = scope.spawn(move || Client::new(server).ok("etch/top", request).to_string());
            while !top.is_finished() {
                assert_eq!(status(server, V2_ROOT, "GET /v2/keys/hidden/name", ""), 404);
            }
            top.join().ok().filter(|top| top.contains(&encoded("v2 GET")))
        })
    });
    assert!(!top.contains(&encoded("/hidden/")), "{top}");
}

#[test]
fn setting_a_root_password_warns_if_v2_is_unprotected() {
    let directory = e2e::TempDir::new("auth-open-v2");
    let file = directory.join("password");
    std::fs::write(&file, "secret").expect("write");
    let options = [("enable-v2", "true"), ("root-password-file", &*file.to_string_lossy())];
    let cluster = Cluster::with_options("auth-open-v2", &[Program::Ours], &options);
    cluster.member(0).wait_log("opens the v2 keys to everybody", TIMEOUT);
}

#[test]
fn guests_keep_the_read_access_that_root_has_left_them() {
    let mut site = Operator::start("auth-reading-guests", 1, &[("bcrypt-cost", "4")]);
    site.ok("v2 set /k v; v2 user add root:pw; v2 auth enable");
    site.ok("etcdctl user add root:pw; etcdctl auth enable");
    let server = site.cluster.member(0).client();
    let requests = ["GET /v2/keys/k", "PUT /v2/keys/k", "GET /v2/auth/users", "POST /v2/members"];
    assert_eq!(requests.map(|it| status(server, "", it, "")), [401; 4], "the default role");

    // A revoke opens nothing unless the operator asks for that.
    let revoke = "v2 -u root:pw role revoke guest --write --path '/*'";
    site.fails(revoke, &["--admit-guests"]);
    site.ok("v2 -u root:pw auth disable");
    site.fails(revoke, &["--admit-guests"]);
    site.ok("v2 -u root:pw auth enable");
    assert_eq!(requests.map(|it| status(server, "", it, "")), [401; 4], "after the refusal");

    for (change, expected) in [
        // Nobody has chosen the write access that remains.
        ("revoke guest --read", [401; 4]),
        ("grant guest --read", [401; 4]),
        ("revoke guest --write --admit-guests", [200, 401, 401, 401]),
    ] {
        site.ok(&format!("v2 -u root:pw role {change} --path '/*'"));
        assert_eq!(requests.map(|it| status(server, "", it, "")), expected, "{change}");
    }
    assert_eq!(status(server, "root:wrong", "GET /v2/keys/k", ""), 401);
    site.fails("etcdctl get /k", &["user name is empty"]);
}

#[test]
fn enabling_v3_auth_warns_while_anybody_can_write_v2_keys() {
    warns_of_v2(Program::Ours);

    // Every member must have applied the change before it is asked.
    let mut site = Operator::start("auth-closed-v2", 3, &[("bcrypt-cost", "4")]);
    site.ok("etcdctl user add root:pw");
    assert_eq!(site.run("etcdctl auth enable").stderr, "");
    site.fails("v2 set /k v", &["v3 auth is on"]);
}

#[cfg(feature = "real")]
#[test]
fn enabling_v3_auth_warns_of_the_v2_keys_of_a_go_server() {
    warns_of_v2(Program::GoEtcd34);
}

fn warns_of_v2(server: Program) {
    let options = [("enable-v2", "true"), ("bcrypt-cost", "4")];
    let mut site = Operator::of(Cluster::with_options("auth-warns-of-v2", &[server], &options));
    site.ok("etcdctl user add root:pw");
    let enabled = site.run("etcdctl --user root:pw auth enable");
    assert_eq!((enabled.code, enabled.stdout.as_str()), (0, "Authentication Enabled\n"));
    assert!(enabled.stderr.starts_with("warning: anybody can still write v2 keys"), "{enabled}");
    assert!(!enabled.stderr.contains("v3 keys"), "{enabled}");
    site.ok("v2 set /k v");

    // The last command that is advised gives further advice.
    let mut further = String::new();
    for command in advised(&enabled.stderr) {
        further = site.run(&format!(r"printf 'pw\npw\n' | {command}")).stderr;
    }
    for command in advised(&further) {
        site.ok(&format!("echo pw | {command}"));
    }
    site.fails("v2 set /k v", &["credentials"]);
}

#[test]
fn enabling_v2_auth_warns_of_v3_and_of_guests() {
    let mut site = Operator::start("auth-warns-of-v3", 1, &[("bcrypt-cost", "4")]);
    site.ok("v2 user add root:pw");
    let enabled = site.run("v2 auth enable");
    assert_eq!((enabled.code, enabled.stdout.as_str()), (0, "Authentication Enabled\n"));
    for text in ["anybody can still write v3 keys", "because the role guest allows it"] {
        assert!(enabled.stderr.contains(text), "{enabled}");
    }

    for command in advised(&enabled.stderr) {
        site.ok(&format!(r"printf 'pw\npw\n' | {command}"));
    }
    site.fails("etcdctl put /k v", &["user name is empty"]);
    site.fails("v2 set /k v", &["credentials"]);
    site.ok("v2 -u root:pw auth disable");
    assert_eq!(site.run("v2 -u root:pw auth enable").stderr, "");
}

/// Returns the commands that the hints quote, with time for a busy machine to hash a password.
fn advised(stderr: &str) -> impl Iterator<Item = String> {
    let commands = stderr.split('`').skip(1).step_by(2);
    commands.map(|it| it.replace("--isolated", "--isolated --timeout 30s --total-timeout 30s"))
}
