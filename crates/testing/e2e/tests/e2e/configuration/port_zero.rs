//! A member whose ports the system chooses.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use e2e::{Program, TempDir};
use etch_client::TestServer;

fn get(url: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(url.trim_start_matches("http://")).expect("connect");
    write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        .expect("send");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    response
}

#[tokio::test]
async fn real_ports_are_logged_and_advertised_at_each_start() {
    let directory = TempDir::new("port-zero");
    let data = format!("--data-dir={}", directory.path().display());
    let flags = [
        &data,
        "--listen-metrics-urls=http://127.0.0.1:0",
        "--advertise-client-urls=http://localhost:0",
    ];
    for _ in 0..2 {
        let server = TestServer::start_with(Program::Ours.path(), &flags).await.unwrap();
        let log = std::fs::read_to_string(server.directory().join("log")).unwrap();
        let logged = |kind: &str| {
            let line = log.lines().find(|it| it.contains(&format!(r#""kind":"{kind}""#))).unwrap();
            line.split(['"', '\\']).find(|it| it.starts_with("http://")).unwrap()
        };
        assert_eq!(logged("client"), server.endpoint());
        assert!(get(logged("metrics"), "/health").contains("200 OK"));
        let client = server.endpoint().replace("127.0.0.1", "localhost");
        e2e::eventually(
            "the new URLs are advertised and recorded",
            Duration::from_secs(30),
            || {
                let members = get(logged("peer"), "/members");
                let recorded = std::fs::read_to_string(directory.path().join("member/peer-urls"));
                let is_listed = members.contains(logged("peer")) && members.contains(&client);
                recorded.ok().filter(|it| is_listed && it.trim() == logged("peer"))
            },
        );
    }
}
