//! etch beside Go's etcd, its tools, and other people's client libraries.

#[cfg(feature = "real")]
mod clients;
#[cfg(feature = "real")]
mod differential;
#[cfg(feature = "real")]
mod etcdctl_output;
#[cfg(feature = "real")]
pub(crate) mod go_libraries;
mod kubernetes;
#[cfg(feature = "real")]
mod releases;
pub(crate) mod upstream_bugs;

e2e::scripts!(V3: kubernetes_requests);
