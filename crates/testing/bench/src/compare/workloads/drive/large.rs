//! Checks the responses of writes that return many values, and the refusal of any response that
//! cannot fit into the member's memory.

use anyhow::{Error, Result, ensure};
use tokio::time::Instant;

use super::{Stream, wrong};
use crate::compare::workloads::stream::{STORED_END, stored_key, written_key};
use crate::compare::workloads::workload::Action;
use crate::load::message::{Field, fields, nested, number};
use crate::numbers::count;

/// The end of the error for a read that cannot fit. Clients recognise it by its message alone.
const READ_REFUSED: &str = "etcdserver: too many requests";
/// The error for a write whose response cannot fit. Its code is `ResourceExhausted`.
const WRITE_REFUSED: &str =
    "grpc status 8: etcdserver: response is too large, ask for fewer keys; the write was applied";

// Field numbers. Decoding these responses completely would make the client the bottleneck.
const TXN_RESPONSES: u64 = 3;
const RESPONSE_RANGE: u64 = 1;
const RANGE_KVS: u64 = 2;
const DELETE_DELETED: u64 = 2;
const DELETE_PREV_KVS: u64 = 3;
pub(super) const PAIR_VALUE: u64 = 5;

impl Stream<'_> {
    pub(super) fn check_list_in_write(&self, response: &[u8], keys: u64) -> Result<()> {
        // `nested` returns the last of repeated fields, and the list is the last operation.
        let operation = nested(response, TXN_RESPONSES).map_err(wrong)?;
        let list = nested(operation, RESPONSE_RANGE).map_err(wrong)?;
        self.check_pairs(list, RANGE_KVS, keys)
    }

    pub(super) fn check_delete(&self, response: &[u8], keys: u64, prev_kv: bool) -> Result<()> {
        let deleted = number(response, DELETE_DELETED).map_err(wrong)?;
        ensure!(deleted == keys, wrong(format!("{deleted} keys deleted instead of {keys}")));
        self.check_pairs(response, DELETE_PREV_KVS, if prev_kv { keys } else { 0 })
    }

    /// Expects this many stored pairs with complete values in a repeated field.
    fn check_pairs(&self, message: &[u8], tag: u64, expected: u64) -> Result<()> {
        let pairs = repeated(message, tag)?;
        let found = count(pairs.len());
        ensure!(found == expected, wrong(format!("{found} keys instead of {expected}")));

        for pair in pairs {
            let bytes = count(nested(pair, PAIR_VALUE).map_err(wrong)?.len());
            ensure!(bytes == self.run.workload.value_bytes, wrong(format!("a value of {bytes} B")));
        }
        Ok(())
    }

    /// Accepts an error only if it is the right refusal of a response that cannot fit.
    pub(super) async fn check_refusal(&self, error: Error, id: u64, sent: Instant) -> Result<()> {
        let (workload, action) = (self.run.workload, self.task.action);
        let message = error.root_cause().to_string();
        if !workload.cannot_fit(action) {
            // An overload can excuse `too many requests`, but not the loss of a write's response.
            ensure!(message != WRITE_REFUSED, wrong(format!("{message}, although it fits")));
            return Err(error);
        }

        let is_read = matches!(action, Action::List { .. });
        let expected = if is_read { READ_REFUSED } else { WRITE_REFUSED };
        if !message.ends_with(expected) {
            return Err(error);
        }
        self.refused(sent);

        // The client relies on the message, and does not repeat the write.
        if let Action::Delete { keys, .. } = action {
            let first = stored_key(workload.keys - keys);
            let left = self.connection.count_keys(first, STORED_END).await?;
            ensure!(left == 0, wrong(format!("an applied delete has left {left} keys")));
        } else if let Action::ListInWrite { .. } = action {
            let found = self.connection.count_keys(written_key(id), "").await?;
            ensure!(found == 1, wrong("an applied put is missing"));
        }
        Ok(())
    }
}

/// Returns the embedded messages in a repeated field.
pub(super) fn repeated(message: &[u8], wanted: u64) -> Result<Vec<&[u8]>> {
    let mut found = Vec::new();
    let collect = |tag, field| match field {
        Field::Bytes(bytes) if tag == wanted => found.push(bytes),
        Field::Bytes(_) | Field::Number(_) => {}
    };
    fields(message, collect).map_err(wrong)?;
    Ok(found)
}
