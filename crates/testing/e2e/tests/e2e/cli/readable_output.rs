//! Tests the commands that show stored data in a form that people can read: `etcdctl get -w yaml`,
//! `get --search` and `du`.

use std::net::SocketAddr;

use e2e::v3::TIMEOUT;
use e2e::{Cluster, Exit, Program, eventually, http};
use etch_client::SearchRequest;

/// A pod as Kubernetes encodes it, and the same pod as YAML. A program written by an AI model made
/// both, with Kubernetes' own serializers.
const POD: &[u8] = include_bytes!("../../../../../base/kubernetes/tests/samples/pod.pb");
const POD_YAML: &str = include_str!("../../../../../base/kubernetes/tests/samples/pod.yaml");
const POD_KEY: &str = "/registry/pods/shop/web-0";

/// Runs `work` with a v3 client of the cluster's only member.
fn with_client<T>(cluster: &Cluster, work: impl AsyncFnOnce(etch_client::Client) -> T) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(async {
        let config = etch_client::Config::new(vec![cluster.member(0).client_url()]);
        work(etch_client::Client::new(config).expect("a client")).await
    })
}

async fn put(client: &etch_client::Client, key: &str, value: &[u8]) -> i64 {
    let (key, value) = (key.to_owned().into(), value.to_vec().into());
    let request = etch_client::etcdserverpb::PutRequest { key, value, ..Default::default() };
    client.put(request).await.expect("a put").header.expect("a header").revision
}

#[test]
fn kubernetes_objects_are_decoded() {
    let cluster = Cluster::start("stored-objects", Program::Ours, 1);
    let etcdctl = cluster.etcdctl();
    let revision = with_client(&cluster, async |client| put(&client, POD_KEY, POD).await);
    let size = POD.len();
    let comment = format!(
        "# {POD_KEY}\n# revision {revision}, created at {revision}, version 1, {size} bytes\n"
    );
    let shown = etcdctl.ok(&["get", POD_KEY, "-w", "yaml"]);
    assert_eq!(shown, comment + POD_YAML);
    let table = etcdctl.ok(&["get", POD_KEY, "-w", "table"]);
    let row =
        format!("| {POD_KEY} |  Pod |     shop/web-0 | {size} B |            {revision} |       |");
    assert!(table.contains(&row), "{table}");
    let refused = etcdctl.run(&["put", "k", "v", "-w", "yaml"]);
    assert_eq!(refused.exit, Exit::Code(4), "{refused:?}");
}

#[test]
fn get_prints_the_same_output_with_and_without_stream() {
    let cluster = Cluster::start("stored-stream", Program::Ours, 1);
    let etcdctl = cluster.etcdctl();
    with_client(&cluster, async |client| {
        for number in 0..40 {
            put(&client, &format!("k{number}"), b"value").await;
        }
    });
    for more in ["--limit=0", "--limit=25", "--rev=1", "--keys-only", "--sort-by=CREATE"] {
        let get = |way| etcdctl.ok(&["get", "--prefix", "k", "-w", "json", more, way]);
        assert_eq!(get("--stream"), get("--stream=false"), "{more}");
    }
    let sorted = etcdctl.run(&["get", "--prefix", "k", "--stream", "--order=DESCEND"]);
    assert!(sorted.stderr.contains("does not support custom sort orders"), "{sorted:?}");
}

#[test]
fn the_end_of_a_compaction_is_logged() {
    let cluster = Cluster::start("stored-compaction", Program::Ours, 1);
    let etcdctl = cluster.etcdctl();
    let revision = with_client(&cluster, async |client| put(&client, "k", b"v").await);
    etcdctl.ok(&["compaction", &revision.to_string()]);
    cluster.member(0).wait_log("finished scheduled compaction", TIMEOUT);
}

#[test]
fn du_prints_the_sizes_of_subtrees() {
    let cluster = Cluster::start("stored-sizes", Program::Ours, 1);
    let etcdctl = cluster.etcdctl();
    with_client(&cluster, async |client| {
        for number in 0..300 {
            let key = format!("/registry/pods/ns{}/{number:03}", number % 3);
            put(&client, &key, b"0123456789").await;
        }
        put(&client, "/registry/health", &[b'x'; 20_000]).await;
        put(&client, "other", b"value").await;
    });
    let shown = etcdctl.ok(&["du", "/registry/", "--depth", "2", "-w", "json"]);
    let expected = concat!(
        r#"{"parts":[{"prefix":"/registry/health","keys":1,"bytes":20016},"#,
        r#"{"prefix":"/registry/pods/","keys":300,"bytes":9600},"#,
        r#"{"prefix":"/registry/pods/ns0/","keys":100,"bytes":3200},"#,
        r#"{"prefix":"/registry/pods/ns1/","keys":100,"bytes":3200},"#,
        r#"{"prefix":"/registry/pods/ns2/","keys":100,"bytes":3200}],"#,
        r#""left_out":0,"keys":301,"bytes":29616}"#,
        "\n",
    );
    assert_eq!(shown, expected);
    let shown = etcdctl.ok(&["du"]);
    assert_eq!(
        shown,
        "   30 kB        301  /registry/\n    10 B          1  other\n   30 kB        302  total\n"
    );
}

/// Checks the output of `get --search`, both with our server and with a server that cannot search.
fn search(name: &str, program: Program, expected_note: &str) {
    let cluster = Cluster::start(name, program, 1);
    let etcdctl = cluster.etcdctl();
    let revision = with_client(&cluster, async |client| {
        put(&client, "/a/1", b"red apple").await;
        put(&client, "/a/2", b"green pear").await;
        put(&client, "/a/apple", b"").await;
        let revision = put(&client, "/b/1", b"red apple").await;
        put(&client, "/a/2", b"green apple").await;
        revision.to_string()
    });
    for (arguments, expected) in [
        (&["/a/"][..], "/a/1\nred apple\n/a/2\ngreen apple\n/a/apple\n\n"),
        (&["/a/", "--rev", &revision], "/a/1\nred apple\n/a/apple\n\n"),
        (&["/a/", "--limit", "1"], "/a/1\nred apple\n"),
        (&["/", "--keys-only"], "/a/1\n\n/a/2\n\n/a/apple\n\n/b/1\n\n"),
        (&["/a/2", "/b0"], "/a/2\ngreen apple\n/a/apple\n\n/b/1\nred apple\n"),
        (&["", "--print-value-only"], "red apple\ngreen apple\n\nred apple\n"),
        (&["/c/"], ""),
    ] {
        let found = etcdctl.run(&[&["get", "--search", "apple"], arguments].concat());
        assert_eq!(found.stderr, expected_note, "{arguments:?}");
        assert_eq!(found.success(), expected, "{arguments:?}");
    }
    for arguments in [["--search", ""], ["--search=a", "--count-only"]] {
        let refused = etcdctl.run(&[&["get", "/a", "-w", "fields"][..], &arguments].concat());
        assert_eq!(refused.exit, Exit::Code(128), "{refused:?}");
    }
}

#[test]
fn search_runs_on_the_server() {
    search("stored-search", Program::Ours, "");
}

#[cfg(feature = "real")]
#[test]
fn search_falls_back_to_the_client_with_a_go_server() {
    let note =
        "this server cannot search: etcdctl reads all keys of the range and searches them itself\n";
    search("stored-search-go", Program::GoEtcd351, note);
}

/// Returns `Some` when the server's metrics show a search that was cancelled by its client.
fn ended(server: SocketAddr) -> Option<()> {
    let metrics = http::get(server, "/metrics").ok()?.body;
    let is_it = |line: &str| {
        line.starts_with("grpc_server_handled_total{grpc_code=\"Canceled\",grpc_method=\"Search\"")
            && line.ends_with(" 1")
    };
    metrics.lines().any(is_it).then_some(())
}

/// The server sends the result of a search in several messages, one for each part of the range. So
/// neither the server nor the client holds the whole result in memory, and a client can cancel the
/// search before its end.
#[test]
fn a_large_search_is_streamed_from_one_revision() {
    const VALUE_BYTES: usize = 200_000;
    let cluster = Cluster::start("stored-parts", Program::Ours, 1);
    let server = cluster.member(0).client();
    with_client(&cluster, async |client| {
        let mut revision = 0;
        for number in 0..20 {
            revision = put(&client, &format!("k{number:02}"), &[b'v'; VALUE_BYTES]).await;
        }
        let request = SearchRequest {
            key: "k".into(),
            range_end: "l".into(),
            text: "vvv".into(),
            ..SearchRequest::default()
        };
        // The result is larger than the buffers between server and client. So the search is still
        // running when the client cancels it.
        let left = client.search(request.clone()).await.expect("a search").expect("our server");
        drop(left);
        let has_ended = move || eventually("the end of the search", TIMEOUT, || ended(server));
        tokio::task::spawn_blocking(has_ended).await.expect("an end");
        let mut search = client.search(request).await.expect("a search").expect("our server");
        let (mut keys, mut messages) = (Vec::new(), 0);
        while let Some(part) = search.next().await.expect("a part") {
            assert!(part.kvs.len() <= (1 << 20) / VALUE_BYTES + 1);
            assert_eq!(part.header.expect("a header").revision, revision);
            keys.extend(part.kvs.into_iter().map(|pair| pair.key));
            assert_eq!(part.searched, i64::try_from(keys.len()).expect("few"));
            messages += 1;
            // The search must not return the key written here, because the search began before this
            // write.
            put(&client, "k99", b"vvv").await;
        }
        let expected: Vec<String> = (0..20).map(|number| format!("k{number:02}")).collect();
        assert_eq!(keys, expected);
        assert!(messages >= 4);
    });
}
