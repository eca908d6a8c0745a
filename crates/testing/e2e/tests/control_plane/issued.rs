//! kube-apiserver accepts the files of `etcdutl cert`.

use e2e::transcripts::Terminal;
use e2e::{Addresses, Identity, Program, Shell, TempDir};

use crate::api_server::{ApiServer, Storage};

#[test]
fn kubernetes_stores_objects_with_issued_certificates() {
    for release in ["1.23", "newest"] {
        let (addresses, files) = (Addresses::new(), TempDir::new("control-plane-issued"));
        let host = addresses.claim();
        let mut terminal =
            Terminal::open(&Shell::new(files.path().to_owned(), Program::OurEtcdctl, ""));
        let setup = format!(
            "etcdutl cert init pki m1={host} && etcdutl cert client pki apiserver || return
             etcd --config-file pki/m1/etcd.yaml 2> m1.log &
             . pki/apiserver/env && retry etcdctl endpoint health"
        );
        assert_eq!(terminal.type_in(&setup, "").code, 0);

        let identity = files.join("pki/apiserver/identity.pem");
        let storage = Storage {
            servers: format!("https://{host}:2379"),
            ca: files.join("pki/apiserver/ca.pem"),
            client: Identity { cert: identity.clone(), key: identity },
        };
        ApiServer::start_on(release, addresses.claim(), storage, &files, &[]).create(0);
    }
}
