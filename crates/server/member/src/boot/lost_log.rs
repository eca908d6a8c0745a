//! Operator-facing messages about a data directory that does not match the cluster.
//!
//! Source:     `consensus::Effect`; docs/decisions/0039.

use membership::Membership;
use types::{LogIndex, NodeId};

use crate::Options;

/// Warns that this member has lost entries that it had acknowledged, and is fetching them from the
/// leader.
pub(crate) fn report_lost(local: NodeId, first: LogIndex, last: LogIndex) {
    tracing::warn!(
        %local,
        missing = %format_args!("{first}..={last}"),
        "this member has lost log entries that it had acknowledged: its data directory is an \
        older copy, or its disk has lost writes; it fetches them from the leader and until then \
        votes only for members that have them"
    );
}

/// Tells the operator that this member has recovered its lost entries.
pub(crate) fn report_regained(local: NodeId, last: LogIndex) {
    tracing::info!(%local, %last, "this member has recovered its lost log entries");
}

/// Why a member's data does not fit its leader's.
#[derive(Clone, Copy)]
pub(crate) enum Divergence {
    /// The member has committed the entries `first` to `last`, but the leader has others there.
    Entries { leader: NodeId, first: LogIndex, last: LogIndex },
    /// The leader's history mark shows that its cluster was bootstrapped or restored separately.
    OtherHistory { leader: NodeId },
}

impl Divergence {
    /// Returns the message with which the member `local` stops.
    pub(crate) fn explain(
        self,
        options: &Options,
        membership: &Membership,
        local: NodeId,
    ) -> String {
        let cause = match self {
            Self::Entries { leader, first, last } => format!(
                "the other members have lost committed log entries: {first} to {last} of member \
                 {local} differ from those of its leader {leader}"
            ),
            Self::OtherHistory { leader } => format!(
                "the data of member {local} is from another cluster than that of the leader \
                 {leader}, although their IDs are the same: one of them began empty or from a \
                 snapshot without the other"
            ),
        };
        let cause = format!(
            "{cause}. This member may hold the only copy, so its data directory is left as it is"
        );

        // With `--initial-cluster-state=auto`, the next start tells the operator what to do.
        if options.policies.is_automatic {
            return cause;
        }

        let replace = manual_replacement(membership, local);
        format!(
            "{cause}. To continue with its data, stop the others and start it with \
             --force-new-cluster; to continue without its data, {replace}"
        )
    }
}

/// Returns the commands with which an operator replaces a member. The text completes a sentence of
/// a log message.
pub(crate) fn how_to_replace(options: &Options, membership: &Membership, id: NodeId) -> String {
    if options.policies.is_automatic {
        format!("restart it with --set-aside={id}")
    } else {
        manual_replacement(membership, id)
    }
}

fn manual_replacement(membership: &Membership, id: NodeId) -> String {
    let (name, urls) = match membership.members.get(&id) {
        Some(member) => (member.name.clone(), member.peer_urls.join(",")),
        // A member that has just joined is not in its own membership until it has applied the entry
        // that adds it. The operator then gets placeholders.
        None => ("NAME".to_owned(), "URLS".to_owned()),
    };
    format!(
        "run `etcdctl member remove {id}` and `etcdctl member add {name} --peer-urls={urls}` at \
        another member, empty this member's data directory, and start it with \
        --initial-cluster-state=existing"
    )
}

#[cfg(test)]
mod tests {
    use membership::Member;

    use super::*;

    #[test]
    fn the_suggested_etcdctl_commands_include_the_members_id_name_and_urls() {
        let mut membership = Membership::new(types::ClusterId(1));
        let member = Member {
            id: NodeId(0xab),
            name: "m2".to_owned(),
            peer_urls: vec!["http://a:1".to_owned(), "http://b:1".to_owned()],
            ..Member::default()
        };
        membership.members.insert(member.id, member);
        let text = manual_replacement(&membership, NodeId(0xab));
        assert!(text.contains("`etcdctl member remove ab`"), "{text}");
        assert!(
            text.contains("`etcdctl member add m2 --peer-urls=http://a:1,http://b:1`"),
            "{text}"
        );
    }
}
