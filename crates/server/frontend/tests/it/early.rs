//! Tests of a listener that is opened before the member is ready.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use diagnosis::{WAITING_PATH, Waiting};
use frontend::grpc::Grpc;
use frontend::http::HttpContext;
use frontend::{Router, Scope, Security, Startup};
use http::Request;
use http_body_util::Empty;
use hyper_util::rt::TokioIo;
use tokio::sync::watch;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt as _;

use crate::member::{Member, Setup};

/// Asks why the member waits, under a host name outside `--host-whitelist`. Returns the status.
async fn ask_with_unlisted_host(member: &Member, security: Security) -> u16 {
    let handle = member.node.handle().clone();
    let setup = Setup::new();
    let grpc = Grpc::new(api::Api::new(handle.clone(), setup.api), &setup.grpc);
    let mut context = HttpContext::new(&handle, true);
    context.access.hosts = Some(["listed".to_owned()].into());

    let (_waiting_sender, waiting) = watch::channel(Waiting::default());
    let (_opened_sender, opened) = watch::channel(None);
    let router = Router::new(handle, grpc, context)
        .for_early_listener(Scope::All, Startup { waiting, opened })
        .with_security(security);

    let stream = TokioIo::new(member.connect_to(router));
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await.unwrap();
    tokio::spawn(connection);
    let request = Request::get(WAITING_PATH).header("host", "unlisted").body(Empty::<Bytes>::new());
    sender.send_request(request.unwrap()).await.unwrap().status().as_u16()
}

#[tokio::test]
async fn a_starting_member_logs_no_rejection_of_a_tls_request_that_it_serves() {
    let warnings = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&warnings);
    let count_line = move || {
        counted.fetch_add(1, Ordering::Relaxed);
        io::sink()
    };
    let subscriber = tracing_subscriber::fmt().with_writer(count_line).finish();
    let subscriber = subscriber.with(Targets::new().with_target("frontend", Level::WARN));
    let _guard = tracing::subscriber::set_default(subscriber);
    let member = Setup::new().start().await;

    assert_eq!(ask_with_unlisted_host(&member, Security::Encrypted).await, 503);
    assert_eq!(warnings.load(Ordering::Relaxed), 0);

    assert_eq!(ask_with_unlisted_host(&member, Security::Plain).await, 421);
    assert_eq!(warnings.load(Ordering::Relaxed), 1);
    member.node.stop().await;
}
