//! A kube-apiserver: its start, requests to it, and its log.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;

use e2e::{Authority, Cluster, Identity, Process, TempDir, eventually};
use serde_json::{Value, json};

use crate::TIMEOUT;

const TOKEN: &str = "test-token";
pub(crate) const OBJECTS: &str = "/api/v1/namespaces/kube-public/configmaps";
/// The source files of Kubernetes that log failed calls and watches of the storage.
const STORAGE_FILES: [&str; 6] =
    ["cacher.go", "compact.go", "reflector.go", "status.go", "store.go", "watcher.go"];

/// How kube-apiserver reaches its members.
pub(crate) struct Storage {
    /// Separated by commas.
    pub(crate) servers: String,
    pub(crate) ca: PathBuf,
    pub(crate) client: Identity,
}

pub(crate) struct ApiServer {
    process: Process,
    url: String,
}

impl ApiServer {
    /// Starts a release of Kubernetes on the members of `cluster`, and waits until it is ready.
    pub(crate) fn start(
        release: &str,
        cluster: &Cluster,
        authority: &Authority,
        files: &TempDir,
        flags: &[&str],
    ) -> Self {
        let servers = cluster.endpoints().join(",").replace("http://", "https://");
        let storage =
            Storage { servers, ca: authority.ca.clone(), client: authority.client("apiserver") };
        Self::start_on(release, cluster.addresses().claim(), storage, files, flags)
    }

    /// Like [`ApiServer::start`], for any members. It listens on `host`.
    pub(crate) fn start_on(
        release: &str,
        host: Ipv4Addr,
        Storage { servers, ca, client }: Storage,
        files: &TempDir,
        flags: &[&str],
    ) -> Self {
        let accounts = Authority::new(files.path(), "tokens").client("accounts");
        let tokens = files.join("tokens.csv");
        std::fs::write(&tokens, format!("{TOKEN},admin,1,system:masters\n")).expect("write");
        let releases = PathBuf::from(std::env::var_os("KUBERNETES_DIR").expect("see .ci/full"));
        let mut command = Command::new(releases.join(release).join("bin/kube-apiserver"));
        command.args(flags);
        for (flag, path) in [
            ("etcd-cafile", &ca),
            ("etcd-certfile", &client.cert),
            ("etcd-keyfile", &client.key),
            ("service-account-key-file", &accounts.cert),
            ("service-account-signing-key-file", &accounts.key),
            ("token-auth-file", &tokens),
            ("cert-dir", &files.join("serving")),
        ] {
            command.arg(format!("--{flag}={}", path.display()));
        }
        command.args([
            &format!("--etcd-servers={servers}"),
            &format!("--bind-address={host}"),
            &format!("--advertise-address={host}"),
            // The reconciler refuses a loopback address.
            "--endpoint-reconciler-type=none",
            "--service-account-issuer=https://kubernetes.default.svc",
            "--service-cluster-ip-range=10.96.0.0/16",
        ]);
        let process = Process::spawn("kube-apiserver", command, &files.join("apiserver.log"));
        let mut server = Self { process, url: format!("https://{host}:6443") };
        eventually("kube-apiserver to be ready", TIMEOUT, || {
            assert_eq!(server.process.exit(), None);
            (server.request("GET", "/readyz", None) == "ok").then_some(())
        });
        server
    }

    /// Creates the object with this number. As a controller would, it repeats a failed request.
    pub(crate) fn create(&self, number: usize) {
        let object = json!({"metadata": {"name": format!("object-{number}")}});
        eventually("the object to exist", TIMEOUT, || {
            let reply: Value =
                serde_json::from_str(&self.request("POST", OBJECTS, Some(&object))).ok()?;
            (reply["kind"] == "ConfigMap" || reply["reason"] == "AlreadyExists").then_some(())
        });
    }

    /// The number of objects in the cache, which a watch of the storage keeps current.
    pub(crate) fn cached(&self) -> Option<usize> {
        let list = self.request("GET", &format!("{OBJECTS}?resourceVersion=0"), None);
        Some(serde_json::from_str::<Value>(&list).ok()?["items"].as_array()?.len())
    }

    /// The storage warnings and errors logged so far, except gRPC's reports of refused connections.
    pub(crate) fn storage_errors(&self) -> Vec<String> {
        let is_of_storage = |line: &&str| {
            let is_from = |file: &&str| line.contains(&format!(" {file}:"));
            line.starts_with(['W', 'E'])
                && (line.contains("etcdserver:") || STORAGE_FILES.iter().any(is_from))
        };
        self.process.log().lines().filter(is_of_storage).map(str::to_owned).collect()
    }

    /// Returns the body of the reply; empty if there is none.
    pub(crate) fn request(&self, method: &str, path: &str, body: Option<&Value>) -> String {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--insecure", "--noproxy", "*", "--max-time", "60"]);
        curl.args(["--request", method, "--header", &format!("Authorization: Bearer {TOKEN}")]);
        if let Some(body) = body {
            let kind = if method == "PATCH" { "merge-patch+json" } else { "json" };
            curl.args(["--header", &format!("Content-Type: application/{kind}")]);
            curl.args(["--data", &body.to_string()]);
        }
        let output = curl.arg(format!("{}{path}", self.url)).output().expect("run curl");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }
}
