//! The floor's messages: a header, padded to the size of the real message.

use anyhow::{Context as _, Result};

/// Size of a value in bytes.
pub(crate) const VALUE_BYTES: usize = 4096;

/// What a message stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A client's linearizable get.
    Get,
    /// The response to it, with a value.
    Got,
    /// A client's update, or a follower's proposal of it.
    Update,
    /// The response to the client.
    Updated,
    /// An event with the new and the previous value.
    Event,
    /// Asks whether the leader still leads. A leader and one follower are a quorum, so either asks
    /// the other.
    ReadIndex,
    /// The response to it.
    ReadIndexResponse,
    /// An entry for a follower's log.
    Append,
    /// The same for the follower that has proposed it.
    AppendOwn,
    /// A follower has the entries up to an index on its disk.
    Appended,
    /// Only the commit index.
    Commit,
    /// The leader's heartbeat.
    Heartbeat,
    /// The response to it.
    Alive,
}

/// All kinds, in the order of their declaration.
const KINDS: [Kind; 13] = [
    Kind::Get,
    Kind::Got,
    Kind::Update,
    Kind::Updated,
    Kind::Event,
    Kind::ReadIndex,
    Kind::ReadIndexResponse,
    Kind::Append,
    Kind::AppendOwn,
    Kind::Appended,
    Kind::Commit,
    Kind::Heartbeat,
    Kind::Alive,
];

impl Kind {
    /// Returns the size in bytes of the real message before encryption, with its frames.
    pub(crate) const fn bytes(self) -> usize {
        match self {
            Self::Got | Self::Update | Self::Append | Self::AppendOwn => VALUE_BYTES + 160,
            Self::Event => 2 * VALUE_BYTES + 160,
            Self::Get | Self::Updated => 80,
            _ => 50,
        }
    }
}

/// The head of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Message {
    /// What the message stands for.
    pub(crate) kind: Kind,
    /// The number of the client's request, or the index in [`Kind::Appended`].
    pub(crate) number: u64,
    /// The sender's commit index.
    pub(crate) commit: u64,
}

impl Message {
    /// Appends the message to `bytes`.
    pub(crate) fn write(self, bytes: &mut Vec<u8>) {
        let end = bytes.len() + self.kind.bytes();
        bytes.push(self.kind as u8);
        bytes.extend(self.number.to_le_bytes());
        bytes.extend(self.commit.to_le_bytes());
        bytes.resize(end, 0);
    }

    /// Removes the first message from `bytes`, if all of it is there.
    ///
    /// # Errors
    /// If its kind is unknown.
    pub(crate) fn take(bytes: &mut Vec<u8>) -> Result<Option<Self>> {
        let Some(first) = bytes.first() else { return Ok(None) };
        let kind = *KINDS.get(usize::from(*first)).context("a message of an unknown kind")?;
        if bytes.len() < kind.bytes() {
            return Ok(None);
        }
        let integer = |at: usize| bytes[at..at + 8].try_into().map(u64::from_le_bytes);
        let message = Self { kind, number: integer(1)?, commit: integer(9)? };
        bytes.drain(..kind.bytes());
        Ok(Some(message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_decoded_only_after_its_last_byte_arrives() {
        for kind in KINDS {
            let (message, mut bytes) = (Message { kind, number: 7, commit: 9 }, Vec::new());
            message.write(&mut bytes);
            bytes.pop();
            assert_eq!(Message::take(&mut bytes).unwrap(), None);
            bytes.push(0);
            assert_eq!((Message::take(&mut bytes).unwrap(), bytes.len()), (Some(message), 0));
        }
        assert!(Message::take(&mut vec![99]).is_err());
    }
}
