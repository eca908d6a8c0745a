//! Serves the instances of services in the format of Prometheus's `http_sd_configs`.
//!
//! Invariants: a failure is an error status, upon which Prometheus keeps its targets.
//! Source:     discovery.md.

use std::sync::Arc;

use ::http::request::Parts;
use ::http::{Method, StatusCode, header};
use api::{Api, Caller};
use bytes::Bytes;
use httpserver::reply::{self, Reply};
use registry::{Instance, Layout, Zone};
use serde_json::{Map, Value, json};
use types::EtcdError;
use types::error::GrpcCode;

use super::form;

/// The parameters of a request for targets.
struct Query {
    layout: Layout,
    /// Empty for all services.
    service: String,
    tags: Vec<String>,
}

impl Query {
    fn parse(query: &str) -> Result<Self, String> {
        let mut layout = "skydns".to_owned();
        let mut prefix = skydns::PREFIX.to_owned();
        let mut zone = skydns::ZONE.to_owned();
        let mut service = String::new();
        let mut tags = Vec::new();

        // The callback cannot fail, so it only notes the errors.
        let mut unknown = None;
        let mut is_repeated = false;
        form::each(query.as_bytes(), |name, value| match name.as_str() {
            "layout" => layout = value,
            "dns-prefix" => prefix = value,
            "zone" => zone = value,
            "service" if service.is_empty() => service = value,
            "service" => is_repeated = true,
            "tag" => tags.extend(value.split(',').map(str::to_owned)),
            _ => unknown = Some(name),
        })?;

        if is_repeated {
            return Err(
                "service is given twice: use one URL per service, or omit it for all".into()
            );
        }
        if let Some(name) = unknown {
            return Err(format!(
                "unknown parameter {name:?}: expected service, tag, zone, dns-prefix or layout"
            ));
        }

        skydns::check_name(&zone).map_err(|error| format!("invalid zone: {error}"))?;
        let layout = Layout::parse(&layout, &Zone::new(&prefix, &zone))
            .map_err(|error| format!("invalid layout: {error}"))?;
        Ok(Self { layout, service, tags })
    }
}

pub(crate) async fn respond(api: &Arc<Api>, caller: Caller, parts: &Parts) -> Reply {
    if parts.method != Method::GET {
        return reply::method_not_allowed(Some("GET"));
    }
    let query = parts.uri.query().unwrap_or_default();
    let Query { layout, service, tags } = match Query::parse(query) {
        Ok(query) => query,
        Err(message) => return reply::error(StatusCode::BAD_REQUEST, &message),
    };

    let authorization = parts.headers.get(header::AUTHORIZATION);
    let authorization = authorization.map(|value| Bytes::copy_from_slice(value.as_bytes()));
    let caller = Caller { authorization, ..caller };

    let method = format!("GET {}", methods::TARGETS_PATH);
    let format = move |instances: Vec<Instance>| groups_json(&instances, &tags);
    match api.with_instances(&method, caller, layout, service, format).await {
        Ok(body) => reply::json(StatusCode::OK, body),
        Err(error) => reply::error(status(&error), &error.message),
    }
}

fn status(error: &api::Error) -> StatusCode {
    let is = |known: EtcdError| api::Error::from(known).message == error.message;
    match error.code {
        // etcd gives these two errors the code `InvalidArgument`, but they are about credentials.
        _ if is(EtcdError::UserEmpty) || is(EtcdError::AuthFailed) => StatusCode::UNAUTHORIZED,
        GrpcCode::Unauthenticated => StatusCode::UNAUTHORIZED,
        GrpcCode::PermissionDenied => StatusCode::FORBIDDEN,
        GrpcCode::InvalidArgument => StatusCode::BAD_REQUEST,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// Returns a JSON list with one target group for each instance that has these tags.
fn groups_json(instances: &[Instance], tags: &[String]) -> String {
    let selected = instances.iter().filter(|instance| instance.has_tags(tags));
    let groups: Vec<_> = selected.map(|instance| group(instance).to_string()).collect();
    format!("[{}]\n", groups.join(","))
}

fn group(instance: &Instance) -> Value {
    let mut labels = Map::new();
    let mut add = |name: &str, value: &str| {
        // A classic Prometheus label name has only letters, digits and underscores.
        let name = name.replace(|character: char| !character.is_ascii_alphanumeric(), "_");
        labels.insert(format!("__meta_etcd_{name}"), value.into());
    };

    add("service", &instance.service);
    add("service_id", &instance.id);
    // The outer commas let one pattern match a tag at any position.
    add("tags", &format!(",{},", instance.record.tags.join(",")));
    for (name, value) in &instance.record.meta {
        add(&format!("service_metadata_{name}"), value);
    }

    json!({"targets": [instance.endpoint()], "labels": labels})
}
