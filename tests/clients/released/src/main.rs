//! Uses the crate `client` as programs did with etch 0.2 to 0.5.
//!
//! Owns:       nothing.
//! Uses:       `client`, and `tls` at both of its released paths.
//! Never:      runs; it is only compiled.
//! Invariants: existing lines do not change.
//! Source:     the public API of those releases.

use client::v3::etcdserverpb::{PutRequest, RangeRequest};
use client::v3::history::{TopRequest, TopResponse};
use client::v3::{Client, Config, Election, Error, Lock, Session, User};

fn main() {
    drop((with_0_2(), with_0_3(), v2()));
    drop(with_generated_clients());
}

async fn with_0_2() -> Result<(), Error> {
    let mut config = Config::new(vec!["https://localhost:2379".to_owned()]);
    config.tls = tls_0_2::ClientSettings { ca: Some("ca.pem".into()), ..Default::default() };
    config.user = Some(User::Password { name: "app".to_owned(), password: "secret".to_owned() });
    let client = Client::new(config)?.with_time_limit(None);
    client.put(Default::default()).await?;
    client.put(PutRequest { key: "k".into(), ..Default::default() }).await?;
    client.range(RangeRequest::default()).await?;
    client.watch(Default::default()).next().await?;
    let session = Session::new(&client, 10).await?;
    Lock::acquire(&session, "lock").await?.release().await?;
    Election::campaign(&session, "leader", b"me").await?.resign().await?;
    session.close().await
}

async fn with_0_3() -> Result<(), Error> {
    let tls = tls_0_3::ClientSettings { skip_verify: true, ..Default::default() };
    let client = Client::new(Config { tls, ..Config::new(Vec::new()) })?;
    let top = client.top(TopRequest { duration_ms: 100, depth: 2 }).await?.unwrap_or_default();
    let TopResponse { duration_ms: _, users: _, addresses: _, methods: _, prefixes: _ } = top;
    Ok(())
}

async fn v2() -> Result<(), client::Error> {
    let mut config = client::Config::new(vec!["https://localhost:2379".parse()?]);
    config.tls = tls_0_2::ClientSettings::default();
    client::Client::new(config)?.keys().get("/", client::Get::default()).await.map(drop)
}

/// Programs can also reach the generated gRPC clients and their codecs.
async fn with_generated_clients() -> Result<(), client::tonic::Status> {
    use client::proto::{codec, etch, raw, v3lockpb};

    let channel = client::tonic::transport::Endpoint::from_static("http://a:2379").connect_lazy();
    let request: PutRequest = raw::decode(&raw::encode(&PutRequest::default()))?;
    client::v3::etcdserverpb::kv_client::KvClient::new(channel.clone()).put(request).await?;
    etch::load_client::LoadClient::new(channel.clone()).top(TopRequest::default()).await?;
    let _ = v3lockpb::lock_client::LockClient::new(channel);
    let _ = (codec::GoCodec::<(), ()>::default(), codec::BAD_STREAM_MESSAGE);
    let _: Option<client::proto::StoredKeyValue> = None;
    Ok(())
}
