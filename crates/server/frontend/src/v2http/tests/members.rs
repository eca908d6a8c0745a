//! Tests of membership changes, `/v2/leader` and `/v2/stats`.

use super::*;

/// Sends a request with a JSON body. Returns the status, and the `message` in the reply or else the
/// whole reply.
async fn ask(member: &FakeMember, method: &str, target: &str, json: &str) -> (u16, String) {
    let request = Request::builder()
        .method(method)
        .uri(target)
        .header(header::CONTENT_TYPE, "application/json")
        .body(json.as_bytes().to_vec())
        .unwrap();
    let reply = send(member, request).await;
    let parsed: Option<serde_json::Value> = serde_json::from_slice(reply.body()).ok();
    let message = parsed.and_then(|value| Some(value.get("message")?.as_str()?.to_owned()));
    let has_id = reply.headers().contains_key("x-etcd-cluster-id");
    assert_eq!(has_id, target.starts_with("/v2/members"), "{method} {target}");
    (reply.status().as_u16(), message.unwrap_or_else(|| body(&reply).to_owned()))
}

const OWN: &str = "/v2/members/e11c97c1a5f335d6";
const OWN_URL: &str = r#"{"peerURLs":["http://127.77.13.1:2380"]}"#;
const NEW_URL: &str = r#"{"peerURLs":["http://b:1","http://a:1"]}"#;

#[tokio::test]
async fn member_add_update_and_remove_return_the_expected_status_and_body() {
    let removed = vec![NodeId(0xdead)];
    let member = FakeMember { removed, ..FakeMember::default() };
    let added = r#"{"id":"abc","name":"","peerURLs":["http://a:1","http://b:1"],"clientURLs":[]}"#;
    let rows = [
        ("POST", "/v2/members", NEW_URL, 201, &*format!("{added}\n")),
        ("POST", "/v2/members/any/thing", NEW_URL, 201, &*format!("{added}\n")),
        ("POST", "/v2/members", OWN_URL, 409, "membership: peerURL exists"),
        ("POST", "/v2/members", "{}", 400, "no valid URLs given"),
        (
            "POST",
            "/v2/members",
            "noo",
            400,
            "invalid character 'o' in literal null (expecting 'u')",
        ),
        ("PUT", OWN, OWN_URL, 204, ""),
        ("PUT", "/v2/members/000E11C97C1A5F335D6", NEW_URL, 204, ""),
        ("PUT", "/v2/members/001234", OWN_URL, 404, "No such member: 1234"),
        ("PUT", "/v2/members/0x12", "x", 404, "No such member: 0x12"),
        ("PUT", "/v2/members/dead", NEW_URL, 500, "Internal Server Error"),
        ("PUT", OWN, "", 400, "unexpected end of JSON input"),
        ("DELETE", OWN, "", 204, ""),
        ("DELETE", "/v2/members/1234", "", 404, "No such member: 1234"),
        ("DELETE", "/v2/members/00DEAD", "", 410, "Member permanently removed: dead"),
        ("DELETE", "/v2/members/+1", "", 404, "No such member: +1"),
        ("DELETE", "/v2/members/a/b", "", 404, "No such member: a/b"),
        ("DELETE", "/v2/members/12345678123456781", "", 404, "No such member: 12345678123456781"),
        ("DELETE", "/v2/members", "", 405, "Method Not Allowed\n"),
    ];
    for (method, target, json, status, expected) in rows {
        let found = ask(&member, method, target, json).await;
        assert_eq!(found, (status, expected.to_owned()), "{method} {target} {json}");
    }
    assert_eq!(member.changes.lock().len(), 5);
}

#[tokio::test]
async fn cluster_errors_in_a_membership_change_return_a_generic_500() {
    for error in [EtcdError::Timeout, EtcdError::Unhealthy, EtcdError::MemberNotEnoughStarted] {
        let member = FakeMember { cluster_fault: Some(error), ..FakeMember::default() };
        for (method, target) in [("POST", "/v2/members"), ("PUT", OWN), ("DELETE", OWN)] {
            let found = ask(&member, method, target, NEW_URL).await;
            assert_eq!(found, (500, "Internal Server Error".to_owned()), "{method} {error:?}");
        }
    }
}

#[tokio::test]
async fn adding_a_member_with_an_existing_id_returns_409() {
    let member =
        FakeMember { cluster_fault: Some(EtcdError::MemberExist), ..FakeMember::default() };
    let found = ask(&member, "POST", "/v2/members", NEW_URL).await;
    assert_eq!(found, (409, "membership: ID exists".to_owned()));
}

#[tokio::test]
async fn member_add_refuses_non_json_and_oversized_bodies() {
    let member = FakeMember::default();
    for (content_type, status, expected) in [
        ("text/plain", 415, "Bad Content-Type text/plain, accept application/json"),
        ("Application/JSON", 415, "Bad Content-Type Application/JSON, accept application/json"),
        ("Application/JSON; x", 400, "no valid URLs given"),
        ("A;b", 415, "Bad Content-Type a, accept application/json"),
        ("", 415, "Bad Content-Type , accept application/json"),
    ] {
        let mut request = request("POST", "/v2/members", "{}");
        request.headers_mut().insert(header::CONTENT_TYPE, content_type.parse().unwrap());
        let reply = send(&member, request).await;
        let expected = format!(r#"{{"message":"{expected}"}}"#);
        assert_eq!((reply.status().as_u16(), body(&reply)), (status, &*expected), "{content_type}");
    }
    let long = " ".repeat(limits::V2_JSON_MAX_BYTES + 1);
    assert_eq!(ask(&member, "POST", "/v2/members", &long).await.0, 413);
    assert!(member.changes.lock().is_empty());
}

#[tokio::test]
async fn the_leader_is_reported_like_in_etcd_0_4() {
    let mut member = FakeMember::default();
    let url = "http://127.77.13.1:2380".to_owned();
    assert_eq!(ask(&member, "GET", "/v2/leader", "").await, (200, url));
    assert_eq!(ask(&member, "HEAD", "/v2/leader", "").await, (200, String::new()));
    assert_eq!(ask(&member, "PUT", "/v2/leader", "").await.0, 404);
    member.leader = None;
    let reply = send(&member, request("GET", "/v2/leader", "")).await;
    let expected = "{\"errorCode\":301,\"message\":\"During Leader Election\",\"index\":3}\n";
    assert_eq!((reply.status().as_u16(), body(&reply)), (500, expected));
    assert_eq!(reply.headers()["x-etcd-index"], "3");
}

#[tokio::test]
async fn stats_are_read_only_and_leader_stats_need_the_leader() {
    let member = FakeMember::default();
    let (status, own) = ask(&member, "GET", "/v2/stats/self", "").await;
    assert!(status == 200 && own.contains(r#""state":"StateLeader""#), "{own}");
    let leader = r#"{"leader":"e11c97c1a5f335d6","followers":{}}"#.to_owned();
    assert_eq!(ask(&member, "GET", "/v2/stats/leader", "").await, (200, leader));
    let store = ask(&member, "GET", "/v2/stats/store", "").await.1;
    assert!(store.starts_with(r#"{"getsSuccess":0,"#) && store.ends_with(r#""watchers":7}"#));
    for method in ["HEAD", "POST", "PUT", "DELETE"] {
        for target in ["/v2/stats/self", "/v2/stats/leader", "/v2/stats/store"] {
            assert_eq!(ask(&member, method, target, "").await.0, 405, "{method} {target}");
        }
    }
    for leader in [None, Some(NodeId(5))] {
        let member = FakeMember { leader, ..FakeMember::default() };
        let found = ask(&member, "GET", "/v2/stats/leader", "").await;
        assert_eq!(found, (403, "not current leader".to_owned()));
    }
}
