//! Users, tokens, locks and promotions with a member of each program.

use e2e::membership::{add_and_promote, move_leader};
use e2e::{Client, Program, TIMEOUT, eventually};

use super::{assert_equal_hashes, start_settled, start_with, swap};

for_releases!(tokens_and_promotions_work_in_a_mixed_cluster);
for_releases!(go_and_etch_accept_each_others_jwts: go_35 = GoEtcd351, go_37 = GoEtcd37);
for_releases!(users_survive_switching_between_go_and_etch);

#[track_caller]
fn assert_permissions(user: &Client, name: &str) {
    user.ok("kv/put", format!(r#"{{"key":`{name}/k`}}"#));
    assert_eq!(user.call("kv/put", r#"{"key":`other`}"#)["code"], 7);
}

/// Asserts that each member accepts the tokens that the other gives to a user.
#[track_caller]
fn assert_tokens_travel(members: &[Client], name: &str) {
    for (issuer, other) in [(0, 1), (1, 0)] {
        let token = members[issuer].login(name).token;
        // Go's member refuses a token whose login it has not applied. It refuses this read too, but
        // only after it has caught up.
        members[other].call("kv/range", r#"{"key":`k`}"#);
        assert_permissions(&members[other].with_token(token.as_deref()), name);
    }
}

/// Enables auth through one member, and returns a client of `root` for each.
#[track_caller]
fn enable_auth(members: &[Client], through: usize) -> Vec<Client> {
    members[through].enable_auth();
    for member in members {
        eventually("auth to be enabled on this member", TIMEOUT, || {
            member.call("kv/range", r#"{"key":`k`}"#).get("code").cloned()
        });
    }
    members.iter().map(|member| member.login("root")).collect()
}

fn tokens_and_promotions_work_in_a_mixed_cluster(go: Program) {
    let leader = usize::from(matches!(go, Program::GoEtcd34 | Program::GoEtcd36));
    let mut cluster = start_with("release-auth", &[Program::Ours, go], &[]);
    let members = cluster.connect_all();
    move_leader(&members, leader);
    members[0].add_user("ann");
    members[1].add_user("bob");
    let roots = enable_auth(&members, leader);
    assert_tokens_travel(&members, "ann");
    assert_tokens_travel(&members, "bob");
    // The lock passes on only if both members accept the leader's revoke of the lease.
    roots[0].ok("lease/grant", r#"{"ID":1,"TTL":4}"#);
    roots[leader].ok("lock/lock", r#"{"name":`l`,"lease":1}"#);
    roots[1 - leader].ok("lock/lock", r#"{"name":`l`}"#);
    assert_equal_hashes(&roots);
    // A leader of 3.4 ignores the token of a forwarded promotion.
    if go == Program::GoEtcd34 {
        roots[0].ok("auth/disable", "{}");
    }
    add_and_promote(&mut cluster, &roots[1 - leader]);
}

fn go_and_etch_accept_each_others_jwts(go: Program) {
    let directory = e2e::TempDir::new("release-jwt-keys");
    let keys = e2e::Authority::new(directory.path(), "ca").client("jwt");
    let (private, public) = (keys.key.display(), keys.cert.display());
    let jwt = format!("jwt,sign-method=ES256,priv-key={private},pub-key={public}");
    let cluster = start_with("release-jwt", &[Program::Ours, go], &[("auth-token", &jwt)]);
    let members = cluster.connect_all();
    members[1].add_user("ann");
    enable_auth(&members, 1);
    assert_tokens_travel(&members, "ann");
}

#[test]
fn a_password_change_in_a_go_snapshot_revokes_old_jwts_across_restarts() {
    let secret = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    let jwt = format!("jwt,sign-method=HS256,ttl=1h,priv-key={secret}");
    // Go pauses log compaction after it sends a snapshot. With 100 entries kept, it sends none
    // before our member stops.
    let options =
        [("auth-token", &*jwt), ("snapshot-count", "5"), ("snapshot-catchup-entries", "100")];
    let programs = [Program::Ours, Program::GoEtcd37, Program::GoEtcd37];
    let mut cluster = start_with("release-jwt-snapshot", &programs, &options);
    let members = cluster.connect_all();
    move_leader(&members, 1);
    let go = &members[1];
    go.add_user("ann");
    go.add_user("bob");
    let root = enable_auth(&members, 1).remove(1);
    let [revoked, unchanged] = ["ann", "bob"].map(|name| go.login(name).token);
    cluster.member_mut(0).terminate();
    root.ok("auth/role/add", r#"{"name":"unrelated"}"#);
    let issued_meanwhile = go.login("ann").token;
    go.login("root").ok("auth/user/changepw", r#"{"name":"ann","password":"new"}"#);
    let root = go.login("root");
    for _ in 0..250 {
        root.ok("kv/put", r#"{"key":`k`}"#);
    }
    let member = cluster.member_mut(0);
    for restarts in 0..2 {
        member.restart();
        if restarts == 0 {
            member.wait_log("installing snapshot", TIMEOUT);
        }
        let grant = |token| member.connect().with_token(token).call("lease/grant", r#"{"TTL":60}"#);
        eventually("a lease", TIMEOUT, || grant(unchanged.as_deref()).get("ID").cloned());
        for token in [&revoked, &issued_meanwhile] {
            assert_eq!(grant(token.as_deref())["code"], 16, "after {restarts} restarts");
        }
        member.terminate();
    }
}

fn users_survive_switching_between_go_and_etch(go: Program) {
    let mut cluster = start_settled("release-users", go, 1);
    let member = cluster.member_mut(0);
    member.connect().enable_auth().add_user("ann");
    for (program, known, new) in [(Program::Ours, "ann", "bob"), (go, "bob", "eve")] {
        swap(member, program);
        let guest = member.connect();
        assert_permissions(&guest.login(known), known);
        guest.login("root").add_user(new);
    }
}
