//! Finds the identity and the server where the AWS tools look: in environment variables, and then in
//! the files `~/.aws/credentials` and `~/.aws/config`.
//!
//! Invariants: nothing else reads these settings. `object_store` has a reader of its own, but it
//!             follows other rules and checks no value.
//! Source:     docs/guides/archive.md.

mod identity;
mod ini;
mod sources;
#[cfg(test)]
mod tests;

use http::Uri;
use object_store::aws::AmazonS3ConfigKey;
use url::Url;

pub(crate) use identity::Identity;
use sources::{Machine, Sources, is_true};

/// Variables that only `object_store` knows. They change the form of requests, and are passed on.
const REQUEST_VARIABLES: [&str; 10] = [
    "AWS_CHECKSUM_ALGORITHM",
    "AWS_IMDSV1_FALLBACK",
    "AWS_REQUEST_PAYER",
    "AWS_S3_EXPRESS",
    "AWS_SERVER_SIDE_ENCRYPTION",
    "AWS_SKIP_SIGNATURE",
    "AWS_SSE_BUCKET_KEY_ENABLED",
    "AWS_SSE_CUSTOMER_KEY_BASE64",
    "AWS_SSE_KMS_KEY_ID",
    "AWS_UNSIGNED_PAYLOAD",
];

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Settings {
    pub(crate) identity: Identity,
    pub(crate) region: Option<String>,
    /// `None` for Amazon's server in the region.
    pub(crate) endpoint: Option<String>,
    /// Whether requests should name the bucket in the host, and not in the path.
    pub(crate) wants_virtual_hosts: bool,
    /// The contents of the file with additional CAs.
    pub(crate) ca_bundle: Option<String>,
    /// The values of [`REQUEST_VARIABLES`].
    pub(crate) request_options: Vec<(AmazonS3ConfigKey, String)>,
}

impl Settings {
    /// Reads the variables of this process, and the files as they are now.
    pub(crate) fn current() -> Result<Self, String> {
        Self::read(Machine {
            variable: &|name| std::env::var_os(name),
            file: &|path| {
                let bytes = std::fs::read(path)?;
                Ok(textfile::decode(&bytes).map_err(std::io::Error::other)?.into_owned())
            },
        })
    }

    fn read(machine: Machine<'_>) -> Result<Self, String> {
        let sources = Sources::read(machine)?;
        let ca_bundle = sources.setting(&["AWS_CA_BUNDLE"], "ca_bundle")?.map(|path| {
            (sources.machine.file)(&path).map_err(|error| format!("read {path}: {error}"))
        });

        let mut request_options = Vec::new();
        for name in REQUEST_VARIABLES {
            let key = name.to_lowercase().parse().expect("`object_store` knows these variables");
            let value = sources.machine.first_variable(&[name])?;
            request_options.extend(value.map(|value| (key, value)));
        }

        let settings = Self {
            identity: Identity::choose(&sources)?,
            region: sources.setting(&["AWS_REGION", "AWS_DEFAULT_REGION"], "region")?,
            endpoint: endpoint(&sources)?,
            wants_virtual_hosts: wants_virtual_hosts(&sources)?,
            ca_bundle: ca_bundle.transpose()?,
            request_options,
        };
        settings.check_urls().map(|()| settings)
    }

    /// Returns the endpoint for `object_store`, and whether that endpoint is to be used without
    /// the bucket's name in the path.
    ///
    /// With virtual hosts, `object_store` expects an endpoint to name the bucket already. The AWS
    /// tools put the name before the host, or into the path if no valid host name would result.
    pub(crate) fn address_of(&self, bucket: &str) -> (Option<String>, bool) {
        let url = self.endpoint.as_deref().and_then(|endpoint| Url::parse(endpoint).ok());
        let Some(mut url) = url.filter(|_| self.wants_virtual_hosts) else {
            return (self.endpoint.clone(), self.wants_virtual_hosts);
        };

        let names_bucket = url.domain().is_some_and(|it| it.starts_with(&format!("{bucket}.")))
            || url.path().trim_matches('/') == bucket;
        if !names_bucket {
            // A wildcard certificate covers only a name without dots.
            let is_label = bucket.chars().all(|it| matches!(it, 'a'..='z' | '0'..='9' | '-'));
            let host = url.domain().filter(|_| is_label).map(|domain| format!("{bucket}.{domain}"));
            let changed = host.map(|host| url.set_host(Some(&host)));
            if changed != Some(Ok(())) {
                return (self.endpoint.clone(), false);
            }
        }
        (Some(url.as_str().trim_end_matches('/').to_owned()), true)
    }

    /// `object_store` panics on a malformed URL, and only at the first request.
    fn check_urls(&self) -> Result<(), String> {
        match (&self.endpoint, &self.region) {
            (Some(endpoint), _) => check_url("the S3 endpoint", endpoint)?,
            // The region is then a part of the host name.
            (None, Some(region)) if !region.chars().all(|it| it.is_alphanumeric() || it == '-') => {
                return Err(format!("{region:?} is not an AWS region; correct AWS_REGION"));
            }
            (None, _) => {}
        }

        match &self.identity {
            Identity::Web { endpoint: Some(url), .. } => check_url("the STS endpoint", url),
            Identity::Pod { uri, .. } => check_url("AWS_CONTAINER_CREDENTIALS_FULL_URI", uri),
            Identity::Machine { endpoint: Some(url) } => check_url("the metadata endpoint", url),
            _ => Ok(()),
        }
    }
}

/// Reads the switch with the spellings that `object_store` accepts for its other switches.
fn wants_virtual_hosts(sources: &Sources<'_>) -> Result<bool, String> {
    const NAME: &str = "AWS_VIRTUAL_HOSTED_STYLE_REQUEST";
    let Some(value) = sources.machine.first_variable(&[NAME])? else { return Ok(false) };
    match value.to_lowercase().as_str() {
        "1" | "true" | "on" | "yes" | "y" => Ok(true),
        "0" | "false" | "off" | "no" | "n" => Ok(false),
        _ => Err(format!("{NAME} must be true or false, not {value:?}")),
    }
}

/// Returns the most specific endpoint that applies to S3.
fn endpoint(sources: &Sources<'_>) -> Result<Option<String>, String> {
    let ignores = sources
        .setting(&["AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"], "ignore_configured_endpoint_urls")?;
    if is_true(ignores) {
        return Ok(None);
    }

    let variables = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
    if let Some(endpoint) = sources.machine.first_variable(&variables)? {
        return Ok(Some(endpoint));
    }

    let endpoint = (sources.service_endpoint("s3")?)
        .or_else(|| sources.in_profile("endpoint_url"))
        // botocore needs a plugin for this form, but several providers recommend it.
        .or_else(|| sources.in_profile("s3.endpoint_url"));
    Ok(endpoint)
}

fn check_url(what: &str, url: &str) -> Result<(), String> {
    if !matches!(gourl::Url::split(url).scheme(), Some("http" | "https")) {
        return Err(format!("{what} {url:?} must begin with https:// or http://"));
    }

    // `object_store` appends a path, and passes the result through both of these parsers.
    let is_valid = url.parse::<Uri>().is_ok()
        && Url::parse(url).is_ok_and(|url| url.query().is_none() && url.fragment().is_none());
    if is_valid { Ok(()) } else { Err(format!("{what} {url:?} is not a valid URL")) }
}
