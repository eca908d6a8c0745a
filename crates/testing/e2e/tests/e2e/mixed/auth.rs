//! Tests that users, tokens, locks and promotions work between our members and those of Go's etcd.

use e2e::{Program, eventually};

use crate::calls::{self, Caller, PATIENCE};
use crate::maintenance::{add_and_promote, move_leader};

const GO: [Program; 2] = [Program::GoEtcd34, Program::GoEtcd351];

#[track_caller]
fn assert_permissions(user: &Caller, name: &str) {
    user.ok("kv/put", format!(r#"{{"key":`{name}/k`}}"#));
    assert_eq!(user.call("kv/put", r#"{"key":`other`}"#)["code"], 7);
}

#[test]
fn users_tokens_and_promotions_work_through_either_member() {
    for (go, leader) in GO.into_iter().zip([1, 0]) {
        let mut cluster = calls::start("mixed-auth", &[Program::Ours, go], &[]);
        let members = Caller::for_all(&cluster);
        move_leader(&members, leader);
        members[0].add_user("ann");
        members[1].add_user("bob");
        members[leader].enable_auth();
        for (issuer, other) in [(0, 1), (1, 0)] {
            members[other].login("root");
            for name in ["ann", "bob"] {
                let token = members[issuer].login(name).token;
                assert_permissions(&members[other].with_token(token.as_deref()), name);
            }
        }
        let roots = [0, 1].map(|number| members[number].login("root"));
        // The lock passes on only if both members accept the leader's revoke of the lease.
        roots[0].ok("lease/grant", r#"{"ID":1,"TTL":4}"#);
        roots[leader].ok("lock/lock", r#"{"name":`l`,"lease":1}"#);
        roots[1 - leader].ok("lock/lock", r#"{"name":`l`}"#);
        let hash = |root: &Caller| root.ok("maintenance/hashkv", "{}")["hash"].clone();
        eventually("equal hashes", PATIENCE, || (hash(&roots[0]) == hash(&roots[1])).then_some(()));
        // A leader of these releases ignores the token of a forwarded promotion.
        if leader == 1 {
            roots[0].ok("auth/disable", "{}");
        }
        add_and_promote(&mut cluster, &roots[1 - leader]);
    }
}

#[test]
fn a_directory_with_users_moves_in_both_directions() {
    for go in GO {
        let mut cluster = calls::start("auth-directory", &[go], &[]);
        Caller::new(cluster.member(0).client()).enable_auth().add_user("ann");
        let _ = cluster.member_mut(0).terminate();
        for (program, known, new) in [(Program::Ours, "ann", "bob"), (go, "bob", "eve")] {
            let mut server = cluster.specs()[0].clone().program(program).start();
            let guest = Caller::new(server.client());
            assert_permissions(&guest.login(known), known);
            guest.login("root").add_user(new);
            drop(guest);
            let _ = server.terminate();
        }
    }
}

#[test]
fn signed_tokens_are_accepted_by_either_member() {
    let directory = e2e::TempDir::new("mixed-jwt-keys");
    let keys = e2e::Authority::new(directory.path(), "ca").client("jwt");
    let (private, public) = (keys.key.display(), keys.cert.display());
    let jwt = format!("jwt,sign-method=ES384,priv-key={private},pub-key={public}");
    let cluster =
        calls::start("mixed-jwt", &[Program::Ours, Program::GoEtcd351], &[("auth-token", &jwt)]);
    let members = Caller::for_all(&cluster);
    members[1].add_user("ann");
    members[1].enable_auth();
    for (issuer, other) in [(0, 1), (1, 0)] {
        let token = members[issuer].login("ann").token;
        assert_permissions(&members[other].with_token(token.as_deref()), "ann");
    }
}
