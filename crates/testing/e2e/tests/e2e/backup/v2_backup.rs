//! Tests `etcdctl backup`, and starting a server from its result, with each pair of tool and server.

use std::path::{Path, PathBuf};
use std::time::Duration;

use e2e::scripts::wait_cluster_version;
use e2e::{Api, Etcd, Etcdctl, Exit, Finished, Program, Sandbox, Spec, http, until};
use proto::etcdserverpb::{Member, MemberListRequest, MemberListResponse};

/// How long a test observes a server that must not start to serve requests. This is long enough for
/// several elections, which take 100 ms or more.
const OBSERVATION_TIME: Duration = Duration::from_millis(1_500);

/// A key that may be missing in a backup, because it is written last.
const LEFT_OUT: &str = "/left-out";

/// A running member with some keys, and a directory for backups of it.
struct Source {
    etcd: Etcd,
    sandbox: Sandbox,
}

impl Source {
    #[track_caller]
    fn start(program: Program) -> Self {
        Self::start_with(program, |spec| spec)
    }

    #[track_caller]
    fn start_with(program: Program, adjust: impl FnOnce(Spec) -> Spec) -> Self {
        let sandbox = Sandbox::new("backup");
        let spec = sandbox.member(program, "source");
        let etcd = adjust(spec.set("enable-v2", "true")).start();
        wait_cluster_version(&etcd);
        let source = Self { etcd, sandbox };
        source.write("POST", "/queue", "value=first");
        source.write("POST", "/queue", "value=second");
        source.write("PUT", "/dir/key", "value=kept");
        source.write("PUT", "/dir/expiring", "value=v&ttl=9000");
        source.etcd.connect().put("v3", "too");
        // The last of the keys that every backup must contain.
        source.write("PUT", "/last", "value=word");
        source
    }

    #[track_caller]
    fn write(&self, method: &str, key: &str, form: &str) {
        let path = format!("/v2/keys{key}");
        let response = http::form(self.etcd.client(), method, &path, form).expect("v2 write");
        assert_eq!(response.status, 201, "{response:?}");
    }

    fn back_up(&self, tool: Program, name: &str, more: &[&str]) -> (PathBuf, Finished) {
        let backup = self.sandbox.directory.join(name);
        let data_dir = format!("--data-dir={}", self.etcd.spec().data_dir().display());
        let backup_dir = format!("--backup-dir={}", backup.display());
        let arguments = [&["backup", data_dir.as_str(), backup_dir.as_str()], more].concat();
        (backup, Etcdctl::new(tool, Api::V2, Vec::new()).run(&arguments))
    }

    /// Describes a server of `program` that starts from a backup, with a name and addresses of its
    /// own.
    fn restored(&self, program: Program, backup: &Path) -> Spec {
        let name = backup.file_name().expect("a name").to_string_lossy().into_owned();
        self.sandbox
            .member(program, &name)
            .set("data-dir", backup.to_string_lossy())
            .set("heartbeat-interval", "10")
            .set("election-timeout", "100")
            .set("enable-v2", "true")
    }
}

/// The path, value and creation index of a key.
type Key = (String, String, u64);

/// Returns all v2 keys that are not hidden.
#[track_caller]
fn keys(etcd: &Etcd) -> Vec<Key> {
    let response = http::get(etcd.client(), "/v2/keys/?recursive=true&sorted=true").expect("GET");
    let body: serde_json::Value = serde_json::from_str(&response.body).expect("JSON");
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

/// Go's tool shifts the indexes, and with them the names of in-order keys. Only the values stay.
#[track_caller]
fn assert_same_keys(tool: Program, after: &[Key], before: &[Key]) {
    let has_same_values = after.iter().map(|key| &key.1).eq(before.iter().map(|key| &key.1));
    let is_same = if tool == Program::OurEtcdctl { after == before } else { has_same_values };
    assert!(is_same, "{after:?} instead of {before:?}");
}

#[track_caller]
fn only_member(etcd: &Etcd) -> Member {
    let request = MemberListRequest::default();
    let response: MemberListResponse =
        etcd.connect().unary("/etcdserverpb.Cluster/MemberList", &request).expect("members");
    let [member] = response.members.as_slice() else { panic!("{:?}", response.members) };
    member.clone()
}

/// The messages that the backup command printed, without the times at their start.
fn messages(finished: &Finished) -> Vec<&str> {
    finished.stderr.lines().map(|line| line.get(27..).unwrap_or(line)).collect()
}

/// Backs up a running member, and starts a new cluster from the backup.
#[track_caller]
fn back_up_and_start(origin: Program, tool: Program, server: Program) {
    let source = Source::start(origin);
    let id = only_member(&source.etcd).id;
    if tool != Program::OurEtcdctl {
        // The backup of etcd's tool lacks the last write, because the log does not mark this write
        // as committed yet. So one more key is written, which may be missing.
        source.write("PUT", LEFT_OUT, "value=");
    }
    let (backup, done) = source.back_up(tool, "first", &[]);
    assert_eq!((done.exit, done.stdout.as_str()), (Exit::Code(0), ""), "{done:?}");
    let expected = [
        "I | ignoring EntryConfChange raft entry".to_owned(),
        format!("I | ignoring member attribute update on /0/members/{id:x}/attributes"),
        "I | ignoring v3 raft entry".to_owned(),
    ];
    let mut printed = messages(&done);
    if tool == Program::OurEtcdctl {
        let last = printed.pop().expect("a line");
        assert!(
            last.starts_with("I | backed up ") && last.contains(" with all entries up to "),
            "{last}"
        );
    }
    if origin != Program::GoEtcd351 {
        assert_eq!(printed, expected);
    }
    let (_, again) = source.back_up(tool, "first", &[]);
    assert_eq!(again.exit, Exit::Code(1), "{again:?}");
    let refusal = format!(
        "I | failed creating backup snapshot dir {0}/member/snap: expected \"{0}/member/snap\" to be \
         empty, got [",
        backup.display()
    );
    assert!(messages(&again)[0].starts_with(&refusal), "{again:?}");

    let spec = source.restored(server, &backup);
    let mut idle = spec.spawn();
    let served = until(OBSERVATION_TIME, || idle.is_healthy().then_some(()));
    assert_eq!((served, idle.exit()), (None, None), "it serves without the flag or has ended");
    idle.kill9();
    let mut restored = spec.clone().set("force-new-cluster", "true").start();
    let (before, after) = (keys(&source.etcd), keys(&restored));
    assert_same_keys(tool, &after, &before);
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
fn a_backup_starts_only_with_force_new_cluster() {
    back_up_and_start(Program::Ours, Program::OurEtcdctl, Program::Ours);
}

#[track_caller]
fn with_v3(origin: Program, tool: Program, server: Program) {
    let mut source = Source::start(origin);
    let before = keys(&source.etcd);
    // etcd's own `etcdctl` can read the database only after the member has stopped.
    if tool != Program::OurEtcdctl {
        source.etcd.terminate();
    }
    let (backup, done) = source.back_up(tool, "with-v3", &["--with-v3"]);
    assert_eq!(done.exit, Exit::Code(0), "{done:?}");
    let restored = source.restored(server, &backup).set("force-new-cluster", "true").start();
    assert_same_keys(tool, &keys(&restored), &before);
    assert_eq!(restored.connect().get("v3"), "too");
}

/// Checks a backup of a stopped member that has a `.snap` file, so that its log no longer contains
/// all writes.
#[track_caller]
fn of_a_stopped_member(origin: Program, server: Program) {
    let mut source = Source::start_with(origin, |spec| spec.set("snapshot-count", "10"));
    for number in 0..40 {
        source.write("PUT", &format!("/many/{number}"), "value=v");
    }
    let snap = source.etcd.spec().data_dir().join("member/snap");
    until(Duration::from_secs(30), || {
        let mut files = std::fs::read_dir(&snap).ok()?.filter_map(Result::ok);
        files.any(|file| file.file_name().to_string_lossy().ends_with(".snap")).then_some(())
    })
    .expect("a snapshot");
    let before = keys(&source.etcd);
    source.etcd.terminate();
    for more in [&[][..], &["--with-v3"]] {
        let (backup, done) = source.back_up(Program::OurEtcdctl, &format!("b{}", more.len()), more);
        assert_eq!(done.exit, Exit::Code(0), "{done:?}");
        let restored = source.restored(server, &backup).set("force-new-cluster", "true").start();
        assert_eq!(keys(&restored), before, "{more:?}");
    }
}

#[test]
fn a_backup_includes_the_keys_in_snapshots() {
    of_a_stopped_member(Program::Ours, Program::Ours);
}

#[test]
fn a_backup_with_v3_includes_the_v3_keys_of_a_running_member() {
    with_v3(Program::Ours, Program::OurEtcdctl, Program::Ours);
}

/// If a member is killed right after its start, its database does not contain the last log entries
/// yet. Not all of these entries are writes of keys.
#[test]
fn a_backup_with_v3_works_for_a_member_killed_right_after_startup() {
    let sandbox = Sandbox::new("killed");
    let spec = sandbox.member(Program::Ours, "source");
    let mut etcd = spec.start();
    for value in ["value=first", "value=second"] {
        http::form(etcd.client(), "POST", "/v2/keys/queue", value).expect("v2 write");
    }
    let before = keys(&etcd);
    etcd.kill9();
    let source = Source { etcd, sandbox };
    let (backup, done) = source.back_up(Program::OurEtcdctl, "backup", &["--with-v3"]);
    assert_eq!(done.exit, Exit::Code(0), "{done:?}");
    let restored = source.restored(Program::Ours, &backup).set("force-new-cluster", "true").start();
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
    fn a_backup_starts_only_with_force_new_cluster_on_go() {
        back_up_and_start(GO, Program::GoEtcdctl34, GO);
    }

    #[test]
    fn a_go_server_starts_from_an_etch_backup() {
        back_up_and_start(GO, Program::OurEtcdctl, GO);
        back_up_and_start(OURS, Program::OurEtcdctl, GO);
    }

    #[test]
    fn an_etch_server_starts_from_a_go_backup() {
        back_up_and_start(OURS, Program::GoEtcdctl34, OURS);
        back_up_and_start(GO, Program::GoEtcdctl34, OURS);
    }

    #[test]
    fn go_and_etch_start_from_each_others_backups_with_snapshots() {
        of_a_stopped_member(GO, OURS);
        of_a_stopped_member(OURS, GO);
    }

    #[test]
    fn etch_backs_up_go_3_5_and_starts_from_the_backup() {
        back_up_and_start(Program::GoEtcd351, Program::OurEtcdctl, OURS);
    }

    #[test]
    fn go_and_etch_start_from_each_others_backups_with_v3_keys() {
        with_v3(OURS, Program::OurEtcdctl, GO);
        with_v3(GO, Program::OurEtcdctl, OURS);
        with_v3(GO, Program::GoEtcdctl34, OURS);
        with_v3(Program::GoEtcd351, Program::OurEtcdctl, OURS);
    }
}
