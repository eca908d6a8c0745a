//! Detects and records whether another etcd implementation created a data directory. Such a
//! directory is called *adopted*.

use backend::View;
use types::{Bucket, Op};

use super::{BootError, consistent_index};

/// Row of the bucket `etchV2Meta` that marks a data directory created by another etcd
/// implementation.
const ADOPTED_KEY: &[u8] = b"adopted";

/// Builds the database operation that records whether another implementation created the data
/// directory.
pub(crate) fn adoption_op(is_adopted: bool) -> Op {
    if is_adopted {
        Op::put(Bucket::V2Meta, ADOPTED_KEY, &b"1"[..])
    } else {
        Op::delete(Bucket::V2Meta, ADOPTED_KEY)
    }
}

/// Which implementation created a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Adoption {
    /// This implementation created the directory.
    Ours,
    /// Another implementation created the directory, and this implementation opens it for the first
    /// time.
    New,
    /// Another implementation created the directory, as was recorded when this implementation first
    /// opened it.
    Known,
}

impl Adoption {
    /// Determines from the database which implementation created the directory. Only this
    /// implementation writes the bucket `etchV2Meta`, so a database that has applied entries and no
    /// row in that bucket comes from another implementation.
    pub(super) fn look(view: &dyn View) -> Result<Self, BootError> {
        let mut rows = 0;
        let mut marked = false;
        view.scan(Bucket::V2Meta, b"", &mut |key, _| {
            rows += 1;
            marked |= key == ADOPTED_KEY;
            std::ops::ControlFlow::Continue(())
        })?;

        Ok(match (marked, rows) {
            (true, _) => Self::Known,
            // An empty bucket points to another implementation only if entries were applied. A
            // database without applied entries is left over from an interrupted first start of this
            // implementation.
            (false, 0) if consistent_index(view)?.0 > 0 => Self::New,
            (false, _) => Self::Ours,
        })
    }
}
