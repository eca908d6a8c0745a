//! Prints the result of `doctor`.

use diagnosis::{Severity, name_of};
use etch_client::proto::etch::{Finding, MemberState, MembersResponse, Quorum};
use serde_json::{Value, json};

use super::held_back::HeldBack;
use super::short_history::ShortHistory;
use crate::shared::show::Show;

pub(super) struct Verdict {
    cluster: MembersResponse,
    held_back: Vec<HeldBack>,
    short_history: Option<ShortHistory>,
}

impl Verdict {
    pub(super) fn new(
        mut cluster: MembersResponse,
        held_back: Vec<HeldBack>,
        short_history: Option<ShortHistory>,
    ) -> Self {
        cluster.members.sort_by_key(name_of);
        Self { cluster, held_back, short_history }
    }

    /// Returns the worst severity; `None` for a healthy cluster.
    pub(super) fn severity(&self) -> Option<Severity> {
        self.cluster.findings.iter().map(Severity::of).min()
    }

    fn status(&self) -> &'static str {
        self.severity().map_or("healthy", Severity::name)
    }

    fn role(&self, member: &MemberState) -> &'static str {
        match member.is_learner {
            _ if member.id == self.cluster.leader => "leader",
            true => "learner",
            false => "voter",
        }
    }

    fn summary(&self) -> String {
        let status = self.status();
        let Some(Quorum { voters, active, may_fail, .. }) = self.cluster.quorum else {
            return format!("{status}: the members cannot be listed");
        };
        let tolerance = match may_fail {
            0 => "do not stop any".to_owned(),
            count => format!("{count} may fail"),
        };
        format!("{status}: {active} of {voters} voters are known to take part; {tolerance}")
    }

    fn finding_json(&self, finding: &Finding) -> Value {
        let name = |id: &u64| self.cluster.members.iter().find(|it| it.id == *id).map(name_of);
        json!({
            "kind": finding.kind,
            "severity": finding.severity,
            "members": Vec::from_iter(finding.member_ids.iter().filter_map(name)),
            "cause": finding.cause,
            "detail": finding.detail,
            "remedy": finding.remedy,
        })
    }
}

impl Show for Verdict {
    fn simple(&self, _: bool) -> Vec<u8> {
        let mut lines = vec![self.summary()];
        let names = self.cluster.members.iter().map(|it| name_of(it).chars().count());
        let width = names.max().unwrap_or_default().min(64);
        for member in &self.cluster.members {
            let MemberState { id, participation, version, .. } = member;
            let (name, role) = (name_of(member), self.role(member));
            lines.push(format!(
                "  {name:width$}  {id:16x}  {role:7}  {participation:11}  {version}"
            ));
        }
        for Finding { kind, severity, cause, detail, remedy, .. } in &self.cluster.findings {
            lines.extend([String::new(), format!("{severity} [{kind}]: {cause}")]);
            lines.extend((!detail.is_empty()).then(|| format!("  detail: {detail}")));
            lines.push(format!("  remedy: {}", crate::shared::isolated::direct(remedy)));
        }
        lines.extend(self.held_back.iter().flat_map(HeldBack::lines));
        lines.extend(self.short_history.iter().flat_map(ShortHistory::lines));
        lines
            .iter()
            .map(|line| cli::escape(line.trim_end().as_bytes()) + "\n")
            .collect::<String>()
            .into()
    }

    fn json(&self, _: bool) -> String {
        let members = self.cluster.members.iter().map(|member| {
            json!({
                "id": format!("{:x}", member.id),
                "name": member.name,
                "role": self.role(member),
                "participation": member.participation,
                "version": member.version,
            })
        });
        let quorum = self.cluster.quorum.map(|Quorum { voters, active, needed, may_fail }| {
            json!({"voters": voters, "active": active, "needed": needed, "may_fail": may_fail})
        });
        let findings = self.cluster.findings.iter().map(|it| self.finding_json(it));
        // Each cluster has a member, so an empty list means that the members are unknown.
        let members = (!self.cluster.members.is_empty()).then(|| Vec::from_iter(members));
        let verdict = json!({
            "status": self.status(),
            "quorum": quorum,
            "members": members,
            "findings": Vec::from_iter(findings),
            "held_back": Vec::from_iter(self.held_back.iter().map(HeldBack::json)),
            "short_history": self.short_history.as_ref().map(ShortHistory::json),
        });
        verdict.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_members_are_not_an_empty_list() {
        let verdict = Verdict::new(MembersResponse::default(), Vec::new(), None);
        assert!(verdict.json(false).contains(r#""members":null"#));
    }
}
