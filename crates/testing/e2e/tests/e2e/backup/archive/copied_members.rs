//! A copy that archives to the original's URL neither damages, outvotes nor expires its history.

use e2e::{Operator, Program};

use super::s3::metric;

#[test]
fn a_copied_member_does_not_modify_the_original_archive() {
    check("cp -r ../m0.etcd ../copy.etcd");
}

#[test]
fn a_copied_member_does_not_modify_an_archive_without_recorded_addresses() {
    check("cp -r ../m0.etcd ../copy.etcd && rm -f $dir/*/labels/address-*");
}

#[test]
fn a_recovered_copy_does_not_modify_the_archive_of_the_original() {
    check("cp -r ../m0.etcd copied && etcdutl recover copied --data-dir ../copy.etcd");
}

#[test]
fn a_changed_peer_url_does_not_make_a_restore_ambiguous() {
    let mut site = Operator::archiving("moved", &[Program::Ours], |spec| spec);
    site.wait_archived();
    site.restart(|spec| {
        let url = spec.setting("advertise-client-urls").expect("a URL").to_owned();
        spec.set("initial-advertise-peer-urls", url)
    });
    site.ok("etcdctl put /k moved");
    site.wait_archived();
    assert_eq!(site.ok("ls $dir | wc -l; etcdctl get /k --from $ARCHIVE"), "2\n/k\nmoved\n");
}

fn check(make_copy: &str) {
    let mut site = Operator::archiving("copies", &[Program::Ours], |spec| spec);
    site.ok("etcdctl put /k real");
    site.wait_for("etcdctl archive status", "revision 2 of 2");
    site.while_paused(make_copy);
    let objects = "find $dir/$first/bases $dir/$first/entries -type f | sort | grep .";
    let before = site.ok(&format!("first=$(ls $dir); {objects}"));
    let spec = site.cluster.describe_outsider("copy");
    let mut copy = spec
        .set("archive-url", site.ok("printf %s $ARCHIVE"))
        .set("archive-retention", "1s")
        .start();
    site.ok(&format!(
        "copy() {{ via {} \"$@\"; }}; copy put /k copy && retry copy archive base",
        copy.client_url()
    ));
    copy.kill_and_restart();
    site.ok("oldest=$(ls -d $dir/*/bases/* | tail -1)");
    site.wait_for("copy put /k copy; ls $oldest", "No such file");
    assert_eq!(site.ok(objects), before);
    // Without addresses, only the original's next object shows that it has not moved.
    if make_copy.contains("address") {
        site.wait_for("etcdctl lease grant 1000; restore", "several histories");
    }
    site.fails("restore", &["several histories", "archive choose"]);

    site.fails("etcdctl archive status", &["archive choose"]);
    assert!(site.run("etcdctl doctor -w json").stdout.contains("archive-ambiguous"));
    assert!(metric(&site, "etcd_archive_is_broken") > 0.0);
    site.fails("etcdutl archive choose $ARCHIVE --history none", &["must name a history"]);
    site.ok("etcdutl archive choose $ARCHIVE --history $first && copy put /k later && copy archive base");
    site.ok("etcdctl archive status");
    assert_eq!(site.ok("etcdctl get /k --from $ARCHIVE"), "/k\nreal\n");
}
