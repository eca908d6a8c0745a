//! An answer reflects every write that the member has acknowledged, and nothing outside its zones.

use e2e::{TIMEOUT, eventually};
use proto::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthUserAddRequest, AuthUserGrantRoleRequest,
    LeaseRevokeRequest,
};

use super::{Writer, instances, metric, resolver, start};

/// More keys than a member deletes in one step.
const MANY: u16 = 3000;

#[test]
fn every_kind_of_write_is_visible_in_the_next_answer() {
    let settings = [
        ("value-memory-bytes", "1"),
        ("max-request-bytes", "10000000"),
        ("heartbeat-interval", "20"),
        ("election-timeout", "200"),
    ];
    let mut cluster = start("dns-current", 1, &settings);
    let (writer, resolver) = (Writer::new(cluster.member(0)), resolver(cluster.member(0)));
    let is_gone = |name: &str| resolver.ask(&format!("{name} A")).starts_with("NXDomain");
    writer.grant(1, 1);
    writer.put_all(instances("brief", 1), 1);
    for number in 0..100 {
        writer.put("web/1", &format!("{{'host':'10.0.0.{number}'}}"));
        assert_eq!(resolver.ask("web A"), format!("web 300 A 10.0.0.{number}"));
        writer.delete_below("web");
        assert!(is_gone("web"));
    }
    writer.put_all(instances("kept", 1), 0);
    writer.grant(2, 600);
    writer.put_all(instances("leased", MANY), 2);
    writer.put_all(instances("ranged", MANY), 0);
    assert!(!is_gone("leased") && !is_gone("ranged"));
    writer.call("Lease/LeaseRevoke", &LeaseRevokeRequest { id: 2 });
    assert!(is_gone("leased") && !is_gone("ranged"));
    writer.delete_below("ranged");
    assert!(is_gone("ranged"));

    // A large delete elsewhere costs DNS nothing.
    writer.put_all(instances("/skydns2/lan/shop/other", MANY), 0);
    assert!(is_gone("other"));
    let loads = metric(cluster.member(0), "etcd_dns_loads_total");
    writer.delete_below("/skydns2");
    assert_eq!(resolver.ask("kept A"), "kept 300 A 10.0.0.0");
    assert_eq!(metric(cluster.member(0), "etcd_dns_loads_total"), loads);

    // More than the queue of changes holds.
    let padded = |(key, value): (String, String)| (key, value + &" ".repeat(30_000));
    writer.put_all(instances("large", 290).map(padded), 0);
    assert_eq!(resolver.udp("large A", Some(8192)).answers.len(), 290);
    assert_eq!(metric(cluster.member(0), "etcd_dns_loads_total"), loads + 1);

    eventually("the lease ends", TIMEOUT, || is_gone("brief").then_some(()));
    cluster.member_mut(0).kill_and_restart();
    assert_eq!(resolver.ask("kept A"), "kept 300 A 10.0.0.0");
    assert!(is_gone("ranged"));
}

#[test]
fn with_auth_only_keys_in_the_zones_are_served() {
    let settings = [("dns-prefix", "/"), ("dns-apex-fallback", "false"), ("bcrypt-cost", "4")];
    let cluster = start("dns-public", 1, &settings);
    let member = cluster.member(0);
    let (writer, resolver) = (Writer::new(member), resolver(member));
    writer.put("/lan/shop/web", "{'host':'10.0.0.1'}");
    for key in ["/lan/shop2/web", "/lan/secret", "/secret", "/skydns/lan/shop/web"] {
        writer.put(key, "{'host':'10.6.6.6'}");
    }
    writer.put("/lan/shop/leak", "{'host':'secret.lan'}");
    let root = || "root".to_owned();
    let user = AuthUserAddRequest { name: root(), password: root(), ..Default::default() };
    writer.call("Auth/UserAdd", &user);
    writer.call("Auth/RoleAdd", &AuthRoleAddRequest { name: root() });
    writer.call("Auth/UserGrantRole", &AuthUserGrantRoleRequest { user: root(), role: root() });
    writer.call("Auth/AuthEnable", &AuthEnableRequest {});
    member.wait_log("auth is on, but DNS has no users", TIMEOUT);
    for (query, expected) in [
        ("web A", "web 300 A 10.0.0.1"),
        ("leak A", "leak 300 CNAME secret.lan."),
        ("shop.lan. A", "NoError"),
        ("secret.lan. A", "Refused"),
        ("web.shop2.lan. A", "Refused"),
        ("*.lan. A", "Refused"),
        ("example.com. A", "Refused"),
    ] {
        assert_eq!(resolver.ask(query).split(" + ").next(), Some(expected), "{query}");
    }
    assert_eq!(metric(member, "etcd_dns_records"), 2);
    member.wait_log("DNS has no users", TIMEOUT);
    assert_eq!(member.log().matches("DNS has no users").count(), 1);
}
