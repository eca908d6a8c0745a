//! The messages of the log check. Each travels as a heartbeat response with term 0, which raft
//! never sends, and which Go's etcd drops or ignores.
//!
//! ```text
//!  log_term, index   the end of the sender's log
//!  reject_hint       the sender's term
//!  commit            in a reply: the index of `acknowledged`
//!  context           8 zeros | "log end?" | run ID
//!                    8 zeros | "log end:" | run ID | term of `acknowledged` | voters
//! ```
//!
//! Numbers in the context have eight bytes and are big-endian. A leader of etcd 3.7 interprets the
//! first eight bytes as the number of reads that the sender confirms, so those bytes must be zero.

use proto::raftpb::{Message, MessageType};
use types::{NodeId, Term};

use super::MEMBERS_MAX;
use crate::log::LogEnd;

const QUERY: &[u8; 16] = b"\0\0\0\0\0\0\0\0log end?";
const REPLY: &[u8; 16] = b"\0\0\0\0\0\0\0\0log end:";

/// Random ID of one process run. It distinguishes replies to this run's queries from late replies
/// to an earlier run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::driver) struct RunId(pub(super) u64);

/// A query in which a restarted member asks another member for its term and the end of its log, or
/// the reply to that query.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LogMessage {
    pub(super) from: NodeId,
    /// The sender's term.
    pub(super) term: Term,
    /// The end of the sender's log.
    pub(super) end: LogEnd,
    /// Identifies the process that sent the query. A reply repeats the query's ID.
    pub(super) run_id: RunId,
    pub(super) kind: Kind,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Query,
    Reply {
        /// The last committed entry that the asking member had acknowledged to the sender.
        acknowledged: LogEnd,
        /// The voters that the sender knows. Only the first [`MEMBERS_MAX`] are transmitted.
        voters: Vec<NodeId>,
    },
}

impl LogMessage {
    pub(super) fn encode(&self, to: NodeId) -> Message {
        let mut numbers = vec![self.run_id.0];
        let (tag, commit) = match &self.kind {
            Kind::Query => (QUERY, 0),
            Kind::Reply { acknowledged, voters } => {
                numbers.push(acknowledged.term.0);
                numbers.extend(voters.iter().take(MEMBERS_MAX).map(|id| id.0));
                (REPLY, acknowledged.index.0)
            }
        };
        let numbers = numbers.into_iter().flat_map(u64::to_be_bytes);

        Message {
            message_type: MessageType::HeartbeatResp,
            from: self.from.0,
            to: to.0,
            log_term: self.end.term.0,
            index: self.end.index.0,
            reject_hint: self.term.0,
            commit,
            context: tag.iter().copied().chain(numbers).collect(),
            ..Message::default()
        }
    }

    /// Decodes a query or a reply of the log check; returns `None` if `message` is neither.
    pub(super) fn decode(message: &Message) -> Option<Self> {
        if message.message_type != MessageType::HeartbeatResp || message.term != 0 {
            return None;
        }

        let (tag, rest) = message.context.split_first_chunk()?;
        let (chunks, _) = rest.as_chunks();
        let mut numbers = chunks.iter().copied().map(u64::from_be_bytes);
        let run_id = RunId(numbers.next()?);
        let kind = match tag {
            QUERY => Kind::Query,
            REPLY => Kind::Reply {
                // `encode` always writes the term. If a reply lacks it, term 0 is used, which ranks
                // below every log that has an entry.
                acknowledged: LogEnd::new(numbers.next().unwrap_or(0), message.commit),
                voters: numbers.filter(|&id| id != 0).take(MEMBERS_MAX).map(NodeId).collect(),
            },
            _ => return None,
        };

        let end = LogEnd::new(message.log_term, message.index);
        Some(Self {
            from: NodeId(message.from),
            term: Term(message.reject_hint),
            end,
            run_id,
            kind,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply() -> LogMessage {
        let kind = Kind::Reply { acknowledged: LogEnd::new(3, 4), voters: vec![NodeId(5)] };
        let end = LogEnd::new(6, 7);
        LogMessage { from: NodeId(1), term: Term(8), end, run_id: RunId(9), kind }
    }

    #[test]
    fn a_log_query_reply_encodes_its_three_terms_in_separate_fields() {
        let message = reply().encode(NodeId(2));
        assert_eq!((message.context[31], message.log_term, message.reject_hint), (3, 6, 8));
        assert_eq!(LogMessage::decode(&message), Some(reply()));
    }

    #[test]
    fn unrelated_or_truncated_messages_do_not_decode_as_log_messages() {
        let valid = reply().encode(NodeId(2));
        for other in [
            Message { term: 1, ..valid.clone() },
            Message { message_type: MessageType::AppResp, ..valid.clone() },
            Message { context: valid.context.slice(1..), ..valid.clone() },
            Message { context: valid.context.slice(..23), ..valid.clone() },
        ] {
            assert_eq!(LogMessage::decode(&other), None, "{other:?}");
        }
    }
}
