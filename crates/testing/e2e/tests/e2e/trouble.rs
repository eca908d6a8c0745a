//! Tests invalid input and failures. Each must cause the documented error, or a clear message and
//! exit code, but never a panic, a hang or the loss of an acknowledged write.
//!
//! Uses:       only our server, from outside. If no client library would send such a request, the
//!             tests build the HTTP/2 frames themselves.
//! Source:     Go's etcd.

mod bad_streams;
mod compaction;
mod connections;
mod damage;
#[cfg(feature = "real")]
mod descriptors;
mod discovery;
#[cfg(feature = "real")]
mod disk_full;
#[cfg(feature = "real")]
mod freed_memory;
mod idle_watchers;
mod large_data;
mod leader_lost;
mod lease_storm;
#[cfg(feature = "real")]
mod listeners;
mod malformed;
#[cfg(feature = "real")]
mod memory;
mod odd_keys;
mod operation;
mod overload;
mod proxy;
mod quiet_log;
mod repair;
mod startup;
mod stop;
mod unread_streams;
#[cfg(feature = "real")]
mod unwritable;
mod v2_auth;
mod v2_bodies;
