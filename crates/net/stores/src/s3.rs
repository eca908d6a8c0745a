//! A prefix in a bucket on S3 or an S3-compatible server.
//!
//! Never:      uses multipart uploads or conditional requests, which some providers lack. It sends
//!             a checksum header only to a bucket that rejects writes without one.

use std::collections::BTreeSet;
use std::error::Error;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use archive::{Store, StoreError};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum};
use object_store::path::Path;
use object_store::{
    BackoffConfig, Certificate, ClientOptions, ObjectStore as _, ObjectStoreExt as _, RetryConfig,
};
use parking_lot::Mutex;
use tokio::runtime::Runtime;

use crate::aws::{Identity, Settings};
use crate::replies::{BadReply, check_download};
use crate::transport::Connector;

/// How long `object_store` retries a request.
const QUICK_RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest time between two attempts.
const BACKOFF_MAX: Duration = Duration::from_millis(500);
/// How often the files with the credentials are read again.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
/// Number of objects that are deleted at the same time.
const DELETES_AT_ONCE: usize = 8;
/// Error messages are truncated to this many characters, as they may contain a proxy's whole error
/// page.
const ERROR_MAX_CHARS: usize = 1_000;

pub(crate) struct Bucket {
    name: String,
    prefix: Path,
    connector: Connector,
    retry_timeout: Duration,
    current: Mutex<Current>,
    /// Runs only during a call. `None` while it is dropped.
    runtime: Option<Runtime>,
}

/// The client for the settings as they were last read.
struct Current {
    client: Arc<AmazonS3>,
    settings: Settings,
    read_at: Instant,
    checksum: Option<Checksum>,
}

impl Bucket {
    pub(crate) fn open(
        name: &str,
        prefix: &str,
        retry_timeout: Duration,
    ) -> Result<Self, StoreError> {
        let prefix =
            Path::parse(prefix).map_err(|error| failed("parse the prefix", &error.into()))?;
        let settings = Settings::current().map_err(StoreError)?;
        let connector = Connector::default();
        let client = build_client(name, &connector, settings.clone(), None)?;
        let current =
            Mutex::new(Current { client, settings, read_at: Instant::now(), checksum: None });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime =
            runtime.map_err(|error| StoreError(format!("start a runtime for S3: {error}")))?;
        Ok(Self {
            name: name.to_owned(),
            prefix,
            connector,
            retry_timeout,
            current,
            runtime: Some(runtime),
        })
    }

    /// Returns a client with the newest credentials. A file that is being replaced may be missing
    /// or incomplete; the old credentials then stay in use.
    fn client(&self) -> Arc<AmazonS3> {
        let mut current = self.current.lock();
        if current.read_at.elapsed() >= RELOAD_INTERVAL {
            current.read_at = Instant::now();
            if let Ok(settings) = Settings::current().map(|new| rotated(&current.settings, new))
                && settings != current.settings
                && let Ok(client) =
                    build_client(&self.name, &self.connector, settings.clone(), current.checksum)
            {
                current.client = client;
                current.settings = settings;
            }
        }
        Arc::clone(&current.client)
    }

    /// Turns on the checksum header if an error asks for it, as happens in a bucket with Object
    /// Lock. Returns whether to try again.
    fn enable_checksum(&self, error: &StoreError) -> Result<bool, StoreError> {
        let mut current = self.current.lock();
        let message = error.0.to_lowercase();
        let is_asked =
            ["checksum", "content-md5", "object lock"].iter().any(|it| message.contains(it));
        if is_asked && current.checksum.is_none() {
            let checksum = Some(Checksum::SHA256);
            current.client =
                build_client(&self.name, &self.connector, current.settings.clone(), checksum)?;
            current.checksum = checksum;
        }
        Ok(is_asked)
    }

    fn path(&self, name: &str) -> Path {
        self.prefix
            .parts()
            .chain(name.split('/').filter(|it| !it.is_empty()).map(Into::into))
            .collect()
    }

    fn run<T>(
        &self,
        action: &str,
        work: impl AsyncFn(&AmazonS3) -> object_store::Result<T>,
    ) -> Result<T, StoreError> {
        let runtime = self.runtime.as_ref().expect("the runtime is dropped last");
        let mut failed_at = None;
        loop {
            // A panic in `object_store` must fail only this request, so that the archive goes on.
            let attempt = AssertUnwindSafe(|| runtime.block_on(work(&self.client())));
            let Ok(result) = catch_unwind(attempt) else {
                return Err(StoreError(format!("{action}: the S3 client panicked; see the log")));
            };

            match result {
                Err(error)
                    if may_pass(&error)
                        && self.connector.is_server_known()
                        && failed_at.get_or_insert_with(Instant::now).elapsed()
                            < self.retry_timeout =>
                {
                    std::thread::sleep(BACKOFF_MAX);
                }
                result => return result.map_err(|error| failed(action, &error)),
            }
        }
    }
}

impl Drop for Bucket {
    /// The last owner may be an async task, which must not wait for the runtime's threads.
    fn drop(&mut self) {
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

impl Store for Bucket {
    fn put(&self, name: &str, content: Bytes) -> Result<(), StoreError> {
        let put = || {
            self.run("write to S3", async |client| {
                client.put(&self.path(name), content.clone().into()).await.map(drop)
            })
        };
        put().or_else(|error| if self.enable_checksum(&error)? { put() } else { Err(error) })
    }

    fn get(&self, name: &str, bytes_max: u64) -> Result<Bytes, StoreError> {
        let content = self.run(&format!("read {name}"), async |client| {
            let object = client.get(&self.path(name)).await?;
            if object.meta.size > bytes_max {
                return Ok(None);
            }

            let content = object.bytes().await?;
            check_download(&content)?;
            Ok(Some(content))
        });
        content?
            .ok_or_else(|| StoreError(format!("read {name}: it has more than {bytes_max} bytes")))
    }

    fn list(&self, folder: &str) -> Result<Vec<String>, StoreError> {
        let folder = self.path(folder);
        self.run("list S3", async |client| {
            let listed = client.list_with_delimiter(Some(&folder)).await?;

            // A server that ignores the delimiter lists whole subtrees, so only the first part
            // below the folder counts. An object that stands for the folder itself has none.
            let mut names = BTreeSet::new();
            for path in listed.objects.iter().map(|it| &it.location).chain(&listed.common_prefixes)
            {
                let elsewhere = || BadReply::OtherPrefix(path.to_string());
                let first = path.prefix_match(&folder).ok_or_else(elsewhere)?.next();
                names.extend(first.map(|part| part.as_ref().to_owned()));
            }
            Ok(Vec::from_iter(names))
        })
    }

    fn delete(&self, names: &[String]) -> Result<(), StoreError> {
        self.run("delete from S3", async |client| {
            let delete = async |name: &String| match client.delete(&self.path(name)).await {
                Err(object_store::Error::NotFound { .. }) => Ok(()),
                deleted => deleted,
            };
            stream::iter(names).map(delete).buffered(DELETES_AT_ONCE).try_collect().await
        })
    }
}

/// Returns the settings with the keys and CAs that the files have now. The server stays the same.
fn rotated(old: &Settings, new: Settings) -> Settings {
    let identity = match new.identity {
        keys @ Identity::Keys { .. } => keys,
        _ => old.identity.clone(),
    };
    Settings { identity, ca_bundle: new.ca_bundle, ..old.clone() }
}

fn build_client(
    bucket: &str,
    connector: &Connector,
    settings: Settings,
    checksum: Option<Checksum>,
) -> Result<Arc<AmazonS3>, StoreError> {
    let invalid = |error: object_store::Error| failed("configure the S3 client", &error);
    // An endpoint uses plain HTTP only if its URL says so.
    let mut options = ClientOptions::new().with_allow_http(true).with_timeout_disabled();
    if let Some(bundle) = &settings.ca_bundle {
        for ca in tls::certificates_in(bundle.as_bytes()) {
            options = options.with_root_certificate(Certificate::from_der(&ca).map_err(invalid)?);
        }
    }
    let backoff = BackoffConfig {
        init_backoff: Duration::from_millis(20),
        max_backoff: BACKOFF_MAX,
        base: 2.0,
    };
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_http_connector(connector.clone())
        .with_client_options(options)
        .with_retry(RetryConfig { backoff, max_retries: 100, retry_timeout: QUICK_RETRY_TIMEOUT })
        .with_disable_bulk_delete(true);

    let (endpoint, is_virtual_hosted) = settings.address_of(bucket);
    builder = builder.with_virtual_hosted_style_request(is_virtual_hosted);
    let server = [(Key::Region, settings.region), (Key::Endpoint, endpoint)];
    for (key, value) in server.into_iter().chain(options_of(settings.identity)) {
        if let Some(value) = value {
            builder = builder.with_config(key, value);
        }
    }
    for (key, value) in settings.request_options {
        builder = builder.with_config(key, value);
    }

    builder = checksum.into_iter().fold(builder, AmazonS3Builder::with_checksum_algorithm);
    builder.build().map(Arc::new).map_err(invalid)
}

/// Returns the options that make `object_store` use this identity and no other.
fn options_of(identity: Identity) -> Vec<(Key, Option<String>)> {
    match identity {
        Identity::Keys { id, secret, token } => vec![
            (Key::AccessKeyId, Some(id)),
            (Key::SecretAccessKey, Some(secret)),
            (Key::Token, token),
        ],
        Identity::Web { token_file, role, session, endpoint } => vec![
            (Key::WebIdentityTokenFile, Some(token_file)),
            (Key::RoleArn, Some(role)),
            (Key::RoleSessionName, session),
            (Key::StsEndpoint, endpoint),
        ],
        Identity::Task { relative_uri } => {
            vec![(Key::ContainerCredentialsRelativeUri, Some(relative_uri))]
        }
        Identity::Pod { uri, token_file } => vec![
            (Key::ContainerCredentialsFullUri, Some(uri)),
            (Key::ContainerAuthorizationTokenFile, Some(token_file)),
        ],
        Identity::Machine { endpoint } => vec![(Key::MetadataEndpoint, endpoint)],
    }
}

/// Whether a request that has failed with this error may succeed later.
fn may_pass(error: &object_store::Error) -> bool {
    matches!(error, object_store::Error::Generic { .. })
        && causes(error).find_map(|it| it.downcast_ref()).is_none_or(BadReply::may_pass)
}

fn causes(error: &object_store::Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(Some(error as &dyn Error), |error| (*error).source())
}

/// Describes an error in one line, with its innermost cause if the text lacks that.
fn failed(action: &str, error: &object_store::Error) -> StoreError {
    let (mut text, cause) = (error.to_string(), causes(error).last().map(ToString::to_string));
    if let Some(cause) = cause.filter(|cause| !text.contains(cause)) {
        text = format!("{text}: {cause}");
    }
    let text = text.replace("Generic S3 error: ", "").replace(char::is_control, " ");
    StoreError(format!("{action}: {}", text.chars().take(ERROR_MAX_CHARS).collect::<String>()))
}
