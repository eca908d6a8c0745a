//! Sources other than an export. The crate `keyfile` tests the formats themselves.

use e2e::Operator;
use e2e::operator::exported;

use super::{exits, revision};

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

    let written = site.ok("etcdctl apply /app/ repo --show-values --yes");
    assert!(written.contains(r"+ 5432\r\n"), "{written}");
    assert_eq!(site.ok("etcdctl export /app/"), exported("db/port: \"5432\\r\\n\"\n"));

    site.ok("etcdctl apply /app/ repo --trim-newline --yes");
    assert_eq!(site.ok("etcdctl export /app/"), exported("db/port: 5432\n"));
}

#[test]
fn an_error_page_prunes_nothing() {
    let mut site = Operator::start("settings-error-page", 1, &[]);
    site.ok(
        "export TMPDIR=$PWD; echo 'db: {host: a}' > base.yaml && echo 'token: t' > secrets.yaml",
    );
    site.ok(r#"echo '404: Not Found' > 404 && echo '{"message":"401 Unauthorized"}' > 401"#);

    for apply in ["etcdctl apply /app/ --yes", "etcdctl apply /app/ --yes --v2"] {
        // The first run finds no keys, and deletes none.
        site.ok(&format!("{apply} base.yaml --prune && {apply} secrets.yaml"));
        for (rest, name) in [
            ("404 --prune", "404"),
            ("401 --prune-from base.yaml", "401"),
            ("base.yaml 401 --prune", "401"),
            ("404 404 base.yaml --prune", "404"),
        ] {
            let text = format!("{name}: the source has none of the stored keys");
            exits(&mut site, &format!("{apply} {rest}"), 3, &[&text, "--allow-unrelated"]);
        }
        for producer in ["false", "echo '{}'", r#"echo '{"errors":[]}'"#] {
            exits(
                &mut site,
                &format!("{producer} | {apply} base.yaml - --prune"),
                3,
                &["standard input"],
            );
        }
    }
    for flag in ["--v2", "--v2=false"] {
        site.ok(&format!("etcdctl diff /app/ base.yaml secrets.yaml {flag}"));
    }

    site.ok("etcdctl apply /app/ 404 --prune --allow-unrelated --yes");
    assert_eq!(site.keys("/app/"), "/app/404 Not Found");
}

#[test]
fn a_new_source_may_come_with_an_override_but_not_with_a_fall_back() {
    let mut site = Operator::start("settings-new-layer", 1, &[]);
    site.ok("echo 'host: dev' > base && echo 'host: prod' > prod && echo 'token: t' > secrets");
    site.ok(
        "etcdctl apply /app/ base --yes && etcdctl apply /app/ base prod secrets --prune --yes",
    );
    let page = "echo '404: Not Found' | etcdctl apply /app/ base - --yes";
    exits(&mut site, page, 3, &["--allow-unrelated"]);

    site.ok("echo 'token: CHANGEME' >> prod");
    let page = "echo 'message: denied' | etcdctl apply /app/ base prod - --yes";
    exits(&mut site, page, 3, &["--allow-unrelated"]);

    // The skipped file overrides the earlier value, so that must not be written.
    site.ok("echo '.pw: dev' >> base; mkdir dir; printf prod | tee dir/host > dir/.pw");
    site.ok(
        "etcdctl apply /app/ base dir --include-hidden --yes && etcdctl apply /app/ base dir --yes",
    );
    assert_eq!(site.ok("etcdctl get /app/.pw --print-value-only"), "prod\n");
}

#[test]
fn an_export_can_be_edited_but_not_cut_off() {
    let mut site = Operator::start("settings-cut-off", 1, &[]);
    site.ok(
        "seq -f 'k%02g: 1' 40 | etcdctl apply /app/ - --yes && etcdctl export /app/ > app.yaml",
    );
    exits(&mut site, "head -n 10 app.yaml | etcdctl apply /app/ - --prune --yes", 3, &["cut off"]);

    site.ok("(echo '# mine'; grep -v 'k.[0-9]' app.yaml; echo 'k01: 2') > edited.yaml");
    site.ok("etcdctl apply /app/ edited.yaml --prune --yes");
    assert_eq!(site.keys("/app/"), "/app/k01 2");
}

#[test]
fn what_was_skipped_is_not_pruned() {
    let mut site = Operator::start("settings-skipped", 1, &[]);
    site.ok("export TMPDIR=$PWD; mkdir -p site/.well-known site/logs site/..1 && cd site");
    site.ok(
        "for name in ..1/a a~ b .htpasswd .well-known/x logs/.gitkeep; do printf 1 > $name; done",
    );
    site.ok("ln -s ..1 ..data && ln -s ..data/a a && cd ..");
    let kept = "'.htpasswd': 0\n'.well-known/deep/y': 0\na: 1\n'a~': 0\nb: 1\nlogs/.gitkeep: 0\n";
    site.ok(&format!(r#"printf "{}.gone: 0\ngone: 0\n" > old.yaml"#, kept.replace('\n', "\\n")));

    for api in ["--v2=false", "--v2"] {
        for prune in ["--prune", "--prune-from old.yaml"] {
            site.ok(&format!("etcdctl apply /app/ old.yaml --yes {api}"));
            site.ok(&format!("etcdctl apply /app/ site {prune} --yes {api}"));
            assert_eq!(
                site.ok(&format!("etcdctl export /app/ {api}")),
                exported(kept),
                "{prune} {api}"
            );
        }
        site.ok(&format!("etcdctl diff /app/ site {api}"));
    }
    exits(&mut site, "etcdctl diff /app/ site --include-hidden", 1, &["change  /app/.htpasswd"]);

    // The key has lost its lease since the listing.
    site.ok("etcdctl put /app/b 1 --ttl 600 && etcdctl get --prefix /app/ -w json > listing.json");
    site.ok("etcdctl put /app/b 1 && etcdctl diff /app/ listing.json");
}

#[test]
fn links_reach_only_what_was_named() {
    let mut site = Operator::start("settings-links", 1, &[]);
    site.ok(
        "mkdir -p private repo/.git repo/prod repo/base && echo 'key: s3cret' > private/key.yaml",
    );
    site.ok(
        "cd repo && cp ../private/key.yaml .git/config && printf 1 > base/a && printf 2 > prod/b",
    );

    for (link, target, source) in [
        ("prod/leak", "../../private/key.yaml", "prod"),
        ("prod/leak", "../.git/config", "prod --link-root ."),
        ("shared", "../private", "prod --link-root shared"),
        ("app.yaml", "../private/key.yaml", "app.yaml"),
        ("app.yaml", ".git/config", "app.yaml"),
        ("staging", "../private", "staging/"),
        ("staging", "../private", "staging/key.yaml"),
    ] {
        site.ok(&format!("ln -sfn {target} {link}"));
        for command in ["diff --show-values", "apply --show-values --yes"] {
            let output = site.fails(&format!("etcdctl {command} /app/ {source}"), &["--link-root"]);
            assert!(output.code == 3 && !output.to_string().contains("s3cret"), "{output}");
        }
    }
    assert_eq!(site.keys("/app/"), "");

    site.ok("ln -sf ../base/a prod/leak && ln -s $PWD/base current");
    site.ok("etcdctl apply /app/ prod --link-root . --yes && etcdctl apply /app/ current --yes");
    site.ok("etcdctl diff /app/ base prod && etcdctl export /app/ > ../app.yaml");
    site.ok("etcdctl diff /app/ /dev/stdin < ../app.yaml && cat ../app.yaml | etcdctl diff /app/ /dev/stdin");
    site.ok("bash -c 'etcdctl diff /app/ <(cat ../app.yaml)'");
}

#[test]
fn a_file_is_stored_as_what_it_means_or_not_at_all() {
    let mut site = Operator::start("settings-meaning", 1, &[]);
    site.ok("echo 'web: {tls: {}, middlewares: []}' | etcdctl apply /app/ - --yes");
    assert_eq!(site.ok("etcdctl export /app/"), exported("web/tls: \"\"\n"));

    let before = revision(&mut site);
    site.ok(r"mkdir secrets && printf 'a: ENC[x]\nsops:\n  mac: ENC[x]\n' > secrets/db.yaml");
    site.ok(r"printf 'a: 1\n---\nlogin: {skip: true}\n' > profiles.yaml");
    site.ok(r#"echo '{"action":"get","node":{"dir":true,"nodes":[{"key":"/a","value":"1"}]}}' > v2.json"#);
    site.ok(r#"echo '[{"key":"app/.lock","flags":3304740253564472344,"value":""}]' > consul.json"#);
    for (source, text) in [
        ("profiles.yaml", "profiles.yaml:3:1: the file has a second YAML document"),
        ("secrets/db.yaml", "sops -d"),
        ("secrets", "secrets/db.yaml: SOPS"),
        ("v2.json", "export --v2"),
        ("consul.json", "left out 1 key"),
    ] {
        exits(&mut site, &format!("etcdctl apply /app/ {source} --yes"), 3, &[text]);
    }
    assert_eq!(revision(&mut site), before);
}

#[test]
fn of_several_sources_the_last_one_wins() {
    let mut site = Operator::start("settings-layers", 1, &[]);
    site.ok("echo '{db: {host: a, user: u}, peers: [a, b], old: 1}' > base.yaml");
    site.ok(r"printf 'db: {host: b}\npeers: [c]\n' > prod.yaml && echo 'peers: []' > alone.yaml");
    site.ok("mkdir -p secrets/db && echo p > secrets/db/password && etcdctl put /app/theirs 1");

    site.ok("etcdctl apply /app/ base.yaml prod.yaml secrets --trim-newline --yes");
    let database = "/app/db/host b /app/db/password p /app/db/user u";
    assert_eq!(site.keys("/app/"), format!("{database} /app/old 1 /app/peers/0 c /app/theirs 1"));

    // Without the second source, the values of the first would return.
    let line = "echo '404: Not Found' | etcdctl apply /app/ base.yaml - --yes";
    exits(&mut site, line, 3, &["standard input: the source has none of the stored keys"]);

    let sources = "base.yaml prod.yaml secrets alone.yaml --trim-newline";
    site.ok(&format!(
        "etcdctl apply /app/ {sources} --prune-from prod.yaml --prune-from secrets --yes"
    ));
    assert_eq!(site.keys("/app/"), format!("{database} /app/old 1 /app/theirs 1"));
    site.ok(&format!(
        "etcdctl apply /app/ {sources} --prune --yes && etcdctl diff /app/ {sources}"
    ));

    let line = r"printf 'a: 1\nb: !!binary /w==\n' | etcdctl diff --v2 /app/ base.yaml - prod.yaml";
    exits(&mut site, line, 3, &["standard input:2:1: /app/b"]);
}

#[test]
fn huge_sources_are_refused_with_little_memory() {
    let mut site = Operator::start("settings-huge", 1, &[]);
    site.ok("mkdir one many && truncate -s 3G one/file.yaml && truncate -s 600M many/a many/b");
    site.ok("(echo 'a0: &a0 {k: 1}'; seq 8000 | awk '{print \"a\" $1 \": &a\" $1 \" {<<: *a\" $1 - 1 \", k\" $1 \": 1}\"}') > chain.yaml");
    site.ok("(echo 'a: &a'; seq -f '  k%g: 1' 1000; seq -f 'b%g: {<<: *a}' 8000) > wide.yaml");

    for (source, text) in [
        ("one/file.yaml", "1024 MiB"),
        ("- < one/file.yaml", "1024 MiB"),
        ("one", "1024 MiB"),
        ("many", "1024 MiB"),
        ("/dev/zero", "not UTF-8"),
        ("chain.yaml", "levels deep"),
        ("wide.yaml", "aliases"),
    ] {
        // 256 MiB of data, and one second of CPU time.
        let line = format!("(ulimit -d 262144; ulimit -t 1; etcdctl diff /app/ {source})");
        exits(&mut site, &line, 3, &[text]);
    }
}
