//! Benchmarks: measures the cost of a request, and compares servers.
//!
//! Owns:       the loads and their reports; the servers that `compare` starts.
//! Uses:       `h2` and `hyper` directly, with one thread per generator process. Servers are
//!             observed only from outside, through their sockets, `/metrics` and /proc. This crate
//!             also uses the reserved addresses and temporary directories of `e2e`, and the
//!             messages of `proto`.
//! Never:      uses code of the server or the flag `--unsafe-no-fsync`; prints the figures of a
//!             load without its failed requests.
//! Invariants: generator and servers are separate processes, so the kernel counts their CPU time
//!             separately. The counting of requests and of CPU time starts after the warm-up. A
//!             request counts only if its response is correct. Runs with the same seed use the same
//!             keys.
//! Source:     docs/performance.md.
//!
//! How to read the report of a load:
//! - *Server CPU per request* is the main figure: user and system time of the server's threads
//!   within the window. It is reliable on a busy machine, unlike requests per second. Give the
//!   server and the generator a core each (`taskset`), and compare only runs on the same machine.
//! - *Requests per second* mean little if the generator used all of its core, so check its CPU
//!   time. `--processes` distributes the generator over several cores.
//! - A *closed loop* (without `--rate`) keeps a constant number of concurrent requests (connections
//!   x outstanding). A server that stalls gets fewer requests, so the latencies are those of a
//!   server at full load. At a *fixed rate* (with `--rate`), latency is measured from the time when
//!   a request should have been sent, even if it was sent later. Users of a stalled server
//!   experience this latency, so use it to judge stalls and tail latencies.
//! - With fewer concurrent requests, a server can handle fewer of them at once. Results for 100
//!   connections with 10 requests each, and for a single request at a time, show different
//!   properties of a server.
//! - In a watch load, a request is a write (or one catch-up, which reads many old events). Latency
//!   is measured per event: from the write until a watcher has received the event. CPU time is also
//!   given per *event* ([`report::LoadReport::units`]).

pub mod compare;
pub mod floor;
pub mod load;
pub mod report;

mod numbers;
mod probe;
