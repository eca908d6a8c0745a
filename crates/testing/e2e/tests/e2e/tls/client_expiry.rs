//! Tests that members name the connected clients whose certificates are due for renewal.

use std::time::{Duration, SystemTime};

use e2e::{Addresses, Authority};

use super::cert_command::Desk;

const HOUR: Duration = Duration::from_secs(3600);

#[test]
fn a_client_is_named_while_it_is_connected_and_a_short_lived_one_is_not() {
    let (addresses, mut desk) = (Addresses::new(), Desk::new());
    let host = addresses.claim().to_string();
    let authority = Authority::new(desk.directory.path(), "test");
    let _ = (authority.server("member", &[&host]), authority.client("admin"));
    for (name, age_hours, left_hours) in [("yearly", 8000, 500), ("daily", 12, 12)] {
        let _ = authority.issue(name, &[], |params| {
            params.not_before = (SystemTime::now() - age_hours * HOUR).into();
            params.not_after = (SystemTime::now() + left_hours * HOUR).into();
        });
    }

    desk.ok(&format!(
        r#"etcd --listen-client-urls https://{host}:2379 --advertise-client-urls https://{host}:2379 \
             --listen-peer-urls http://{host}:2380 --initial-advertise-peer-urls http://{host}:2380 \
             --initial-cluster default=http://{host}:2380 --listen-metrics-urls http://{host}:2381 \
             --cert-file member.pem --key-file member.key --trusted-ca-file test.ca.pem 2> log &
           export ETCDCTL_ENDPOINTS=https://{host}:2379 ETCDCTL_CACERT=test.ca.pem
           as() {{ name=$1; shift; $launch etcdctl --cert $name.pem --key $name.key "$@"; }}
           retry as admin put k v
           for name in yearly daily; do start $name as $name watch k --rev 1; await $name v; done"#
    ));

    let findings = desk.ok("as admin doctor; true");
    assert!(findings.contains(r#"the client "yearly" is connected to default"#), "{findings}");
    assert!(!findings.contains("daily"), "{findings}");

    let page = e2e::metrics::page(format!("{host}:2381").parse().expect("an address"));
    for series in [r#"{due="true",name="yearly"} 20.8"#, r#"{due="false",name="daily"} 0."#] {
        assert!(page.contains(&format!("etcd_tls_client_certificate_days_left{series}")), "{page}");
    }

    desk.ok("signal yearly TERM; while as admin doctor | grep yearly; do :; done");
}
