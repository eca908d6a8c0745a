//! `make-mirror`: copies all keys to another cluster, and then every later change.
//!
//! Source:     Go's etcdctl.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cli::{Call, Command, Flag, Kind, Stop, TlsFlags, escape, hint, print};
use etch_client::HttpProxy;
use etch_client::etcdserverpb::request_op::Request;
use etch_client::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest,
};
use etch_client::mvccpb::event::EventType;
use etch_client::{Client, Config, Error, Event, Listing, prefix_end};
use futures_util::TryStreamExt as _;
use prost::Message as _;
use tls::ClientSettings;

use crate::shared::advice;
use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session, failed};

/// Maximum size of a transaction in the initial copy. It is well below the default of a member's
/// `--max-request-bytes`.
const COPY_MAX_BYTES: usize = 1 << 20;
/// Maximum size of a transaction with the changes of one revision. Most revisions originally fit in
/// one request.
const REVISION_MAX_BYTES: usize = 2_000_000;
/// Maximum number of attempts if the destination fails while a transaction is in flight.
const ATTEMPTS_MAX: usize = 10;
/// Backoff before a transaction is sent again. By then the cluster has applied or lost the earlier
/// one.
const ATTEMPT_BACKOFF: Duration = Duration::from_secs(2);
const DESTINATION_TLS: TlsFlags =
    TlsFlags { ca: "--dest-cacert", cert: "--dest-cert", key: "--dest-key" };
/// Interval between progress lines.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

const FLAGS: &[Flag] = &[
    Flag::new(&["prefix"], Kind::Text, "copy only keys with this prefix"),
    Flag::number(&["rev"], "copy only changes, starting with this revision"),
    Flag::number(&["max-txn-ops"], "maximum number of operations in a transaction").or("128"),
    Flag::new(&["dest-prefix"], Kind::Text, "replace the prefix with this one at the destination"),
    Flag::new(&["no-dest-prefix"], Kind::Switch, "remove the prefix at the destination"),
    Flag::new(&["dest-cert"], Kind::Path, "TLS client certificate file for the destination"),
    Flag::new(&["dest-key"], Kind::Path, "private key file for that certificate"),
    Flag::new(&["dest-cacert"], Kind::Path, "CA certificate file for verifying the destination"),
    Flag::new(
        &["dest-insecure-transport"],
        Kind::Switch,
        "do not use TLS for a destination without a scheme",
    )
    .or("true"),
    Flag::new(&["dest-user"], Kind::Text, "user at the destination as NAME[:PASSWORD]"),
    Flag::new(
        &["dest-password"],
        Kind::Text,
        "password at the destination; --dest-user is then only the name",
    ),
];

pub(crate) const COMMAND: Command = Command::new(
    "make-mirror",
    "<destination>",
    "copy all keys, and then every change, to another cluster",
    FLAGS,
    run,
)
.with_details(
    "Runs until it is interrupted or fails. Changes of one revision are written in one transaction, if they\n\
     fit. Every 30 seconds it prints how many changes it has copied. Leases are not copied.",
);

fn run(call: &Call) -> Result<(), Stop> {
    let fail = |text: &str| Err(Stop::error(BAD_ARGUMENTS, text));
    if call.arguments.len() != 1 {
        return fail("make-mirror takes one destination argument");
    }
    if call.flags.is("no-dest-prefix") && call.flags.text("dest-prefix").is_some() {
        return fail(
            "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one",
        );
    }
    session::run(call, async |session: Session| {
        let destination = destination(&session.call)?;
        let mirror = Mirror::new(&session, destination);
        let reports = async {
            loop {
                tokio::time::sleep(REPORT_INTERVAL).await;
                print(&format!("{}\n", mirror.copied.load(Ordering::Relaxed)))?;
            }
        };
        tokio::select! {
            stopped = mirror.run() => stopped,
            stopped = reports => stopped,
        }
    })
}

fn destination(call: &Call) -> Result<Client, Stop> {
    let path = |name: &str| call.flags.text(name).map(Into::into);
    let mut config = Config::new(vec![call.arg(0)]);
    session::set_timeouts(call, &mut config);

    // `--insecure-skip-tls-verify` concerns only the source.
    config.tls = ClientSettings {
        ca: path("dest-cacert"),
        cert: path("dest-cert"),
        key: path("dest-key"),
        ..ClientSettings::default()
    };
    config.is_tls_default = !call.flags.is("dest-insecure-transport");
    config.http_proxy = HttpProxy::from_environment();
    config.user = session::user(call, "dest-", "Destination Password: ")?;
    // The destination decides how large a value may be.
    config.request_max_bytes = usize::MAX;
    let client = Client::new(config)
        .map_err(|error| session::unusable(BAD_ARGUMENTS, &error, DESTINATION_TLS))?;
    Ok(advice::with_outage_hints(&client, DESTINATION_TLS))
}

struct Mirror {
    source: Client,
    destination: Client,
    prefix: Vec<u8>,
    destination_prefix: Vec<u8>,
    revision: i64,
    operations_max: usize,
    copied: AtomicU64,
}

impl Mirror {
    fn new(session: &Session, destination: Client) -> Self {
        let flags = &session.call.flags;
        let prefix = flags.bytes("prefix");
        let destination_prefix = match flags.bytes("dest-prefix") {
            _ if flags.is("no-dest-prefix") => Vec::new(),
            given if given.is_empty() => prefix.clone(),
            given => given,
        };
        Self {
            source: session.client_without_timeout(),
            destination,
            prefix,
            destination_prefix,
            revision: flags.number("rev"),
            operations_max: usize::try_from(flags.number("max-txn-ops")).unwrap_or(1).max(1),
            copied: AtomicU64::new(0),
        }
    }

    async fn run(&self) -> Result<(), Stop> {
        let (key, range_end) = self.range();
        let request = WatchCreateRequest {
            key: key.into(),
            range_end: range_end.into(),
            start_revision: self.revision,
            fragment: true,
            ..WatchCreateRequest::default()
        };
        let mut watcher = self.source.watch(request);
        if self.revision <= 0 {
            watcher = watcher.after_listing(self.copy().await?);
        }
        loop {
            let response = watcher.next().await.map_err(failed)?;
            if let Some(error) = response.error() {
                let text =
                    if error.is_compacted() { error.to_string() } else { response.cancel_reason };
                return Err(Stop::error(FAILED, text).caused_by(error));
            }
            let revision = |event: &Event| event.kv.as_ref().map_or(0, |pair| pair.mod_revision);
            for events in response.events.chunk_by(|one, next| revision(one) == revision(next)) {
                self.write(
                    events.iter().filter_map(|event| self.change(event)),
                    REVISION_MAX_BYTES,
                )
                .await?;
            }
        }
    }

    /// Copies all keys at one revision.
    async fn copy(&self) -> Result<Listing, Stop> {
        let (key, range_end) = self.range();
        let range = RangeRequest {
            key: key.into(),
            range_end: range_end.into(),
            ..RangeRequest::default()
        };
        let mut pages = self.source.pages(range);
        let mut listing = Listing::default();
        while let Some(page) = pages.try_next().await.map_err(failed)? {
            listing.add(&page);
            let puts = page.kvs.iter().map(|pair| self.put(&pair.key, pair.value.clone()));
            self.write(puts, COPY_MAX_BYTES).await?;
        }
        Ok(listing)
    }

    /// Writes operations in as few transactions as possible. An operation of more than `bytes_max`
    /// gets its own.
    async fn write(
        &self,
        requests: impl Iterator<Item = Request>,
        bytes_max: usize,
    ) -> Result<(), Stop> {
        let operations: Vec<_> = requests.map(|it| RequestOp { request: Some(it) }).collect();
        let (mut rest, mut count_max) = (&operations[..], self.operations_max);
        while !rest.is_empty() {
            let mut bytes = 0;
            let fitting = rest.iter().take(count_max).take_while(|operation| {
                bytes += operation.encoded_len();
                bytes <= bytes_max
            });
            let (batch, behind) = rest.split_at(fitting.count().max(1));
            match self.commit(batch).await {
                Ok(()) => rest = behind,
                // The destination has lower limits than the default.
                Err(error) if error.is_too_large() && batch.len() > 1 => {
                    count_max = batch.len() / 2
                }
                Err(error) => return Err(refused(error, batch)),
            }
        }
        Ok(())
    }

    /// Writes one transaction. It is sent again after a failure, because it is idempotent.
    async fn commit(&self, batch: &[RequestOp]) -> Result<(), Error> {
        let mut attempts = 1;
        loop {
            let request = TxnRequest { success: batch.to_vec(), ..TxnRequest::default() };
            match self.destination.txn(request).await {
                Ok(_) => break,
                Err(error) if error.is_passing() && attempts < ATTEMPTS_MAX => {
                    if attempts == 1 {
                        hint(&format!("a write to the destination failed; retrying: {error}"));
                    }
                    attempts += 1;
                    tokio::time::sleep(ATTEMPT_BACKOFF).await;
                }
                Err(error) => return Err(error),
            }
        }
        self.copied.fetch_add(batch.len() as u64, Ordering::Relaxed);
        Ok(())
    }

    fn change(&self, event: &Event) -> Option<Request> {
        let pair = event.kv.as_ref()?;
        Some(match event.r#type() {
            EventType::Put => self.put(&pair.key, pair.value.clone()),
            EventType::Delete => {
                let key = self.renamed(&pair.key).into();
                let request = DeleteRangeRequest { key, ..DeleteRangeRequest::default() };
                Request::RequestDeleteRange(request)
            }
        })
    }

    fn put(&self, key: &[u8], value: bytes::Bytes) -> Request {
        let key = self.renamed(key).into();
        Request::RequestPut(PutRequest { key, value, ..PutRequest::default() })
    }

    fn renamed(&self, key: &[u8]) -> Vec<u8> {
        let rest = key.strip_prefix(&self.prefix[..]).unwrap_or(key);
        [&self.destination_prefix[..], rest].concat()
    }

    fn range(&self) -> (Vec<u8>, Vec<u8>) {
        if self.prefix.is_empty() {
            (vec![0], vec![0])
        } else {
            (self.prefix.clone(), prefix_end(&self.prefix))
        }
    }
}

/// Builds the error for a transaction that the destination did not apply.
fn refused(error: Error, batch: &[RequestOp]) -> Stop {
    let key = match batch.first().and_then(|operation| operation.request.as_ref()) {
        Some(Request::RequestPut(put)) => escape(&put.key),
        Some(Request::RequestDeleteRange(delete)) => escape(&delete.key),
        _ => String::new(),
    };
    let remedy =
        advice::of_refusal(&error).or_else(|| cli::connection_hint(error.fault(), DESTINATION_TLS));
    let remedy = remedy
        .map(|remedy| remedy.replace("--user", "--dest-user").replace(", or set ETCDCTL_USER", ""));
    failed(error).with_hint(&format!("the destination failed at key {key}")).with_hints(remedy)
}
