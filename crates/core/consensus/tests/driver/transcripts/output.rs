//! The output lines of transcripts.
//!
//! `5@2` is the entry with index 5 and term 2. A message appears when it is sent, under the name
//! that etcd gives its type. A log write appears when it is finished: as `syncs` if it is durable,
//! and otherwise as `writes`.

use std::collections::BTreeSet;

use consensus::{Effect, Role};
use proto::raftpb::{ConfChange, Entry, EntryType, Message, MessageType, SnapshotMetadata};
use types::{NodeId, Term};

use crate::harness::{Event, Peer, Wal, Write};

/// Describes events that happened while the members in `cut` were disconnected.
pub(super) fn events(events: Vec<(u64, Event)>, cut: &BTreeSet<u64>) -> Vec<String> {
    let mut lines = Vec::new();
    for (id, event) in events {
        let texts = match event {
            Event::Sent(mut messages) => {
                // raft-rs broadcasts in the order of a hash map.
                messages.sort_by_key(|message| message.to);
                messages.iter().map(|sent| message(sent, cut)).collect()
            }
            Event::Effect(returned) => Vec::from_iter(effect(&returned)),
            Event::Wrote(finished) => Vec::from_iter(write(&finished)),
            Event::Applied(applied) => vec![format!("applies {}", entry(&applied))],
            Event::Installed(metadata) => vec![format!("installs {}", snapshot(&metadata))],
        };
        lines.extend(texts.iter().map(|text| format!("n{id} {text}")));
    }
    lines
}

pub(super) fn status(peer: &Peer) -> String {
    let status = peer.driver.status();
    let role = role(status.role, status.term, status.leader);
    let (last, commit, applied) = (status.last_index, status.commit, status.applied);
    format!("n{} {role}: last={last} commit={commit} applied={applied}", status.id.0)
}

pub(super) fn log(wal: &Wal) -> String {
    let start = (wal.snapshot.index > 0).then(|| snapshot(&wal.snapshot));
    Vec::from_iter(start.into_iter().chain(wal.entries.iter().map(entry))).join(" ")
}

pub(super) fn is_lost(message: &Message, cut: &BTreeSet<u64>) -> bool {
    cut.contains(&message.from) || cut.contains(&message.to)
}

/// Names the type of a message. The queries about logs after a start, and their replies, travel as
/// heartbeat responses but get names of their own.
pub(super) fn kind(message: &Message) -> String {
    match message.context.first_chunk() {
        Some(b"\0\0\0\0\0\0\0\0log end?") => "LogQuery".to_owned(),
        Some(b"\0\0\0\0\0\0\0\0log end:") => "LogReply".to_owned(),
        _ => format!("{:?}", message.message_type),
    }
}

fn message(message: &Message, cut: &BTreeSet<u64>) -> String {
    let Message { to, term, index, log_term, commit, reject, reject_hint, .. } = *message;
    let mut parts = vec![format!("-> n{to} {}", kind(message))];
    parts.extend((term > 0).then(|| format!("term={term}")));
    let read = (!message.context.is_empty()).then(|| "(for a read)".to_owned());
    match message.message_type {
        MessageType::Prop => parts.extend(message.entries.iter().map(content)),
        MessageType::App => {
            parts.push(format!("after={index}@{log_term} commit={commit}"));
            parts.extend(message.entries.iter().map(entry));
        }
        MessageType::AppResp if reject => {
            parts.push(format!("refused index={index} hint={reject_hint}@{log_term}"));
        }
        MessageType::AppResp | MessageType::ReadIndexResp => parts.push(format!("index={index}")),
        MessageType::PreVote | MessageType::Vote => parts.push(format!("last={index}@{log_term}")),
        MessageType::PreVoteResp | MessageType::VoteResp => {
            parts.push(if reject { "refused" } else { "granted" }.to_owned());
        }
        MessageType::Snap => parts.extend(message.snapshot.iter().map(|s| snapshot(&s.metadata))),
        MessageType::Heartbeat => {
            parts.push(format!("commit={commit}"));
            parts.extend(read);
        }
        MessageType::HeartbeatResp if term == 0 => {
            parts.push(format!("last={index}@{log_term}"));
            parts.extend((commit > 0).then(|| format!("acknowledged={commit}")));
        }
        MessageType::HeartbeatResp => parts.extend(read),
        MessageType::TransferLeader | MessageType::TimeoutNow | MessageType::ReadIndex => {}
    }
    parts.extend(is_lost(message, cut).then(|| "(lost)".to_owned()));
    parts.join(" ")
}

fn effect(effect: &Effect) -> Option<String> {
    Some(match effect {
        // These appear when they have been carried out.
        Effect::Send(_)
        | Effect::SendSnapshot(_)
        | Effect::Persist { .. }
        | Effect::Apply(_)
        | Effect::InstallSnapshot(_) => return None,
        Effect::Role { term, leader, role: new, .. } => role(*new, *term, *leader),
        Effect::ConfState { conf_state, .. } => {
            let (voters, learners) = (members(&conf_state.voters), members(&conf_state.learners));
            format!("has voters [{voters}] and learners [{learners}]")
        }
        Effect::ReadReady { requests, index } => {
            format!("may answer {} read(s) at index {index}", requests.len())
        }
        Effect::ReadDropped { requests } => format!("drops {} read(s)", requests.len()),
        Effect::Rejected { reason, .. } => format!("rejects the proposal: {reason:?}"),
        Effect::Fetch(it) => format!("reads {} to {} for n{}", it.first, it.last, it.to.0),
        Effect::WantSnapshot { to } => format!("needs a snapshot for n{}", to.0),
        Effect::LostEntries { first, last } => format!("has lost entries {first} to {last}"),
        Effect::RegainedEntries { last } => format!("has regained the entries up to {last}"),
        Effect::CommittedConflict { leader, first, last } => {
            format!("differs from n{} in committed entries {first} to {last}", leader.0)
        }
    })
}

fn role(role: Role, term: Term, leader: Option<NodeId>) -> String {
    match role {
        Role::Follower => match leader {
            None => format!("has no leader in term {term}"),
            Some(leader) => format!("follows n{} in term {term}", leader.0),
        },
        Role::PreCandidate => format!("is a pre-candidate in term {term}"),
        Role::Candidate => format!("is a candidate in term {term}"),
        Role::Leader => format!("leads in term {term}"),
    }
}

/// Describes a write; `None` if it only makes messages wait for earlier writes.
fn write(write: &Write) -> Option<String> {
    let mut parts = Vec::from_iter(write.snapshot.iter().map(snapshot));
    parts.extend(write.entries.iter().map(entry));
    if let Some(state) = write.hard_state {
        parts.push(format!("term={}", state.term));
        parts.extend((state.vote > 0).then(|| format!("vote=n{}", state.vote)));
        parts.push(format!("commit={}", state.commit));
    }
    let verb = if write.must_sync { "syncs" } else { "writes" };
    (!parts.is_empty()).then(|| format!("{verb} {}", parts.join(" ")))
}

fn entry(entry: &Entry) -> String {
    format!("[{}@{} {}]", entry.index, entry.term, content(entry))
}

fn content(entry: &Entry) -> String {
    if entry.entry_type == EntryType::ConfChange {
        let change = ConfChange::decode(entry.data.clone()).unwrap();
        format!("{:?} n{}", change.change_type, change.node_id)
    } else if entry.data.is_empty() {
        "empty".to_owned()
    } else {
        String::from_utf8_lossy(&entry.data).into_owned()
    }
}

fn snapshot(metadata: &SnapshotMetadata) -> String {
    format!("[snapshot {}@{}]", metadata.index, metadata.term)
}

fn members(ids: &[u64]) -> String {
    Vec::from_iter(BTreeSet::from_iter(ids).iter().map(|id| format!("n{id}"))).join(" ")
}
