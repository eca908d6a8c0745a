//! Items 117 to 120 of the v2 checklist: `etcdctl backup`, and starting a server from a backup.
//! Each pair of a tool and a server is tested.

use std::path::{Path, PathBuf};
use std::time::Duration;

use e2e::{Addresses, Api, Etcd, Etcdctl, Exit, Finished, Program, Spec, TempDir, http, until, v3};
use proto::etcdserverpb::{
    Member, MemberListRequest, MemberListResponse, PutRequest, PutResponse, RangeRequest,
    RangeResponse,
};

use super::case::{wait_cluster_version, with_v2};

/// How long a test observes a server that must not start to serve requests. This is long enough for
/// several elections, which take 100 ms or more.
const OBSERVATION_TIME: Duration = Duration::from_millis(1_500);

/// A key that may be missing in a backup, because it is written last.
const LEFT_OUT: &str = "/left-out";

/// A running member with some keys, and a directory for backups of it.
struct Site {
    etcd: Etcd,
    addresses: Addresses,
    directory: TempDir,
}

impl Site {
    #[track_caller]
    fn start(program: Program) -> Self {
        Self::start_with(program, |spec| spec)
    }

    #[track_caller]
    fn start_with(program: Program, adjust: impl FnOnce(Spec) -> Spec) -> Self {
        let (addresses, directory) = (Addresses::new(), TempDir::new("backup"));
        let spec = Etcd::builder(program).member("source", addresses.claim(), directory.path());
        let etcd = adjust(spec.set("enable-v2", "true")).start();
        if program != Program::GoEtcd351 {
            wait_cluster_version(etcd.client());
        }
        let site = Self { etcd, addresses, directory };
        site.write("POST", "/queue", "value=first");
        site.write("POST", "/queue", "value=second");
        site.write("PUT", "/dir/key", "value=kept");
        site.write("PUT", "/dir/expiring", "value=v&ttl=9000");
        let put = PutRequest { key: "v3".into(), value: "too".into(), ..PutRequest::default() };
        let client = v3::Client::new(site.etcd.client());
        let _: PutResponse = client.unary("/etcdserverpb.KV/Put", &put).expect("v3 put");
        // The last of the keys that every backup must contain.
        site.write("PUT", "/last", "value=word");
        site
    }

    #[track_caller]
    fn write(&self, method: &str, key: &str, form: &str) {
        let path = format!("/v2/keys{key}");
        let reply = http::form(self.etcd.client(), method, &path, form).expect("v2 write");
        assert_eq!(reply.status, 201, "{reply:?}");
    }

    fn back_up(&self, tool: Program, name: &str, more: &[&str]) -> (PathBuf, Finished) {
        let backup = self.directory.join(name);
        let data_dir = format!("--data-dir={}", self.etcd.spec().data_dir().display());
        let backup_dir = format!("--backup-dir={}", backup.display());
        let arguments = [&["backup", data_dir.as_str(), backup_dir.as_str()], more].concat();
        (backup, Etcdctl::new(tool, Api::V2, Vec::new()).run(&arguments))
    }

    /// Describes a server of `program` that starts from a backup, with a name and addresses of its
    /// own.
    fn restored(&self, program: Program, backup: &Path) -> Spec {
        let name = backup.file_name().expect("a name").to_string_lossy().into_owned();
        let spec = Etcd::builder(program)
            .member(&name, self.addresses.claim(), self.directory.path())
            .set("data-dir", backup.to_string_lossy())
            .set("heartbeat-interval", "10")
            .set("election-timeout", "100");
        with_v2(program, spec)
    }
}

/// The paths, values and indexes of all v2 keys that are not hidden.
#[track_caller]
fn keys(etcd: &Etcd) -> Vec<(String, String, u64)> {
    let reply = http::get(etcd.client(), "/v2/keys/?recursive=true&sorted=true").expect("GET");
    let body: serde_json::Value = serde_json::from_str(&reply.body).expect("JSON");
    let mut keys = Vec::new();
    let mut open = vec![&body["node"]];
    while let Some(node) = open.pop() {
        let key = node["key"].as_str().unwrap_or_default().to_owned();
        if let Some(value) = node["value"].as_str().filter(|_| key != LEFT_OUT) {
            keys.push((key, value.to_owned(), node["createdIndex"].as_u64().unwrap_or(0)));
        }
        open.extend(node["nodes"].as_array().into_iter().flatten());
    }
    keys.sort();
    keys
}

fn without_indexes(keys: &[(String, String, u64)]) -> Vec<&str> {
    // The names of in-order keys contain store indexes, which differ between servers. So only the
    // values are compared.
    keys.iter().map(|(_, value, _)| value.as_str()).collect()
}

#[track_caller]
fn only_member(etcd: &Etcd) -> Member {
    let request = MemberListRequest::default();
    let reply: MemberListResponse = v3::Client::new(etcd.client())
        .unary("/etcdserverpb.Cluster/MemberList", &request)
        .expect("members");
    let [member] = reply.members.as_slice() else { panic!("{:?}", reply.members) };
    member.clone()
}

/// The messages that the backup command printed, without the times at their start.
fn notes(finished: &Finished) -> Vec<&str> {
    finished.stderr.lines().map(|line| line.get(27..).unwrap_or(line)).collect()
}

/// Checks items 117 to 120 with a backup of a running member.
#[track_caller]
fn back_up_and_start(source: Program, tool: Program, server: Program) {
    let site = Site::start(source);
    let id = only_member(&site.etcd).id;
    if tool != Program::OurEtcdctl {
        // The backup of etcd's tool lacks the last write, because the log does not mark this write
        // as committed yet. So one more key is written, which may be missing.
        site.write("PUT", LEFT_OUT, "value=");
    }
    let (backup, done) = site.back_up(tool, "first", &[]);
    assert_eq!((done.exit, done.stdout.as_str()), (Exit::Code(0), ""), "{done:?}");
    let expected = [
        "I | ignoring EntryConfChange raft entry".to_owned(),
        format!("I | ignoring member attribute update on /0/members/{id:x}/attributes"),
        "I | ignoring v3 raft entry".to_owned(),
    ];
    let mut told = notes(&done);
    if tool == Program::OurEtcdctl {
        let last = told.pop().expect("a line");
        assert!(
            last.starts_with("I | backed up ") && last.contains(" with all entries up to "),
            "{last}"
        );
    }
    if source != Program::GoEtcd351 {
        assert_eq!(told, expected);
    }
    let (_, again) = site.back_up(tool, "first", &[]);
    assert_eq!(again.exit, Exit::Code(1), "{again:?}");
    let refusal = format!(
        "I | failed creating backup snapshot dir {0}/member/snap: expected \"{0}/member/snap\" to be \
         empty, got [",
        backup.display()
    );
    assert!(notes(&again)[0].starts_with(&refusal), "{again:?}");

    let spec = site.restored(server, &backup);
    let mut idle = spec.spawn();
    let served = until(OBSERVATION_TIME, || idle.is_healthy().then_some(()));
    assert_eq!((served, idle.exit()), (None, None), "it serves without the flag or has ended");
    idle.kill9();
    let mut restored = spec.clone().set("force-new-cluster", "true").start();
    let (before, after) = (keys(&site.etcd), keys(&restored));
    if tool == Program::OurEtcdctl {
        assert_eq!(after, before);
    } else {
        assert_eq!(without_indexes(&after), without_indexes(&before));
    }
    let member = only_member(&restored);
    assert_ne!(member.id, id);
    assert_eq!(member.peer_urls, ["http://localhost:2380"]);
    assert_eq!(
        (member.name.as_str(), &member.client_urls),
        ("first", &vec![restored.client_url()])
    );
    restored.kill9();
    // After the first start with `--force-new-cluster`, the server starts without this flag.
    let restored = spec.start();
    assert_eq!(keys(&restored), after);
    assert_eq!(only_member(&restored), member);
}

#[test]
fn item_117_to_120_backup_of_a_running_member() {
    back_up_and_start(Program::Ours, Program::OurEtcdctl, Program::Ours);
}

#[track_caller]
fn with_v3(source: Program, tool: Program, server: Program) {
    let mut site = Site::start(source);
    let before = keys(&site.etcd);
    // etcd's own `etcdctl` can read the database only after the member has stopped.
    if tool != Program::OurEtcdctl {
        site.etcd.terminate();
    }
    let (backup, done) = site.back_up(tool, "with-v3", &["--with-v3"]);
    assert_eq!(done.exit, Exit::Code(0), "{done:?}");
    let restored = site.restored(server, &backup).set("force-new-cluster", "true").start();
    if tool == Program::OurEtcdctl {
        assert_eq!(keys(&restored), before);
    } else {
        assert_eq!(without_indexes(&keys(&restored)), without_indexes(&before));
    }
    let range = RangeRequest { key: "v3".into(), ..RangeRequest::default() };
    let reply: RangeResponse = v3::Client::new(restored.client())
        .unary("/etcdserverpb.KV/Range", &range)
        .expect("v3 range");
    assert_eq!(reply.kvs.len(), 1);
}

/// Checks a backup of a stopped member that has a `.snap` file, so that its log no longer contains
/// all writes.
#[track_caller]
fn of_a_stopped_member(source: Program, server: Program) {
    let mut site = Site::start_with(source, |spec| spec.set("snapshot-count", "10"));
    for number in 0..40 {
        site.write("PUT", &format!("/many/{number}"), "value=v");
    }
    let snap = site.etcd.spec().data_dir().join("member/snap");
    until(Duration::from_secs(30), || {
        let mut files = std::fs::read_dir(&snap).ok()?.filter_map(Result::ok);
        files.any(|file| file.file_name().to_string_lossy().ends_with(".snap")).then_some(())
    })
    .expect("a snapshot");
    let before = keys(&site.etcd);
    site.etcd.terminate();
    for more in [&[][..], &["--with-v3"]] {
        let (backup, done) = site.back_up(Program::OurEtcdctl, &format!("b{}", more.len()), more);
        assert_eq!(done.exit, Exit::Code(0), "{done:?}");
        let restored = site.restored(server, &backup).set("force-new-cluster", "true").start();
        assert_eq!(keys(&restored), before, "{more:?}");
    }
}

#[test]
fn a_stopped_member_with_snapshots() {
    of_a_stopped_member(Program::Ours, Program::Ours);
}

#[test]
fn a_running_member_with_its_v3_data() {
    with_v3(Program::Ours, Program::OurEtcdctl, Program::Ours);
}

/// If a member is killed right after its start, its database does not contain the last log entries
/// yet. Not all of these entries are writes of keys.
#[test]
fn a_member_that_was_killed_right_after_its_start() {
    let (addresses, directory) = (Addresses::new(), TempDir::new("killed"));
    let spec = Etcd::builder(Program::Ours).member("source", addresses.claim(), directory.path());
    let mut etcd = spec.start();
    for value in ["value=first", "value=second"] {
        http::form(etcd.client(), "POST", "/v2/keys/queue", value).expect("v2 write");
    }
    let before = keys(&etcd);
    etcd.kill9();
    let site = Site { etcd, addresses, directory };
    let (backup, done) = site.back_up(Program::OurEtcdctl, "backup", &["--with-v3"]);
    assert_eq!(done.exit, Exit::Code(0), "{done:?}");
    let restored = site.restored(Program::Ours, &backup).set("force-new-cluster", "true").start();
    assert_eq!(keys(&restored), before);
}

/// All combinations of tools and servers, except our tool with our server, which is also tested
/// without feature `real`.
#[cfg(feature = "real")]
mod real {
    use super::*;

    const OURS: Program = Program::Ours;
    const GO: Program = Program::GoEtcd34;

    #[test]
    fn item_117_to_120_on_go() {
        back_up_and_start(GO, Program::GoEtcdctl34, GO);
    }

    #[test]
    fn our_tool_for_go_server() {
        back_up_and_start(GO, Program::OurEtcdctl, GO);
        back_up_and_start(OURS, Program::OurEtcdctl, GO);
    }

    #[test]
    fn go_tool_for_our_server() {
        back_up_and_start(OURS, Program::GoEtcdctl34, OURS);
        back_up_and_start(GO, Program::GoEtcdctl34, OURS);
    }

    #[test]
    fn stopped_members_with_snapshots() {
        of_a_stopped_member(GO, OURS);
        of_a_stopped_member(OURS, GO);
    }

    #[test]
    fn dirs_of_go_351() {
        back_up_and_start(Program::GoEtcd351, Program::OurEtcdctl, OURS);
    }

    #[test]
    fn v3_data_in_both_directions() {
        with_v3(OURS, Program::OurEtcdctl, GO);
        with_v3(GO, Program::OurEtcdctl, OURS);
        with_v3(GO, Program::GoEtcdctl34, OURS);
        with_v3(Program::GoEtcd351, Program::OurEtcdctl, OURS);
    }
}
