//! Tests `auth export`, `diff`, `apply` and `who`.

use std::sync::atomic::{AtomicBool, Ordering};

use e2e::v3::json::credentials;
use e2e::v3::typed::with_key;
use e2e::{Cluster, Etcdctl, Finished, Program, SetAtEnd};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

const USERS: [&str; 3] = ["ann", "no", "a b: #c"];
const ROLES: [&str; 4] = ["pay", "010", "x, y", "[é]"];
const KEYS: [&str; 5] = ["a", "a/", "a/1", "b", "c"];

/// One member with auth on.
struct Site(Cluster);

impl Site {
    fn start(server: Program) -> Self {
        let cluster = Cluster::with_options("access-files", &[server], &[("bcrypt-cost", "4")]);
        let _ = cluster.connect(0).enable_auth();
        Self(cluster)
    }

    fn run_as(&self, user: &str, arguments: &str, input: &str) -> Finished {
        let password = credentials(user)["password"].as_str().expect("a password").to_owned();
        let mut all = vec!["--user", user, "--password", &password, "auth"];
        all.extend(arguments.split(' '));
        Etcdctl::ours(self.0.endpoints()).run_with_input(&all, input)
    }

    fn run(&self, arguments: &str, input: &str) -> Finished {
        self.run_as("root", arguments, input)
    }

    #[track_caller]
    fn apply(&self, file: &str) {
        let _ = self.run("apply - --prune --yes --allow-unrelated", file).success();
    }

    /// Gives a user that `apply` has created a known password, and logs in.
    fn login(&self, user: &str) -> e2e::Client {
        self.0.connect(0).login("root").ok("auth/user/changepw", credentials(user));
        self.0.connect(0).login(user)
    }
}

fn random_file(random: &mut StdRng) -> String {
    let mut file = json!({"roles": {}, "users": {"root": ["root"]}});
    for role in ROLES {
        let permission = |_| {
            let key = *KEYS[..3].choose(random).expect("keys");
            let kinds = [
                json!({"key": key}),
                json!({"prefix": key}),
                json!({"from-key": key}),
                json!({"from": key, "before": "c"}),
            ];
            let mut permission = kinds.choose(random).expect("kinds").clone();
            permission["allow"] = json!(["read", "write", "readwrite"].choose(random));
            permission
        };
        file["roles"][role] = (0..3).map(permission).collect();
    }
    for user in USERS {
        file["users"][user] = ROLES.into_iter().filter(|_| random.random_ratio(1, 3)).collect();
    }
    file.to_string()
}

fn check_round_trips(other: Program) {
    let (first, second) = (Site::start(Program::Ours), Site::start(other));
    for seed in 0..6 {
        let file = random_file(&mut StdRng::seed_from_u64(seed));
        first.apply(&file);
        let _ = first.run("diff -", &file).success();

        let format = ["export", "export -w json"][usize::from(seed % 2 == 0)];
        let exported = first.run(format, "").success();
        second.apply(&exported);
        assert_eq!(second.run(format, "").success(), exported);

        let clients = USERS.map(|user| (user, second.login(user)));
        for key in KEYS {
            let who: Value =
                serde_json::from_str(&second.run(&format!("who {key} -w json"), "").success())
                    .expect("JSON");
            for (user, client) in &clients {
                let row =
                    who["users"].as_array().expect("users").iter().find(|row| row["user"] == *user);
                let may = |action: &str| row.is_some_and(|row| row[action] != json!([]));
                let did = [client.range(&with_key(key)).is_ok(), client.try_put(key, "v").is_ok()];
                assert_eq!([may("read"), may("write")], did, "{user} on {key} in\n{exported}");
            }
        }
    }
}

#[test]
fn an_export_recreates_the_access_and_who_agrees_with_requests() {
    check_round_trips(Program::Ours);
}

#[cfg(feature = "real")]
#[test]
fn the_same_holds_for_gos_members() {
    check_round_trips(Program::GoEtcd34);
    check_round_trips(Program::GoEtcd37);
}

#[test]
fn a_reader_is_not_interrupted_while_its_access_changes_form() {
    let files = [
        "roles: {a: [{key: k, allow: read}, {prefix: k, allow: readwrite}]}\nusers: {ann: a}",
        // etcd stores this type beside the old one, because both ranges begin at `k`.
        "roles: {a: [{key: k, allow: read}, {prefix: k, allow: read}]}\nusers: {ann: a}",
        "roles: {b: [{prefix: k, allow: readwrite}]}\nusers: {ann: b}",
        "roles: {b: [{prefix: k, allow: write}], c: [{keys: all, allow: read}]}\nusers: {ann: [b, c]}",
    ];
    let site = Site::start(Program::Ours);
    site.apply(files[0]);
    let (reader, is_done) = (site.login("ann"), AtomicBool::new(false));

    std::thread::scope(|scope| {
        let _end = SetAtEnd(&is_done);
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                reader.range(&with_key("k1")).expect("the access stays");
            }
        });
        for file in files.iter().cycle().take(9) {
            site.apply(file);
            let _ = site.run("diff -", file).success();
        }
    });
}

#[test]
fn a_file_that_would_do_harm_writes_nothing() {
    let site = Site::start(Program::Ours);
    site.apply("roles: {pay: []}\nusers: {ops: root, ann: pay}");
    drop(site.login("ops"));
    let before = site.run("export", "").success();

    let with_role = |permission| format!("roles: {{pay: [{permission}]}}\nusers: {{ops: root}}");
    for (file, cause) in [
        ("roles: {pay: []}\nusers: {ann: pay}".to_owned(), "you are the user \"ops\""),
        ("roles: {}\nusers: {ops: root, root: []}".to_owned(), "the user root would lose"),
        ("roles: {}\nusers: {ops: root, ann: pya}".to_owned(), "not among the file's roles"),
        ("roles: {other: []}\nusers: {}".to_owned(), "--allow-unrelated"),
        ("roles: {}\nusers: {}".to_owned(), "--allow-empty"),
        ("roles: {pay: []}".to_owned(), "`users:`"),
        ("message: Not Found".to_owned(), "roles, users"),
        (before.replace("\n# end of export", ""), "cut off"),
        (with_role("{prefix: '', allow: read}"), "1:24: expected a string that is not empty"),
        (with_role("{from: a, allow: read}"), "`from` with `before`"),
        (with_role("{from: b, before: a, allow: read}"), "greater"),
        (with_role("{key: a, prefix: a, allow: read}"), "one of"),
        (with_role("{key: a}"), "`allow:`"),
    ] {
        let refused = site.run_as("ops", "apply - --prune --yes", &file);
        assert!(refused.stderr.contains(cause), "{file}\n{refused:?}");
    }

    let token = site.0.connect(0).ok("auth/authenticate", credentials("ops"))["token"].clone();
    let arguments = [
        "--auth-jwt-token",
        token.as_str().expect("a token"),
        "auth",
        "apply",
        "-",
        "--prune",
        "--yes",
    ];
    let refused =
        Etcdctl::ours(site.0.endpoints()).run_with_input(&arguments, "roles: {pay: []}\nusers: {}");
    assert!(refused.stderr.contains("the token may be that user's"), "{refused:?}");

    // Neither an unconfirmed change nor an outdated preview is written.
    let file = with_role("{key: a, allow: read}");
    assert_eq!(site.run("diff -", &file).exit, e2e::Exit::Code(1));
    assert_eq!(site.run("diff - --unknown", &file).exit, e2e::Exit::Code(2));
    assert_eq!(site.run("apply -", &file).exit, e2e::Exit::Code(1));
    assert_eq!(site.run("apply - --yes --digest 1", &file).exit, e2e::Exit::Code(75));
    assert_eq!(site.run("export", "").success(), before);
}
