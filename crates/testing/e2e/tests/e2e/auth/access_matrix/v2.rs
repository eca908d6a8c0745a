//! v2 passwords. The rule: a watch is aborted as soon as the same request would be refused.

use std::io::Write as _;
use std::net::SocketAddr;
use std::time::Instant;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use e2e::http_stream::Next;
use e2e::{HttpStream, http};
use serde_json::{Value, json};

use super::site::{Credential, Proxies, Site};
use super::{Cells, END_TIMEOUT};

#[test]
fn a_watch_is_aborted_when_its_user_loses_access() {
    let site = Site::start(Credential::Simple, None);
    let proxies = Proxies::start(&site, "proxy");
    let admin = |method, path: &str, body: Value| {
        let login = basic("root");
        let headers = [("Authorization", &*login), ("Content-Type", "application/json")];
        let path = format!("/v2/{path}");
        let response = http::request(site.member(), method, &path, &headers, &body.to_string());
        assert!(response.as_ref().is_ok_and(|it| it.status < 300), "{path}: {response:?}");
    };
    let entrances = [
        ("V2", site.member(), ""),
        ("Console", site.member(), "/console/api"),
        ("TcpProxy", proxies.tcp.address, ""),
        ("HttpProxy", proxies.http.client(), ""),
    ];
    let mut cells = Cells::default();
    let mut check = |event: &str, user: Option<&str>, is_served, change: &dyn Fn()| {
        cells.context = format!("v2 {event}");
        let open = |query| entrances.map(|it| (it.0, get(it.1, it.2, query, user)));
        let watches = ["?wait=true&recursive=true", "?wait=true&recursive=true&stream=true"];
        let watches = watches.map(open);
        change();
        if is_served {
            admin("PUT", "keys/k", Value::Null);
        }
        let deadline = Instant::now() + END_TIMEOUT;
        for (transport, mut watch) in watches.into_iter().flatten() {
            cells.check(&format!("{transport} before"), watch.head().status, 200);
            let found = match watch.next(deadline - Instant::now()) {
                Next::Line(_) => "event",
                Next::CutOff | Next::End => "aborted",
                Next::Timeout => "open",
            };
            let expected = if is_served { "event" } else { "aborted" };
            cells.check(&format!("{transport} open watch"), found, expected);
        }
        for (transport, read) in open("") {
            let expected = if is_served { 200 } else { 401 };
            cells.check(&format!("{transport} new get"), read.head().status, expected);
        }
    };
    let put_user = |name: &str, mut body: Value| {
        body["user"] = name.into();
        admin("PUT", &format!("auth/users/{name}"), body);
    };
    let add_user = |name| {
        put_user(name, json!({"password": format!("{name}-password"), "roles": ["app"]}));
    };
    let delete_user = |name| admin("DELETE", &format!("auth/users/{name}"), Value::Null);
    let all = json!({"kv": {"read": ["/*"], "write": []}});

    check("v3 auth enabled", None, false, &|| drop(site.root.ok("auth/enable", "{}")));
    check("v3 unrelated change", Some("root"), true, &|| site.add_user("other"));
    check("v3 password changed", Some("root"), false, &|| {
        site.root.ok("auth/user/changepw", json!({"name": "root", "password": "new"}));
    });
    site.root.ok("auth/disable", "{}");
    admin("PUT", "auth/roles/guest", json!({"role": "guest"}));
    admin("PUT", "auth/roles/app", json!({"role": "app", "permissions": all}));
    ["root", "ann", "bob", "cy", "di"].into_iter().for_each(add_user);
    check("auth enabled", None, false, &|| admin("PUT", "auth/enable", Value::Null));
    check("unrelated change", Some("ann"), true, &|| add_user("other"));
    check("password changed", Some("ann"), false, &|| put_user("ann", json!({"password": "new"})));
    check("user deleted", Some("bob"), false, &|| delete_user("bob"));
    check("user re-added", Some("cy"), false, &|| {
        delete_user("cy");
        put_user("cy", json!({"password": "new", "roles": ["app"]}));
    });
    check("permission revoked", Some("di"), false, &|| {
        admin("PUT", "auth/roles/app", json!({"role": "app", "revoke": all}));
    });
    cells.finish();
}

fn basic(user: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{user}:{user}-password")))
}

fn get(address: SocketAddr, prefix: &str, query: &str, user: Option<&str>) -> HttpStream {
    let login = user.map(|it| format!("Authorization: {}\r\n", basic(it))).unwrap_or_default();
    let head = format!("GET {prefix}/v2/keys/{query} HTTP/1.1\r\nHost: {address}\r\n{login}\r\n");
    let mut socket = http::connect(address).expect("connect");
    socket.write_all(head.as_bytes()).expect("send the request");
    HttpStream::read(socket).expect("a response")
}
