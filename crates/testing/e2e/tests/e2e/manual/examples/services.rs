//! Tests the example scripts that register service instances, with and without HAProxy. Needs curl
//! and Debian's HAProxy.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use e2e::{Addresses, Exit, TIMEOUT, eventually, http};
use nix::sys::signal::Signal;

use super::Scripts;

/// A web server that responds to every request with its address.
struct Instance {
    address: SocketAddr,
    is_ended: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Instance {
    fn start(host: Ipv4Addr) -> Self {
        let listener = TcpListener::bind((host, 0)).expect("a free port");
        let address = listener.local_addr().expect("an address");
        let is_ended = Arc::new(AtomicBool::new(false));
        let ended = Arc::clone(&is_ended);
        let thread = std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                if ended.load(Ordering::SeqCst) {
                    return;
                }
                // The request is read completely before the connection is closed. Otherwise, the
                // connection would be reset and the client could lose the response.
                let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let _end_of_head = lines.find(String::is_empty);
                let _ = write!(stream, "HTTP/1.0 200 OK\r\n\r\n{address}");
            }
        });
        Self { address, is_ended, thread: Some(thread) }
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        self.is_ended.store(true, Ordering::SeqCst);
        // This connection wakes the thread that waits for connections. The thread then ends.
        let _ = TcpStream::connect(self.address);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

#[test]
fn haproxy_follows_the_registered_instances() {
    let (scripts, addresses) = (Scripts::new("haproxy"), Addresses::new());
    let front = SocketAddr::from((addresses.claim(), 8080));
    let mut proxy =
        scripts.shell.start(&format!("env HAPROXY_DIR=. $E/services/haproxy.sh web {front}"));
    let instances = [(); 2].map(|()| Instance::start(addresses.claim()));
    let [one, two] = instances.each_ref().map(|instance| instance.address.to_string());
    let mut registrars =
        [&one, &two].map(|at| scripts.shell.start(&format!("$E/services/register.sh web {at}")));
    // Returns the addresses of the instances that respond to six requests. HAProxy needs time to
    // notice a change, so the test repeats this until the result is right.
    let serving = || -> Vec<String> {
        let responses = (0..6).filter_map(|_| http::get(front, "/").ok());
        let mut bodies: Vec<String> = responses.map(|reply| reply.body).collect();
        bodies.sort();
        bodies.dedup();
        bodies
    };
    let mut both = [one.clone(), two.clone()];
    both.sort();
    eventually("both serving", TIMEOUT, || (serving() == both).then_some(()));

    // The script of the second instance deregisters it when the script gets SIGTERM. The first
    // instance is removed later, because its health check fails.
    registrars[1].signal(Signal::SIGTERM);
    assert_eq!(registrars[1].wait(TIMEOUT), Exit::Code(0));
    eventually("the first one serving", TIMEOUT, || (serving() == [one.clone()]).then_some(()));
    assert_eq!(scripts.shell.ok("$E/services/call.sh web /any"), one);
    drop(instances);
    eventually("nobody registered", TIMEOUT, || {
        scripts.shell.ok("etcdctl ls /services/web").is_empty().then_some(())
    });
    assert_eq!(scripts.shell.run("$E/services/call.sh web /").exit, Exit::Code(1));
    proxy.signal(Signal::SIGTERM);
    proxy.wait(TIMEOUT);
}
