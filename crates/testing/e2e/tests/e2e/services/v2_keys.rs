//! The readers of registrator's layout, with the v2 keys that registrator itself writes.

use e2e::{Cluster, Program, http};
use serde_json::Value;

use super::{Site, wait_for};

const LIST: &str = "etcdctl service list --layout registrator";

fn targets(site: &Site, service: &str, login: Option<&str>) -> (u16, Vec<String>) {
    let path = format!("/etch/services/prometheus?layout=registrator&service={service}");
    let headers = Vec::from_iter(login.map(|login| ("Authorization", login)));
    let response = http::request(site.cluster.member(0).client(), "GET", &path, &headers, "");
    let response = response.expect("a response");

    let groups: Vec<Value> = serde_json::from_str(&response.body).unwrap_or_default();
    let target = |group: &Value| group["targets"][0].as_str().expect("a target").to_owned();
    (response.status, groups.iter().map(target).collect())
}

fn check_both_stores(site: &Site) {
    site.shell.ok("set -e; etcdctl set /services/web/a h:1; etcdctl set /services/web/b h:2
        etcdctl put /services/web/b stale:2; etcdctl put /services/web/c h:3
        etcdctl set /services/web-2/a h:9");
    assert_eq!(site.shell.ok(&format!("{LIST} web")), "h:1\nh:2\nh:3\n");
    assert_eq!(site.shell.ok(LIST), "web-2 h:9\nweb h:1\nweb h:2\nweb h:3\n");

    site.write("t", r#"{{range service "web@registrator"}}{{.Address}}:{{.Port}} {{end}}"#);
    let _template = site.shell.start("etcdctl template -template t:out");
    let watch = site.shell.start("etcdctl service watch web --layout registrator");
    site.wait_output("cat out", "h:1 h:2 h:3 ");
    wait_for(&watch, "+ h:1\n+ h:2\n+ h:3\n", 1);

    site.shell.ok("etcdctl rm /services/web/a; etcdctl set /services/web/d h:4");
    site.wait_output("cat out", "h:2 h:3 h:4 ");
    wait_for(&watch, "- h:1\n+ h:4\n", 1);
}

#[test]
fn instances_in_v2_are_listed_watched_rendered_and_scraped() {
    let site = Site::start("service-v2", Program::Ours);
    check_both_stores(&site);
    assert_eq!(targets(&site, "web", None), (200, ["h:2", "h:3", "h:4"].map(String::from).into()));
}

#[cfg(feature = "real")]
#[test]
fn instances_in_v2_are_read_from_go_3_4() {
    check_both_stores(&Site::start("service-v2", Program::GoEtcd34));
}

#[test]
fn readers_say_when_v2_keys_were_not_looked_at() {
    let options = [("bcrypt-cost", "4")];
    let site = Site::of(Cluster::with_options("service-v2", &[Program::Ours], &options));
    site.shell.ok(r#"set -e; etcdctl set /services/web/a h:1; etcdctl set /private/a 1
        etcdctl set /skydns/internal/service/web/a '{"host":"h","port":1}'"#);
    let records = site.shell.run("etcdctl service list web");
    assert!(records.stderr.contains("service/web were not looked at"), "{records:?}");
    assert_eq!(site.shell.run("etcdctl service list db").stderr, "");

    site.shell.ok(
        "set -e; export ETCDCTL_API=3; etcdctl user add root:r; etcdctl user grant-role root root
        etcdctl user add web:w; etcdctl role add web; etcdctl user grant-role web web
        etcdctl role grant-permission web read /services/ --prefix; etcdctl auth enable",
    );
    let warning = "v2 keys were not looked at";
    let refused = site.shell.run(&format!("{LIST} web --user web:w"));
    assert!(refused.stderr.contains(warning), "{refused:?}");
    wait_for(
        &site.shell.start("etcdctl service watch --layout registrator --user web:w"),
        warning,
        1,
    );
    assert_eq!(site.shell.run(&format!("{LIST} db --user web:w")).stderr, "");
    assert_eq!(site.shell.ok(&format!("{LIST} web --user root:r")), "h:1\n");

    let [root, web] = ["Basic cm9vdDpy", "Basic d2ViOnc="].map(Some);
    assert_eq!(targets(&site, "web", root), (200, vec!["h:1".to_owned()]));
    assert_eq!(targets(&site, "web", web), (403, Vec::new()));
    assert_eq!(targets(&site, "db", web), (200, Vec::new()));
    check_that_only_emptiness_is_revealed(&site);
}

/// The user `web` may read `/services/` in v3, and nothing in v2.
fn check_that_only_emptiness_is_revealed(site: &Site) {
    let post = |path: &str, headers: &[(&str, &str)], body: &str| {
        http::request(site.cluster.member(0).client(), "POST", path, headers, body)
            .expect("a response")
    };
    let login = post("/v3/auth/authenticate", &[], r#"{"name": "web", "password": "w"}"#);
    let login: Value = serde_json::from_str(&login.body).expect("JSON");
    let token = [("Authorization", login["token"].as_str().expect("a token"))];

    for (what, prefix, headers, expected) in [
        ("/services/db/", "L3NlcnZpY2VzL2RiLw==", &token[..], Some("{}")),
        ("/services/web/", "L3NlcnZpY2VzL3dlYi8=", &token, Some(r#"{"keys":"1"}"#)),
        ("/services/db/ without a login", "L3NlcnZpY2VzL2RiLw==", &[], None),
        ("/services/d", "L3NlcnZpY2VzL2Q=", &token, None),
        ("/other/", "L290aGVyLw==", &token, None),
    ] {
        let body = format!(r#"{{"v2": true, "checks_name": true, "prefix": "{prefix}"}}"#);
        let response = post("/v3/etch/summary", headers, &body);
        let answer = (response.status == 200).then(|| response.body.trim());
        assert_eq!(answer, expected, "{what}: {response:?}");
    }
}
