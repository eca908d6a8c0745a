//! Benchmarks: measures the cost of a request, and compares servers.
//!
//! Owns:       the loads and their results; the servers that it starts.
//! Uses:       `e2e` to describe and start servers, and the messages of `proto`. Servers are
//!             observed only from outside, through their sockets, `/metrics` and /proc.
//! Never:      uses code of the server or turns off fsync; prints the results of a load without its
//!             failed requests.
//! Invariants: requests and CPU time are counted after the warm-up. A request counts only if its
//!             response is correct. All runs use the same keys.
//! Source:     docs/performance.md.

pub mod compare;
pub mod floor;

mod load;
mod numbers;
mod probe;
mod sample;
