//! Sources other than an export. The crate `keyfile` tests the formats themselves.

use e2e::Operator;

use super::exits;

#[test]
fn the_listings_of_other_tools_are_read() {
    let mut site = Operator::start("settings-listings", 1, &[]);
    site.ok("etcdctl put /prod/a 1 && etcdctl put /prod/lock me --ttl 600");
    site.ok("etcdctl get --prefix /prod/ -w json > listing.json");
    site.ok(r#"echo '[{"key": "prod/a", "value": "MQ=="}]' > consul.json"#);
    site.ok("echo '/prod/a: \"1\"' > console.yaml");

    for file in ["listing.json", "consul.json", "console.yaml"] {
        site.ok(&format!("etcdctl diff /prod/ {file}"));
        exits(&mut site, &format!("etcdctl apply /copy/ {file} --yes"), 3, &["--strip-prefix"]);

        site.ok(&format!("etcdctl apply /copy/ {file} --strip-prefix /prod --yes"));
        assert_eq!(site.keys("/copy"), "/copy/a 1", "{file}");
        site.ok("etcdctl del --prefix /copy");
    }
}

#[test]
fn a_directory_has_one_file_per_key() {
    let mut site = Operator::start("settings-directory", 1, &[]);
    site.ok(r"mkdir -p repo/.git repo/db && echo x > repo/.git/HEAD && printf '5432\r\n' > repo/db/port");

    let written = site.ok("etcdctl apply /app/ repo --yes");
    assert!(written.contains(r"+ 5432\r\n"), "{written}");
    assert_eq!(site.ok("etcdctl export /app/"), "db/port: \"5432\\r\\n\"\n");

    site.ok("etcdctl apply /app/ repo --trim-newline --yes");
    assert_eq!(site.ok("etcdctl export /app/"), "db/port: 5432\n");
}
