//! Formats lists of members, and the status, health and hashes of members.

use std::fmt::Write as _;

use cli::{escape, human_size, note, table};
use etch_client::etcdserverpb::{
    AlarmResponse, AlarmType, HashKvResponse, Member, MemberAddResponse, MemberListResponse,
    StatusResponse,
};
use gojson::{Object, quote};
use prost::Message as _;

use super::{Show, header_fields, json};

/// The list of members.
pub(crate) struct Members(pub(crate) MemberListResponse);

impl Members {
    fn rows(&self) -> Vec<Vec<String>> {
        let row = |member: &Member| {
            vec![
                format!("{:x}", member.id),
                if member.name.is_empty() { "unstarted" } else { "started" }.to_owned(),
                member.name.clone(),
                member.peer_urls.join(","),
                member.client_urls.join(","),
                member.is_learner.to_string(),
            ]
        };
        self.0.members.iter().map(row).collect()
    }
}

impl Show for Members {
    fn simple(&self, _: bool) -> Vec<u8> {
        lines(&self.rows()).into()
    }

    fn fields(&self) -> Option<String> {
        let mut out = header_fields(self.0.header.as_ref());
        for member in &self.0.members {
            let _ = writeln!(out, "\"ID\" : {}", member.id);
            let _ = writeln!(out, "\"Name\" : {}", quote(member.name.as_bytes()));
            for url in &member.peer_urls {
                let _ = writeln!(out, "\"PeerURL\" : {}", quote(url.as_bytes()));
            }
            for url in &member.client_urls {
                let _ = writeln!(out, "\"ClientURL\" : {}", quote(url.as_bytes()));
            }
            let _ = writeln!(out, "\"IsLearner\" : {}\n", member.is_learner);
        }
        Some(out)
    }

    /// With `--hex`, etcdctl 3.5 formats IDs as strings, names the last field `clientURLS`, and
    /// leaves the revision out.
    fn json(&self, is_hex: bool) -> String {
        let MemberListResponse { header, members } = &self.0;
        if !is_hex {
            return json::object(|object| {
                json::header(object, header.as_ref());
                json::list(object, "members", members, push_member);
            });
        }
        json::object(|object| {
            let header = header.unwrap_or_default();
            json::push_object(object.key("header"), |object| {
                object.string("cluster_id", &format!("{:x}", header.cluster_id));
                object.string("member_id", &format!("{:x}", header.member_id));
                object.number("raft_term", header.raft_term);
            });
            json::list(object, "members", members, |object, member| {
                object.string("ID", &format!("{:x}", member.id));
                object.string("name", &member.name);
                object.strings("peerURLs", &member.peer_urls);
                object.strings("clientURLS", &member.client_urls);
            });
        })
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        Some(self.0.encode_to_vec())
    }

    fn table(&self) -> Option<String> {
        let heads = ["ID", "Status", "Name", "Peer Addrs", "Client Addrs", "Is Learner"];
        Some(table(&heads, &self.rows()))
    }
}

fn push_member(object: &mut Object<'_>, member: &Member) {
    json::unsigned(object, "ID", member.id);
    json::text(object, "name", &member.name);
    json::texts(object, "peerURLs", &member.peer_urls);
    json::texts(object, "clientURLs", &member.client_urls);
    json::flag(object, "isLearner", member.is_learner);
}

/// The response to a change of one member. In the format `simple`, a message says what was changed.
pub(crate) struct Changed {
    /// The text for the format `simple`, without a newline.
    pub(crate) text: String,
    /// The header, and the list of members after the change. The responses to all changes have
    /// these fields.
    pub(crate) response: MemberListResponse,
}

impl Show for Changed {
    fn simple(&self, _: bool) -> Vec<u8> {
        format!("{}\n", self.text).into()
    }

    fn json(&self, _: bool) -> String {
        json::object(|object| {
            json::header(object, self.response.header.as_ref());
            json::list(object, "members", &self.response.members, push_member);
        })
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        Some(self.response.encode_to_vec())
    }
}

/// The response to `member add`.
pub(crate) struct Added(pub(crate) MemberAddResponse);

impl Show for Added {
    fn simple(&self, _: bool) -> Vec<u8> {
        let cluster = self.0.header.unwrap_or_default().cluster_id;
        let member = self.0.member.as_ref().map_or(0, |member| member.id);
        let is_learner = self.0.member.as_ref().is_some_and(|member| member.is_learner);
        let role = if is_learner { " as learner" } else { "" };
        format!("Member {member:16x} added{role} to cluster {cluster:16x}\n").into()
    }

    fn json(&self, _: bool) -> String {
        json::object(|object| {
            json::header(object, self.0.header.as_ref());
            if let Some(member) = &self.0.member {
                json::push_object(object.key("member"), |object| push_member(object, member));
            }
            json::list(object, "members", &self.0.members, push_member);
        })
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        Some(self.0.encode_to_vec())
    }
}

/// The health of an endpoint.
pub(crate) struct Health {
    pub(crate) endpoint: String,
    /// How long the check took, in Go's format, such as `2.96928ms`.
    pub(crate) took: String,
    /// The error; empty for a healthy endpoint.
    pub(crate) error: String,
}

/// The health of all endpoints that were asked.
pub(crate) struct Healths(pub(crate) Vec<Health>);

impl Show for Healths {
    /// Returns the healthy endpoints. The unhealthy ones are printed on standard error.
    fn simple(&self, _: bool) -> Vec<u8> {
        let mut out = String::new();
        for Health { endpoint, took, error } in &self.0 {
            if error.is_empty() {
                let _ = writeln!(
                    out,
                    "{endpoint} is healthy: successfully committed proposal: took = {took}"
                );
            } else {
                note(&format!("{endpoint} is unhealthy: failed to commit proposal: {error}"));
            }
        }
        out.into()
    }

    fn fields(&self) -> Option<String> {
        let show = |Health { endpoint, took, error }: &Health| {
            format!(
                "\"Endpoint\" : {}\n\"Health\" : {}\n\"Took\" : {took}\n\"Error\" : {error}\n\n",
                quote(endpoint.as_bytes()),
                error.is_empty()
            )
        };
        Some(self.0.iter().map(show).collect())
    }

    fn json(&self, _: bool) -> String {
        list(&self.0, |object, health| {
            object.string("endpoint", &health.endpoint);
            object.boolean("health", health.error.is_empty());
            object.string("took", &health.took);
            json::text(object, "error", &health.error);
        })
    }

    fn table(&self) -> Option<String> {
        let row = |Health { endpoint, took, error }: &Health| {
            vec![endpoint.clone(), error.is_empty().to_string(), took.clone(), error.clone()]
        };
        let rows: Vec<_> = self.0.iter().map(row).collect();
        Some(table(&["endpoint", "health", "took", "error"], &rows))
    }
}

/// The status of several endpoints.
pub(crate) struct Statuses(pub(crate) Vec<(String, StatusResponse)>);

impl Statuses {
    fn rows(&self) -> Vec<Vec<String>> {
        let row = |(endpoint, status): &(String, StatusResponse)| {
            let member = status.header.unwrap_or_default().member_id;
            vec![
                endpoint.clone(),
                format!("{member:x}"),
                status.version.clone(),
                human_size(u64::try_from(status.db_size).unwrap_or(0)),
                (status.leader == member).to_string(),
                status.is_learner.to_string(),
                status.raft_term.to_string(),
                status.raft_index.to_string(),
                status.raft_applied_index.to_string(),
                status.errors.join(", "),
            ]
        };
        self.0.iter().map(row).collect()
    }
}

impl Show for Statuses {
    fn simple(&self, _: bool) -> Vec<u8> {
        lines(&self.rows()).into()
    }

    fn fields(&self) -> Option<String> {
        let show = |(endpoint, status): &(String, StatusResponse)| {
            format!(
                "{}\"Version\" : {}\n\"DBSize\" : {}\n\"Leader\" : {}\n\"IsLearner\" : {}\n\
                 \"RaftIndex\" : {}\n\"RaftTerm\" : {}\n\"RaftAppliedIndex\" : {}\n\
                 \"Errors\" : [{}]\n\"Endpoint\" : {}\n\n",
                header_fields(status.header.as_ref()),
                quote(status.version.as_bytes()),
                status.db_size,
                status.leader,
                status.is_learner,
                status.raft_index,
                status.raft_term,
                status.raft_applied_index,
                status.errors.join(" "),
                quote(endpoint.as_bytes())
            )
        };
        Some(self.0.iter().map(show).collect())
    }

    fn json(&self, _: bool) -> String {
        list(&self.0, |object, (endpoint, status)| {
            object.string("Endpoint", endpoint);
            json::push_object(object.key("Status"), |object| push_status(object, status));
        })
    }

    fn table(&self) -> Option<String> {
        let heads = [
            "endpoint",
            "ID",
            "version",
            "db size",
            "is leader",
            "is learner",
            "raft term",
            "raft index",
            "raft applied index",
            "errors",
        ];
        Some(table(&heads, &self.rows()))
    }
}

fn push_status(object: &mut Object<'_>, status: &StatusResponse) {
    json::header(object, status.header.as_ref());
    json::text(object, "version", &status.version);
    json::signed(object, "dbSize", status.db_size);
    json::unsigned(object, "leader", status.leader);
    json::unsigned(object, "raftIndex", status.raft_index);
    json::unsigned(object, "raftTerm", status.raft_term);
    json::unsigned(object, "raftAppliedIndex", status.raft_applied_index);
    json::texts(object, "errors", &status.errors);
    json::signed(object, "dbSizeInUse", status.db_size_in_use);
    json::flag(object, "isLearner", status.is_learner);
    json::text(object, "storageVersion", &status.storage_version);
    json::signed(object, "dbSizeQuota", status.db_size_quota);
    if let Some(info) = &status.downgrade_info {
        json::push_object(object.key("downgradeInfo"), |object| {
            json::flag(object, "enabled", info.enabled);
            json::text(object, "targetVersion", &info.target_version);
        });
    }
}

/// The hashes of the key spaces of several endpoints.
pub(crate) struct Hashes(pub(crate) Vec<(String, HashKvResponse)>);

impl Hashes {
    fn rows(&self) -> Vec<Vec<String>> {
        let row = |(endpoint, hash): &(String, HashKvResponse)| {
            vec![endpoint.clone(), hash.hash.to_string()]
        };
        self.0.iter().map(row).collect()
    }
}

impl Show for Hashes {
    fn simple(&self, _: bool) -> Vec<u8> {
        lines(&self.rows()).into()
    }

    fn fields(&self) -> Option<String> {
        let show = |(endpoint, hash): &(String, HashKvResponse)| {
            let header = header_fields(hash.header.as_ref());
            let endpoint = quote(endpoint.as_bytes());
            format!("{header}\"Endpoint\" : {endpoint}\n\"Hash\" : {}\n\n", hash.hash)
        };
        Some(self.0.iter().map(show).collect())
    }

    fn json(&self, _: bool) -> String {
        list(&self.0, |object, (endpoint, hash)| {
            object.string("Endpoint", endpoint);
            json::push_object(object.key("HashKV"), |object| {
                json::header(object, hash.header.as_ref());
                json::unsigned(object, "hash", hash.hash.into());
                json::signed(object, "compact_revision", hash.compact_revision);
                json::signed(object, "hash_revision", hash.hash_revision);
            });
        })
    }

    fn table(&self) -> Option<String> {
        Some(table(&["endpoint", "hash"], &self.rows()))
    }
}

impl Show for AlarmResponse {
    fn simple(&self, _: bool) -> Vec<u8> {
        let line = |(member, alarm)| format!("memberID:{member} alarm:{alarm} \n");
        let lines = self.alarms.iter().map(|it| line((it.member_id, alarm_name(it.alarm()))));
        lines.collect::<String>().into()
    }

    fn fields(&self) -> Option<String> {
        let mut out = header_fields(self.header.as_ref());
        for alarm in &self.alarms {
            let (member, name) = (alarm.member_id, alarm_name(alarm.alarm()));
            let _ = write!(out, "\"MemberID\" : {member}\n\"AlarmType\" : {name}\n\n");
        }
        Some(out)
    }

    fn json(&self, _: bool) -> String {
        json::object(|object| {
            json::header(object, self.header.as_ref());
            json::list(object, "alarms", &self.alarms, |object, alarm| {
                json::unsigned(object, "memberID", alarm.member_id);
                json::signed(object, "alarm", alarm.alarm.into());
            });
        })
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        Some(self.encode_to_vec())
    }
}

/// Returns `NOSPACE`, `CORRUPT` or `NONE`.
pub(crate) fn alarm_name(alarm: AlarmType) -> &'static str {
    alarm.as_str_name()
}

fn lines(rows: &[Vec<String>]) -> String {
    rows.iter().map(|row| escape(row.join(", ").as_bytes()) + "\n").collect()
}

/// Formats a JSON list of objects in one line.
fn list<T>(items: &[T], mut fill: impl FnMut(&mut Object<'_>, &T)) -> String {
    let mut out = String::new();
    gojson::push_list(&mut out, items, |out, item| {
        json::push_object(out, |object| fill(object, item));
    });
    out
}
