//! The rules of `check upgrade`: the effects of a migration, and the obstacles to it.
//!
//! Source:     internals/mixed-versions.md.

use gourl::EndpointUrl;
use membership::{ClusterVersion, Release, announced_version};
use proto::etcdserverpb::AlarmType;
use proto::raftpb::Entry;
use types::NodeId;

use super::facts::{Facts, Files, Seen};
use super::short;

/// The result of a check, one sentence for each item.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// What will happen, and what the check could not see.
    pub(super) effects: Vec<String>,
    /// What must be done first.
    pub(super) obstacles: Vec<String>,
}

/// Evaluates a migration of the members to `target`.
pub(super) fn of(facts: &Facts, target: Release) -> Findings {
    let mut findings = Findings::default();
    findings.check_health(facts);
    match target.go_minor() {
        None => findings.check_for_etch(facts),
        Some(release) => {
            findings.check_versions_for_go(facts, release);
            findings.check_urls_for_go(facts, release);
            findings.check_v2_for_go(facts, release);
        }
    }
    match &facts.files {
        Some(files) => findings.check_files(files, target),
        None => findings.effects.push(
            "the members' logs cannot be checked remotely; check each data directory too"
                .to_owned(),
        ),
    }
    findings
}

impl Findings {
    fn check_health(&mut self, facts: &Facts) {
        for (member, seen) in &facts.members {
            let member = member.label();
            match seen {
                Seen::Silent(reason) => self.obstacles.push(format!(
                    "member {member} is not responding ({reason}); start or remove it, or if it is \
                     running, add an endpoint that leads to it"
                )),
                Seen::Leaderless => self
                    .obstacles
                    .push(format!("member {member} has no leader; etcdctl doctor says why")),
                Seen::NotAsked | Seen::Version(_) => {}
            }
        }
        // A member that does not respond has been reported already.
        let responds = |id: &NodeId| {
            facts.members.iter().any(|(it, seen)| it.id == *id && matches!(seen, Seen::Version(_)))
        };
        for (from, to) in facts.missing_links.iter().filter(|(_, to)| responds(to)) {
            self.obstacles.push(format!(
                "member {from} has no connection to member {to}; etcdctl doctor says more"
            ));
        }
        if facts.lacks_http && facts.cluster_version.is_none() {
            let text = "no member serves HTTP at its client URL, so the cluster version and the v2 \
                        keys are unknown; check a data directory instead";
            self.obstacles.push(text.to_owned());
        }
        if facts.files.is_some() && facts.members.len() > 1 {
            let text = "a data directory does not show whether the other members are running; \
                        check the endpoints before you stop this member";
            self.effects.push(text.to_owned());
        }
        for alarm in &facts.alarms {
            let (id, kind) = (NodeId(alarm.member_id), alarm.alarm());
            let text = format!("member {id} has the alarm {}", kind.as_str_name());
            match kind {
                AlarmType::Corrupt => self.obstacles.push(format!("{text}; replace that member")),
                _ => self.effects.push(format!("{text}, which the migration does not clear")),
            }
        }
        if facts.members.iter().filter(|(member, _)| !member.is_learner).count() < 3 {
            let text = "with fewer than three voters, requests wait or fail while one is migrated";
            self.effects.push(text.to_owned());
        }
        if let Some(target) = facts.downgrade_target {
            self.effects.push(format!("a downgrade to {} is in progress", short(target)));
        }
    }

    fn check_for_etch(&mut self, facts: &Facts) {
        let Some(cluster) = facts.cluster_version else { return };
        if cluster > ClusterVersion::NEWEST {
            let newest = short(ClusterVersion::NEWEST);
            return self.obstacles.push(format!("etch serves cluster versions up to {newest}"));
        }
        // A Go leader sets the cluster version to 3.0 until it has heard from all members.
        if cluster.minor > 0 && cluster < ClusterVersion::V3_4 {
            return self.obstacles.push("upgrade the cluster to etcd 3.4 first".to_owned());
        }
        let announced = announced_version(config::version::SERVER, Some(cluster));
        self.effects
            .push(format!("etch reports version {announced} and keeps the cluster version"));
        self.effects.push(
            match (cluster.has_v2(), facts.has_v2_data) {
                (false, _) => "v2 writes are refused at this cluster version",
                (true, Some(true)) => "the v2 keys are kept and served",
                (true, _) => "if etcd's data has no v2 keys, serving v2 needs --enable-v2=true",
            }
            .to_owned(),
        );
    }

    fn check_versions_for_go(&mut self, facts: &Facts, release: ClusterVersion) {
        let name = short(release);
        match facts.cluster_version {
            Some(cluster) if cluster > release => {
                let next =
                    short(ClusterVersion::new(cluster.major, cluster.minor.saturating_sub(1)));
                self.obstacles.push(format!(
                    "etcd {name} refuses cluster version {cluster}; lower it one release at a time, \
                     beginning with: etcdctl downgrade enable {next}"
                ));
                if facts.files.is_some() {
                    let text = "a member that was stopped during a downgrade must run once more, \
                                until its /version shows the lower cluster version";
                    self.effects.push(text.to_owned());
                }
            }
            Some(cluster) if cluster < release => self.effects.push(format!(
                "when all members run etcd {name}, the cluster version rises and older releases \
                 cannot rejoin; etch still can"
            )),
            _ => {}
        }
        if release <= ClusterVersion::V3_5 && facts.downgrade_target == Some(ClusterVersion::V3_4) {
            self.obstacles.push(
                "etcd 3.5 exits during a downgrade to 3.4, and etcd 3.4 cannot end one; move all \
                 members to etch, which ends it within seconds, or, unless a member runs etcd 3.4, \
                 run on etch: etcdctl downgrade cancel"
                    .to_owned(),
            );
        }
        if release >= ClusterVersion::V3_7 && facts.files.is_none() {
            self.effects.push(format!("members of etch report version 3.7, but their data directories may still need: etcdutl migrate --data-dir DIR --target-version {name}"));
        }
        for (member, seen) in &facts.members {
            let is_3_4 = matches!(seen, Seen::Version(version) if version.starts_with("3.4."));
            if is_3_4 && !release.has_v2() {
                self.obstacles.push(format!(
                    "member {} runs etcd 3.4, which cannot apply {name} log entries; migrate it to \
                     etch or etcd 3.5 first",
                    member.label()
                ));
            }
        }
    }

    /// Each Go member parses the peer URLs of all members, and panics at one that it cannot.
    fn check_urls_for_go(&mut self, facts: &Facts, release: ClusterVersion) {
        let takes_paths = release >= ClusterVersion::V3_6;
        for (member, _) in facts.members.iter().filter(|(it, _)| !it.peer_urls.is_empty()) {
            if let Err(error) = EndpointUrl::check_peer_urls(&member.peer_urls, takes_paths) {
                self.obstacles.push(format!(
                    "member {} has a peer URL that is not safe for etcd {} ({error}); change it \
                     with etcdctl member update",
                    member.label(),
                    short(release)
                ));
            }
        }
    }

    fn check_v2_for_go(&mut self, facts: &Facts, release: ClusterVersion) {
        let name = short(release);
        match (facts.has_v2_data, release.has_v2()) {
            (Some(true), true) => {
                self.effects
                    .push(format!("etcd {name} serves the v2 keys only with --enable-v2=true"));
            }
            (Some(true), false) => {
                let mut text = format!(
                    "etcd {name} cannot keep v2 keys, users or roles; copy the keys with etcdutl \
                     v2-to-v3, then delete all of them"
                );
                if facts.cluster_version.is_some_and(|version| !version.has_v2()) {
                    text.push_str(", which needs a downgrade to cluster version 3.5 first");
                }
                self.obstacles.push(text);
            }
            (None, false) if facts.cluster_version.is_none_or(ClusterVersion::has_v2) => {
                self.effects
                    .push("no member serves v2, so the check may have missed v2 keys".to_owned());
            }
            _ => {}
        }
    }

    fn check_files(&mut self, files: &Files, target: Release) {
        let can_apply = |entry: &&Entry| match target {
            Release::Etch(_) => apply::is_known_entry(entry),
            Release::Go(_) => target.can_apply(entry),
        };
        let remedy = match target.go_minor().filter(|it| *it >= ClusterVersion::V3_5) {
            Some(release) => format!(
                "stop the member and run: etcdutl migrate --data-dir DIR --target-version {}",
                short(release)
            ),
            None => {
                "let the member take a snapshot first, with a small --snapshot-count".to_owned()
            }
        };
        if let Some(last) = files.entries.iter().rfind(|entry| !can_apply(entry)) {
            let count = files.entries.iter().filter(|entry| !can_apply(entry)).count();
            self.obstacles.push(format!(
                "the log has entries that the target server cannot apply ({count}, the last at \
                 index {}); {remedy}",
                last.index
            ));
        }
        let release = target.go_minor().filter(|release| !release.has_v2());
        if let Some((storage, _)) = files.storage_version.zip(release).filter(|(it, max)| it > max)
        {
            self.obstacles.push(format!("the database has storage version {storage}; {remedy}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use membership::Member;
    use proto::etcdserverpb::AlarmMember;

    use super::*;

    fn at(minor: u16) -> Facts {
        Facts { cluster_version: Some(ClusterVersion::new(3, minor)), ..Facts::default() }
    }

    fn with_member(seen: Seen) -> Facts {
        let member = Member { id: NodeId(0xa), name: "m".to_owned(), ..Member::default() };
        Facts { members: vec![(member, seen)], ..at(4) }
    }

    #[test]
    fn a_migration_obstacle_is_reported_only_for_the_affected_target_versions() {
        let with_files = |files| Facts { files: Some(files), ..at(4) };
        let unknown = Entry { index: 9, data: (&b"\xfa\x7f\x00"[..]).into(), ..Entry::default() };
        let storage_version = Some(ClusterVersion::V3_7);
        let corrupt = AlarmMember { member_id: 0xa, alarm: AlarmType::Corrupt.into() };
        let on_socket = Member { peer_urls: vec!["unix:///run/m".into()], ..Member::default() };
        // A target is the minor version of Go etcd, or 0 for etch.
        let cases: [(Facts, &[u16], &str); 15] = [
            (at(4), &[], ""),
            (at(3), &[0], "to etcd 3.4 first"),
            (at(6), &[4, 5], "etcdctl downgrade enable 3.5"),
            (
                Facts { downgrade_target: Some(ClusterVersion::V3_4), ..at(4) },
                &[4, 5],
                "members to etch",
            ),
            (at(9), &[0, 4, 5, 6, 7], "cluster version"),
            (Facts { has_v2_data: Some(true), ..at(4) }, &[6, 7], "v2-to-v3"),
            (Facts { alarms: vec![corrupt], ..at(4) }, &[0, 4, 5, 6, 7], "a has the alarm CORRUPT"),
            (with_member(Seen::Version("3.4.23".into())), &[6, 7], "\"m\" (a) runs etcd 3.4"),
            (with_member(Seen::Silent("refused".into())), &[0, 4, 5, 6, 7], "responding (refused)"),
            (
                Facts {
                    missing_links: vec![(NodeId(0xb), NodeId(0xa))],
                    ..with_member(Seen::Version("3.5.1".into()))
                },
                &[0, 4, 5, 6, 7],
                "b has no connection to member a",
            ),
            (Facts { lacks_http: true, ..Facts::default() }, &[0, 4, 5, 6, 7], "serves HTTP"),
            (Facts { members: vec![(on_socket, Seen::NotAsked)], ..at(4) }, &[4, 5], "peer URL"),
            (with_member(Seen::Leaderless), &[0, 4, 5, 6, 7], "has no leader"),
            (
                with_files(Files { entries: vec![unknown], ..Files::default() }),
                &[0, 4, 5, 6, 7],
                "index 9",
            ),
            (with_files(Files { storage_version, entries: vec![] }), &[6], "--target-version 3.6"),
        ];
        for (facts, stopped, text) in cases {
            for minor in [0, 4, 5, 6, 7] {
                let target = if minor == 0 {
                    Release::Etch(membership::Etch::this(false))
                } else {
                    Release::Go([3, minor, 0])
                };
                let obstacles = of(&facts, target).obstacles;
                assert_eq!(
                    obstacles.len(),
                    usize::from(stopped.contains(&minor)),
                    "{minor} {facts:?}"
                );
                assert!(obstacles.iter().all(|it| it.contains(text)), "{obstacles:?}");
            }
        }
    }
}
