//! Health and metrics over HTTP.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Method, Response, StatusCode};
use http_body_util::Full;
use proto::etcdserverpb::{RangeRequest, WatchCreateRequest};
use rpc::raw::encode;
use serde_json::json;
use tokio::time::timeout;
use tonic::Code;
use tonic::body::Body;

use crate::calls::Proxy;
use crate::upstream::{Caller, Mode};

/// A check that takes longer has failed.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
const CHECKED_KEY: &str = "health";
const TEXT: &str = "text/plain; charset=utf-8";
const METRICS: &str = "text/plain; version=0.0.4; charset=utf-8";

pub(crate) async fn respond(proxy: &Proxy, method: &Method, path: &str) -> Response<Body> {
    match path {
        "/health" | "/proxy/health" | "/metrics" | "/proxy/metrics" if method != Method::GET => {
            page(StatusCode::METHOD_NOT_ALLOWED, TEXT, "Method Not Allowed\n".into())
        }
        "/health" => health(check_read(proxy).await),
        "/proxy/health" => {
            health(tokio::try_join!(check_read(proxy), check_watch(proxy)).map(drop))
        }
        "/metrics" => match member_metrics(proxy).await {
            Ok(text) => page(StatusCode::OK, METRICS, text),
            Err(error) => page(StatusCode::INTERNAL_SERVER_ERROR, TEXT, format!("{error}\n")),
        },
        "/proxy/metrics" => {
            let entries = proxy.kv.cache().len();
            page(StatusCode::OK, METRICS, crate::metrics::text(entries, proxy.hub.watches_saved()))
        }
        _ => page(StatusCode::NOT_FOUND, TEXT, "404 page not found\n".into()),
    }
}

async fn member_metrics(proxy: &Proxy) -> Result<String, etch_client::v2::Error> {
    let client = proxy.upstream.client().v2()?;
    client.metrics().await
}

async fn check_read(proxy: &Proxy) -> Result<(), String> {
    let request =
        encode(&RangeRequest { key: CHECKED_KEY.into(), count_only: true, ..Default::default() });
    // With auth on, a member without a leader might otherwise only say that the user is missing.
    let mut headers = http::HeaderMap::new();
    headers.insert("hasleader", HeaderValue::from_static("true"));
    let caller = Caller::of(&headers);
    let read = timeout(
        CHECK_TIMEOUT,
        proxy.upstream.unary(&caller, crate::kv::RANGE, Mode::Read, &request),
    );
    match read.await.map_err(|_| "GET ERROR:context deadline exceeded")? {
        Err(status) if !matches!(status.code(), Code::PermissionDenied | Code::InvalidArgument) => {
            Err(format!("GET ERROR:{}", status.message()))
        }
        _ => Ok(()),
    }
}

async fn check_watch(proxy: &Proxy) -> Result<(), String> {
    let request = WatchCreateRequest { key: CHECKED_KEY.into(), ..Default::default() };
    let created =
        timeout(CHECK_TIMEOUT, proxy.hub.probe(request)).await.map_err(|_| "WATCH TIMEOUT")?;
    created.map_err(|status| format!("WATCH ERROR:{}", status.message()))
}

fn health(outcome: Result<(), String>) -> Response<Body> {
    let (code, health, reason) = match outcome {
        Ok(()) => (StatusCode::OK, "true", String::new()),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, "false", reason),
    };
    page(code, "application/json", json!({ "health": health, "reason": reason }).to_string())
}

fn page(code: StatusCode, kind: &'static str, text: String) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(Bytes::from(text))));
    *response.status_mut() = code;
    response.headers_mut().insert(http::header::CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}
