//! One member that accepts every kind of credential, and the proxies in front of it.

use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use e2e::{
    Authority, Client, Cluster, Etcd, Identity, Program, Proxy, TIMEOUT, TempDir, eventually, http,
};
use rcgen::{DnType, date_time_ymd};
use tls::{Alpn, ClientSettings};

use crate::tls::tunnel::Tunnel;

/// The range of all keys that the tests use.
pub(super) const KEYS: &str = r#""key":`/`,"range_end":`z`"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Credential {
    Simple,
    Jwt,
    Certificate,
}

pub(crate) struct Site {
    /// Uses a certificate, so that no event affects it.
    pub(crate) root: Client,
    _tunnel: Tunnel,
    pub(crate) cluster: Cluster,
    pub(crate) authority: Authority,
    files: TempDir,
}

impl Site {
    /// Starts a member whose auth is off. Its client port works with and without TLS.
    pub(crate) fn start(credential: Credential, token_ttl: Option<Duration>) -> Self {
        let files = TempDir::new("grid-files");
        let authority = Authority::new(files.path(), "ca");
        authority.write_crl(&files.join("crl"), u64::MAX);
        let ttl = token_ttl.map_or(600, |it| it.as_secs());
        let jwt = format!("jwt,sign-method=HS256,ttl={ttl}s,priv-key={}", authority.ca.display());
        let cluster = Cluster::start_with("grid", &[Program::Ours], |_, spec| {
            let url = spec.setting("listen-client-urls").expect("a URL");
            let address: SocketAddr = url["http://".len()..].parse().expect("an address");
            let identity = authority.server("server", &[&address.ip().to_string()]);
            let spec = spec
                .set("listen-client-urls", format!("http://{address},https://{address}"))
                .set("advertise-client-urls", format!("https://{address}"))
                .set("cert-file", identity.cert.to_string_lossy())
                .set("key-file", identity.key.to_string_lossy())
                .set("trusted-ca-file", authority.ca.to_string_lossy())
                .set("client-crl-file", files.join("crl").to_string_lossy())
                .set("client-cert-auth", "true")
                .set("console-write", "true")
                .set("bcrypt-cost", "4");
            match credential {
                Credential::Simple => spec.set("auth-token-ttl", ttl.to_string()),
                Credential::Jwt => spec.set("auth-token", &jwt),
                Credential::Certificate => spec.set("gateway-cert-auth", "true"),
            }
        });
        let tunnel = tunnel(cluster.member(0).client(), &authority.client("root"), Alpn::Http2);
        let root = Client::new(tunnel.entry);
        root.add_user("root");
        Self { root, _tunnel: tunnel, cluster, authority, files }
    }

    pub(crate) fn member(&self) -> SocketAddr {
        self.cluster.member(0).client()
    }

    /// Adds a user who may read and write [`KEYS`].
    pub(crate) fn add_user(&self, name: &str) {
        self.root.add_user(name);
        let perm = format!(r#"{{"permType":"READWRITE",{KEYS}}}"#);
        self.root.ok("auth/role/grant", format!(r#"{{"name":"{name}","perm":{perm}}}"#));
    }

    pub(crate) fn certificate(&self, name: &str, serial: u64, ttl: Option<Duration>) -> Identity {
        self.authority.issue(&format!("{name}-{serial}"), &["client.test"], |params| {
            params.distinguished_name.push(DnType::CommonName, name);
            params.serial_number = Some(serial.into());
            if let Some(ttl) = ttl {
                let now = UNIX_EPOCH.elapsed().expect("a clock");
                params.not_after = date_time_ymd(1970, 1, 1) + now + ttl;
            }
        })
    }

    pub(crate) fn revoke_certificate(&self, serial: u64) {
        self.authority.write_crl(&self.files.join("crl"), serial);
    }
}

pub(super) struct Proxies {
    pub(super) grpc: Proxy,
    pub(super) tcp: Proxy,
    pub(super) http: Etcd,
}

impl Proxies {
    /// `name` is in the certificate of `etcd --proxy`.
    pub(super) fn start(site: &Site, name: &str) -> Self {
        let cluster = &site.cluster;
        let identity = site.certificate(name, 1000, None);
        let http = cluster
            .describe_v2_proxy()
            .set("cert-file", identity.cert.to_string_lossy())
            .set("key-file", identity.key.to_string_lossy())
            .set("trusted-ca-file", site.authority.ca.to_string_lossy())
            .spawn();
        // By default it lists only its own address, for which it asks for no login.
        let grpc = Proxy::start("grpc-proxy", cluster, &["--advertise-client-url="]);
        let tcp = Proxy::start("gateway", cluster, &[]);
        eventually("the proxy", TIMEOUT, || {
            http::get(http.client(), "/version").ok().filter(|it| it.status == 200)
        });
        Self { grpc, tcp, http }
    }
}

/// Does not verify the server, whose certificate lacks the address of the TCP proxy.
pub(super) fn tunnel(to: SocketAddr, identity: &Identity, alpn: Alpn) -> Tunnel {
    let SocketAddr::V4(address) = to else { panic!("{to} is not IPv4") };
    let settings = ClientSettings {
        cert: Some(identity.cert.clone()),
        key: Some(identity.key.clone()),
        skip_verify: true,
        ..ClientSettings::default()
    };
    Tunnel::new(*address.ip(), to, &settings, alpn)
}
