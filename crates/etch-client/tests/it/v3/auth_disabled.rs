//! A client with a user, while auth is disabled.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::*;

#[tokio::test]
async fn requests_do_not_keep_logging_in_when_auth_is_disabled() {
    for (checks_tokens, expected) in [(false, 1), (true, 2)] {
        let logins = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&logins);
        let member = Member::start(move |call| {
            if call.method == "Authenticate" {
                counter.fetch_add(1, Ordering::Relaxed);
                Reply::Refuse(Code::FailedPrecondition, "etcdserver: authentication is not enabled")
            } else if checks_tokens && !call.token.is_empty() {
                Reply::Refuse(Code::Unauthenticated, "etcdserver: invalid auth token")
            } else {
                works(call)
            }
        })
        .await;
        let mut config = Config::new(vec![member.url.clone()]);
        config.user = Some(User::Password { name: "u".to_owned(), password: "p".to_owned() });
        let client = Client::new(config).unwrap();
        for _ in 0..20 {
            client.get("k").await.unwrap();
        }
        assert_eq!(logins.load(Ordering::Relaxed), expected);
    }
}

/// Without a token, a member runs a request as the user in the client's certificate.
#[tokio::test]
async fn a_request_has_its_user_if_auth_is_enabled_right_after_the_first_login() {
    let logins = AtomicUsize::new(0);
    let member = Member::start(move |call| match (call.method.as_str(), call.token.as_str()) {
        ("Authenticate", _) if logins.fetch_add(1, Ordering::Relaxed) == 0 => {
            Reply::Refuse(Code::FailedPrecondition, "etcdserver: authentication is not enabled")
        }
        ("Authenticate", _) => {
            Reply::message(&AuthenticateResponse { header: None, token: "t.1".to_owned() })
        }
        (_, "" | "t.1") => works(call),
        _ => Reply::Refuse(Code::Unauthenticated, "etcdserver: invalid auth token"),
    })
    .await;
    let mut config = Config::new(vec![member.url.clone()]);
    config.user = Some(User::Password { name: "u".to_owned(), password: "p".to_owned() });
    Client::new(config).unwrap().get("k").await.unwrap();
    assert_eq!(member.calls_of("Range").pop().unwrap().token, "t.1");
}
