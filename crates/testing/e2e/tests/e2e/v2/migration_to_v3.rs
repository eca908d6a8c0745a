//! Tests `etcdutl v2-to-v3`, which moves keys from the v2 store to the v3 store. It is tested
//! between running clusters and with data directories.

use std::net::SocketAddr;

use e2e::{Etcdctl, Exit, Finished, Operator, Program, Sandbox, http};

/// Number of keys to move. They do not all fit into one transaction.
const LISTED: usize = 150;
/// The TTL in seconds of those keys that have one.
const TTL: i64 = 9_000;

fn move_keys(arguments: &[&str]) -> Finished {
    Etcdctl::offline(Program::OurEtcdutl).run(&[&["v2-to-v3"], arguments].concat())
}

#[track_caller]
fn write_v2(server: SocketAddr) {
    let write = |method: &str, key: &str, form: &str| {
        let path = format!("/v2/keys{key}");
        let reply = http::form(server, method, &path, form).expect("v2 write");
        assert_eq!(reply.status, 201, "{reply:?}");
    };
    for number in 0..LISTED {
        write("PUT", &format!("/list/k{number:03}"), &format!("value={number}"));
    }
    write("PUT", "/a/b/c", "value=%E2%82%AC+1");
    write("PUT", "/a/_hidden", "value=h");
    write("PUT", "/none", "dir=true");
    write("POST", "/queue", "value=first");
    write("POST", "/queue", "value=second");
    write("PUT", "/leased", &format!("dir=true&ttl={TTL}"));
    write("PUT", "/leased/one", "value=1");
    write("PUT", "/leased/two", "value=2");
}

/// Checks that all keys that [`write_v2`] wrote are in the v3 store, with their remaining TTLs.
#[track_caller]
fn assert_moved(client: &e2e::Client, hidden: bool) {
    let pairs = client.list("");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let find = |key: &str| pairs.iter().find(|pair| text(&pair.key) == key);
    assert_eq!(pairs.len(), LISTED + 5 + usize::from(hidden), "{pairs:?}");
    assert_eq!(text(&find("/a/b/c").expect("a key").value), "\u{20ac} 1");
    assert_eq!(find("/a/_hidden").is_some(), hidden);
    let queue: Vec<String> = pairs
        .iter()
        .filter(|pair| pair.key.starts_with(b"/queue/"))
        .map(|pair| text(&pair.value))
        .collect();
    assert_eq!(queue, ["first", "second"]);
    let leases: Vec<i64> =
        ["/leased/one", "/leased/two"].map(|key| find(key).expect("a key").lease).into();
    assert!(leases[0] != 0 && leases[0] == leases[1], "{leases:?}");
    let lease = client.time_to_live(leases[0]).expect("lease");
    // A new leader adds up to two election timeouts to the TTL of a lease.
    assert!((TTL - 120..=TTL + 3).contains(&lease.ttl), "{lease:?}");
    assert_eq!(lease.keys.len(), 2);
}

#[track_caller]
fn between_running(source: Program, target: Option<Program>) {
    let lists_hidden = source == Program::Ours;
    let total = LISTED + 5 + usize::from(lists_hidden);
    let sandbox = Sandbox::new("v2-to-v3");
    let source = sandbox.member_with_v2(source, "source").start();
    let target = target.map(|program| sandbox.member_with_v2(program, "target").start());
    write_v2(source.client());
    let before =
        http::get(source.client(), "/v2/keys/?recursive=true&sorted=true").expect("GET").body;
    let from = format!("--endpoints={}", source.client_url());
    let to = target.as_ref().map(|etcd| format!("--target-endpoints={}", etcd.client_url()));
    let plain: Vec<&str> = std::iter::once(from.as_str()).chain(to.as_deref()).collect();
    let client = e2e::Client::new(target.as_ref().unwrap_or(&source).client());

    let mut arguments = plain.clone();
    if !lists_hidden {
        let refused = move_keys(&plain);
        assert!(refused.exit == Exit::Code(1) && refused.stderr.contains("--skip-hidden"));
        arguments.push("--skip-hidden");
    }

    let dry = move_keys(&[&arguments[..], &["--dry-run"]].concat()).success();
    assert!(dry.contains(&format!("to be written: {total}\n")), "{dry}");
    let hidden = if lists_hidden { "hidden keys: 1\n" } else { "hidden keys: unknown\n" };
    assert!(dry.contains(hidden), "{dry}");
    assert_eq!(client.list(""), []);
    let first = move_keys(&arguments);
    let progress = format!("{total} of {total} keys written\n");
    assert!(first.stderr.ends_with(&progress), "{first:?}");
    let first = first.success();
    assert!(first.contains("empty directory: /none\n"), "{first}");
    assert_moved(&client, lists_hidden);
    let hidden = [&plain[..], &["--hidden=/a/_hidden"]].concat();
    let second = move_keys(&hidden).success();
    assert!(second.contains(&format!("\nwritten: {} in", usize::from(!lists_hidden))), "{second}");
    assert_moved(&client, true);
    client.put("/a/b/c", "new");
    let refused = move_keys(&arguments);
    assert_eq!(refused.exit, Exit::Code(1), "{refused:?}");
    assert!(refused.stderr.contains("1 keys have a different value or lease in v3"), "{refused:?}");
    assert_eq!(client.list("").len(), LISTED + 6);
    let _ = move_keys(&[&arguments[..], &["--overwrite"]].concat()).success();
    assert_moved(&client, true);
    let now = http::get(source.client(), "/v2/keys/?recursive=true&sorted=true").expect("GET").body;
    let without_ttl = |body| e2e::mask::after(body, &["\"ttl\":"], |c| c.is_ascii_digit());
    assert_eq!(without_ttl(now), without_ttl(before));
}

#[test]
fn keys_are_migrated_within_a_running_cluster() {
    between_running(Program::Ours, None);
}

#[test]
fn protected_keys_are_copied_only_into_a_store_with_auth() {
    let mut site = Operator::start("v2-to-v3-auth", 1, &[("bcrypt-cost", "4")]);
    site.ok("v2 set /secret 1 && v2 set /_more 2 && v2 user add root:pw && v2 auth enable");
    site.ok("v2 --username root:pw role remove guest");

    let copy = "etcdutl v2-to-v3 --endpoints $M0 --user root:pw";
    let dir = site.cluster.member(0).spec().data_dir().display().to_string();
    site.fails(copy, &["auth enable"]);
    site.fails(
        &format!("etcdutl v2-to-v3 --data-dir {dir} --target-endpoints $M0"),
        &["auth enable"],
    );
    assert_eq!(site.ok("etcdctl get --prefix ''"), "");

    site.ok("etcdctl user add root:pw && etcdctl auth enable");
    site.fails(copy, &["--target-user"]);
    let report = site.ok(&format!("{copy} --target-user root:pw"));
    assert!(report.contains("hidden keys: 1\n") && report.contains("written: 2 in"), "{report}");
}

#[test]
fn a_data_directory_with_v3_auth_is_protected_too() {
    let mut source = Operator::start("v2-to-v3-closed", 1, &[("bcrypt-cost", "4")]);
    source.ok("v2 set /secret 1 && etcdctl user add root:pw && etcdctl auth enable");
    source.cluster.member_mut(0).terminate();

    let dir = source.cluster.member(0).spec().data_dir().display().to_string();
    let copy = format!("etcdutl v2-to-v3 --data-dir {dir} --target-endpoints $M0");
    Operator::start("v2-to-v3-open", 1, &[]).fails(&copy, &["auth enable"]);

    // The source has stopped, so as a target it gets the hint for a refused connection.
    source.fails(&copy, &["hint:"]);
}

#[test]
fn a_migrated_subtree_inherits_the_ttl_of_its_parent() {
    let sandbox = Sandbox::new("v2-to-v3");
    let etcd = sandbox.member_with_v2(Program::Ours, "part").start();
    write_v2(etcd.client());
    let deep = http::form(etcd.client(), "PUT", "/v2/keys/leased/deep/_hidden/k", "value=v");
    assert_eq!(deep.expect("v2 write").status, 201);
    let from = format!("--endpoints={}", etcd.client_url());
    let _ = move_keys(&[&from, "--path=/leased/one"]).success();
    let _ = move_keys(&[&from, "--path=/leased/deep", "--hidden=/leased/deep/_hidden"]).success();
    let moved = etcd.connect().list("");
    let keys: Vec<_> = moved.iter().map(|pair| String::from_utf8_lossy(&pair.key)).collect();
    assert_eq!(keys, ["/leased/deep/_hidden/k", "/leased/one"]);
    assert!(moved.iter().all(|pair| pair.lease != 0), "{moved:?}");
}

/// Moves the keys of a stopped member to another cluster, and to the v3 store in the member's own
/// data directory.
#[track_caller]
fn out_of_directory(source: Program, target: Program) {
    let sandbox = Sandbox::new("v2-to-v3");
    let mut source = sandbox.member_with_v2(source, "source").start();
    write_v2(source.client());
    let target = sandbox.member_with_v2(target, "target").start();
    let dir = format!("--data-dir={}", source.spec().data_dir().display());
    let to = format!("--target-endpoints={}", target.client_url());
    // `etcdutl v2-to-v3` can read the data of a running member, but it can write only to the data
    // directory of a stopped one.
    let _ = move_keys(&[&dir, &to]).success();
    assert_moved(&target.connect(), true);
    let refused = move_keys(&[&dir]);
    assert!(refused.stderr.contains("another process has locked it"), "{refused:?}");
    source.terminate();
    let _ = move_keys(&[&dir]).success();
    source.restart();
    assert_moved(&source.connect(), true);
    let key = http::get(source.client(), "/v2/keys/a/b/c").expect("GET");
    assert_eq!(key.status, 200, "{key:?}");
}

#[test]
fn keys_are_migrated_from_a_data_directory() {
    out_of_directory(Program::Ours, Program::Ours);
}

#[cfg(feature = "real")]
#[test]
fn keys_are_migrated_from_a_running_go_server() {
    between_running(Program::GoEtcd34, Some(Program::Ours));
    between_running(Program::Ours, Some(Program::GoEtcd351));
}

#[cfg(feature = "real")]
#[test]
fn keys_are_migrated_from_a_go_data_directory() {
    out_of_directory(Program::GoEtcd34, Program::GoEtcd351);
    out_of_directory(Program::GoEtcd351, Program::Ours);
}
