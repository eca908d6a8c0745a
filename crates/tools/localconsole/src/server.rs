//! Accepts browsers' connections, and admits the requests that have the token.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use config::console::Label;
use etch_client::Client;
use futures_util::future::BoxFuture;
use http::{Request, StatusCode, Uri};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use proto::etch::MembersResponse;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

use crate::Result;
use crate::calls::{self, Reply};
use crate::upstream::Upstream;

/// Further connections wait until one closes. A browser opens six.
const CONNECTIONS_MAX: usize = 200;
/// A connection is closed after this time without a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Backoff after a failed accept, which usually means that file descriptors have run out.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
const WRONG_TOKEN: &str = "etch: wrong token; open the URL that etcdctl console printed";

/// The settings of a [`Console`].
pub struct Options {
    /// Whether all changes are rejected.
    pub is_read_only: bool,
    /// The cluster's name and colour.
    pub label: Label,
    /// The name by which the cluster knows the client if auth is on.
    pub user: String,
    /// The connection flags for the commands that the page offers to copy.
    pub flags: Vec<String>,
    /// Returns the state and findings of the members, as `etcdctl doctor` does.
    pub examine: fn(Client) -> BoxFuture<'static, Result<MembersResponse>>,
}

/// The console of one cluster, for one user.
pub struct Console {
    token: String,
    options: Options,
    upstream: Upstream,
}

impl Console {
    /// Chooses a member and a token.
    ///
    /// # Errors
    /// Fails if no voting member responds.
    pub async fn connect(client: Client, options: Options) -> Result<Self> {
        let upstream = Upstream::connect(client, options.user.clone()).await?;
        Ok(Self { token: format!("{:032x}", rand::random::<u128>()), options, upstream })
    }

    /// The page's path, which contains the token.
    #[must_use]
    pub fn path(&self) -> String {
        format!("/{}/console/", self.token)
    }

    /// Accepts connections until the future is dropped.
    pub async fn serve(self, listener: TcpListener) {
        let console = Arc::new(self);
        let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        while let Ok(permit) = Arc::clone(&permits).acquire_owned().await {
            let Ok((stream, _)) = listener.accept().await else {
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            };
            let console = Arc::clone(&console);
            tokio::spawn(async move {
                console.serve_connection(stream).await;
                drop(permit);
            });
        }
    }

    /// Errors are ignored: browsers close connections at any time, and report their own failures.
    async fn serve_connection(&self, stream: TcpStream) {
        let _ = stream.set_nodelay(true);
        let service = service_fn(|request| async move {
            let mut reply = self.respond(request).await;
            consolepage::confine(reply.headers_mut());
            Ok::<_, Infallible>(reply)
        });
        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT);
        let _ = builder.serve_connection(TokioIo::new(stream), service).await;
    }

    async fn respond(&self, request: Request<Incoming>) -> Reply {
        let (mut parts, body) = request.into_parts();
        let Some(uri) = self.strip_token(parts.uri.path()) else {
            return calls::json(
                StatusCode::FORBIDDEN,
                &serde_json::json!({"message": WRONG_TOKEN}),
            );
        };
        parts.uri = uri;
        match consolepage::screen(&parts) {
            Some(reply) => reply.map(calls::whole),
            None => calls::respond(&self.upstream, &self.options, &parts, body).await,
        }
    }

    fn strip_token(&self, path: &str) -> Option<Uri> {
        let (token, rest) = path.strip_prefix('/')?.split_once('/')?;
        let is_valid = verify_slices_are_equal(token.as_ref(), self.token.as_ref()).is_ok();
        format!("/{rest}").parse().ok().filter(|_| is_valid)
    }
}
