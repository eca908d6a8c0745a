//! Template tests that need root or Go's etcd.

use e2e::{Cluster, Program};

use super::outages::files_stay_and_everything_resumes;
use super::{Row, check, member};

#[rustfmt::skip]
const AS_ROOT: &[Row] = &[
    ("30", r#"echo a longer text > real; touch out/a; resource a "$NAME"
        unshare -m sh -c 'mount --bind real out/a; "$@"' - $ONCE; echo $?; cat real; ls -A out"#, "0|shop|a", ""),
    ("38", r#"resource a x 'owner = "nobody"' 'gid = 7'; once; stat -c '%U %g' out/a"#, "exit 0|nobody 7", ""),
    ("owners", r#"echo x > t; resource a x; touch out/a out/b; chown 7:7 out/*; once -template t:out/b; stat -c %u:%g out/*"#,
        "exit 0|0:0|7:7", ""),
    ("read-only", r#"echo old > out/a; resource a x
        unshare -m sh -c 'mount --bind -o ro out out; "$@"' - $ONCE; echo $?; cat out/a"#,
        "1|old", "Cannot write out/a: read-only file system"),
    ("full disk", r#"resource a '{{range seq 1 9000}}{{.}}{{end}}'; unshare -m sh -c '
        mount -t tmpfs -o size=8k none out; echo old > out/a; "$@"; echo $?; "$@" -in-place; echo $?; cat out/a; ls -A out' - $ONCE"#,
        "1|1|old|a", "Cannot write out/a: no space left on device"),
    ("closed directory", r#"mkdir tmp; echo old > out/a; chmod 555 out
        resource a "$NAME" 'check_cmd = "stat -c %a {{.src}} > log"' 'reload_cmd = "[ -e mended ] && echo r >> log"'
        run() { TMPDIR=$PWD/tmp setpriv --bounding-set -dac_override $ONCE; echo $?; }
        run; touch mended; run; cat out/a log; ls -A tmp"#, "1|0|shop|600|r", ""),
];

#[test]
fn bind_mounts_file_owners_and_disk_errors_are_handled() {
    check(&member(), AS_ROOT);
}

#[test]
fn rendering_survives_an_outage_of_go_3_4_with_v2() {
    files_stay_and_everything_resumes(Program::GoEtcd34, true);
}

#[test]
fn rendering_survives_an_outage_of_go_3_5_without_v2() {
    files_stay_and_everything_resumes(Program::GoEtcd351, false);
}

#[test]
fn a_missing_key_fails_rendering_if_the_cluster_has_only_v2_keys() {
    let cluster =
        Cluster::with_options("templates", &[Program::GoEtcd34], &[("enable-v2", "true")]);
    let script = r#"resource a x; once; set2 /other 1; once; put /other 1; once"#;
    check(&cluster, &[("v2", script, "exit 0|exit 1|exit 0", "100: Key not found (/app)")]);
}
