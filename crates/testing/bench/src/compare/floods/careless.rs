//! The floods. Each keeps a fixed number of requests open until it is told to end.

use std::future::pending;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    LeaseGrantRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest,
};
use tokio::io::{AsyncWriteExt as _, BufReader};
use tokio::sync::oneshot;
use tokio::task::{LocalSet, spawn_local};

use crate::load::channel::{Channel, connect};
use crate::load::message::frame;

pub(super) const RANGE: &str = "/etcdserverpb.KV/Range";
const PUT: &str = "/etcdserverpb.KV/Put";
/// The interval after a rejected request.
const BACKOFF: Duration = Duration::from_secs(1);

/// What the careless client does; the titles of the rows describe each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::compare) enum Flood {
    None,
    Lists,
    JsonLists,
    TxnLists,
    LargePuts,
    Connections,
    SmallPuts,
    Watches,
    Leases,
    StalledReaders,
    StalledSenders,
}

impl Flood {
    /// Floods from this thread until the sender of `end` is dropped.
    pub(super) fn run(self, server: SocketAddr, end: oneshot::Receiver<()>) -> Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let server = server.to_string();
        LocalSet::new().block_on(&runtime, async {
            tokio::select! {
                Err(error) = self.start(&server) => Err(error),
                _ = end => Ok(()),
            }
        })
    }

    async fn start(self, server: &str) -> Result<()> {
        let list = RangeRequest {
            key: "list/".into(),
            range_end: "list0".into(),
            ..RangeRequest::default()
        };
        let put = |bytes| PutRequest {
            key: "flood".into(),
            value: vec![1; bytes].into(),
            ..PutRequest::default()
        };
        match self {
            Self::None => Ok(()),
            Self::Lists => {
                let (sort_order, sort_target) = (SortOrder::Descend.into(), SortTarget::Mod.into());
                let sorted = RangeRequest { sort_order, sort_target, ..list };
                repeat(server, (1, 200), RANGE, frame(&sorted)).await
            }
            Self::JsonLists => {
                let lists = (0..16).map(|_| list_as_json(server, true));
                futures_util::future::try_join_all(lists).await.map(drop)
            }
            Self::TxnLists => {
                let requests = [Request::RequestPut(put(1)), Request::RequestRange(list)];
                let success = requests.map(|request| RequestOp { request: Some(request) }).into();
                let txn = TxnRequest { success, ..TxnRequest::default() };
                repeat(server, (1, 50), "/etcdserverpb.KV/Txn", frame(&txn)).await
            }
            Self::LargePuts => repeat(server, (1, 600), PUT, frame(&put(1_000_000))).await,
            Self::Connections => repeat(server, (600, 1), PUT, frame(&put(1_000_000))).await,
            Self::SmallPuts => repeat(server, (1, 20_000), PUT, frame(&put(256))).await,
            Self::Watches => leak_watches(server).await,
            Self::Leases => {
                let grant = LeaseGrantRequest { ttl: 2, id: 0 };
                repeat(server, (1, 5_000), "/etcdserverpb.Lease/LeaseGrant", frame(&grant)).await
            }
            Self::StalledReaders => {
                let json = futures_util::future::try_join_all(
                    (0..10).map(|_| list_as_json(server, false)),
                );
                tokio::try_join!(json, stall(server, 90, RANGE, frame(&list), true)).map(drop)
            }
            Self::StalledSenders => {
                stall(server, 600, PUT, frame(&put(1_000_000))[..500_000].to_vec(), false).await
            }
        }
    }
}

async fn repeat(
    server: &str,
    (connections, calls): (usize, usize),
    path: &str,
    request: Vec<u8>,
) -> Result<()> {
    let request = Bytes::from(request);
    for _ in 0..connections {
        let channel = Channel::connect(server, None).await?;
        for _ in 0..calls {
            let (mut channel, head, request) =
                (channel.clone(), channel.head(path)?, request.clone());
            spawn_local(async move {
                loop {
                    if channel.unary(&head, request.clone()).await.is_err() {
                        tokio::time::sleep(BACKOFF).await;
                    }
                }
            });
        }
    }
    Ok(())
}

async fn stall(
    server: &str,
    calls: usize,
    path: &str,
    sent: Vec<u8>,
    is_whole: bool,
) -> Result<()> {
    let (mut channel, sent, mut open) =
        (Channel::connect(server, None).await?, Bytes::from(sent), Vec::new());
    for _ in 0..calls {
        let mut call = channel.begin(&channel.head(path)?).await?;
        call.1.send_data(sent.clone(), is_whole)?;
        open.push(call);
    }
    pending().await
}

async fn list_as_json(server: &str, reads: bool) -> Result<()> {
    let body = r#"{"key":"bGlzdC8=","range_end":"bGlzdDA="}"#;
    let headers = format!("Host: {server}\r\nConnection: close\r\nContent-Length: {}", body.len());
    loop {
        let mut stream = connect(server).await?;
        stream
            .write_all(format!("POST /v3/kv/range HTTP/1.1\r\n{headers}\r\n\r\n{body}").as_bytes())
            .await?;
        if !reads {
            return pending().await;
        }
        tokio::io::copy_buf(&mut BufReader::with_capacity(1 << 18, stream), &mut tokio::io::sink())
            .await?;
    }
}

async fn leak_watches(server: &str) -> Result<()> {
    let create = WatchCreateRequest { key: "leak".into(), ..WatchCreateRequest::default() };
    let (mut reply, _open) = Channel::connect(server, None).await?.watch(create, 1_000_000).await?;
    while reply.message().await?.is_some() {}
    Ok(())
}
