//! Templates with an unavailable, restored or compacted cluster, and with TLS and users.

use e2e::{Authority, Cluster, Program, TempDir};
use nix::sys::signal::Signal;

use super::Host;

/// Tests v2, or else v3, with a cluster that is down at first, a restore that reuses revisions, and a
/// lost history.
pub(super) fn files_stay_and_everything_resumes(program: Program, has_v2: bool) {
    let cluster = Cluster::describe("templates", &[program], |_, spec| {
        spec.set("enable-v2", has_v2.to_string())
            .set("heartbeat-interval", "10")
            .set("election-timeout", "100")
    });
    let (host, spec) = (Host::new(&cluster), &cluster.specs()[0]);
    let data = spec.data_dir().display().to_string();
    let write = |value: &str| {
        let write = if has_v2 { "set2" } else { "put" };
        host.sh(&format!("{write} /new/k {value}; {write} /old/k {value}"));
    };
    let wait_for = |value: &str| ["out/new", "out/old"].map(|name| host.wait_for(name, value));
    host.sh(r#"for n in new old; do resource $n "{{getv \"/$n/k\"}}" "keys = '/$n'"; printf kept > out/$n; done"#);
    let mut running = host.start("-watch -backend-timeout 1s");
    running.wait_log("No response from");
    wait_for("kept");

    let mut member = spec.start();
    write("first");
    wait_for("first");
    running.0.signal(Signal::SIGSTOP);
    member.kill9();
    host.sh(&format!("cp -a {data} backup"));
    member.restart();
    write("missed");
    host.sh(r#"put /x 1; etcdctl del /x; etcdctl compaction $(etcdctl get /x -w fields | sed -n 's/"Revision" : //p')"#);
    running.0.signal(Signal::SIGCONT);
    wait_for("missed");

    write("lost");
    wait_for("lost");
    member.kill9();
    host.sh(&format!("rm -r {data}; mv backup {data}"));
    member.restart();
    wait_for("first");
    write("restored");
    wait_for("restored");

    if has_v2 {
        // v2 keeps 1000 events.
        running.0.signal(Signal::SIGSTOP);
        write("seen");
        std::thread::scope(|scope| {
            let (address, body) = (member.client(), "value=1");
            for _ in 0..20 {
                scope.spawn(move || {
                    (0..51).for_each(|_| {
                        drop(e2e::http::form(address, "PUT", "/v2/keys/x", body).expect("a put"))
                    })
                });
            }
        });
        write("cleared");
        running.0.signal(Signal::SIGCONT);
        wait_for("cleared");
    }
}

#[test]
fn files_are_kept_during_an_outage_and_rendering_resumes() {
    files_stay_and_everything_resumes(Program::Ours, true);
}

#[test]
fn a_restricted_user_keeps_rendering_after_losing_its_token() {
    let mut cluster = Cluster::start_with("templates", &[Program::Ours], |_, spec| {
        spec.set("bcrypt-cost", "4").unset("enable-v2")
    });
    let host = Host::new(&cluster);
    host.sh(r#"export ETCDCTL_API=3
        etcdctl user add root:r; etcdctl role add root; etcdctl user grant-role root root
        etcdctl user add app:p; etcdctl role add app; etcdctl user grant-role app app
        for n in 1 2 3 4 5 6 7 8 9; do
            etcdctl role grant-permission app --prefix read /few/$n/
            resource $n "{{getvs \"/few/$n/*\"}}" "keys = '/few/$n'"
        done
        etcdctl auth enable"#);
    let refused = host.run("once -basic-auth -username app -password wrong");
    assert!(
        refused.stdout == "exit 1\n" && refused.stderr.contains("authentication failed"),
        "{refused:?}"
    );
    assert_eq!(host.sh("once -basic-auth -username app -password p"), "exit 0\n");

    let running = host.start("-watch --user app --password p -log-level debug");
    running.wait_log("Watching \"/few/9\"");
    host.sh("put --user root:r /few/9/k one");
    host.wait_for("out/9", "[one]");
    cluster.member_mut(0).kill_and_restart();
    host.sh("put --user root:r /few/9/k two");
    host.wait_for("out/9", "[two]");
}

#[test]
fn tls_can_be_configured_with_confd_or_etcdctl_settings() {
    let directory = TempDir::new("templates");
    let authority = Authority::new(directory.path(), "ca");
    let client = authority.client("client");
    let [ca, cert, key] =
        [&authority.ca, &client.cert, &client.key].map(|it| it.display().to_string());
    let cluster = Cluster::start_with("templates", &[Program::Ours], |_, spec| {
        let plain = spec.setting("listen-client-urls").unwrap().to_owned();
        let secure = plain.replace("http:", "https:").replace(":2379", ":2381");
        let host = secure["https://".len()..].split(':').next().unwrap();
        let server = authority.server("member", &[host]);
        spec.set("listen-client-urls", format!("{plain},{secure}"))
            .set("cert-file", server.cert.to_string_lossy())
            .set("key-file", server.key.to_string_lossy())
            .set("trusted-ca-file", &ca)
            .set("client-cert-auth", "true")
    });
    Host::new(&cluster).sh("set2 /app/name v3; put /app/name v3; put /new v3");
    let host = Host::at(&format!("https://{}:2381", cluster.hosts()[0]));
    let finished = host.run(&format!(
        r#"resource a '{{{{getv "/app/name"}}}}{{{{getv "/new"}}}}' 'keys = ["/app", "/new"]'
        once; export CONFD_CLIENT_KEY={key}; once -client-ca-keys {ca} -client-cert {cert}; cat out/a; rm out/a
        etcdctl template -once -config-file /dev/null -confdir etc --cacert {ca} --cert {cert}; cat out/a"#
    ));
    assert_eq!(finished.stdout, "exit 1\nexit 0\nv3v3v3v3", "{}", finished.stderr);
    assert!(finished.stderr.contains("certificate with -client-ca-keys"), "{}", finished.stderr);
}

/// Go's proxy confirms a shared watch with the requested revision, which hides a restore.
#[cfg(feature = "real")]
#[test]
fn rendering_resumes_when_the_cluster_behind_a_go_proxy_is_replaced() {
    let mut cluster = Cluster::start("templates-proxy", Program::Ours, 1);
    let (writer, address) = (Host::new(&cluster), format!("{}:2379", cluster.addresses().claim()));
    let proxy_line = format!(
        "{} grpc-proxy start --endpoints {} --listen-addr {address}",
        Program::GoEtcd34.path().display(),
        cluster.member(0).client()
    );
    let [old, new] = [(); 2].map(|()| Host::at(&format!("http://{address}")));
    let start = |host: &Host| {
        host.sh(r#"resource name '{{getv "/app/name" ""}}'"#);
        host.start("-watch -backend etcdv3")
    };
    let follows = |host: &Host, numbers: std::ops::Range<u32>| {
        for number in numbers {
            writer.sh(&format!("put /app/name {number}"));
            host.wait_for("out/name", &number.to_string());
        }
    };
    let proxy = writer.shell.start(&proxy_line);
    let mut running = start(&old);
    follows(&old, 0..10);
    running.0.signal(Signal::SIGSTOP);
    drop(proxy);

    cluster.start_over(Program::Ours);
    let _proxy = writer.shell.start(&proxy_line);
    let _sharing = start(&new);
    follows(&new, 10..13);
    running.0.signal(Signal::SIGCONT);
    follows(&old, 13..16);
}
