//! Uses the packaged crate without TLS, in tests that run in parallel.

use std::error::Error;

use etch_client::futures_util::future::try_join_all;
use etch_client::{Client, ErrorKind, TestServer};

#[tokio::test]
async fn each_server_has_its_own_keys() -> Result<(), Box<dyn Error>> {
    let servers = try_join_all((0..8).map(|_| TestServer::start())).await?;
    for server in &servers {
        assert_eq!(server.client().await?.put_value("k", server.endpoint()).await?, 2);
    }
    for server in &servers {
        let pair = server.client().await?.get("k").await?.ok_or("no key")?;
        assert_eq!((pair.key_str()?, pair.value_str()?), ("k", server.endpoint()));
    }
    Ok(())
}

#[tokio::test]
async fn binary_values_are_not_strings() -> Result<(), Box<dyn Error>> {
    let server = TestServer::start().await?;
    let etcd = server.client().await?;
    etcd.put_value("k", [0xff]).await?;
    assert!(etcd.get("k").await?.ok_or("no key")?.value_str().is_err());
    Ok(())
}

#[tokio::test]
async fn https_is_refused_instead_of_sent_in_the_clear() -> Result<(), Box<dyn Error>> {
    let server = TestServer::start().await?;
    let error = Client::connect([server.endpoint().replace("http", "https")]).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidConfig);
    assert!(error.to_string().contains("feature `tls`"));
    Ok(())
}
