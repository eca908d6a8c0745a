//! The set-ups that put something between a member and its clients.
//!
//! Tests and real clients connect to port 2379 in plain text, as always. A relay there passes each
//! connection on: over mutual TLS to the member, or to a proxy if it carries gRPC. The member listens
//! on another port, and the front ends with it.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;

use tls::{Alpn, ClientSettings, Connector};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};

use crate::etcd::{START_TIMEOUT, Spec, client_url};
use crate::{Authority, Process, Program, eventually, h2, nginx};

const MEMBER_PORT: u16 = 2391;
const PROXY_PORT: u16 = 2392;
/// Tests of the member's own limit send more than nginx's default of 1 MiB. And the tests' client
/// repeats no request: not one that meets a connection which nginx is replacing, and not a watch
/// that was quiet for nginx's default of 60 s, which happens on a slow machine.
const NGINX_LIMITS: &str = "client_max_body_size 0; keepalive_requests 100000000; \
    grpc_read_timeout 1h; client_body_timeout 1h;";

/// What stands in front of each of our members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    MutualTls,
    GrpcProxy,
    Nginx,
}

impl Kind {
    pub(crate) fn named(setup: &str) -> Option<Self> {
        match setup {
            "mutual-tls" => Some(Self::MutualTls),
            "grpc-proxy" => Some(Self::GrpcProxy),
            "nginx" => Some(Self::Nginx),
            _ => None,
        }
    }

    /// A server with client ports or certificates of the test's own choice gets no front.
    pub(crate) fn suits(spec: &Spec, host: Ipv4Addr) -> bool {
        let is_special = |option| spec.setting(option).is_some();
        spec.runs(Program::Ours)
            && spec.setting("listen-client-urls") == Some(&client_url(host))
            && !["cert-file", "auto-tls", "proxy", "config-file"].into_iter().any(is_special)
    }
}

/// A running front. Dropping it closes its connections.
#[derive(Debug)]
pub(crate) struct Front {
    relay: Option<Runtime>,
    _proxy: Option<Process>,
}

/// Where the relay sends a connection.
#[derive(Clone)]
struct Route {
    address: SocketAddr,
    tls: Option<Connector>,
}

impl Front {
    /// Starts the front of a member whose files are in `directory`. Returns the member's settings too.
    pub(crate) fn start(kind: Kind, spec: &Spec, host: Ipv4Addr, directory: &Path) -> (Self, Spec) {
        let (member, proxy_address) = ((host, MEMBER_PORT).into(), (host, PROXY_PORT).into());
        let mut spec = spec.clone().set("listen-client-urls", format!("http://{member}"));
        let mut http = Route { address: member, tls: None };
        let mut grpc = Route { address: proxy_address, tls: None };

        let proxy = match kind {
            Kind::MutualTls => {
                let client;
                (spec, client) = with_mutual_tls(spec, member, directory);
                let connect = |alpn| tls::client(&client, alpn).expect("the files of the client");
                http.tls = Some(connect(Alpn::Http1));
                grpc = Route { address: member, tls: Some(connect(Alpn::Http2)) };
                None
            }
            Kind::GrpcProxy => Some(start_grpc_proxy(proxy_address, member, directory)),
            Kind::Nginx => Some(nginx::start(proxy_address, member, directory, NGINX_LIMITS)),
        };

        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.expect("start a thread for the relay");
        let listener = std::net::TcpListener::bind((host, 2379)).expect("bind the relay");
        listener.set_nonblocking(true).expect("configure the relay");
        runtime.spawn(async move {
            let listener = TcpListener::from_std(listener).expect("register the relay");
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(relay(client, http.clone(), grpc.clone()));
            }
        });
        (Self { relay: Some(runtime), _proxy: proxy }, spec)
    }
}

impl Drop for Front {
    fn drop(&mut self) {
        // The port must be free when this returns, and an asynchronous test may not block on a runtime.
        let relay = self.relay.take();
        drop(std::thread::spawn(|| drop(relay)).join());
    }
}

async fn relay(mut client: TcpStream, http: Route, grpc: Route) -> io::Result<()> {
    let mut first = [0; 3];
    let count = client.peek(&mut first).await?;
    let route = if count > 1 && h2::PREFACE.starts_with(&first[..count]) { grpc } else { http };

    let mut server = TcpStream::connect(route.address).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    match route.tls {
        Some(connector) => {
            let mut server = connector.connect(&route.address.ip().to_string(), server).await?;
            tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop)
        }
        None => tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop),
    }
}

/// Returns the settings of a member that requires client certificates, and those of its client.
/// `--client-cert-auth` stays off, because the certificate would then log anonymous clients in.
fn with_mutual_tls(spec: Spec, member: SocketAddr, directory: &Path) -> (Spec, ClientSettings) {
    let directory = directory.join(format!("front-{}", member.ip()));
    std::fs::create_dir_all(&directory).expect("create the directory for certificates");
    let authority = Authority::new(&directory, "ca");
    let server = authority.server("server", &[&member.ip().to_string()]);
    let client = authority.client("client");

    let text = |path: &PathBuf| path.display().to_string();
    let spec = spec
        .set("listen-client-urls", format!("https://{member}"))
        .set("cert-file", text(&server.cert))
        .set("key-file", text(&server.key))
        .set("trusted-ca-file", text(&authority.ca));
    let (ca, cert, key) = (Some(authority.ca), Some(client.cert), Some(client.key));
    (spec, ClientSettings { ca, cert, key, ..ClientSettings::default() })
}

fn start_grpc_proxy(address: SocketAddr, member: SocketAddr, directory: &Path) -> Process {
    let mut command = Command::new(Program::Ours.path());
    command.args(["grpc-proxy", "start", &format!("--listen-addr={address}")]);
    // Clients see the real members, and the member's own limit for requests.
    command.args([
        &format!("--endpoints={member}"),
        "--advertise-client-url=",
        "--max-send-bytes=100000000",
    ]);
    let log = directory.join(format!("proxy-{}.log", address.ip()));
    let process = Process::spawn("grpc-proxy", command, &log);
    eventually("the proxy", START_TIMEOUT, || std::net::TcpStream::connect(address).ok());
    process
}
