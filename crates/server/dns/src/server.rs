//! The thread that serves all DNS sockets. However many queries arrive, they take one core.

use std::cell::RefCell;
use std::io;
use std::net::{TcpListener, UdpSocket};
use std::rc::Rc;
use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use runtime::Handle;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::task::{JoinSet, LocalSet};
use zones::Settings;

use crate::records::Records;
use crate::request::Protocol;
use crate::responder::{Limits, Responder};
use crate::stats::Stats;
use crate::tcp::{self, Connections, TcpLimits};
use crate::udp;

/// How often to read changed keys while idle, so that the next query finds no long backlog.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The two sockets of one address.
pub struct Port {
    tcp: TcpListener,
    udp: UdpSocket,
}

impl Port {
    /// Binds a UDP socket to the address of a non-blocking TCP listener, with the same options.
    ///
    /// # Errors
    /// The socket cannot be created or bound.
    pub fn beside(tcp: TcpListener) -> io::Result<Self> {
        Ok(Self { udp: udp::bind_beside(&tcp)?, tcp })
    }
}

/// A running DNS server. It stops when this is dropped.
pub struct Server {
    member: Arc<OnceLock<Handle>>,
    stats: Arc<Stats>,
    _stop: oneshot::Sender<()>,
}

impl Server {
    /// Starts to serve. Until [`Server::answer_from`], queries get SERVFAIL, upon which resolvers
    /// ask their next server at once.
    ///
    /// # Errors
    /// The system cannot start a thread, or register the sockets.
    pub fn start(
        ports: Vec<Port>,
        settings: Settings,
        limits: Limits,
        tcp: TcpLimits,
    ) -> io::Result<Self> {
        let (member, stats) = (Arc::new(OnceLock::new()), Arc::<Stats>::default());
        let (stop, stopped) = oneshot::channel();
        let shared = (Arc::clone(&member), Arc::clone(&stats));
        let (report, started) = mpsc::channel();

        // A panic ends only this thread. Its sockets close, so resolvers ask their next server.
        std::thread::Builder::new().name("dns".to_owned()).spawn(move || {
            match register(ports) {
                Ok((runtime, ports)) => {
                    drop(report.send(Ok(())));
                    let (member, stats) = shared;
                    let service = Service {
                        responder: Responder::new(Arc::clone(&stats), limits),
                        source: Source {
                            member,
                            settings,
                            staleness_max: limits.staleness,
                            stats,
                            records: None,
                        },
                    };
                    LocalSet::new().block_on(&runtime, serve(ports, service, tcp, stopped));
                }
                Err(error) => drop(report.send(Err(error))),
            }
        })?;
        started.recv().map_err(io::Error::other)??;
        Ok(Self { member, stats, _stop: stop })
    }

    /// Answers from the keys of a member that has caught up with its cluster. Only the first call
    /// has an effect.
    pub fn answer_from(&self, member: &Handle) {
        self.member.get_or_init(|| member.clone());
    }

    /// Returns the live counters.
    #[must_use]
    pub fn stats(&self) -> Arc<Stats> {
        Arc::clone(&self.stats)
    }
}

type Registered = Vec<(tokio::net::TcpListener, tokio::net::UdpSocket)>;

fn register(ports: Vec<Port>) -> io::Result<(Runtime, Registered)> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let ports = ports.into_iter().map(|Port { tcp, udp }| {
        let _entered = runtime.enter();
        Ok((tokio::net::TcpListener::from_std(tcp)?, tokio::net::UdpSocket::from_std(udp)?))
    });
    let ports = ports.collect::<io::Result<_>>()?;
    Ok((runtime, ports))
}

async fn serve(
    ports: Registered,
    service: Service,
    limits: TcpLimits,
    stopped: oneshot::Receiver<()>,
) {
    let stats = Arc::clone(&service.source.stats);
    let connections = Rc::new(Connections::new(limits, Arc::clone(&stats)));
    let (service, mut tasks) = (Rc::new(RefCell::new(service)), JoinSet::new());
    for (listener, socket) in ports {
        tasks.spawn_local(tcp::serve(listener, Rc::clone(&service), Rc::clone(&connections)));
        tasks.spawn_local(udp::serve(socket, Rc::clone(&service), Arc::clone(&stats)));
    }
    tasks.spawn_local(async move {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            if let Some(records) = service.borrow_mut().source.records() {
                records.check();
            }
        }
    });
    tokio::select! {
        _ = stopped => {}
        Some(Err(error)) = tasks.join_next() => panic!("DNS has stopped: {error}"),
    }
}

/// What the sockets share.
pub(crate) struct Service {
    responder: Responder,
    source: Source,
}

impl Service {
    /// Applies the changed keys. Must be called between the arrival of a query and its response.
    pub(crate) fn catch_up(&mut self) {
        if let Some(records) = self.source.records() {
            records.catch_up();
        }
    }

    pub(crate) fn respond(
        &mut self,
        packet: &[u8],
        protocol: Protocol,
        client: Option<std::net::IpAddr>,
    ) -> Option<&[u8]> {
        let records = &mut self.source.records;
        self.responder.respond(packet, protocol, client, &mut |name, kind| {
            records.as_mut()?.answer(name, kind)
        })
    }
}

/// The records, as soon as there is a member.
struct Source {
    member: Arc<OnceLock<Handle>>,
    settings: Settings,
    staleness_max: Option<Duration>,
    stats: Arc<Stats>,
    records: Option<Records>,
}

impl Source {
    fn records(&mut self) -> Option<&mut Records> {
        let member = self.member.get()?;
        let open = || {
            Records::new(
                member.clone(),
                self.settings.clone(),
                self.staleness_max,
                Arc::clone(&self.stats),
            )
        };
        Some(self.records.get_or_insert_with(open))
    }
}
