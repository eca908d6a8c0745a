//! The v2 store: a tree of files and directories with one common index.
//!
//! Owns:       the tree, its index, the expirations, the newest 1000 events, the rows of all kept
//!             events, the counters, the matching of watchers.
//! Uses:       `types` for errors and rows, `proto::v2_request` for requests, `gojson`, `serde_json`.
//! Never:      uses I/O, clocks or timers; validates HTTP requests. Requests contain absolute
//!             expiration times, and nothing expires before a SYNC request tells the time.
//! Invariants: the top-level directories `/0` (cluster data) and `/1` (user keys), called
//!             *namespaces*, always exist. No index of a node is higher than the store's. The set
//!             of deadlines contains exactly the nodes with an expiration. A failed request changes
//!             only counters.
//! Source:     etcd 3.4 `server/etcdserver/api/v2store`.

pub mod path;

pub mod event;
pub mod event_log;
pub mod event_rows;
pub mod history;
pub mod json;
pub mod rows;
pub mod search;
pub mod snapshot;
pub mod stats;
pub mod time;
pub mod watch;

mod flat;
mod missed;
mod node;
mod operations;
mod store;
mod subtree;

pub use event::{Action, Event, NodeView};
pub use event_log::{EventLog, HistoryLimits, SavedHistory};
pub use event_rows::EventHead;
pub use flat::FlatKeys;
pub use history::History;
pub use missed::Shape;
pub use rows::{RowChange, RowComparison, RowError, TreeBuilder};
pub use search::{Search, Searches};
pub use snapshot::SnapshotError;
pub use stats::Stats;
pub use store::{Applied, Lifetime, Store};
pub use subtree::Subtree;
pub use watch::{Delivery, Hub, Registered, Watch, WatcherId};
