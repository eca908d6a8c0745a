//! An encrypted archive in a real S3 server, read by the programs `age`, `zstd` and Go's `etcdutl`.

use std::process::Command;

use e2e::{Process, Program, Sandbox, TIMEOUT, eventually};

const USERS: &str = r#"{"identities":[{"name":"test","actions":["Admin","Read","Write","List"],
    "credentials":[{"accessKey":"test","secretKey":"test-secret"}]}]}"#;
const CURL: &str = "curl --silent --fail --aws-sigv4 aws:amz:us-east-1:s3 --user test:test-secret \
    --header x-amz-content-sha256:UNSIGNED-PAYLOAD";

#[test]
fn standard_tools_can_read_an_encrypted_archive_in_s3() {
    let sandbox = Sandbox::new("seaweedfs");
    let (host, directory) = (sandbox.addresses.claim(), sandbox.directory.path().display());
    std::fs::write(sandbox.directory.join("users.json"), USERS).expect("write");
    let mut weed = Command::new(std::env::var_os("CLIENTS_SEAWEEDFS").expect("see .ci/run"));
    weed.current_dir(sandbox.directory.path()).args([
        "server",
        "-s3",
        "-s3.config=users.json",
        "-master.telemetry=false",
    ]);
    weed.args([
        "-master.volumeSizeLimitMB=64",
        "-volume.minFreeSpace=0",
        &format!("-dir={directory}"),
    ]);
    weed.args(["-ip", "-ip.bind", "-s3.ip.bind"].map(|flag| format!("{flag}={host}")));
    weed.args(
        ["-filer.localSocket", "-s3.localSocket"].map(|flag| format!("{flag}={directory}/{flag}")),
    );
    let _server = Process::spawn("weed", weed, &sandbox.directory.join("weed.log"));
    let run = |line: String| {
        let mut command = Command::new("sh");
        command.current_dir(sandbox.directory.path()).args(["-c", &line]);
        e2e::etcdctl::run(command, "", TIMEOUT)
    };
    let endpoint = format!("http://{host}:8333");
    eventually("the bucket", TIMEOUT, || {
        run(format!("{CURL} -X PUT {endpoint}/backups && echo made"))
            .stdout
            .contains("made")
            .then_some(())
    });
    let recipient =
        run("age-keygen -o key.txt && age-keygen -o other.txt && age-keygen -y key.txt".into())
            .success();

    let mut site =
        super::s3::site("s3-real", &endpoint, &[("archive-recipient", recipient.trim())]);
    site.wait_archived();
    site.ok("etcdctl put /k confidential && before=$(now) && etcdctl del /k");
    site.wait_archived();
    site.ok(&format!("cp {directory}/*.txt . && etcdutl archive verify $ARCHIVE && etcdutl archive verify $ARCHIVE --identity key.txt"));
    site.fails(
        "AWS_SECRET_ACCESS_KEY=wrong etcdutl archive list $ARCHIVE",
        &["SignatureDoesNotMatch", "AWS_ACCESS_KEY_ID"],
    );
    site.fails("etcdutl archive restore $ARCHIVE -o no.db", &["is encrypted", "--identity"]);
    site.fails("etcdutl archive restore $ARCHIVE -o no.db --identity other.txt", &["given keys"]);
    assert_eq!(site.ok("ls"), "key.txt\nother.txt\n");

    site.ok(&format!("names=$({CURL} {endpoint}/backups | grep -o 'prod/[^<]*/entries/[^<]*age')"));
    let plain = site.ok(&format!(
        "for name in $names; do {CURL} {endpoint}/backups/$name | age -d -i key.txt | zstd -d; done"
    ));
    assert!(plain.starts_with("etch archive 1\n") && plain.contains("confidential"), "{plain:?}");

    site.ok("etcdutl archive restore $ARCHIVE --to-time $before -o before.db --identity key.txt");
    site.cluster.member_mut(0).kill9();
    let spec = site.cluster.specs()[0]
        .clone()
        .unset("archive-url")
        .unset("archive-recipient")
        .program(Program::GoEtcd351);
    let flags = ["name", "data-dir", "initial-cluster", "initial-advertise-peer-urls"];
    let flags =
        flags.map(|flag| format!("--{flag}={}", spec.setting(flag).expect("a setting"))).join(" ");
    std::fs::remove_dir_all(spec.data_dir()).expect("remove the old directory");
    site.ok(&format!(
        "{} snapshot restore before.db {flags}",
        Program::GoEtcdutl351.path().display()
    ));
    let _go = spec.start();
    assert_eq!(site.keys("/"), "/k confidential");
}
