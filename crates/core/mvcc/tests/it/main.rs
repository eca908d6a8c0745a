//! Tests of the public interface of the store: requests in, replies and rows out.

// The attribute is redundant in a test binary, but clippy recognises test code only by it.
#[cfg(test)]
mod rows;

#[cfg(test)]
mod check;
#[cfg(test)]
mod compaction;
#[cfg(test)]
mod go_transcript;
#[cfg(test)]
mod hash;
#[cfg(test)]
mod kv;
#[cfg(test)]
mod model;
#[cfg(test)]
mod on_disk;
#[cfg(test)]
mod range;
#[cfg(test)]
mod read_txn;
#[cfg(test)]
mod sorting;
#[cfg(test)]
mod txn;
#[cfg(test)]
mod watch;
