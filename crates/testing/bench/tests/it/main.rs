//! Runs the benchmark briefly against our server.

mod compare;
