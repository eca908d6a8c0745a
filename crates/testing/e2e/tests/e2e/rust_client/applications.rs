//! Test servers, error kinds, `Debug` and certificates from memory.

use std::error::Error as _;
use std::fs;
use std::time::Duration;

use e2e::{Authority, Program, TempDir};
use etch_client::etcdserverpb::{
    AuthUserAddRequest, AuthUserGrantRoleRequest, CompactionRequest, PutRequest, RangeRequest,
};
use etch_client::futures_util::TryStreamExt as _;
use etch_client::{
    Client, Config, Credentials, Error, ErrorKind, HttpProxy, Pem, TestServer, User, op,
};

async fn start(flags: &[&str]) -> TestServer {
    TestServer::start_with(Program::Ours.path(), flags).await.expect("a server")
}

fn config(server: &TestServer, name: &str, password: &str) -> Config {
    let user = Some(User::Password { name: name.into(), password: password.into() });
    Config { user, ..Config::new(vec![server.endpoint().into()]) }
}

#[tokio::test]
async fn a_test_server_cleans_up_and_explains_a_failed_start() {
    let (first, second) = tokio::join!(start(&[]), start(&[]));
    let directory = first.directory().to_owned();
    drop(first);
    assert!(!directory.exists());
    second.client().await.unwrap().put_value("k", "v").await.unwrap();

    for (binary, expected) in
        [(Program::Ours.path(), "-bogus"), (directory.join("absent"), "absent")]
    {
        let error = TestServer::start_with(binary, &["--bogus"]).await.unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[tokio::test]
async fn errors_are_classified_by_kind() {
    let server = start(&["--quota-backend-bytes=500000"]).await;
    let etcd = server.client().await.unwrap();
    let revision = etcd.put_value("k", "v").await.unwrap();
    etcd.compact(CompactionRequest { revision, physical: false }).await.unwrap();
    let at = |revision| etcd.range(RangeRequest { revision, ..op::get("k") });
    let leased = PutRequest { lease: 1, ..op::put("k", "") };
    for (error, kind) in [
        (at(1).await.err(), ErrorKind::Compacted),
        (etcd.events(op::watch("k", 1)).try_next().await.err(), ErrorKind::Compacted),
        (at(9).await.err(), ErrorKind::FutureRevision),
        (etcd.put(leased).await.err(), ErrorKind::LeaseNotFound),
        (etcd.put_value("", "").await.err(), ErrorKind::InvalidRequest),
        (etcd.put_value("k", vec![0; 3 << 20]).await.err(), ErrorKind::TooLarge),
        (etcd.put_value("k", vec![0; 1 << 20]).await.err(), ErrorKind::NoSpace),
        (etcd.with_endpoints(Vec::new()).err(), ErrorKind::InvalidConfig),
    ] {
        assert_eq!(error.as_ref().map(Error::kind), Some(kind), "{error:?}");
    }
}

#[tokio::test]
async fn connecting_to_a_metrics_port_fails_with_an_explanation() {
    let directory = TempDir::new("client-metrics");
    let metrics = format!("unix://{}", directory.join("metrics").display());
    let server = start(&[&format!("--listen-metrics-urls={metrics}")]).await;
    let error = Client::connect([metrics]).await.unwrap_err();
    assert!(error.to_string().contains("does not serve etcd's v3 API"), "{error}");
    Client::connect([server.endpoint()]).await.unwrap();
}

#[test]
fn debug_output_contains_no_passwords_tokens_or_private_keys() {
    let secret = || "hunter2".to_owned();
    let mut config = Config::new(vec!["localhost:1".into()]);
    config.user = Some(User::Password { name: "app".into(), password: secret() });
    config.http_proxy = HttpProxy::always("http://a:hunter2@localhost:1").unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let etcd = runtime.block_on(async { Client::new(config.clone()).unwrap() });
    let all = (
        etcd.v2_as_user().unwrap().keys(),
        etcd,
        config,
        User::Token(secret()),
        Credentials { user: "app".into(), password: secret() },
        Pem::default().identity("", secret()),
        AuthUserAddRequest { password: secret(), ..Default::default() },
    );
    let shown = format!("{all:?}");
    assert!(shown.contains("app"));
    assert!(!["hunter2", "104, 117", "Basic"].iter().any(|it| shown.contains(it)), "{shown}");
}

/// Starts a server that requires client certificates, and returns one for the user `root`.
async fn start_with_tls(authority: &Authority) -> (TestServer, Pem) {
    let own = authority.server("server", &["127.0.0.1"]);
    let server = start(&[
        "--listen-client-urls=https://127.0.0.1:0",
        "--advertise-client-urls=https://127.0.0.1:0",
        "--client-cert-auth",
        "--bcrypt-cost=4",
        &format!("--trusted-ca-file={}", authority.ca.display()),
        &format!("--cert-file={}", own.cert.display()),
        &format!("--key-file={}", own.key.display()),
    ])
    .await;
    let root = authority.client("root");
    let [cert, key] = [root.cert, root.key].map(|path| fs::read(path).expect("a PEM file"));
    (server, Pem::default().ca(&*authority.pem).identity(cert, key))
}

#[tokio::test]
async fn in_memory_certificates_work_and_a_wrong_ca_gives_a_tls_error() {
    let directory = TempDir::new("client-pem");
    let (server, pem) = start_with_tls(&Authority::new(directory.path(), "ca")).await;
    let endpoints = vec![server.endpoint().replace("https://", "")];
    let client = |pem| Client::new_with_pem(Config::new(endpoints.clone()), pem);
    let etcd = client(pem.clone()).unwrap();
    etcd.check_connection().await.unwrap();
    etcd.with_endpoints(endpoints.clone()).unwrap().check_connection().await.unwrap();
    etcd.v2().unwrap().members().await.unwrap();
    for bad in [pem.clone().ca("x"), pem.clone().identity("x", "y")] {
        assert_eq!(client(bad).unwrap_err().kind(), ErrorKind::InvalidConfig);
    }

    let wrong = client(pem.ca(Authority::new(directory.path(), "other").pem)).unwrap();
    let wrong = wrong.with_time_limit(Some(Duration::from_secs(3)));
    let (checked, read) = tokio::join!(wrong.check_connection(), wrong.get("k"));
    assert!(checked.unwrap_err().to_string().contains("unknown authority"));
    let error = read.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Tls);
    assert_eq!(error.to_string(), "context deadline exceeded");
    assert!(format!("{error:#}").contains("unknown authority"));
    assert!(error.source().unwrap().is::<Error>());
}

#[tokio::test]
async fn a_password_login_takes_precedence_over_the_certificate() -> Result<(), Error> {
    let directory = TempDir::new("client-auth");
    let (server, pem) = start_with_tls(&Authority::new(directory.path(), "ca")).await;
    let client = async |name, password| {
        let etcd = Client::new_with_pem(config(&server, name, password), pem.clone())?;
        etcd.put_value("k", "v").await?;
        etcd.get("k").await.map(|_| etcd)
    };
    let (root, wrong) = (client("root", "p").await?, client("root", "q").await?);
    let (reader, watcher) = (client("app", "p").await?, client("app", "p").await?);
    for name in ["root", "app"] {
        root.user_add(AuthUserAddRequest {
            name: name.into(),
            password: "p".into(),
            ..Default::default()
        })
        .await?;
    }
    root.user_grant_role(AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() })
        .await?;
    root.auth_enable(Default::default()).await?;

    root.put_value("k", "v").await?;
    assert_eq!(wrong.authenticate().await.unwrap_err().kind(), ErrorKind::Unauthenticated);
    assert_eq!(reader.get("k").await.unwrap_err().kind(), ErrorKind::PermissionDenied);
    let event = watcher.events(op::watch("k", 1)).try_next().await;
    assert_eq!(event.unwrap_err().kind(), ErrorKind::PermissionDenied);
    Ok(())
}
