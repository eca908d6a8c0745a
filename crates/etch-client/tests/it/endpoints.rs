//! Clients with several endpoints, of which some fail: which one is tried next, which requests are never repeated, and
//! where a watch continues.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etch_client::v2::{Client, Config, Credentials, Endpoint, Error, Get, HttpProxy, Put, Watch};

/// A server that sends the answers from a list and then repeats the last one. It records the heads of all requests.
struct Scripted {
    url: String,
    heads: Arc<Mutex<Vec<String>>>,
}

impl Scripted {
    /// Starts the server. If the answer to a request is an empty string, the server closes the
    /// connection; if it is `...`, the server never answers.
    fn start(responses: &[&str]) -> Self {
        let listener = TcpListener::bind("127.93.0.2:0").expect("an address of our own");
        let url = format!("http://{}", listener.local_addr().expect("it listens"));
        let heads = Arc::new(Mutex::new(Vec::new()));
        let (kept, responses) =
            (Arc::clone(&heads), responses.iter().map(|text| (*text).to_owned()));
        let responses: Vec<String> = responses.collect();
        std::thread::spawn(move || {
            let mut silent = Vec::new();
            for (number, stream) in listener.incoming().enumerate() {
                let mut stream = stream.expect("a connection");
                let mut bytes = [0; 4096];
                let size = stream.read(&mut bytes).unwrap_or(0);
                let head = String::from_utf8_lossy(&bytes[..size]).into_owned();
                kept.lock().expect("no holder panics").push(head);
                let response = &responses[number.min(responses.len() - 1)];
                if response == "..." {
                    silent.push(stream);
                } else {
                    let _ = stream.write_all(response.as_bytes());
                }
            }
        });
        Self { url, heads }
    }

    fn requests(&self) -> Vec<String> {
        let heads = self.heads.lock().expect("no holder panics");
        heads.iter().map(|head| head.lines().next().unwrap_or_default().to_owned()).collect()
    }
}

fn respond(status: &str, headers: &str, body: &str) -> String {
    let size = body.len();
    format!(
        "HTTP/1.1 {status}\r\n{headers}Connection: close\r\nContent-Length: {size}\r\n\r\n{body}"
    )
}

fn event(index: u64) -> String {
    let node = format!(r#"{{"key":"/k","value":"v","modifiedIndex":{index},"createdIndex":1}}"#);
    respond("200 OK", "X-Etcd-Index: 7\r\n", &format!(r#"{{"action":"set","node":{node}}}"#))
}

/// Creates a client that asks the servers in the given order.
fn client(urls: &[&str]) -> Client {
    // The client shuffles its endpoints. Retrying until the order matches avoids a test-only API.
    loop {
        let endpoints = urls.iter().map(|url| Endpoint::parse(url).expect("a URL")).collect();
        let mut config = Config::new(endpoints);
        config.header_timeout = Some(Duration::from_millis(500));
        let user = Credentials { user: "root".to_owned(), password: "pw".to_owned() };
        config.credentials = Some(user);
        let client = Client::new(config).expect("endpoints");
        if client.endpoints().iter().map(ToString::to_string).eq(urls.iter().copied()) {
            return client;
        }
    }
}

const NOBODY: &str = "http://127.93.0.3:1";

#[tokio::test]
async fn reads_try_each_endpoint_until_one_responds() {
    let no_leader = Scripted::start(&[&respond("503 Service Unavailable", "", "{}")]);
    let (closes, hangs) = (Scripted::start(&[""]), Scripted::start(&["..."]));
    let good = Scripted::start(&[&event(3)]);
    let keys = client(&[NOBODY, &no_leader.url, &closes.url, &hangs.url, &good.url]).keys();
    let found = keys.get("k", Get::default()).await.unwrap();
    assert_eq!((found.node.value.as_str(), found.index), ("v", 7));
    // The endpoint that answered last is asked first.
    keys.set("k", "v").await.unwrap();
    assert_eq!((good.requests().len(), hangs.requests().len()), (2, 1));

    let keys = client(&[NOBODY, &no_leader.url, &closes.url, &hangs.url]).keys();
    let error = keys.get("k", Get::default()).await.unwrap_err();
    let Error::Unavailable(error) = error else { panic!("{error:?}") };
    assert_eq!(
        error.detail(),
        format!(
            "error #0: dial tcp 127.93.0.3:1: connect: connection refused\n\
             error #1: client: etcd member {} has no leader\nerror #2: EOF\n\
             error #3: client: endpoint {} exceeded header timeout\n",
            no_leader.url, hangs.url
        )
    );
}

#[tokio::test]
async fn a_refusal_is_not_reported_as_a_missing_leader() {
    for (field, cause) in [
        ("cause", "v2 writes are refused"),
        ("message", "v2 writes need"),
        ("cause", "etcdserver: too many requests"),
    ] {
        let body = format!(r#"{{"{field}":"{cause}"}}"#);
        let server = Scripted::start(&[&respond("500 Internal Server Error", "", &body)]);
        let error = client(&[&server.url]).keys().set("k", "v").await.unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
}

#[tokio::test]
async fn a_non_idempotent_write_is_not_retried_once_sent() {
    let good = Scripted::start(&[&event(3)]);
    for number in 0..4 {
        let closes = Scripted::start(&[""]);
        let keys = client(&[NOBODY, &closes.url, &good.url]).keys();
        let swap = Put { prev_index: 3, ..Put::default() };
        let outcome = match number {
            0 => keys.create("k", "v").await,
            1 => keys.create_in_order("k", "v", 0).await,
            2 => keys.delete("k", etch_client::v2::Delete::default()).await,
            _ => keys.put("k", swap).await,
        };
        // After the refused connection, the client asked the next server. After the closed connection it stopped,
        // because that server may have carried out the request.
        assert!(outcome.is_err(), "{number}");
        assert_eq!((closes.requests().len(), good.requests().len()), (1, 0), "{number}");
    }
    let keys = client(&[NOBODY, &good.url]).keys();
    keys.create("k", "v").await.unwrap();
}

#[tokio::test]
async fn a_watch_resumes_at_the_next_index_after_endpoint_failover() {
    // The first server sends the index of its store in the headers, and then closes the connection.
    let cut = "HTTP/1.1 200 OK\r\nX-Etcd-Index: 7\r\nContent-Length: 100\r\n\r\n{";
    let (dying, other) = (Scripted::start(&[cut]), Scripted::start(&[&event(9), &event(12)]));
    let mut watcher = client(&[&dying.url, &other.url]).keys().watch("k", Watch::default());
    assert_eq!(watcher.next().await.unwrap().node.modified_index, 9);
    assert_eq!(watcher.next().await.unwrap().node.modified_index, 12);
    let waits = |server: &Scripted| -> Vec<String> {
        let index =
            |line: &String| line.split(['=', ' ', '&']).nth(6).unwrap_or_default().to_owned();
        server.requests().iter().map(index).collect()
    };
    assert_eq!((waits(&dying), waits(&other)), (vec!["0".into()], vec!["8".into(), "10".into()]));
}

#[tokio::test]
async fn requests_follow_redirects_and_use_the_configured_http_proxy() {
    let good = Scripted::start(&[&event(3)]);
    let to_good = format!("Location: {}/v2/keys/k\r\n", good.url);
    let follower = Scripted::start(&[&respond("307 Temporary Redirect", &to_good, "")]);
    client(&[&follower.url]).keys().set("k", "v").await.unwrap();
    let head = good.heads.lock().unwrap()[0].to_lowercase();
    assert!(head.starts_with("put /v2/keys/k http/1.1"), "{head}");
    assert!(head.contains("authorization: basic cm9vddpwdw=="), "{head}");

    let circle = Scripted::start(&[&respond("307 Temporary Redirect", "Location: /\r\n", "")]);
    let error = client(&[&circle.url]).keys().set("k", "v").await.unwrap_err();
    assert!(error.to_string().contains("client: too many redirects"), "{error}");

    let proxy = Scripted::start(&[&event(3)]);
    let mut config = Config::new(vec![Endpoint::parse("http://discovery.invalid").unwrap()]);
    config.http_proxy = HttpProxy::always(&proxy.url).unwrap();
    let keys = Client::new(config).unwrap().keys_below("");
    keys.get("/v2/keys/token", Get::default()).await.unwrap();
    assert!(proxy.requests()[0].starts_with("GET http://discovery.invalid/v2/keys/token?"));
}

#[tokio::test]
async fn the_dial_timeout_ends_the_wait_for_a_tunnel() {
    let proxy = Scripted::start(&["..."]);
    let mut config = Config::new(vec![Endpoint::parse("https://member.invalid").unwrap()]);
    config.http_proxy = HttpProxy::always(&proxy.url).unwrap();
    config.dial_timeout = Duration::from_millis(100);
    config.header_timeout = Some(Duration::from_secs(10));
    let error = Client::new(config).unwrap().keys().get("k", Get::default()).await.unwrap_err();
    assert!(error.to_string().contains("dial tcp"), "{error}");
}

#[tokio::test]
async fn sync_replaces_the_endpoints_with_the_client_urls_of_the_members() {
    let members = r#"{"members":[{"id":"1","name":"a","peerURLs":[],"clientURLs":["http://a:1"]},
        {"id":"2","name":"","peerURLs":["http://b:2"],"clientURLs":null}]}"#;
    let server = Scripted::start(&[&respond("200 OK", "", members), &respond("200 OK", "", "{}")]);
    let client = client(&[&server.url]);
    client.sync().await.unwrap();
    assert_eq!(client.endpoints(), [Endpoint::parse("http://a:1").unwrap()]);
    let none = self::client(&[&server.url]);
    assert_eq!(none.sync().await, Err(Error::NoEndpoints));
    assert_eq!(none.endpoints().len(), 1);
}

#[tokio::test]
async fn the_endpoints_may_be_replaced_by_fewer_during_a_request() {
    let good = Scripted::start(&[&event(3)]);
    let client = client(&[NOBODY, NOBODY, &good.url]);
    let keys = client.keys();

    // The request begins with the old list, and succeeds at a position that the new list lacks.
    let replace = async { client.set_endpoints(vec![Endpoint::parse(NOBODY).unwrap()]) };
    let (found, replaced) =
        futures_util::future::join(keys.get("k", Get::default()), replace).await;
    found.unwrap();
    replaced.unwrap();

    let error = keys.get("k", Get::default()).await.unwrap_err();
    let Error::Unavailable(failures) = error else { panic!("{error:?}") };
    assert_eq!(failures.0.len(), 1);
}
