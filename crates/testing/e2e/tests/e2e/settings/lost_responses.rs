//! What `apply` reports if a transaction was executed, but its response did not arrive.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};

use e2e::operator::hinted;
use e2e::{Etcdctl, Exit, Finished, Operator, TIMEOUT, eventually};

/// The value that is applied. The relay recognizes the transaction by it.
const VALUE: &str = "value-from-the-file";

#[test]
fn a_write_whose_response_is_lost_is_not_repeated() {
    let mut site = Operator::start("settings-lost", 1, &[]);
    let output = apply_with_lost_response(&mut site, |_| {});

    assert!(output.stderr.contains("applied 1 key\n"), "{}", output.stderr);
    assert!(output.stderr.contains("--undo 3 "), "{}", output.stderr);
    assert_eq!(output.exit, Exit::Code(0), "{}", output.stderr);
    assert_eq!(site.json("etcdctl get /app/a")["kvs"][0]["version"], 2);
}

#[test]
fn a_write_that_is_overwritten_before_the_retry_is_not_denied() {
    let mut site = Operator::start("settings-lost-changed", 1, &[]);
    let output = apply_with_lost_response(&mut site, |site| {
        site.ok("etcdctl put /app/a theirs");
    });

    assert_eq!(output.exit, Exit::Code(0), "{}", output.stderr);
    assert!(output.stderr.contains("applied 1 key\n"), "{}", output.stderr);

    site.fails(&format!("{} --yes", hinted(&output.stderr, "to undo")), &["others have changed"]);
    assert_eq!(site.keys("/app/"), "/app/a theirs");
}

#[test]
fn the_undo_covers_a_delete_that_was_interrupted_before_its_response() {
    let mut site = Operator::start("settings-interrupted", 1, &[]);
    site.ok(&format!("etcdctl put /app/a 1 && etcdctl put /app/{VALUE} 1 && echo 'a: 1' > a.yaml"));
    let (etcdctl, silenced) = relayed_etcdctl(&site);
    let mut command = etcdctl.command(&["apply", "/app/", "a.yaml", "--prune", "--yes"]);
    command.current_dir(site.cluster.directory().join("home"));
    let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();

    let connection = silenced.recv_timeout(TIMEOUT).unwrap();
    let client = site.cluster.connect(0);
    eventually("the delete", TIMEOUT, || (client.revision() == 4).then_some(()));
    site.ok(&format!("etcdctl del /app/a && kill -INT {}", child.id()));
    connection.shutdown(Shutdown::Both).unwrap();

    let stderr = String::from_utf8(child.wait_with_output().unwrap().stderr).unwrap();
    site.ok(&format!("{} --yes", hinted(&stderr, "to undo")));
    assert_eq!(site.keys("/app/"), format!("/app/{VALUE} 1"), "{stderr}");
}

#[test]
fn a_v2_write_that_is_overwritten_before_the_retry_is_not_denied() {
    let mut site = Operator::start("settings-lost-v2", 1, &[("enable-v2", "true")]);
    site.ok("ETCDCTL_API=2 etcdctl set /app/a old");
    let (apply, connection) = start_apply(&site, &["--v2"]);

    site.wait_for("ETCDCTL_API=2 etcdctl get /app/a", VALUE);
    site.ok("ETCDCTL_API=2 etcdctl set /app/a theirs");
    connection.shutdown(Shutdown::Both).unwrap();

    let output = apply.join().unwrap();
    assert_eq!(output.exit, Exit::Code(75), "{}", output.stderr);
    assert!(output.stderr.contains("1 more may have been written"), "{}", output.stderr);
}

/// Applies a file with one change. `meanwhile` runs after the write, and before `etcdctl` learns that
/// its connection is broken.
fn apply_with_lost_response(site: &mut Operator, meanwhile: impl Fn(&mut Operator)) -> Finished {
    site.ok("etcdctl put /app/a old");
    let (apply, connection) = start_apply(site, &[]);

    let client = site.cluster.connect(0);
    eventually("the write", TIMEOUT, || (client.get("/app/a") == VALUE).then_some(()));
    meanwhile(site);

    connection.shutdown(Shutdown::Both).expect("close");
    apply.join().expect("etcdctl ends")
}

/// Starts `apply` through a relay. Returns once the write is sent, with the connection that carried it.
fn start_apply(site: &Operator, flags: &[&'static str]) -> (JoinHandle<Finished>, TcpStream) {
    let (etcdctl, silenced) = relayed_etcdctl(site);
    let arguments = [&["apply", "/app/", "-", "--yes", "--command-timeout", "60s"], flags].concat();
    let apply = thread::spawn(move || etcdctl.run_with_input(&arguments, &format!("a: {VALUE}")));
    (apply, silenced.recv_timeout(TIMEOUT).expect("the write"))
}

/// Returns an `etcdctl` that uses a relay, and the channel of [`start_relay`].
fn relayed_etcdctl(site: &Operator) -> (Etcdctl, mpsc::Receiver<TcpStream>) {
    let listener = TcpListener::bind((site.cluster.addresses().claim(), 0)).expect("bind");
    let address = listener.local_addr().expect("an address");
    let etcdctl = Etcdctl::ours(vec![format!("http://{address}")]);
    (etcdctl, start_relay(listener, site.cluster.member(0).client()))
}

/// Relays connections to a member. When [`VALUE`] is sent for the first time, the relay discards all
/// further responses on that connection, and hands the connection to the caller.
fn start_relay(listener: TcpListener, member: SocketAddr) -> mpsc::Receiver<TcpStream> {
    let (sender, receiver) = mpsc::channel();
    let has_seen_value = Arc::new(AtomicBool::new(false));

    thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let Ok(server) = TcpStream::connect(member) else { return };
            let [client, server] = [client, server].map(Arc::new);
            let is_silenced = Arc::new(AtomicBool::new(false));

            thread::spawn({
                let (client, server) = (client.clone(), server.clone());
                let is_silenced = is_silenced.clone();
                move || copy(&server, &client, |_| !is_silenced.load(Ordering::SeqCst))
            });

            let (sender, has_seen_value) = (sender.clone(), has_seen_value.clone());
            thread::spawn(move || {
                copy(&client, &server, |bytes| {
                    let has_value = String::from_utf8_lossy(bytes).contains(VALUE);
                    if has_value && !has_seen_value.swap(true, Ordering::SeqCst) {
                        is_silenced.store(true, Ordering::SeqCst);
                        let connection = client.try_clone().expect("a second handle");
                        sender.send(connection).expect("the test waits");
                    }
                    true
                });
            });
        }
    });
    receiver
}

/// Copies the bytes that `passes` lets through, until either side is closed.
fn copy(mut from: &TcpStream, mut to: &TcpStream, passes: impl Fn(&[u8]) -> bool) {
    let mut buffer = [0; 16 << 10];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        if passes(&buffer[..count]) && to.write_all(&buffer[..count]).is_err() {
            return;
        }
    }
}
