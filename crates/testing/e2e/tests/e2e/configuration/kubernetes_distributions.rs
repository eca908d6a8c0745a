//! The settings with which kubeadm and RKE2 start etcd (internals/clients.md).

use std::net::Ipv4Addr;

use e2e::{Authority, Etcd, Program, Sandbox, Spec, TIMEOUT, http};

use crate::membership::commands::metric;

#[track_caller]
fn assert_started(member: &Etcd, host: Ipv4Addr, progress_interval: &str) {
    member.wait_log("ready to serve client requests", TIMEOUT);
    for path in ["/livez", "/readyz", "/health?serializable=true"] {
        assert_eq!(http::get((host, 2381).into(), path).expect(path).status, 200, "{path}");
    }
    let setting = format!(r#""watch-progress-notify-interval":"{progress_interval}""#);
    assert!(member.log().contains(&setting), "{}", member.log());
}

#[test]
fn the_flags_of_kubeadm_work_under_their_old_and_new_names() {
    let old = [
        ("experimental-initial-corrupt-check", "true"),
        ("experimental-watch-progress-notify-interval", "5s"),
    ];
    let new =
        [("feature-gates", "InitialCorruptCheck=true"), ("watch-progress-notify-interval", "5s")];
    for flags in [old, new] {
        let sandbox = Sandbox::new("kubeadm");
        let host = sandbox.addresses.claim();
        let spec = Spec::new(Program::Ours)
            .member("m", host, sandbox.directory.path())
            .set("listen-metrics-urls", format!("http://{host}:2381"));
        let member = spec.set_all(&flags).start();
        assert_started(&member, host, "5s");
        let gate = r#"etcd_server_feature_enabled{name="InitialCorruptCheck""#;
        assert_eq!(metric(&member, gate), Some(1.0));
    }
}

#[test]
fn the_file_of_rke2_is_accepted() {
    let sandbox = Sandbox::new("rke2");
    let (host, file) = (sandbox.addresses.claim(), sandbox.directory.join("config"));
    let authority = Authority::new(sandbox.directory.path(), "ca");
    let identity = authority.server("m", &[&host.to_string()]);
    let security = format!(
        "\n  cert-file: {}\n  client-cert-auth: true\n  key-file: {}\n  trusted-ca-file: {}",
        identity.cert.display(),
        identity.key.display(),
        authority.ca.display()
    );
    let text = format!(
        "advertise-client-urls: https://{host}:2379\nclient-transport-security:{security}\n\
         data-dir: {}\nelection-timeout: 5000\nexperimental-initial-corrupt-check: true\n\
         experimental-watch-progress-notify-interval: 5000000000\nheartbeat-interval: 500\n\
         initial-advertise-peer-urls: https://{host}:2380\ninitial-cluster: m=https://{host}:2380\n\
         initial-cluster-state: new\nlisten-client-http-urls: https://{host}:2382\n\
         listen-client-urls: https://{host}:2379\nlisten-metrics-urls: http://{host}:2381\n\
         listen-peer-urls: https://{host}:2380\nlog-outputs:\n- stderr\nlogger: zap\nname: m\n\
         peer-transport-security:{security}\nsnapshot-count: 10000\n\
         socket-options:\n  reuse-address: true\n  reuse-port: true\n",
        sandbox.directory.join("data").display()
    );
    std::fs::write(&file, text).expect("write");
    let member = sandbox.single("ignored").set("config-file", file.to_string_lossy()).spawn();
    assert_started(&member, host, "5000000000ns");
}
