//! Tests that the Rust client and etcdctl stay logged in while roles and passwords change.

use e2e::{Cluster, Etcdctl, Process, Program, TIMEOUT, eventually};
use etch_client::etcdserverpb::AuthRoleAddRequest;
use etch_client::{Client, Config, Session, User, op};
use serde_json::json;

const JWT: &str =
    concat!("jwt,sign-method=HS512,priv-key=", env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");

fn start(program: Program, tokens: &str) -> (Cluster, Etcdctl) {
    let cluster = Cluster::with_options("logins", &[program], &[("auth-token", tokens)]);
    let guest = cluster.connect(0);
    guest.add_user("ann");
    guest.enable_auth();
    let etcdctl = cluster.etcdctl();
    (cluster, etcdctl)
}

fn client(cluster: &Cluster, name: &str) -> Client {
    let user = Some(User::Password { name: name.into(), password: format!("{name}-password") });
    Client::new(Config { user, ..Config::new(cluster.endpoints()) }).expect("a client")
}

async fn add_roles(cluster: &Cluster) {
    let root = client(cluster, "root");
    for number in 0..u32::MAX {
        root.role_add(AuthRoleAddRequest { name: number.to_string() }).await.expect("add a role");
        // Go restarts a login whenever a role changes, so it needs gaps as long as a few logins.
        if number % 20 == 0 {
            for _ in 0..3 {
                client(cluster, "root").authenticate().await.expect("log in");
            }
        }
    }
}

async fn use_keys(ann: Client, etcdctl: Etcdctl) {
    let session = Session::new(&ann, 60).await.expect("a session");
    for _ in 0..15 {
        let mut watcher = ann.watch(op::watch("ann/k", 0));
        assert_eq!(watcher.next().await.expect("a watch").cancel_reason, "");
        ann.put(op::put_leased("ann/k", "v", session.lease())).await.expect("put");
        assert_eq!(watcher.next().await.expect("an event").events.len(), 1);
        ann.keep_alive(session.lease()).renew().await.expect("renew");
        let put = etcdctl.command(&[
            "--user=ann:ann-password",
            "--command-timeout=1m",
            "put",
            "ann/l",
            "v",
        ]);
        let put = tokio::task::spawn_blocking(|| e2e::etcdctl::run(put, "", TIMEOUT));
        assert_eq!(put.await.expect("run").success(), "OK\n");
    }
    assert_eq!(ann.get("ann/k").await.expect("get").expect("a key").version, 15);
    session.close().await.expect("revoke");
}

fn check_role_changes(program: Program) {
    for tokens in [JWT, "simple"] {
        let (cluster, etcdctl) = start(program, tokens);
        tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
            tokio::select! {
                () = add_roles(&cluster) => unreachable!(),
                () = use_keys(client(&cluster, "ann"), etcdctl) => {}
            }
        });
    }
}

#[test]
fn logged_in_clients_keep_working_while_roles_are_added() {
    check_role_changes(Program::Ours);
}

#[cfg(feature = "real")]
#[test]
fn logged_in_clients_keep_working_while_roles_are_added_on_go() {
    check_role_changes(Program::GoEtcd37);
}

#[test]
fn a_watch_picks_up_a_changed_password_file() {
    let (mut cluster, etcdctl) = start(Program::Ours, JWT);
    let address = cluster.member(0).client();
    let file = cluster.specs()[0].data_dir().with_extension("password");
    std::fs::write(&file, "ann-password").expect("write");
    let flag = format!("--password-file={}", file.display());
    let command = etcdctl.command(&["--user=ann", &flag, "watch", "--rev=1", "ann/k"]);
    let mut watch = Process::spawn("watch", command, &file.with_extension("watch"));
    let root = || e2e::Client::new(address).login("root");
    let assert_seen = |value: &str| {
        root().ok("kv/put", format!(r#"{{"key":`ann/k`,"value":`{value}`}}"#));
        watch.wait_log(value);
    };
    let mut change = |password: &str| {
        root().ok("auth/user/changepw", json!({"name": "ann", "password": password}));
        cluster.member_mut(0).kill_and_restart();
    };
    assert_seen("value-0");
    for (in_file, in_cluster, value) in [
        ("new", "ann-password", "file-is-ahead"),
        ("new", "new", "both-changed"),
        ("", "new", "file-is-empty"),
    ] {
        std::fs::write(&file, in_file).expect("write");
        change(in_cluster);
        assert_seen(value);
    }
    let change_file_late = |in_cluster, in_file| {
        let rejections = || cluster.member(0).log().matches("wrong password").count();
        let before = rejections();
        root().ok("auth/user/changepw", json!({"name": "ann", "password": in_cluster}));
        eventually("a rejected login", TIMEOUT, || (rejections() > before).then_some(()));
        std::fs::write(&file, in_file).expect("write");
    };
    change_file_late("late", "late");
    assert_seen("file-is-late");
    change_file_late("unknown", "wrong");
    let _ = watch.wait(TIMEOUT);
    assert!(watch.log().contains("authentication failed"), "{}", watch.log());
}

#[test]
fn a_stale_password_file_is_not_reported_as_an_outage() {
    let (cluster, etcdctl) = start(Program::Ours, "simple");
    let root = cluster.connect(0).login("root");
    root.ok("auth/user/grant", json!({"user": "ann", "role": "root"}));
    let file = cluster.specs()[0].data_dir().with_extension("password");
    std::fs::write(&file, "ann-password").expect("write");
    let flag = format!("--password-file={}", file.display());
    // The member stands in for the instance, so that the default check passes.
    let address = format!("--address={}", cluster.hosts()[0]);
    let register = ["service", "register", "db", &address, "--port=2380", "--ttl=3"];
    let command = etcdctl.command(&[&["--user=ann", &flag], &register[..]].concat());
    let registrar = Process::spawn("register", command, &file.with_extension("register"));
    eventually("the entry", TIMEOUT, || {
        etcdctl
            .ok(&["--user=root:root-password", "get", "", "--prefix"])
            .contains("2380")
            .then_some(())
    });

    root.ok("auth/user/changepw", json!({"name": "ann", "password": "new"}));
    registrar.wait_log("trying again");
    let log = registrar.log();
    assert!(log.contains("update --password-file") && !log.contains("not responding"), "{log}");

    std::fs::write(&file, "new").expect("write");
    registrar.wait_log("up to date again");
}
