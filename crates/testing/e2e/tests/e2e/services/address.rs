//! The default address on a machine that also has a non-loopback address.

use e2e::{Program, Shell, TempDir};

/// Runs in a network namespace of its own. The endpoint is on loopback, the member's peer URL is not.
const SCRIPT: &str = r#"
set -e
ip link set lo up
ip address add 192.0.2.7/32 dev lo
peer=http://192.0.2.7:2380
$SERVER --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://127.0.0.1:2379 \
    --listen-peer-urls $peer --initial-advertise-peer-urls $peer --initial-cluster default=$peer 2> log &
trap "kill -9 $!" EXIT
for ETCDCTL_ENDPOINTS in 127.0.0.1:2379 192.0.2.7:2379; do
    etcdctl service run web --port 80 --check none -- sh -c 'until etcdctl service list | grep .; do sleep 0.1; done'
done
"#;

#[test]
fn the_default_address_is_the_one_that_routes_to_the_cluster() {
    let directory = TempDir::new("service-address");
    let mut shell = Shell::new(directory.join("home"), Program::OurEtcdctl, "127.0.0.1:2379");
    shell.export("SERVER", &Program::Ours.path().to_string_lossy());
    shell.export("SCRIPT", SCRIPT);
    let ended = shell.run(r#"unshare --net sh -c "$SCRIPT""#);
    for url in ["http://192.0.2.7:2380", "192.0.2.7:2379"] {
        let line = format!("using the address 192.0.2.7: the route to {url} begins there");
        assert!(ended.stderr.contains(&line), "{}", ended.stderr);
    }
    assert_eq!(ended.success(), "web 192.0.2.7:80\n".repeat(2));
}
