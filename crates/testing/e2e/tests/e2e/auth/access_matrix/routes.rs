//! The HTTP routes, and where a certificate's name counts as a user.

use std::net::SocketAddr;

use e2e::v3::json::{credentials, expand};
use e2e::{Proxy, TIMEOUT, eventually, http};
use tls::Alpn;

use super::Cells;
use super::rules::{Need, Outcome};
use super::site::{Credential, Proxies, Site, tunnel};
use super::transport::Client;

/// A path under each route, and what it needs while only v3 auth is on.
const ROWS: [(&str, Need); 12] = [
    ("/v3/kv/range", Need::Keys),
    ("/v3beta/kv/range", Need::Keys),
    ("/console/api/v3/kv/range", Need::Keys),
    ("/etch/services/prometheus", Need::Keys),
    ("/v2/keys/", Need::Root),
    ("/console/api/access", Need::Nothing),
    ("/version", Need::Nothing),
    ("/health", Need::Nothing),
    ("/livez", Need::Nothing),
    ("/readyz", Need::Nothing),
    ("/metrics", Need::Nothing),
    ("/debug/vars", Need::Nothing),
];

pub(super) fn check(client: &Client, expected: impl Fn(Need) -> Outcome, cells: &mut Cells) {
    let headers: Vec<_> = client.caller.token.iter().map(|it| ("Authorization", &**it)).collect();
    for (path, need) in ROWS {
        let expected = match expected(need) {
            // v2 has one message for all refusals.
            Outcome::NoUser | Outcome::InvalidToken if path.starts_with("/v2") => Outcome::Denied,
            other => other,
        };
        let found = request(client.address, path, &headers);
        cells.check(&format!("{:?} new {path}", client.transport), found, expected);
    }
}

fn request(address: SocketAddr, path: &str, headers: &[(&str, &str)]) -> Outcome {
    let response = if path.ends_with("/range") {
        http::request(address, "POST", path, headers, &expand(r#"{"key":`k`}"#))
    } else {
        http::request(address, "GET", path, headers, "")
    };
    let Ok(response) = response else { return Outcome::Disconnected };
    match Outcome::of(&response.body) {
        _ if response.status == 200 => Outcome::Served,
        refusal if refusal != Outcome::Served && !path.starts_with("/v2") => refusal,
        _ => Outcome::Denied,
    }
}

#[test]
fn every_http_route_has_an_access_rule() {
    for route in methods::ROUTES {
        assert!(ROWS.iter().any(|(path, _)| path.starts_with(route)), "{route} has no row");
    }
}

#[test]
fn forwarded_requests_do_not_get_the_identity_of_the_proxy_certificate() {
    let mut cells = Cells::default();
    for credential in [Credential::Simple, Credential::Certificate] {
        let has_flag = credential == Credential::Certificate;
        cells.context = format!("--gateway-cert-auth={has_flag}");
        let site = Site::start(credential, None);
        let proxies = Proxies::start(&site, "root");
        site.root.ok("auth/enable", "{}");
        let named = tunnel(site.member(), &site.certificate("root", 1, None), Alpn::Http1);
        let login = credentials("root").to_string();
        let login = http::request(named.entry, "POST", "/v3/auth/authenticate", &[], &login);
        cells.check("login", login.expect("a response").status, 200);
        let token = site.root.login("root").token.expect("a token");
        for (path, _) in ROWS.into_iter().filter(|it| it.1 != Need::Nothing) {
            let mut check = |cell: &str, address, headers: &[_], is_served| {
                let found = request(address, path, headers) == Outcome::Served;
                cells.check(&format!("{path} {cell}"), found, is_served);
            };
            check("alone", named.entry, &[], has_flag || !path.starts_with("/v3"));
            check("token", named.entry, &[("Authorization", token.as_str())], true);
            check("etcd --proxy", proxies.http.client(), &[], false);
            for header in [
                ("Origin", "https://other.test"),
                ("Forwarded", "for=client.test"),
                ("Via", "1.1 proxy.test"),
                ("X-Forwarded-For", "client.test"),
                ("X-Forwarded-Host", "proxy.test"),
                ("X-Forwarded-Proto", "https"),
            ] {
                check(header.0, named.entry, &[header], false);
            }
        }
    }
    cells.finish();
}

#[test]
fn the_grpc_proxy_grants_no_access_through_its_certificate_or_cache() {
    let mut site = Site::start(Credential::Simple, None);
    site.root.ok("auth/enable", "{}");
    let identity = site.authority.issue("nameless", &["proxy.test"], |params| {
        params.distinguished_name = rcgen::DistinguishedName::new();
    });
    let url = format!("https://{}", site.member());
    let [ca, cert, key] =
        [&site.authority.ca, &identity.cert, &identity.key].map(|it| it.to_string_lossy());
    let flags = ["--endpoints", &url, "--cacert", &ca, "--cert", &cert, "--key", &key];
    let proxy = Proxy::start("grpc-proxy", &site.cluster, &flags);
    let guest = e2e::Client::new(proxy.address);
    let read = |caller: &e2e::Client| caller.call("kv/range", r#"{"key":`k`,"serializable":true}"#);

    // Until the entry expires, the cache may repeat what this token has already read.
    let root = guest.login("root");
    assert!(read(&root)["code"].is_null());
    site.root.ok("auth/user/changepw", credentials("root"));
    site.root.ok("kv/put", r#"{"key":`k`}"#);
    eventually("a refusal", TIMEOUT, || {
        let response = read(&root);
        assert!(response["kvs"].is_null(), "{response}");
        (Outcome::of(&response.to_string()) == Outcome::InvalidToken).then_some(())
    });

    identity.replace_with(&site.certificate("root", 1, None));
    site.cluster.member_mut(0).kill_and_restart();
    let response = read(&guest);
    assert!(!response["code"].is_null(), "{response}");
}
