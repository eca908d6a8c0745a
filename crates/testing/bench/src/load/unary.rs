//! Loads with one response per request.
//!
//! Invariants: a wrong response counts as a failure, but responses are decoded only as far as
//!             needed to check them.

use std::rc::Rc;

use anyhow::{Result, bail, ensure};
use bytes::Bytes;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest,
};
use proto::v3lockpb::LockRequest;
use tokio::task::JoinSet;

use super::channel::{Channel, Head, RequestError};
use super::engine::Engine;
use super::keys::{self, Picker};
use super::message::{self, Field, Template};
use super::{Job, Kind, Load, lease};
use crate::numbers::size;
use crate::sample::Sample;

const PUT: &str = "/etcdserverpb.KV/Put";
const RANGE: &str = "/etcdserverpb.KV/Range";
const RANGE_STREAM: &str = "/etcdserverpb.KV/RangeStream";
const LOCK: &str = "/v3lockpb.Lock/Lock";
const TXN: &str = "/etcdserverpb.KV/Txn";
const DELETE: &str = "/etcdserverpb.KV/DeleteRange";
/// The share of puts in [`Kind::Mixed`].
const MIXED_PUTS: f64 = 0.1;
/// Puts per transaction while missing keys are created, below etcd's limit of 128.
const FILL_PUTS: u64 = 100;

/// Creates the keys that the load needs, unless they exist, and runs it.
pub(super) async fn run(job: &Job) -> Result<Sample> {
    let channels = job.connect().await?;
    let keys = job.load.keys;
    let mut existing = 0;
    if !matches!(job.load.kind, Kind::Put | Kind::PutLease | Kind::Lock) {
        existing = count(&channels[0]).await?.count.cast_unsigned();
        if existing < keys {
            job.fill(Load { keys, ..Load::new(Kind::Fill(FILL_PUTS.min(keys)), 1, 16) }).await?;
            existing = keys;
        }
    }
    let senders = senders(&job.load, channels, existing).await?;
    let engine = Engine::start(job);
    let mut tasks = JoinSet::new();
    for mut sender in senders {
        let engine = Rc::clone(&engine);
        tasks.spawn_local(async move {
            while let Some(due) = engine.next().await {
                match sender.send().await {
                    Some(result) => engine.record(due, result)?,
                    None => engine.exhausted(),
                }
            }
            Ok(())
        });
    }
    engine.finish(tasks).await
}

/// Counts the keys of the loads.
pub(super) async fn count(channel: &Channel) -> Result<RangeResponse> {
    channel.call(RANGE, &RangeRequest { count_only: true, ..keys::all() }).await
}

/// Returns a sender for each channel. `existing` is the number of keys that the servers contain.
pub(super) async fn senders(
    load: &Load,
    channels: Vec<Channel>,
    existing: u64,
) -> Result<Vec<Sender>> {
    let plan = Rc::new(Plan::new(load, &channels, existing).await?);
    let mut puts = None;
    if load.kind == Kind::Mixed {
        puts = Some(Rc::new(Plan::new(&Load { kind: Kind::Put, ..*load }, &channels, 0).await?));
    }
    let sender = |(channel, picker)| Sender {
        channel,
        picker,
        plan: Rc::clone(&plan),
        puts: puts.clone(),
        sent: 0,
    };
    Ok(channels.into_iter().zip(Picker::for_senders(load.keys)).map(sender).collect())
}

/// Sends requests one after the other.
pub(super) struct Sender {
    channel: Channel,
    picker: Picker,
    plan: Rc<Plan>,
    /// The puts of [`Kind::Mixed`].
    puts: Option<Rc<Plan>>,
    sent: u64,
}

impl Sender {
    /// Sends the next request, and checks its response. Returns `None` when all keys are used.
    pub(super) async fn send(&mut self) -> Option<Result<(), RequestError>> {
        let plan = match &self.puts {
            Some(puts) if self.picker.chance(MIXED_PUTS) => puts,
            Some(_) | None => &self.plan,
        };
        let (index, step) = match plan.load.kind {
            Kind::Fill(puts) => self.picker.unfilled(puts)?,
            Kind::Delete | Kind::Lock => (self.picker.unused()?, 0),
            Kind::Range(span) | Kind::RangeStream(span) | Kind::KeysOnly(span) => {
                (self.picker.random().min(plan.load.keys - span), span)
            }
            _ => (self.picker.random(), 0),
        };
        self.sent += 1;
        let template = &plan.templates[size(self.sent) % plan.templates.len()];
        let request = template.fill(index, step, self.sent);
        let reply = match plan.load.kind {
            Kind::RangeStream(_) => joined_chunks(&mut self.channel, &plan.head, request).await,
            _ => self.channel.unary(&plan.head, request).await,
        };
        Some(reply.and_then(|reply| check(&plan.check, index, &reply)))
    }
}

/// Sends a request for `RangeStream`, and joins its chunks to the response that `Range` would give.
async fn joined_chunks(
    channel: &mut Channel,
    head: &Head,
    request: Bytes,
) -> Result<Bytes, RequestError> {
    let (mut chunks, mut requests) = channel.begin(head).await?;
    requests.send_data(request, true)?;

    let mut joined = Vec::new();
    while let Some(chunk) = chunks.message().await? {
        joined.extend_from_slice(message::nested(&chunk, 1)?);
    }
    Ok(joined.into())
}

/// One kind of request, and the check of its responses.
struct Plan {
    load: Load,
    head: Head,
    /// Successive requests use these in turn.
    templates: Vec<Template>,
    check: Check,
}

/// What is checked in a response.
#[derive(Debug)]
enum Check {
    /// Checks only that the status is successful.
    Status,
    /// Checks that the response contains the requested key with its value.
    Pair,
    /// Checks the response to a range request: the number of key-value pairs, whether the range has
    /// more of them, and its total count.
    Pairs { pairs: u64, more: bool, count: u64 },
    /// Checks that exactly one key was deleted.
    Deleted,
    /// Checks that the compares of the transaction succeeded.
    Succeeded,
}

impl Plan {
    async fn new(load: &Load, channels: &[Channel], count: u64) -> Result<Self> {
        let key = Bytes::from_static(&keys::FIRST);
        let value = keys::value(load.value_bytes);
        let put = PutRequest { key: key.clone(), value: value.clone(), ..PutRequest::default() };
        let get = RangeRequest { key: key.clone(), ..RangeRequest::default() };
        let range =
            |request: RangeRequest, check| (RANGE, vec![Template::new(&request, &value)], check);
        let txn = |compare, puts| {
            let success = vec![RequestOp { request: Some(Request::RequestPut(put.clone())) }; puts];
            let request = TxnRequest { compare, success, failure: Vec::new() };
            (TXN, vec![Template::new(&request, &value)], Check::Succeeded)
        };
        let (method, templates, check) = match load.kind {
            Kind::Put | Kind::Fill(1) => (PUT, vec![Template::new(&put, &value)], Check::Status),
            Kind::Fill(puts) => txn(Vec::new(), size(puts)),
            Kind::Txn => txn(true_compares(), 1),
            Kind::PutLease => {
                let put = |lease| Template::new(&PutRequest { lease, ..put.clone() }, &value);
                (PUT, lease::grant(channels).await?.into_iter().map(put).collect(), Check::Status)
            }
            Kind::Lock => {
                let lease = lease::grant(&channels[..1]).await?[0];
                // With the lease in the name, the locks of an earlier load are not in the way.
                let name = [format!("lock-{lease}-").as_bytes(), &key].concat().into();
                (LOCK, vec![Template::new(&LockRequest { name, lease }, &value)], Check::Status)
            }
            Kind::Delete => {
                let delete = DeleteRangeRequest { key, ..DeleteRangeRequest::default() };
                (DELETE, vec![Template::new(&delete, &value)], Check::Deleted)
            }
            Kind::Get | Kind::Mixed => range(get, Check::Pair),
            Kind::Range(pairs) | Kind::RangeStream(pairs) | Kind::KeysOnly(pairs) => {
                ensure!(pairs <= load.keys, "this load needs --keys {pairs} or more");
                let keys_only = load.kind == Kind::KeysOnly(pairs);
                let check = Check::Pairs { pairs, more: false, count: pairs };
                range(RangeRequest { range_end: key, keys_only, ..get }, check)
            }
            Kind::Page(pairs) => {
                let check = Check::Pairs { pairs, more: pairs < count, count };
                range(RangeRequest { limit: pairs.cast_signed(), ..keys::all() }, check)
            }
            Kind::CountOnly => {
                let check = Check::Pairs { pairs: 0, more: false, count };
                range(RangeRequest { count_only: true, ..keys::all() }, check)
            }
            kind => bail!("{kind:?} is not a unary gRPC load"),
        };
        let method = if matches!(load.kind, Kind::RangeStream(_)) { RANGE_STREAM } else { method };
        Ok(Self { load: *load, head: channels[0].head(method)?, templates, check })
    }
}

fn true_compares() -> Vec<Compare> {
    let compare = |target: CompareTarget, result: CompareResult, union| Compare {
        result: result.into(),
        target: target.into(),
        key: Bytes::from_static(&keys::FIRST),
        target_union: Some(union),
        ..Compare::default()
    };
    let other = TargetUnion::Value("no value".into());
    vec![
        compare(CompareTarget::Mod, CompareResult::Greater, TargetUnion::ModRevision(0)),
        compare(CompareTarget::Version, CompareResult::Greater, TargetUnion::Version(0)),
        compare(CompareTarget::Value, CompareResult::NotEqual, other),
    ]
}

fn check(check: &Check, index: u64, reply: &[u8]) -> Result<(), RequestError> {
    let must = |holds: bool, text: &str| if holds { Ok(()) } else { Err(text.into()) };
    match check {
        Check::Status => Ok(()),
        Check::Deleted => must(message::number(reply, 2)? == 1, "not one key deleted"),
        Check::Succeeded => must(message::number(reply, 2)? == 1, "compares did not hold"),
        Check::Pair => {
            let key = message::nested(message::nested(reply, 2)?, 1)?;
            must(key == keys::name(index), "not the pair that was asked for")
        }
        Check::Pairs { pairs, more, count } => {
            let (mut seen, mut said_more, mut said_count) = (0, false, 0);
            message::fields(reply, |tag, field| match (tag, field) {
                (2, Field::Bytes(_)) => seen += 1,
                (3, Field::Number(value)) => said_more = value == 1,
                (4, Field::Number(value)) => said_count = value,
                _ => {}
            })?;
            if (seen, said_more, said_count) == (*pairs, *more, *count) {
                return Ok(());
            }
            Err(RequestError::Response(format!(
                "{seen} pairs (more: {said_more}) of {said_count}, not {pairs} (more: {more}) of {count}"
            )))
        }
    }
}
