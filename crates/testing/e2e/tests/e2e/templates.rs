//! `etcdctl template`.
