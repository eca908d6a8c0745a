//! Registers the containers of a Docker or Podman engine as services, by registrator's rules.
//!
//! Owns:       the connections to the engine, and what is known about its containers.
//! Uses:       `discovery` to keep the entries, `gotemplate` for `-tags`, `etch-client` for `-cleanup`.
//! Never:      changes a container; runs a container's text as a template; reads the command line.
//! Invariants: every key is under the root of the backend, whatever a container calls itself.
//! Source:     discovery.md; decision 0073.
//!
//! Reading order: `container` and `event` (what an engine says), `variables`, `naming`, `checks` and
//! `backend` (from a container to its entries), `tracker` (when it is registered); then the shell:
//! `socket`, `engine`, `inspector`, `cleanup`, `follow`.

mod backend;
mod checks;
mod cleanup;
mod container;
mod engine;
mod event;
mod follow;
mod inspector;
mod naming;
mod socket;
mod tracker;
mod variables;

pub use backend::{Backend, UriError};
pub use engine::{Engine, EngineError};
pub use follow::{Settings, follow};
pub use inspector::Tags;
pub use naming::Rules;
pub use socket::Socket;
pub use tracker::Deregister;
