//! The services of the v3 API. Every call, over gRPC or as JSON, enters through [`Api::begin`].
//!
//! Owns:       the handlers of [`METHODS`]; the caches of verified passwords and JWTs; the slots
//!             for snapshots; the threads and samples of `etch.Browse`.
//! Uses:       `runtime::Handle` for all replicated state; `auth::Authorizer` for all permissions.
//! Never:      HTTP or framing; runs bcrypt on a thread that serves clients.
//! Invariants: a handler runs only after the checks in its row of the table; a write carries the
//!             name of its user through the log.
//! Source:     etcd's v3 API; ARCHITECTURE.md.

mod dispatch;
mod method;
mod table;

pub mod audit;
mod call;
mod error;
mod grace;
mod interruption;
mod large;
mod messages;
mod reply;
mod services;
mod subjects;

pub mod credentials;
pub mod jwt;
pub mod passwords;
mod root_password;
mod shared_roots;
mod tokens;
mod transaction;
mod v2_admission;
pub mod v2_users;

pub use call::{Caller, V2Access};
pub use dispatch::{Api, Options, PendingCall};
pub use error::Error;
pub use grace::ACCESS_GRACE;
pub use large::{LargeResponse, Part};
pub use messages::{Batch, Output, PREFIX_BYTES, Requests, Responses};
pub use method::Method;
pub use methods::Shape;
pub use proto::etch::Dns;
pub use services::browse::{InstanceCounts, SAMPLE_INTERVAL, instance_counts};
pub use services::load::{Load, Traffic};
pub use subjects::{KeySubject, Subjects, keys_in};
pub use table::METHODS;
pub use tokens::{JwtIssuer, TokenIssuer};
pub use transaction::{Operation, Transaction};
pub use v2_admission::{V2Action, V2Admission};
