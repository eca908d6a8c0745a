//! TLS for servers and clients, configured with certificate files.
//!
//! Owns:       reading of certificate, key, CA and CRL files; the rules for trusted certificates;
//!             the error messages.
//! Uses:       `rustls` with `aws-lc-rs`.
//! Never:      opens sockets; it converts one stream to another.
//! Invariants: no connection uses a version before TLS 1.2.
//! Source:     texts of Go 1.19 as etcd 3.4.23 and 3.5.1 show them.

pub mod suites;

mod client;
mod error;
mod files;
mod go_messages;
mod key_blocks;
mod pem;
mod reload;
mod revocable;
mod revoked;
mod self_signed;
mod server;
mod verify;
mod worded;
mod x509;

pub use client::{
    Alpn, ClientSettings, Connector, WAITING_PROTOCOL, client, client_for_waiting_member,
    client_with_pem, forbid_client_names,
};
pub use error::TlsError;
pub use files::{CertificateEnd, common_name};
pub use go_messages::{cause, is_hang_up, words};
pub use key_blocks::{certificates_in, pem_blocks};
pub use pem::Pem;
pub use reload::{Watched, certificate_expiries, reload_failures};
pub use revocable::{Revocable, Revocations};
pub use revoked::check_revocations;
pub use self_signed::self_signed;
pub use server::{Accepted, Acceptor, ServerSettings, server};
pub use worded::Worded;
pub use x509::{Outline, revoked_serials, verify_chain};
