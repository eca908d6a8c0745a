//! `etcdctl service`.
