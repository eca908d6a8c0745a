//! Finds out with reads whether a condition has held in the past. Unlike the silence of a watch,
//! their responses prove that nothing was missed.

use etch_client::etcdserverpb::request_op::Request;
use etch_client::etcdserverpb::{RangeRequest, RequestOp, TxnRequest};
use etch_client::mvccpb::KeyValue;
use etch_client::{Client, Error, Status, response_op};

/// etcd's default for `--max-txn-ops`.
const READS_MAX: usize = 128;
/// A larger response is dropped, and requested again with fewer reads.
const RESPONSE_MAX_BYTES: usize = 16 << 20;

/// What the keys of a range at one revision say about a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// It holds.
    Met,
    /// It does not hold.
    Unmet,
    /// It has not held at any time since this revision, so that period need not be read.
    UnmetSince(i64),
}

/// Whether a condition held for `range` at a revision after `after`, up to `newest`. As for a watch,
/// changes that have been compacted do not count.
///
/// # Errors
/// Fails if the cluster refuses a read, or if no member responds in time.
pub async fn was_met(
    client: &Client,
    range: &RangeRequest,
    after: i64,
    mut newest: i64,
    check: impl Fn(&[KeyValue]) -> Finding,
) -> Result<bool, Error> {
    let (mut reads, mut reads_max) = (1, READS_MAX);
    while newest > after {
        let revisions: Vec<i64> = (after + 1..=newest).rev().take(reads).collect();
        let bytes_max = if reads > 1 { RESPONSE_MAX_BYTES } else { usize::MAX };
        let outcome = client.with_response_limit(bytes_max).txn(reads_at(range, &revisions)).await;

        let responses = match outcome {
            Ok(response) => response.responses,
            Err(error) if reads > 1 && (error.is_too_large() || error.is_compacted()) => {
                reads /= 2;
                reads_max = reads;
                continue;
            }
            Err(error) if error.is_compacted() => break,
            Err(error) => return Err(error),
        };

        let mut responses = responses.into_iter().map(|it| it.response);
        for revision in revisions {
            let Some(Some(response_op::Response::Range(found))) = responses.next() else {
                return Err(Status::internal("the response to a read is missing").into());
            };
            let (unmet_since, next_reads) = match check(&found.kvs) {
                Finding::Met => return Ok(true),
                Finding::Unmet => (revision, reads_max),
                Finding::UnmetSince(since) => (since, 1),
            };
            newest = newest.min(unmet_since - 1);
            reads = next_reads;
        }
    }
    Ok(false)
}

fn reads_at(range: &RangeRequest, revisions: &[i64]) -> TxnRequest {
    let read = |revision: &i64| {
        let range = RangeRequest { revision: *revision, ..range.clone() };
        RequestOp { request: Some(Request::RequestRange(range)) }
    };
    TxnRequest { success: revisions.iter().map(read).collect(), ..TxnRequest::default() }
}
