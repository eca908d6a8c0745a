//! Reads the health and the metrics of members.
//!
//! Source:     etcdctl 3.4.

use std::time::Duration;

use http::Method;
use serde_json::Value;

use super::cluster::{Client, Repeat, within};
use super::error::Error;
use super::exchange::Request;
use super::members::parse;
use crate::endpoint::Endpoint;

/// Longest time to wait for the health of a member. A member that hangs never responds.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(5);

/// Longest time to read all metrics of a member.
const METRICS_TIMEOUT: Duration = Duration::from_secs(10);

/// The response to a GET request, with the server's time and certificate expiry.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Document {
    /// The body.
    pub text: String,
    /// The header `Date`.
    pub date: Option<String>,
    /// When the server's certificate expires; `None` without TLS.
    #[cfg(feature = "tls")]
    pub certificate: Option<tls::CertificateEnd>,
}

impl Client {
    /// Returns the metrics of the first member that answers, as text.
    ///
    /// # Errors
    /// Fails if no member answers.
    pub async fn metrics(&self) -> Result<String, Error> {
        Ok(self.document("/metrics").await?.text)
    }

    /// Reads a path such as `/metrics` or `/debug/vars` from the first member that responds.
    ///
    /// # Errors
    /// Fails if no member responds.
    pub async fn document(&self, path: &str) -> Result<Document, Error> {
        let request = Request::new(Method::GET, path);
        let reply = within(METRICS_TIMEOUT, self.send(&request, Repeat::Freely)).await?;
        let date = reply.headers.get(http::header::DATE).and_then(|date| date.to_str().ok());
        Ok(Document {
            text: String::from_utf8_lossy(&reply.body).into_owned(),
            date: date.map(str::to_owned),
            #[cfg(feature = "tls")]
            certificate: reply.certificate,
        })
    }

    /// Returns the body of the first endpoint's response to `path`, if its status is 503.
    pub(crate) async fn unavailable_body(&self, path: &str) -> Option<String> {
        let endpoint = self.endpoints().into_iter().next()?;
        let reply = self.ask_one(&endpoint, &Request::new(Method::GET, path)).await.ok()?;
        let is_unavailable = reply.status == http::StatusCode::SERVICE_UNAVAILABLE;
        is_unavailable.then(|| String::from_utf8_lossy(&reply.body).into_owned())
    }

    /// Asks the member at a client URL whether it is healthy.
    ///
    /// # Errors
    /// If there is no valid answer, the error text of Go's `http.Get`.
    pub async fn health(&self, url: &str) -> Result<bool, String> {
        let failed = |error: &dyn std::fmt::Display| format!("Get \"{url}/health\": {error}");
        let endpoint = Endpoint::parse(url).map_err(|error| failed(&error))?;

        // The header timeout does not apply to this request: a member without a quorum tries to
        // reach one before it responds, which may take longer.
        let mut request = Request::new(Method::GET, "/health");
        request.is_wait = true;
        let reply = tokio::time::timeout(HEALTH_TIMEOUT, self.ask_one(&endpoint, &request)).await;
        let reply = reply.map_err(|_| failed(&Error::DeadlineExceeded))?;
        let reply = reply.map_err(|error| failed(&error))?;

        let response: Value = parse(&reply).map_err(|error| error.to_string())?;
        match response.get("health") {
            Some(Value::String(text)) => Ok(text == "true"),
            Some(Value::Bool(is_healthy)) => Ok(*is_healthy),
            _ => Ok(false),
        }
    }
}
