//! Name servers that fail, and the examples for load balancers. This needs root.

use e2e::{Cluster, Program};

use super::{Host, check};
use crate::compatibility::go_libraries::addresses::network::{Reply, with_network};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../examples/load-balancing");
const QUICK: &str = "options timeout:1 attempts:1";

fn zone(name: &str) -> Reply {
    match name {
        "good.lan" => Reply::at(&["10.0.0.7"]),
        _ if name.contains("silent.lan") => Reply::Silence,
        _ => Reply::Unknown,
    }
}

#[test]
fn a_dns_failure_fails_rendering_but_an_unknown_name_does_not() {
    with_network("", QUICK, zone, |network| {
        let cluster = Cluster::start("lookups", Program::Ours, 1);
        #[rustfmt::skip]
        check(&cluster, &[
            ("absent", r#"resource a '{{lookupIP "no.lan"}}{{lookupSRV "a" "tcp" "no.lan"}}'; once; cat out/a"#, "exit 0|[][]", ""),
            ("silent", r#"resource a '{{lookupIP "silent.lan"}}'; once; ls out"#, "exit 1", "name servers failed"),
            ("SRV", r#"resource a '{{lookupSRV "a" "tcp" "silent.lan"}}'; once; ls out"#, "exit 1", "name servers failed"),
        ]);
        let _silent = std::net::UdpSocket::bind("127.0.0.2:53").unwrap();
        let servers = "nameserver 127.0.0.2\nnameserver 127.0.0.1\n";
        std::fs::write(network.directory.join("resolv.conf"), servers).unwrap();
        let script = r#"resource a '{{lookupIP "good.lan"}}'; once; cat out/a"#;
        check(&cluster, &[("second server", script, "exit 0|[10.0.0.7]", "")]);
    });
}

#[test]
fn load_balancer_templates_tolerate_unknown_hosts_and_keep_weight_ratios() {
    with_network("", QUICK, zone, |_| {
        let cluster = Cluster::start("lookups", Program::Ours, 1);
        let host = Host::new(&cluster);
        let printed = host.sh(&format!(
            r#"cp -r {EXAMPLES}/*/* etc; sed -i '/^reload_cmd/d; s|/etc/.*/conf.d|out|' etc/conf.d/*
            add() {{ put /skydns/internal/service/web/$1 '{{"host":"'$1'","port":80,"weight":'$2'}}'; }}
            add silent.lan 256; $ONCE || echo kept
            add no.lan 256; add good.lan 25600; add 10.0.0.1 256; $ONCE
            grep -h weight out/web.conf; grep -o 'weight [0-9]*$' out/web.cfg"#
        ));
        let nginx = "  server 10.0.0.1:80 weight=256;\n  server 10.0.0.7:80 weight=25600;\n";
        assert_eq!(printed, format!("kept\n{nginx}weight 2\nweight 256\nweight 2\nweight 2\n"));
    });
}
