//! Tests that incomplete requests do not write anything.

use e2e::{Api, Etcdctl, HttpConnection, Program, Sandbox, etcdctl, http};

use super::start_proxy;

/// Headers that announce a request body. The test then sends no body, or only a part of it.
const ANNOUNCED: &[&str] = &[
    "Content-Length: 123\r\n\r\n",
    "Content-Length: 123\r\n\r\nvalue=ne",
    "Content-Type: application/json\r\nContent-Length: 12\r\n\r\n{\"value\"",
    "Content-Type: application/x-www-form-urlencoded\r\nContent-Length: 12\r\n\r\nvalue=ne",
    "Content-Type: multipart/form-data; boundary=x\r\nContent-Length: 9\r\n\r\n--x",
    "Transfer-Encoding: chunked\r\n\r\n",
    "Transfer-Encoding: chunked\r\n\r\n8\r\nvalue=ne\r\n",
];

#[test]
fn a_truncated_request_writes_nothing() {
    let sandbox = Sandbox::new("raw-halves");
    let member = sandbox.member_with_v2(Program::Ours, "a").start();
    let proxy = start_proxy(&sandbox, &member);
    let set = http::form(member.client(), "PUT", "/v2/keys/dir/kept", "value=old");
    assert_eq!(set.expect("a response").status, 201);
    let before = http::get(member.client(), "/v2/keys/?recursive=true").expect("a response");
    let lines = [
        "PUT /v2/keys/dir/kept",
        "PUT /v2/keys/dir/kept?value=new",
        "PUT /v2/keys/new",
        "POST /v2/keys/dir",
        "DELETE /v2/keys/dir/kept",
        "DELETE /v2/keys/dir?recursive=true",
        "PUT /v2/auth/enable",
    ];
    for line in lines {
        for announced in ANNOUNCED {
            for server in [member.client(), proxy.client()] {
                let mut connection = HttpConnection::open(server).expect("connect");
                connection
                    .send(format!("{line} HTTP/1.1\r\nHost: m\r\n{announced}").as_bytes())
                    .expect("send");
                let response = connection.half_close().expect("an end");
                // A proxy may send no response if the client has closed its sending side, because
                // the proxy treats such a client as disconnected.
                let is_refused = response.is_empty() && server == proxy.client()
                    || response.starts_with("HTTP/1.1 400 ")
                    || response.starts_with("HTTP/1.1 500 ");
                assert!(is_refused, "{line} {announced:?}: {response}");
            }
        }
    }
    let after = http::get(member.client(), "/v2/keys/?recursive=true").expect("a response");
    assert_eq!(
        (&after.body, after.header("X-Etcd-Index")),
        (&before.body, before.header("X-Etcd-Index"))
    );
}

#[test]
fn a_v2_put_ignores_a_json_body() {
    let sandbox = Sandbox::new("raw-types");
    let member = sandbox.member_with_v2(Program::Ours, "a").start();
    let json = [("Content-Type", "application/json")];
    let set = http::request(member.client(), "PUT", "/v2/keys/a?value=1", &json, "{\"value\":2}");
    let set = set.expect("a response");
    assert!(set.status == 201 && set.body.contains(r#""value":"1""#), "{}", set.body);
}

#[test]
fn etcdctl_refuses_v2_values_that_are_not_utf8() {
    let sandbox = Sandbox::new("raw-etcdctl");
    let member = sandbox.member_with_v2(Program::Ours, "a").start();
    let v2 = Etcdctl::new(Program::OurEtcdctl, Api::V2, vec![member.client_url()]);
    assert_eq!(v2.run(&["set", "/a", "old"]).success(), "old\n");
    for command in
        ["set /a", "update /a", "mk /b", "mk --in-order /q", "set --swap-with-value old /a"]
    {
        // The value is not UTF-8. The test uses a shell to pass it to the client, because the
        // harness accepts only text as input.
        let mut shell = std::process::Command::new("sh");
        let tool = Program::OurEtcdctl.path().display().to_string();
        let script =
            format!("printf 'caf\\351' | {tool} --endpoints={} {command}", member.client_url());
        shell.args(["-c", &script]).env("ETCDCTL_API", "2");
        let refused = etcdctl::run(shell, "", std::time::Duration::from_secs(30));
        assert_eq!(refused.exit, e2e::Exit::Code(1), "{command}: {}", refused.stderr);
        assert!(
            refused.stderr.starts_with("Error:  value is not UTF-8 at byte 3"),
            "{}",
            refused.stderr
        );
    }
    let listed = http::get(member.client(), "/v2/keys/").expect("a response");
    assert_eq!(listed.body.matches("\"value\"").count(), 1, "{}", listed.body);
    assert_eq!(v2.run(&["get", "/a"]).success(), "old\n");
}
