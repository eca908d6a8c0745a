//! `etcdctl service containers`.
