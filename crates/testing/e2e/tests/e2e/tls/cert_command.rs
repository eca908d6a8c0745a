//! Tests `etcdutl cert` on its directory, and with one member.

use e2e::transcripts::Terminal;
use e2e::{Addresses, Program, Shell, TempDir};
use serde_json::Value;

/// Prints the name and a checksum of each file.
const CONTENT: &str = "find . -path ./.terminal -prune -o -print -type f -exec cksum {} + | sort";

/// A shell in an empty directory.
pub(crate) struct Desk {
    terminal: Terminal,
    pub(crate) directory: TempDir,
}

impl Desk {
    pub(crate) fn new() -> Self {
        let directory = TempDir::new("cert");
        let shell = Shell::new(directory.path().to_owned(), Program::OurEtcdctl, "");
        Self { terminal: Terminal::open(&shell), directory }
    }

    #[track_caller]
    pub(crate) fn ok(&mut self, command: &str) -> String {
        let output = self.terminal.type_in(command, "");
        assert_eq!(output.code, 0, "{command}\n{output}");
        output.stdout
    }

    /// Returns the standard error of a command that must fail.
    #[track_caller]
    pub(crate) fn fails(&mut self, command: &str) -> String {
        let output = self.terminal.type_in(command, "");
        assert_ne!(output.code, 0, "{command}\n{output}");
        output.stderr
    }

    /// Returns the names that `list` shows with this status.
    fn listed(&mut self, status: &str) -> Vec<String> {
        let rows: Vec<Value> =
            serde_json::from_str(&self.ok("etcdutl cert list pki -w json")).expect("JSON");
        let is_wanted = |row: &&Value| {
            row["status"] == status && ["member", "client"].iter().any(|it| row["kind"] == *it)
        };
        let mut names: Vec<String> = rows
            .iter()
            .filter(is_wanted)
            .map(|row| row["name"].as_str().expect("a name").to_owned())
            .collect();
        names.sort();
        names
    }
}

#[test]
fn bad_input_is_explained_and_writes_nothing() {
    let mut desk = Desk::new();
    desk.ok(
        "etcdutl cert init pki m1=10.0.0.1 && etcdutl cert client pki alice && mkdir pki/notes",
    );
    desk.ok("etcdutl cert client pki gone && etcdutl cert revoke pki gone");
    let before = desk.ok(CONTENT);

    for (arguments, cause) in [
        ("init new", "missing argument"),
        ("init '' m1=a", "missing argument"),
        ("init new m1", "expected NAME=HOST"),
        ("init new m1=a M1=b", "given twice"),
        ("init new m1=a m2=a", "would both use a:2379"),
        ("init new m1=10.0.0.256", "neither an IP address nor a host name"),
        ("init new m,1=a", "only letters"),
        ("init new m1=a --valid 1y", "expected a duration"),
        ("init new m1=a --install-dir etc", "absolute path"),
        ("init pki m2=a", "has a cluster already"),
        ("client pki alice", "exists already"),
        ("client pki m1", "exists already"),
        ("client pki notes", "move it away"),
        ("client pki ../bob", "invalid name"),
        ("client pki authority.json", "invalid name"),
        ("client pki \"a${NL}b\"", "control characters"),
        ("client pki bob carol", "too many arguments"),
        ("client pki/m1 bob", "has no cluster"),
        ("client missing bob", "no such file"),
        ("member pki m2=10.0.0.1", "would both use"),
        ("renew pki alice bob", "no member or client is named \"bob\""),
        ("renew pki alice gone", "is revoked"),
        ("renew pki ''", "no member or client"),
        ("revoke pki bob", "no member or client"),
        ("revoke pki m1 --removed", "the only member"),
        ("init new m1=127.0.0.1,lb m2=127.0.0.2,lb", "would both use"),
        ("rotate-ca pki", "rotate-ca pki add"),
        ("rotate-ca pki remove", "rotate-ca pki add"),
    ] {
        let error = desk.fails(&format!("etcdutl cert {arguments}"));
        assert!(error.contains(cause), "{arguments}: {error}");
    }
    assert_eq!(desk.ok(CONTENT), before);
}

#[test]
fn keys_are_private_and_each_is_in_one_file() {
    let mut desk = Desk::new();
    desk.ok("umask 0; etcdutl cert init pki m1=a m2=b && etcdutl cert client pki alice");
    desk.ok("chmod 666 pki/m1/peer-identity.pem; etcdutl cert rotate-ca pki add && etcdutl cert rotate-ca pki switch");

    assert_eq!(desk.ok("find $(grep -rl 'PRIVATE KEY' pki) -perm -004"), "");
    assert_eq!(
        desk.ok("find $(grep -rl 'PRIVATE KEY' pki) -perm -040"),
        "pki/m1/peer-identity.pem\n"
    );

    // The third line of a key depends only on the key. The CAs' keys are on one line of JSON each.
    let keys = desk.ok("grep -rh -A 2 'BEGIN PRIVATE KEY' pki/*/ | grep -v -e '^--' -e '^MIG'");
    assert_eq!(keys.lines().count(), 5);
    for key in keys.lines() {
        assert_eq!(desk.ok(&format!("grep -rlF '{key}' pki")).lines().count(), 1);
    }
}

#[test]
fn an_interrupted_command_has_not_happened_and_can_run_again() {
    let mut desk = Desk::new();
    // A directory in the place of the temporary file stops a command after it has written m1's files.
    desk.ok("etcdutl cert init pki m1=a m2=b && etcdutl cert client pki alice");
    for command in ["renew pki", "revoke pki alice", "rotate-ca pki add", "rotate-ca pki switch"] {
        let before = desk.ok("etcdutl cert list pki; mkdir pki/m2/.etcdutl-cert.tmp");
        assert!(desk.fails(&format!("etcdutl cert {command}")).contains("run this command again"));
        assert_eq!(desk.ok("etcdutl cert list pki; rmdir pki/m2/.etcdutl-cert.tmp"), before);
        desk.ok(&format!("etcdutl cert {command}"));
    }

    // The interrupted renewal has written a certificate too.
    assert!(desk.ok("etcdutl cert revoke pki alice").contains("as revoked: 3."));
    assert!(desk.fails("etcdutl cert rotate-ca pki switch").contains("rotate-ca pki remove"));
}

#[test]
fn concurrent_commands_lose_nothing() {
    let mut desk = Desk::new();
    let outcomes = desk.ok("for n in 1 2 3; do etcdutl cert init pki m1=a$n & done | grep Created");
    assert_eq!(outcomes.lines().count(), 1);

    desk.ok("for name in a b c d e f; do etcdutl cert client pki $name & etcdutl cert renew pki & done; wait");
    assert_eq!(desk.listed("valid"), ["a", "b", "c", "d", "e", "f", "m1"]);
}

#[test]
fn list_fails_for_what_expires_and_renew_changes_only_identities() {
    let mut desk = Desk::new();
    desk.ok(
        "etcdutl cert init pki m1=a --ca-valid 400d && etcdutl cert client pki alice --valid 24h",
    );
    assert!(desk.fails("etcdutl cert list pki --within 30d").contains("30d: alice\n"));
    assert!(
        desk.fails("etcdutl cert list pki --within 401d").contains("alice, m1, etcd client CA")
    );

    desk.ok("etcdutl cert revoke pki alice && etcdutl cert list pki --within 30d");
    assert_eq!(desk.listed("revoked"), ["alice"]);

    let before = desk.ok(CONTENT);
    assert!(desk.ok("etcdutl cert renew pki --valid 500d 2>&1").contains("m1 expire early"));
    let after = desk.ok(CONTENT);
    let changed = after.lines().filter(|line| !before.contains(line));
    let mut changed = Vec::from_iter(changed.filter_map(|line| line.rsplit('/').next()));
    changed.sort_unstable();
    assert_eq!(
        changed,
        [".generation", "authority.json", "peer-identity.pem", "server-identity.pem"]
    );
}

#[test]
fn odd_names_stay_text_and_revocation_outlasts_a_change_of_the_cas() {
    let (addresses, mut desk) = (Addresses::new(), Desk::new());
    desk.ok(r##"pki="a \"b\": #c 'd' \$(touch hit) \\n"; name="O'Brien \`touch hit\` 李""##);
    desk.ok(&format!(r#"etcdutl cert init "$pki" no={}:2379:2380"#, addresses.claim()));
    desk.ok(r#"etcdutl cert client "$pki" "$name" && cp -r "$pki/$name" first"#);
    desk.ok(r#"etcd --config-file "$pki/no/etcd.yaml" 2> log &"#);
    desk.ok(r#"(. "./$pki/$name/env" && cd / && retry etcdctl put k v)"#);
    assert!(desk.ok(r#"(. "./$pki/$name/env" && etcdctl member list)"#).contains(", no, "));

    // The list that the new CA signs must still have the certificate of the old one.
    let get_as_first = r#"(. "./$pki/$name/env" && ETCDCTL_CERT=first/identity.pem ETCDCTL_KEY=first/identity.pem etcdctl get k --command-timeout 2s)"#;
    desk.ok(&format!("retry eval '{get_as_first}'"));
    desk.ok(r#"etcdutl cert renew "$pki" && etcdutl cert revoke "$pki" "$name" && etcdutl cert client "$pki" "$name""#);
    desk.ok(r#"etcdutl cert rotate-ca "$pki" add && etcdutl cert rotate-ca "$pki" switch"#);
    desk.fails(get_as_first);
    desk.ok("retry grep -i 'rejected connection.*revoked' log");
    desk.ok(r#"(. "./$pki/$name/env" && etcdctl get k) && test ! -e hit"#);
}

#[test]
fn an_old_backup_is_refused_and_a_current_one_rebuilds_the_directory() {
    let mut desk = Desk::new();
    desk.ok("etcdutl cert init pki m1=a m2=b && etcdutl cert client pki eve && cp pki/authority.json old");
    desk.ok("mkdir vault && mv pki/authority.json vault && ln -s ../vault/authority.json pki");
    desk.ok(
        "etcdutl cert revoke pki eve && etcdutl cert client pki eve && test -L pki/authority.json",
    );

    desk.ok("mkdir new && cp vault/authority.json new && etcdutl cert renew new");
    assert_eq!(desk.ok("cd new && ls */ && cd .."), desk.ok("cd pki && ls */ && cd .."));

    let error = desk.fails("cp old pki/authority.json && etcdutl cert renew pki");
    assert!(error.contains("is older than the other files"), "{error}");

    // The way out must keep trusting a CA that the backup does not know.
    desk.ok("grep -q 'state: \"new\"' new/m1/etcd.yaml");
    desk.ok("for step in add switch remove; do etcdutl cert rotate-ca new $step || return; done");
    let in_use = desk.ok("cat new/m1/ca.pem");
    desk.ok("cp old new/authority.json && rm new/.generation && etcdutl cert rotate-ca new add");
    assert!(desk.ok("cat new/m1/ca.pem").contains(&in_use));
}

#[test]
fn a_member_is_revoked_only_after_its_removal_and_added_cas_stay() {
    let mut desk = Desk::new();
    desk.ok("etcdutl cert init pki m1=a m2=b && etcdutl cert client pki alice");
    assert!(desk.fails("etcdutl cert revoke pki m2").contains("--removed"));
    desk.ok("etcdutl cert revoke pki m2 --removed && grep -x 'export ETCDCTL_ENDPOINTS=https://a:2379' pki/alice/env");

    desk.ok("etcdutl cert init other m=c && cat other/m/ca.pem >> pki/m1/ca.pem");
    desk.ok("for step in 'add --ca-valid 500d' switch remove; do etcdutl cert rotate-ca pki $step || return; done");
    assert_eq!(desk.ok("cat pki/m1/ca.pem"), desk.ok("cat pki/alice/ca.pem other/m/ca.pem"));
    assert!(desk.fails("etcdutl cert list pki --within 501d").contains("client CA"));
}
