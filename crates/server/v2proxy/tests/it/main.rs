//! Tests of the proxy with simulated members; all connections are in memory.

// Without this attribute, clippy does not treat these modules as test code.
#[cfg(test)]
mod cluster;

#[cfg(test)]
mod forwarding;
#[cfg(test)]
mod members;
#[cfg(test)]
mod own_responses;
#[cfg(test)]
mod streams;
