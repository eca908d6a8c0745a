//! The directory of `etcdutl cert`: two CAs, and the files of members and clients.
//!
//! A *holder* is a member or a client, and has a directory of its own. An *identity* is a file with
//! a certificate and its key.
//!
//! Owns:       the files in that directory.
//! Uses:       `rcgen` for keys, certificates and revocation lists.
//! Never:      contacts a member; writes a CA's key into a holder's directory.
//! Invariants: every certificate is recorded before it is written, so that it can be revoked. Each
//!             file is replaced in one step, and works beside the old and the new state of the others.
//! Source:     docs/format/pki.md.

mod address;
mod change;
mod directory;
mod signing;
mod state;
mod templates;

pub(crate) use address::Address;
pub(crate) use change::{Change, Written};
pub(crate) use directory::{Directory, STATE_FILE};
pub(crate) use state::{Holder, Rotation, Side, State};
pub(crate) use templates::{CONFIG_FILE, ENV_FILE};
