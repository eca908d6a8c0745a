//! A port that accepts unencrypted connections and forwards them over TLS. It is for test clients
//! that do not support TLS.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use parking_lot::Mutex;
use tls::{Alpn, ClientSettings, Connector};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};

/// The port of the tunnel, and the errors of its connections. All connections are closed when this
/// value is dropped.
pub(crate) struct Tunnel {
    pub(crate) entry: SocketAddr,
    failures: Arc<Mutex<Vec<String>>>,
    _runtime: Runtime,
}

impl Tunnel {
    pub(crate) fn new(
        from: Ipv4Addr,
        to: SocketAddr,
        settings: &ClientSettings,
        alpn: Alpn,
    ) -> Self {
        let connector = tls::client(settings, alpn).expect("files of the client");
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.expect("start a thread for the tunnel");
        let listener = runtime.block_on(TcpListener::bind((from, 0))).expect("bind the tunnel");
        let entry = listener.local_addr().expect("its address");
        let failures = Arc::new(Mutex::new(Vec::new()));
        let noted = Arc::clone(&failures);
        runtime.spawn(async move {
            while let Ok((mut near, _)) = listener.accept().await {
                let (connector, noted) = (connector.clone(), Arc::clone(&noted));
                tokio::spawn(async move {
                    if let Err(error) = forward(&mut near, to, &connector).await {
                        noted.lock().push(tls::words(&error));
                    }
                    // The client's connection is closed only after the error has been recorded. So
                    // when a test sees that its request has failed, it can already read the error.
                    drop(near);
                });
            }
        });
        Self { entry, failures, _runtime: runtime }
    }

    /// Returns the errors of all connections so far.
    pub(crate) fn failures(&self) -> Vec<String> {
        self.failures.lock().clone()
    }
}

async fn forward(
    near: &mut TcpStream,
    to: SocketAddr,
    connector: &Connector,
) -> std::io::Result<()> {
    let far = TcpStream::connect(to).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    let mut far = connector.connect(&to.ip().to_string(), far).await?;
    tokio::io::copy_bidirectional(near, &mut far).await.map(drop)
}
