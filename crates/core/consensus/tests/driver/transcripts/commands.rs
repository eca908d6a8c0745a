//! The commands of transcripts.
//!
//! Members write and apply at once, but messages stay on the network until a command delivers them.
//!
//! ```text
//! cluster 3            start again with the new members n1 to n3, and no leader
//! join n4              start a member with an empty log
//! deliver n2 n3        deliver the messages that are on their way to these members
//! settle               deliver messages until there are none left
//! tick 5               advance all clocks by a heartbeat interval and settle, five times
//! status               print the state of each member
//! brief COMMAND        leave messages and log writes out of the output
//! quiet COMMAND        print nothing
//!
//! n1 elect             campaign, settle, and check that n1 leads
//! n1 campaign          start an election, as after an election timeout
//! n1 propose TEXT      propose an entry
//! n1 read              request a linearizable read
//! n1 add-learner n4    propose a configuration change; also `promote` and `remove`
//! n1 transfer n2       transfer the leadership
//! n1 notice-exit n2    tell n1 that the process of n2 seems to have exited
//! n1 compact           take a snapshot, and drop the log before it
//! n1 log               print the durable log
//! n1 miss App          lose the messages of this type that are on their way to n1
//! n1 disconnect        lose all messages from and to n1, until `reconnect`
//! n1 stall-disk        finish no write, until `resume-disk` or a restart
//! n1 exit              stop for good
//! n1 restart           lose what is not synced, and start again
//! n1 copy              copy the data directory; `restore` restarts from that copy
//! ```

use std::collections::{BTreeMap, VecDeque};

use consensus::Input;
use proto::raftpb::{ConfChangeType, Message};
use types::NodeId;

use super::output;
use crate::harness::{Event, Net, Wal};

/// Seed of the election timeouts.
const SEED: u64 = 1;
/// Rounds of deliveries after which `settle` fails.
const SETTLE_ROUNDS_MAX: usize = 100;

/// The members that a transcript controls.
pub(super) struct Cluster {
    net: Net,
    copies: BTreeMap<u64, (Wal, u64)>,
    last_request: u64,
}

impl Cluster {
    pub(super) fn new(size: u64) -> Self {
        let mut net = Net::bootstrapped(&Vec::from_iter(1..=size), SEED);
        net.events = Some(Vec::new());
        Self { net, copies: BTreeMap::new(), last_request: 0 }
    }

    /// Runs a command and returns the lines of its output.
    pub(super) fn run(&mut self, command: &str) -> Result<Vec<String>, String> {
        let arguments: Vec<&str> = command.split_whitespace().collect();
        let (arguments, is_shown): (&[&str], fn(&Event) -> bool) = match &arguments[..] {
            ["status"] => return Ok(self.net.peers.values().map(output::status).collect()),
            [name, "log"] => return Ok(vec![output::log(&self.net.copy(self.running(name)?).0)]),
            ["quiet", rest @ ..] => (rest, |_| false),
            ["brief", rest @ ..] => (rest, |e| !matches!(e, Event::Sent(_) | Event::Wrote(_))),
            all => (all, |_| true),
        };
        self.run_on_cluster(arguments)?;
        let mut events = self.net.events.replace(Vec::new()).unwrap();
        events.retain(|(_, event)| is_shown(event));
        Ok(output::events(events, &self.net.cut))
    }

    fn run_on_cluster(&mut self, arguments: &[&str]) -> Result<(), String> {
        match arguments {
            ["cluster", size] => *self = Self::new(number(size)?),
            ["join", name] => self.net.join(member(name)?),
            ["deliver", names @ ..] if !names.is_empty() => {
                for name in names {
                    self.deliver(self.running(name)?);
                }
            }
            ["settle"] => self.settle(),
            ["tick", count] => (0..number(count)?).for_each(|_| self.tick()),
            [name, rest @ ..] if member(name).is_ok() => {
                let id = self.running(name)?;
                self.run_on_member(id, rest)?;
                self.finish_local_work(id);
            }
            _ => return Err(unknown(arguments)),
        }
        Ok(())
    }

    fn run_on_member(&mut self, id: u64, arguments: &[&str]) -> Result<(), String> {
        self.last_request += 1;
        let (net, request) = (&mut self.net, self.last_request);
        match *arguments {
            ["elect"] => {
                net.step(id, Input::Campaign);
                self.settle();
                assert_eq!(self.net.leader(), Some(id));
            }
            ["campaign"] => net.step(id, Input::Campaign),
            ["propose", text] => net.propose(id, request, text),
            ["read"] => net.read(id, request),
            ["add-learner", name] => {
                net.change(id, request, ConfChangeType::AddLearnerNode, member(name)?);
            }
            ["promote", name] => net.change(id, request, ConfChangeType::AddNode, member(name)?),
            ["remove", name] => net.change(id, request, ConfChangeType::RemoveNode, member(name)?),
            ["transfer", name] => net.step(id, Input::TransferLeader(NodeId(member(name)?))),
            ["notice-exit", name] => net.step(id, Input::PeerExited(NodeId(member(name)?))),
            ["compact"] => net.checkpoint(id),
            ["miss", kind] => {
                if self.lose(|m| m.to == id && output::kind(m) == kind) == 0 {
                    return Err(format!("no {kind} is on its way to n{id}"));
                }
            }
            ["disconnect"] => _ = net.cut.insert(id),
            ["reconnect"] => _ = net.cut.remove(&id),
            ["stall-disk"] => _ = net.slow_disks.insert(id),
            ["resume-disk"] => _ = net.slow_disks.remove(&id),
            ["exit"] => {
                net.cut.insert(id);
                net.peers.remove(&id);
            }
            ["restart"] => {
                net.slow_disks.remove(&id);
                net.crash(id, 0, false);
            }
            ["copy"] => _ = self.copies.insert(id, net.copy(id)),
            ["restore"] => {
                let copy = self.copies.get(&id).ok_or_else(|| format!("n{id} has no copy"))?;
                net.put_back(id, copy.clone());
            }
            _ => return Err(unknown(arguments)),
        }
        Ok(())
    }

    fn tick(&mut self) {
        for id in self.ids() {
            self.net.step(id, Input::Tick);
            self.finish_local_work(id);
        }
        self.settle();
    }

    /// Lets the members take turns by ID. [`Net::settle`] delivers in the order of sending, which
    /// for a broadcast is the order of a hash map in raft-rs.
    fn settle(&mut self) {
        for _ in 0..SETTLE_ROUNDS_MAX {
            self.ids().into_iter().for_each(|id| self.deliver(id));
            if self.net.wire.is_empty() {
                return;
            }
        }
        panic!("messages are still on their way: {:?}", self.net.wire);
    }

    fn deliver(&mut self, id: u64) {
        for message in self.take(|message| message.to == id) {
            self.net.deliver(message, false);
            self.finish_local_work(id);
        }
    }

    fn finish_local_work(&mut self, id: u64) {
        while self.net.peers.contains_key(&id) && self.net.work(id) {}
        // What the output shows as lost must not arrive after a later `reconnect`.
        let cut = self.net.cut.clone();
        self.lose(|message| output::is_lost(message, &cut));
    }

    /// Loses the matching messages, and returns their number.
    fn lose(&mut self, matches: impl Fn(&Message) -> bool) -> usize {
        let messages = self.take(matches);
        let count = messages.len();
        messages.into_iter().for_each(|message| self.net.deliver(message, true));
        count
    }

    fn take(&mut self, matches: impl Fn(&Message) -> bool) -> VecDeque<Message> {
        let (taken, rest) = self.net.wire.drain(..).partition(matches);
        self.net.wire = rest;
        taken
    }

    fn ids(&self) -> Vec<u64> {
        self.net.peers.keys().copied().collect()
    }

    fn running(&self, name: &str) -> Result<u64, String> {
        let id = member(name).ok().filter(|id| self.net.peers.contains_key(id));
        id.ok_or_else(|| format!("`{name}` is not a running member"))
    }
}

fn member(name: &str) -> Result<u64, String> {
    number(name.strip_prefix('n').ok_or_else(|| format!("`{name}` is not a member"))?)
}

fn number(word: &str) -> Result<u64, String> {
    word.parse().map_err(|_| format!("`{word}` is not a number"))
}

fn unknown(arguments: &[&str]) -> String {
    format!("unknown command `{}`", arguments.join(" "))
}
