//! Other programs accept the files of `etcdutl cert`.

use std::process::Command;

use e2e::{Addresses, Process, Program, TIMEOUT, eventually};

use super::applications::installed;
use super::source;
use crate::tls::cert_command::Desk;

const PYTHON: &str = r#"import etcd3, sys
client = etcd3.client(sys.argv[1], 2379, "ca.pem", "identity.pem", "identity.pem")
client.put("python", "v")"#;
const NODE: &str = r#"const read = (name) => require("node:fs").readFileSync(name);
const identity = read("identity.pem");
const credentials = { rootCertificate: read("ca.pem"), certChain: identity, privateKey: identity };
const grpcOptions = { "grpc.ssl_target_name_override": "localhost" };
const client = new (require("etcd3").Etcd3)({ hosts: process.argv[1], credentials, grpcOptions });
client.put("node").value("v").then(() => client.close());"#;

#[test]
fn openssl_verifies_them_strictly_and_for_their_purpose_only() {
    let mut desk = Desk::new();
    desk.ok("etcdutl cert init pki m1=db1.example.com,[fd00::1] && etcdutl cert client pki alice");
    desk.ok("etcdutl cert client pki bob && etcdutl cert revoke pki bob");
    desk.ok("verify() { openssl verify -x509_strict -crl_check -CAfile pki/m1/$1 -CRLfile pki/m1/$2.crl -purpose $3 $5 pki/$4; }");

    desk.ok("verify ca.pem client sslclient alice/identity.pem");
    desk.ok(
        "verify ca.pem client sslserver m1/server-identity.pem '-verify_hostname db1.example.com'",
    );
    desk.ok("verify peer-ca.pem peer sslclient m1/peer-identity.pem '-verify_ip fd00::1'");
    for (arguments, cause) in [
        ("ca.pem client sslclient bob/identity.pem", "revoked"),
        ("ca.pem client sslserver alice/identity.pem", "purpose"),
        ("peer-ca.pem peer sslclient alice/identity.pem", "issuer"),
    ] {
        assert!(desk.fails(&format!("verify {arguments}")).contains(cause), "{arguments}");
    }
}

#[test]
fn gos_members_start_from_the_configuration_and_serve_their_gateway() {
    for server in [Program::GoEtcd34, Program::GoEtcd37] {
        let (addresses, mut desk) = (Addresses::new(), Desk::new());
        let (go, ours) = (addresses.claim(), addresses.claim());
        desk.ok(&format!(
            "etcdutl cert init pki go={go} ours={ours} && etcdutl cert client pki alice"
        ));
        desk.ok(&format!("{} --config-file pki/go/etcd.yaml 2> go.log &", server.path().display()));
        desk.ok("etcd --config-file pki/ours/etcd.yaml 2> ours.log &");

        let etcdctl = Program::GoEtcdctl37.path();
        desk.ok(&format!(". pki/alice/env && retry {} endpoint health", etcdctl.display()));
        desk.ok(&format!(
            "etcdutl cert renew pki && curl -sS --fail-with-body --noproxy '*' --cacert pki/alice/ca.pem \
             --cert pki/alice/identity.pem https://{go}:2379/v3/kv/put --data '{{\"key\":\"aw==\"}}'"
        ));
    }
}

#[test]
fn gos_member_reads_the_revocation_list_from_its_flag() {
    let (addresses, mut desk) = (Addresses::new(), Desk::new());
    let (host, server) = (addresses.claim(), Program::GoEtcd37.path());
    desk.ok(&format!("etcdutl cert init pki go={host} && etcdutl cert client pki alice && etcdutl cert client pki bob"));
    desk.ok(&format!(
        "{} --data-dir data --listen-client-urls https://{host}:2379 --advertise-client-urls https://{host}:2379 \
         --listen-peer-urls http://{host}:2380 --cert-file pki/go/server-identity.pem \
         --key-file pki/go/server-identity.pem --trusted-ca-file pki/go/ca.pem \
         --client-crl-file pki/go/client.crl 2> log &",
        server.display()
    ));

    desk.ok(". pki/bob/env && retry etcdctl put k v && etcdutl cert revoke pki bob");
    desk.fails("etcdctl put k v --command-timeout 2s");
    desk.ok("retry grep revoked log && . pki/alice/env && etcdctl put k v");
}

#[test]
fn client_libraries_connect_with_them() {
    let (addresses, mut desk) = (Addresses::new(), Desk::new());
    let host = addresses.claim();
    let url = format!("https://{host}:2379");
    desk.ok(&format!("etcdutl cert init pki m1={host} && etcdutl cert client pki app"));
    desk.ok("etcd --config-file pki/m1/etcd.yaml 2> log &");
    desk.ok(". pki/app/env && retry etcdctl put k v && cd pki/app");

    let (python, node) = (Program::ClientsPython.path(), installed("node"));
    desk.ok(&format!("{} -c '{PYTHON}' {host}", python.display()));
    desk.ok(&format!("NODE_PATH={0}/node_modules {0}/node -e '{NODE}' {url}", node.display()));
    assert_eq!(
        desk.ok("etcdctl get node --print-value-only; etcdctl get python --print-value-only"),
        "v\nv\n"
    );

    // These programs are described in `credentials`.
    let mut jetcd = Command::new("java");
    let classes = format!("{0}:{0}/*", installed("java").display());
    jetcd.args(["-XX:TieredStopAtLevel=1", "-cp", &classes, "clients.Holder"]);
    let mut patroni = Command::new("/usr/bin/python3");
    patroni
        .arg("-B")
        .arg(source("python/patroni_holder.py"))
        .env("PYTHONPATH", installed("patroni"));

    let programs = [("jetcd", jetcd, "cert.pem"), ("patroni", patroni, "identity.pem")];
    for (name, mut command, certificate) in programs {
        command.arg(&url).args(["ca.pem", certificate, "identity.pem"]);
        command.current_dir(desk.directory.join("pki/app"));
        let mut process = Process::spawn(name, command, &desk.directory.join(name));
        eventually("a renewal", TIMEOUT, || {
            assert!(process.exit().is_none(), "{name} has ended");
            process.log().contains("renewed").then_some(())
        });
    }
}
