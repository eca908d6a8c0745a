//! How long simple tokens and JWTs are valid.

use e2e::{Client, Cluster, Program, TIMEOUT, eventually};

use super::refusal;

#[test]
fn tokens_work_immediately_on_all_members_and_passwords_are_not_logged() {
    let cluster = Cluster::with_options("auth-members", &[Program::Ours; 3], &[]);
    let members = cluster.connect_all();
    let root = members[0].enable_auth();
    for round in 0..9 {
        let name = format!("user{round}");
        root.add_user(&name);
        let token = members[round % 3].login(&name).token.expect("a token");
        let other = members[round / 3].with_token(Some(&format!("Bearer {token}")));
        other.through_gateway(round % 2 == 0).ok("kv/put", format!(r#"{{"key":`{name}/k`}}"#));
    }
    let wal =
        cluster.specs()[0].data_dir().join("member/wal/0000000000000000-0000000000000000.wal");
    let wal = std::fs::read(wal).expect("read the log");
    let wal = String::from_utf8_lossy(&wal[..wal.len().min(1 << 20)]);
    assert!(wal.contains("user8") && !wal.contains("-password"));
}

#[test]
fn tokens_expire() {
    let secret = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    let jwt = format!("jwt,sign-method=HS512,ttl=1s,priv-key={secret}");
    for option in [("auth-token-ttl", "1"), ("auth-token", &jwt)] {
        let cluster = Cluster::with_options("auth-expiry", &[Program::Ours], &[option]);
        let guest = cluster.connect(0);
        let root = guest.enable_auth();
        // Each use would extend a simple token, so the test cannot poll.
        let issued = std::time::Instant::now();
        eventually("the lifetime to pass", TIMEOUT, || {
            (issued.elapsed().as_millis() > 1100).then_some(())
        });
        assert_eq!(refusal(&root.call("kv/put", r#"{"key":`k`}"#)), Some("invalid auth token"));
    }
}

#[test]
fn rotating_the_signing_key_invalidates_old_tokens() {
    let directory = e2e::TempDir::new("auth-key");
    let (key, next) = (directory.join("key"), directory.join("next"));
    std::fs::write(&key, "first").and_then(|()| std::fs::write(&next, "second")).expect("write");
    let jwt = format!("jwt,sign-method=HS512,priv-key={}", key.display());
    let cluster = Cluster::with_options("auth-renewal", &[Program::Ours], &[("auth-token", &jwt)]);
    let root = cluster.connect(0).enable_auth();
    let is_refused =
        || refusal(&root.call("kv/put", r#"{"key":`k`}"#)) == Some("invalid auth token");
    assert!(!is_refused());
    std::fs::rename(next, key).expect("rename");
    eventually("the token to be refused", TIMEOUT, || is_refused().then_some(()));
}

#[test]
fn a_jwt_survives_a_restart_but_not_a_password_change() {
    let directory = e2e::TempDir::new("auth-jwt");
    let key = directory.join("key");
    std::fs::write(&key, "key").expect("write");
    let jwt = format!("jwt,sign-method=HS256,priv-key={}", key.display());
    let mut cluster = Cluster::with_options("auth-jwt", &[Program::Ours], &[("auth-token", &jwt)]);
    let token = cluster.connect(0).enable_auth().token;
    // Only the claims that Go's etcd issues: root, at auth revision 3.
    let go_token = "eyJhbGciOiJIUzI1NiJ9.eyJleHAiOjk5OTk5OTk5OTksInJldmlzaW9uIjozLCJ1c2Vyb\
                    mFtZSI6InJvb3QifQ.MlTBaOC0Ht4JeklmAd3ABm_uotWhnyouJHUQxZZoTuI";
    for (method, change, expected) in [
        ("auth/role/add", r#"{"name":"r"}"#, None),
        ("auth/user/changepw", r#"{"name":"root","password":"root-password"}"#, None),
        ("auth/user/changepw", r#"{"name":"root","password":"new"}"#, Some("invalid auth token")),
    ] {
        let address = cluster.member(0).client();
        let root = || Client::new(address).with_token(token.as_deref());
        root().ok(method, change);
        cluster.member_mut(0).terminate();
        cluster.member_mut(0).restart();
        for client in [root(), root().with_token(Some(go_token))] {
            assert_eq!(refusal(&client.call("auth/user/list", "{}")), expected, "{change}");
        }
    }
}

#[test]
fn a_revoked_jwt_stays_revoked_when_its_auth_revision_repeats() {
    let directory = e2e::TempDir::new("auth-repeat");
    let key = directory.join("key");
    std::fs::write(&key, "key").expect("write");
    let jwt = format!("jwt,sign-method=HS256,priv-key={}", key.display());
    let mut earlier = None;
    for _ in 0..2 {
        let cluster =
            Cluster::with_options("auth-repeat", &[Program::Ours], &[("auth-token", &jwt)]);
        let root = cluster.connect(0).enable_auth();
        assert!(
            refusal(&root.with_token(earlier.as_deref()).call("auth/user/list", "{}")).is_some()
        );
        earlier = root.token;
    }
}
