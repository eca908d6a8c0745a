//! A folder in a bucket of S3, or of a server that speaks its protocol.
//!
//! Never:      uses uploads in parts, conditions or checksums beyond the signature, which some
//!             providers lack.

use std::time::Duration;

use archive::{Store, StoreError};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path;
use object_store::{
    BackoffConfig, Certificate, ClientOptions, ObjectStore as _, ObjectStoreExt as _, RetryConfig,
};
use tokio::runtime::Runtime;

use crate::aws::Settings;

/// Time limit for one attempt of a request.
const ATTEMPT_TIME: Duration = Duration::from_secs(30);
/// A request is repeated this often, unless this time has passed.
const RETRIES: (usize, Duration) = (10, Duration::from_secs(5));
/// Number of objects that are deleted at the same time.
const DELETES_AT_ONCE: usize = 8;
/// The text of an error is cut to this many characters. It may contain a whole page of a proxy.
const ERROR_MAX_CHARS: usize = 600;

pub(crate) struct Bucket {
    client: AmazonS3,
    prefix: Path,
    /// Runs only during a call. `None` while it is dropped.
    runtime: Option<Runtime>,
}

impl Bucket {
    pub(crate) fn open(bucket: &str, prefix: &str, settings: Settings) -> Result<Self, StoreError> {
        let invalid = |error: object_store::Error| failed("use the settings for S3", &error);
        // An endpoint is plain only if its URL says so.
        let mut options = ClientOptions::new().with_allow_http(true).with_timeout(ATTEMPT_TIME);
        for ca in Certificate::from_pem_bundle(settings.ca_bundle.unwrap_or_default().as_bytes())
            .map_err(invalid)?
        {
            options = options.with_root_certificate(ca);
        }
        let backoff = BackoffConfig {
            init_backoff: Duration::from_millis(20),
            max_backoff: Duration::from_millis(500),
            base: 2.0,
        };
        let mut builder = AmazonS3Builder::from_env()
            .with_bucket_name(bucket)
            .with_client_options(options)
            .with_retry(RetryConfig { backoff, max_retries: RETRIES.0, retry_timeout: RETRIES.1 })
            .with_disable_bulk_delete(true);
        if let Some((id, secret, token)) = settings.keys {
            builder = builder.with_access_key_id(id).with_secret_access_key(secret);
            builder = token.into_iter().fold(builder, AmazonS3Builder::with_token);
        }
        builder = settings.region.into_iter().fold(builder, AmazonS3Builder::with_region);
        if let Some(endpoint) = settings.endpoint {
            if !endpoint.starts_with("http://") && !endpoint.starts_with("https://") {
                return Err(StoreError(format!(
                    "the endpoint {endpoint:?} for S3 must begin with https:// or http://"
                )));
            }
            builder = builder.with_config(AmazonS3ConfigKey::Endpoint, endpoint);
        }
        let prefix = Path::parse(prefix).map_err(|error| invalid(error.into()))?;
        let client = builder.build().map_err(invalid)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime =
            runtime.map_err(|error| StoreError(format!("start a runtime for S3: {error}")))?;
        Ok(Self { client, prefix, runtime: Some(runtime) })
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
        work: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, StoreError> {
        let runtime = self.runtime.as_ref().expect("the runtime goes last");
        runtime.block_on(work).map_err(|error| failed(action, &error))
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
        self.run("write to S3", self.client.put(&self.path(name), content.into())).map(drop)
    }

    fn get(&self, name: &str, bytes_max: u64) -> Result<Bytes, StoreError> {
        let content = self.run(&format!("read {name}"), async {
            let object = self.client.get(&self.path(name)).await?;
            if object.meta.size > bytes_max { Ok(None) } else { object.bytes().await.map(Some) }
        });
        content?
            .ok_or_else(|| StoreError(format!("read {name}: it has more than {bytes_max} bytes")))
    }

    fn list(&self, folder: &str) -> Result<Vec<String>, StoreError> {
        let listed =
            self.run("list S3", self.client.list_with_delimiter(Some(&self.path(folder))))?;
        let paths = listed.objects.iter().map(|it| &it.location).chain(&listed.common_prefixes);
        Ok(paths.filter_map(Path::filename).map(str::to_owned).collect())
    }

    fn delete(&self, names: &[String]) -> Result<(), StoreError> {
        let delete = |name: &String| {
            let path = self.path(name);
            async move {
                match self.client.delete(&path).await {
                    Err(object_store::Error::NotFound { .. }) => Ok(()),
                    deleted => deleted,
                }
            }
        };
        self.run(
            "delete in S3",
            stream::iter(names).map(delete).buffered(DELETES_AT_ONCE).try_collect(),
        )
    }
}

/// Describes an error in one line, with its innermost cause if the text lacks that.
fn failed(action: &str, error: &object_store::Error) -> StoreError {
    let causes =
        std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source());
    let (mut text, cause) = (error.to_string(), causes.last().map(ToString::to_string));
    if let Some(cause) = cause.filter(|cause| !text.contains(cause)) {
        text = format!("{text}: {cause}");
    }
    let text = text.replace("Generic S3 error: ", "").replace(char::is_control, " ");
    StoreError(format!("{action}: {}", text.chars().take(ERROR_MAX_CHARS).collect::<String>()))
}
