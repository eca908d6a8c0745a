//! Tests of the client port. One member runs in this process with an in-memory disk, and clients
//! use in-memory connections.

// In a test binary, the attribute `#[cfg(test)]` is redundant, but clippy recognises test code only
// by it.
#[cfg(test)]
mod member;
#[cfg(test)]
mod raw;

#[cfg(test)]
mod calls;
#[cfg(test)]
mod console;
#[cfg(test)]
mod early;
#[cfg(test)]
mod frames;
#[cfg(test)]
mod kv;
#[cfg(test)]
mod lease;
#[cfg(test)]
mod limits;
#[cfg(test)]
mod metrics;
#[cfg(test)]
mod requests;
#[cfg(test)]
mod slow;
#[cfg(test)]
mod v2;
