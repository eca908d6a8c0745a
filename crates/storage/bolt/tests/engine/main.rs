//! Tests of the public interface of the storage engine, on a simulated disk.

#![cfg(test)]

mod bulk;
mod common;
mod corruption;
mod crash;
mod defragment;
mod erasure;
mod go_files;
mod large_rows;
mod model;
mod view;
