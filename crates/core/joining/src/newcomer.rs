//! A member without data. It sends rounds of hello messages to the others until it has a [`Plan`]:
//! the cluster to start or join, and the source of its first data.

use std::collections::BTreeMap;

use types::NodeId;

use crate::protocol::{
    Hello, Identity, Listed, Plan, Presence, Reply, Round, Source, State, Verdict,
};
use crate::recovery::LostMajority;

/// The maximum number of members outside `--initial-cluster` that are remembered, so that they get
/// a hello too.
pub(crate) const UNLISTED_MAX: usize = 16;

/// What a member without data does after it has sent a [`Hello`] to the others and collected their
/// replies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Wait, for the given reason, and then start another round.
    Wait(String),
    /// Start a new cluster of these members. The caller chooses the [`Source`] of the first data,
    /// and follows the plan that [`Plan::bootstrap`] returns.
    Bootstrap(Vec<Identity>),
    /// Store this plan, and start or join the cluster that it names.
    Follow(Plan),
    /// Start over with a new ID.
    ChangeId,
}

/// The state of an empty member.
pub struct Newcomer {
    /// The member's identity. The caller must have stored the ID on disk. A round that ends with
    /// [`Decision::Follow`] can change the ID, so the caller must store it again with the plan.
    pub own: Identity,
    /// The plan that the member follows. After a decision, the caller must persist the plan and set
    /// this field before the next reply.
    pub plan: Option<Plan>,
    /// Why the caller could not carry out the last decision, for example because a restore failed.
    /// Replies pass this message on to the other members.
    pub obstacle: Option<String>,
    /// Whether it has `--archive-url`.
    pub has_archive: bool,
    /// The IDs in `--set-aside`: the members whose data the operator wants to discard. This member
    /// does not join while one of them still takes part in a cluster, because it would copy the
    /// unwanted data. The list is cleared after the first round in which none of them takes part.
    pub discarded: Vec<NodeId>,
    listed: Listed,
    /// Members with data that have sent a hello but are not in `--initial-cluster`.
    unlisted: Listed,
    is_standby: bool,
    /// The known leader, which may be missing from `--initial-cluster`.
    leader: Option<Identity>,
    /// For each name in `--initial-cluster`, the ID in the last hello from that member.
    seen: BTreeMap<String, NodeId>,
    /// Whether a member from `--initial-cluster` has sent a hello with a new ID during this round.
    ///
    /// That peer may have lost its data directory and started again. It has just been told that
    /// this member is empty and has no plan, so it may plan a new cluster. But a reply of this
    /// round may still carry a plan that the peer made before the loss. So this member must not
    /// take its first plan from this round.
    is_round_stale: bool,
}

impl Newcomer {
    /// Creates the state. `listed` is `--initial-cluster`. A standby, a member that must stay a
    /// learner, only joins a running cluster; it never helps to bootstrap a new cluster.
    #[must_use]
    pub fn new(own: Identity, plan: Option<Plan>, listed: Listed, is_standby: bool) -> Self {
        Self {
            own,
            plan,
            obstacle: None,
            has_archive: false,
            discarded: Vec::new(),
            listed,
            unlisted: Listed::new(),
            is_standby,
            leader: None,
            seen: BTreeMap::new(),
            is_round_stale: false,
        }
    }

    /// Responds to another member.
    pub fn reply(&mut self, Hello { from, is_empty, .. }: &Hello) -> Reply {
        if self.listed.contains_key(&from.name) {
            // A member gets a new ID whenever it starts on a new data directory. So a sender whose
            // ID was not seen before may have lost its previous data directory.
            let previous_id = self.seen.insert(from.name.clone(), from.id);
            self.is_round_stale |= previous_id != Some(from.id);
        } else if !is_empty && self.unlisted.len() < UNLISTED_MAX {
            // A member with data shows that a cluster exists, even if `--initial-cluster` lacks
            // that member. Remember it, so that the next rounds ask it too.
            self.unlisted.insert(from.name.clone(), from.peer_urls.clone());
        }

        self.describe()
    }

    /// Returns this member's response to the leader's query of who listens at its peer URL. The
    /// leader sends that query before it admits the member.
    #[must_use]
    pub fn presence(&self) -> Presence {
        Presence { id: self.own.id, wants_vote: !self.is_standby, ..Presence::default() }
    }

    /// Returns the next hello, and its receivers.
    pub fn begin_round(&mut self) -> (Hello, Listed) {
        self.is_round_stale = false;

        let mut receivers = self.listed.clone();
        receivers.extend(self.unlisted.clone());
        receivers.remove(&self.own.name);
        // Only the leader can admit this member, and `--initial-cluster` may lack the leader.
        // `take` forgets the leader, so the leader is added only if a reply in the previous round
        // has named it.
        if let Some(Identity { name, peer_urls, .. }) = self.leader.take() {
            receivers.entry(name).or_insert(peer_urls);
        }

        let hello = Hello {
            from: self.own.clone(),
            // Do not ask to join while a member that `--set-aside` names may still run with its
            // unwanted data.
            is_empty: self.discarded.is_empty(),
            takes_reservation: self.plan.is_none(),
        };
        (hello, receivers)
    }

    /// Decides what to do after the replies to one hello. `round` must have an entry for each
    /// receiver that [`Self::begin_round`] has returned.
    pub fn decide(&mut self, round: &Round) -> Decision {
        let replies = || round.values().flatten();
        let running = || replies().filter_map(Reply::running);
        self.leader = running().find_map(|state| state.leader.clone());

        // While a member that `--set-aside` names still takes part in the cluster, joining could
        // copy the data that the operator wants to discard.
        let must_be_set_aside =
            |reply: &&Reply| reply.active().is_some() && self.discarded.contains(&reply.from.id);
        if let Some(reply) = replies().find(must_be_set_aside) {
            return Decision::Wait(format!(
                "--set-aside also names {}; restart that member too",
                reply.from.name
            ));
        }
        self.discarded.clear();

        // A cluster never admits a removed ID again.
        if running().any(|state| state.verdict == Some(Verdict::Removed)) {
            return Decision::ChangeId;
        }

        // If the operator has run `member add` for this member's URLs, take the ID that the command
        // has reserved. The added voter may have cost the cluster its quorum, and then there is no
        // leader that could admit this member under the ID that it chose itself. A member with a
        // stored plan is offered no such ID, because its hello does not set `takes_reservation`.
        if !self.is_round_stale
            && let Some((id, plan)) = reserved_place(round)
        {
            self.own.id = id;
            return Decision::Follow(plan);
        }

        let decision = match self.best_plan(round) {
            // A peer may have lost its data directory during this round, and the plan may date from
            // before that loss; see `is_round_stale`.
            Some(_) if self.is_round_stale && self.plan.is_none() => {
                Decision::Wait("another member has just started".to_owned())
            }
            Some(plan) => Decision::Follow(plan),
            // A cluster exists or is planned without this member, so it must not plan another.
            None if replies().any(|reply| reply.plan.is_some() || reply.running().is_some()) => {
                Decision::Wait(self.why_not_admitted(round))
            }
            None => match self.initial_members(round) {
                Ok(members) => Decision::Bootstrap(members),
                Err(reason) => Decision::Wait(reason),
            },
        };

        self.check_decision(&decision, round);
        decision
    }

    /// Asserts what must hold, whatever the replies say, before the caller stores a plan.
    fn check_decision(&self, decision: &Decision, round: &Round) {
        match decision {
            Decision::Bootstrap(members) => {
                assert_eq!(self.plan, None, "a volume plans a second cluster");
                let planner = members.iter().map(|member| &member.name).min();
                assert_eq!(planner, Some(&self.own.name), "another voter plans the cluster");
                let has_data = round.values().flatten().any(|reply| reply.running().is_some());
                assert!(!has_data, "a cluster is planned although a member has data");
            }
            Decision::Follow(plan) if self.plan.as_ref() != Some(plan) => {
                let is_member = plan.members.iter().any(|member| member.id == self.own.id);
                assert!(is_member, "the new plan lacks member {}", self.own.id);
                match &self.plan {
                    Some(stored) => assert_eq!(stored.cluster, plan.cluster, "an ID is used twice"),
                    None => assert!(!self.is_round_stale, "a plan is taken from a stale round"),
                }
            }
            Decision::Follow(_) | Decision::Wait(_) | Decision::ChangeId => {}
        }
    }

    fn describe(&self) -> Reply {
        let listed = self.listed.clone();
        let obstacle = self.obstacle.clone();
        let state = State::Empty {
            listed,
            is_standby: self.is_standby,
            has_archive: self.has_archive,
            obstacle,
            salvageable: None,
        };
        Reply { from: self.own.clone(), plan: self.plan.clone(), state }
    }

    /// Returns the plan to follow, from among the stored plan and the plans in the replies.
    fn best_plan(&self, round: &Round) -> Option<Plan> {
        let replies = || round.values().flatten();

        // A plan comes from a cluster that has admitted this member, or from a member that passes
        // on the plan of a new cluster.
        let admitted = replies().filter_map(Reply::running).filter_map(|state| {
            match state.verdict.clone()? {
                Verdict::Admitted(members) => {
                    Some(Plan { cluster: state.cluster, members, source: Source::Leader })
                }
                Verdict::Pending(_) | Verdict::Removed => None,
            }
        });
        let of_new_clusters = replies()
            .filter_map(|reply| reply.plan.clone())
            .filter(|plan| plan.source != Source::Leader);

        // An ID must never be used in two clusters, so a stored plan fixes the cluster.
        let offered = admitted.chain(of_new_clusters).filter(|plan| {
            plan.members.iter().any(|member| member.id == self.own.id)
                && self.plan.as_ref().is_none_or(|own| own.cluster == plan.cluster)
        });

        // A member can be offered several plans for the same cluster, for example if it is an
        // initial member and the others are already running. The lowest rank wins.
        offered.chain(self.plan.clone()).min_by_key(|plan| match plan.source {
            // The cluster starts without data, so the member can build its first log from the plan
            // alone, without help from a leader or an archive.
            Source::Nothing => 0,
            // Prefer the leader's data to a restore from the archive: if a member starts late, the
            // archive's retention may already have deleted the state to restore.
            Source::Leader => 1,
            Source::Archive(_) => 2,
        })
    }

    fn why_not_admitted(&self, round: &Round) -> String {
        // Pass on the reason that another member gives. Prefer a member that takes part in its
        // cluster over a member that is itself kept out.
        let mut states: Vec<_> = round.values().flatten().filter_map(Reply::running).collect();
        states.sort_by_key(|state| state.fence.is_some());
        for state in states {
            if let Some(Verdict::Pending(reason)) = &state.verdict {
                return reason.clone();
            }
        }

        if let Some(lost) = LostMajority::find(&self.describe(), round) {
            return lost.to_string();
        }

        let running =
            || round.values().flatten().filter_map(|reply| Some((&reply.from, reply.running()?)));
        if running().any(|(_, one)| running().any(|(_, other)| !one.shares_history(other))) {
            return "the other members have different histories; their logs name the remedy"
                .to_owned();
        }

        let remedy = match running().max_by_key(|(_, state)| state.voters.len()) {
            Some((Identity { id, name, .. }, state)) if state.voters.is_empty() => {
                format!(
                    ". {name} has joined it but has no data yet; if all other volumes are lost, restart it with --set-aside={id}"
                )
            }
            Some((Identity { name, .. }, state)) if state.leader.is_none() => {
                format!(
                    ". If the missing members will not return, start them empty, or run `etcdutl recover` on {name}"
                )
            }
            // No responder has data, so only a plan shows that the cluster exists. Or the responder
            // knows a leader, which has sent no decision. The operator needs no remedy here.
            _ => String::new(),
        };
        format!(
            "a cluster exists, but no leader has accepted the request to join{}{remedy}",
            failures(round)
        )
    }

    /// Returns the voters of a new cluster if this member must plan it, or else why it waits. Only
    /// the voter whose name sorts first plans a cluster, so that there is one plan.
    fn initial_members(&self, round: &Round) -> Result<Vec<Identity>, String> {
        if round.values().any(Result::is_err) {
            return Err(format!(
                "a new cluster needs all listed members, to be sure that none has data{}",
                failures(round)
            ));
        }
        // A member that has data, and is not in `--initial-cluster`, has sent a hello during this
        // round. So a cluster exists, although no reply of this round shows it.
        if let Some(name) = self.unlisted.keys().find(|name| !round.contains_key(*name)) {
            return Err(format!("{name} has data"));
        }

        // Every listed member must be empty and have the same settings, or the members could
        // disagree about who plans the cluster and from which source.
        let own = self.describe();
        let mut voters = BTreeMap::new();
        for name in self.listed.keys() {
            // The round has no entry for this member itself. The `else` branch cannot be reached,
            // because a round with a failed request has already been refused above.
            let Ok(Reply { from, state, .. }) = round.get(name).map_or(Ok(&own), Result::as_ref)
            else {
                continue;
            };

            match state {
                // A member with corrupt data reports an empty `--initial-cluster`. Its files may be
                // the last copy of a cluster's data, so no new cluster is started.
                State::Empty { listed, obstacle: Some(obstacle), .. } if listed.is_empty() => {
                    return Err(format!("{name} reports: {obstacle}"));
                }
                State::Empty { has_archive, is_standby: false, .. }
                    if *has_archive != self.has_archive =>
                {
                    return Err(format!(
                        "only one of {name} and this member has --archive-url; give all members the same settings"
                    ));
                }
                State::Empty { listed, is_standby, obstacle, .. }
                    if *listed == self.listed && from.name == *name =>
                {
                    if !is_standby {
                        voters.insert(name, (from.clone(), obstacle));
                    }
                }
                // The responder has another `--initial-cluster`, or another name than the list
                // gives for its address. It cannot be `Running`, because `decide` calls this
                // function only if no responder has data.
                _ => {
                    return Err(format!(
                        "{name} has a different --name or --initial-cluster; give all members the same list"
                    ));
                }
            }
        }

        match voters.first_key_value() {
            None => Err(
                "all members would stay learners; set --learner-serves-clients only on a standby"
                    .to_owned(),
            ),
            Some((name, _)) if **name == self.own.name => {
                Ok(voters.into_values().map(|(identity, _)| identity).collect())
            }
            Some((name, (_, Some(obstacle)))) => Err(format!("{name} reports: {obstacle}")),
            Some((name, _)) => Err(format!(
                "all members are empty; {name} bootstraps the cluster once it reaches them"
            )),
        }
    }
}

/// Returns the ID that `member add` has reserved for an empty member, and the plan to join with it.
///
/// A member that lags may offer an ID that has been used in the meantime, so a single member's
/// offer is not enough: the leader must offer the same ID. But adding a voter can cost the cluster
/// its quorum, and with it the leader. So the ID is also taken if all other voters offer it.
fn reserved_place(round: &Round) -> Option<(NodeId, Plan)> {
    let offers = || {
        round.values().flatten().filter_map(|reply| {
            let state = reply.active()?;
            Some((reply.from.id, state, state.reservation.as_ref()?))
        })
    };

    offers().find_map(|(_, state, reservation)| {
        let confirms = |member: &Identity| {
            offers().any(|(from, _, other)| from == member.id && other.id == reservation.id)
        };
        let is_confirmed = state.leader.as_ref().is_some_and(confirms)
            || state.voters.iter().all(|voter| voter.id == reservation.id || confirms(voter));

        let members = reservation.members.clone();
        let plan = Plan { cluster: state.cluster, members, source: Source::Leader };
        is_confirmed.then_some((reservation.id, plan))
    })
}

pub(crate) fn failures(round: &Round) -> String {
    round
        .iter()
        .filter_map(|(name, reply)| Some(format!("; {name}: {}", reply.as_ref().err()?)))
        .collect()
}
