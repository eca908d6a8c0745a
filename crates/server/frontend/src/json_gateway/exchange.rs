//! One call through the gateway, from the client's JSON to the JSON of the responses.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use api::{Api, Caller, Error, METHODS, Output, Requests, Shape};
use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use shares::Grant;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tonic::Code;
use types::error::GrpcCode;
use types::{EtcdError, grpc_text, limits};

use super::json;
use super::parts::PartWriter;
use super::splitter::Splitter;
use crate::grpc::{Account, CallStats, Observers, status};
use crate::traces::Context;

/// Larger messages are converted on a blocking thread, so that other clients do not wait.
const INLINE_MAX_BYTES: usize = 64 * 1024;
/// A request in JSON may be this many times as large as in protobuf. Base64 alone adds a third.
const JSON_SIZE_FACTOR: usize = 2;
/// How long a call waits while too many are open. Its client may have given up by then.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

/// A stream of text. Nothing follows an error.
pub(super) type Texts = BoxStream<'static, Result<Bytes, Error>>;

/// A response, or a part of a large one.
pub(super) struct Chunk {
    pub(super) text: Bytes,
    /// Whether the response ends here.
    pub(super) is_last: bool,
}

/// A call that has not started yet.
pub(super) struct Exchange {
    pub(super) api: Arc<Api>,
    /// One permit for each call that may be open.
    pub(super) calls: Arc<Semaphore>,
    pub(super) observers: Arc<Observers>,
    pub(super) trace: Option<Box<Context>>,
    /// Index of the method in [`METHODS`].
    pub(super) index: usize,
    pub(super) caller: Caller,
    pub(super) deadline: Option<Instant>,
}

impl Exchange {
    /// Maximum size in bytes of one request in JSON.
    pub(super) fn request_max_bytes(&self) -> usize {
        self.api.message_max_bytes().saturating_mul(JSON_SIZE_FACTOR)
    }

    /// Starts the call. `chunks` may be split anywhere; `length` is their total size, if known.
    pub(super) fn start(
        self,
        chunks: Texts,
        length: Option<u64>,
    ) -> BoxStream<'static, Result<Chunk, Error>> {
        let splitter = Splitter::new(chunks, self.request_max_bytes()).with_length(length);
        let Self { api, calls, observers, trace, index, caller, deadline } = self;

        let stats = Arc::clone(&observers.stats);
        let account = Account::open(observers, index, caller.address, trace);
        let requests = read_requests(splitter, index, api.message_max_bytes(), stats);
        let call = api.begin(&METHODS[index], caller, deadline, requests);

        let responses = async move {
            let turn = wait_for_turn(calls, deadline).await;
            let response = match turn {
                Some(_) => account.trail.follow(call.respond()).await,
                None => {
                    Err(Error::new(GrpcCode::ResourceExhausted, grpc_text::TOO_MANY_GATEWAY_CALLS))
                }
            };

            // The gateway ignores `client-api-version`, so its clients get the error codes from
            // before etcd 3.6.
            let rest = Some(response.map_err(status::before_3_6));
            let sending = Sending {
                index,
                account,
                ready: VecDeque::new(),
                memory: None,
                large: None,
                rest,
                _turn: turn,
            };
            stream::try_unfold(sending, Sending::next)
        };
        responses.flatten_stream().boxed()
    }
}

/// Converts the JSON objects of a body to protobuf requests of at most `limit` bytes, and counts
/// them.
fn read_requests(
    splitter: Splitter,
    index: usize,
    limit: usize,
    stats: Arc<CallStats>,
) -> Requests {
    let method = &METHODS[index];
    let requests = stream::try_unfold(splitter, move |mut splitter| async move {
        let Some(text) = splitter.next().await? else { return Ok(None) };
        if method.shape() != Shape::BidiStream {
            splitter.skip_rest().await?;
        }
        let text = splitter.upload.finish(text);

        let mut request =
            convert(text.clone(), move |text| json::request(index, &text, limit)).await?;
        // The memory reservation of a large request is attached to its text, and must last as long
        // as the converted request.
        if text.len() > limits::REQUEST_SMALL_BYTES {
            request = Bytes::from_owner(Converted { output: request, _input: text });
        }
        Ok(Some((request, splitter)))
    });

    let requests = requests.inspect_ok(move |request| {
        stats.received(index);
        stats.received_bytes(request.len());
    });
    Requests::Many(requests.boxed())
}

/// Waits until one more call may be open. Returns `None` if that takes too long.
async fn wait_for_turn(
    calls: Arc<Semaphore>,
    deadline: Option<Instant>,
) -> Option<OwnedSemaphorePermit> {
    let latest = Instant::now() + TURN_TIMEOUT;
    let deadline = deadline.map_or(latest, |deadline| deadline.min(latest));
    tokio::time::timeout_at(deadline, calls.acquire_owned()).await.ok()?.ok()
}

/// The responses that the client has not received yet.
struct Sending {
    index: usize,
    account: Box<Account>,
    ready: VecDeque<Bytes>,
    /// Reserved for the responses in `ready`.
    memory: Option<Arc<Grant>>,
    /// A large response that is being sent chunk by chunk.
    large: Option<Box<PartWriter>>,
    /// What follows the responses in `ready`, or `None` once the call has ended.
    rest: Option<Result<Output, Error>>,
    /// Counts the call as open until its last response has been taken.
    _turn: Option<OwnedSemaphorePermit>,
}

impl Sending {
    /// Returns the next chunk of JSON, or `None` after the last response.
    async fn next(mut self) -> Result<Option<(Chunk, Self)>, Error> {
        let next = self.next_message().await;
        // The stream is dropped after the last response of a unary call, without another poll. So
        // record the status as soon as it is known.
        if self.rest.is_none() {
            self.account.end_with(next.as_ref().err().map_or(Code::Ok, status::code));
        }

        if let Some(mut writer) = self.large.take() {
            let (chunk, writer) = blocking(move || Ok((writer.next_chunk()?, writer))).await?;
            if !chunk.is_last {
                self.large = Some(writer);
            }
            return Ok(Some((chunk, self)));
        }

        let Some(message) = next? else { return Ok(None) };
        let index = self.index;
        self.account.sent(1, message.len());
        let mut text = convert(message, move |message| json::response(index, message)).await?;

        // The text keeps the batch's memory reserved until it is sent. So after the last message of
        // the batch, this stream need not hold the reservation while it waits for the next batch.
        if let Some(memory) = &self.memory {
            memory.allocated();
            text = memory.attach_encoded(text);
        }
        if self.ready.is_empty() {
            self.memory = None;
        }

        Ok(Some((Chunk { text, is_last: true }, self)))
    }

    /// Returns the next response in protobuf. Returns `None` at the end, and also for a large
    /// response, which goes to `large` instead.
    async fn next_message(&mut self) -> Result<Option<Bytes>, Error> {
        if !self.ready.is_empty() {
            return Ok(self.ready.pop_front());
        }

        let Some(response) = self.rest.take() else { return Ok(None) };
        match response? {
            Output::One(batch) => self.ready.extend(batch.into_messages()),
            Output::Large(large) => {
                self.account.sent(1, large.encoded_len);
                let message = json::descriptor(self.index).output();
                self.large = Some(Box::new(PartWriter::new(large, message)));
            }
            Output::Many(mut more) => {
                if let Some(batch) = poll_fn(|context| more.poll_batch(context)).await {
                    let batch = batch?;
                    self.memory = batch.memory();
                    self.ready.extend(batch.into_messages());
                    self.rest = Some(Ok(Output::Many(more)));
                }
            }
        }
        Ok(self.ready.pop_front())
    }
}

/// Converts between JSON and protobuf.
async fn convert(
    input: Bytes,
    work: impl FnOnce(Bytes) -> Result<Bytes, Error> + Send + 'static,
) -> Result<Bytes, Error> {
    if input.len() <= INLINE_MAX_BYTES { work(input) } else { blocking(move || work(input)).await }
}

/// A request in protobuf that keeps its JSON text alive.
struct Converted {
    output: Bytes,
    _input: Bytes,
}

impl AsRef<[u8]> for Converted {
    fn as_ref(&self) -> &[u8] {
        &self.output
    }
}

/// Runs a conversion on a blocking thread.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    // Each conversion holds several copies of its message, and its thread keeps that memory. So at
    // most one conversion runs per core.
    static THREADS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(platform::cores()));
    let permit = THREADS.acquire().await;

    // The thread holds the permit, because it runs on even if this future is dropped.
    let work = move || {
        let _permit = permit;
        work()
    };
    tokio::task::spawn_blocking(work).await.map_err(|_| EtcdError::Stopped)?
}
