//! The parts of `etcdctl`'s output that differ from run to run in all kinds of transcripts.

/// A number that follows one of these texts differs from run to run.
pub const NUMBERS: &[&str] = &[
    "\"raft_term\":",
    "\"raftTerm\":",
    "\"raftIndex\":",
    "\"raftAppliedIndex\":",
    "\"dbSize\":",
    "\"dbSizeInUse\":",
    "\"RaftTerm\" : ",
    "\"RaftIndex\" : ",
    "\"RaftAppliedIndex\" : ",
    "\"DBSize\" : ",
    "\"ttl\":",
    "\"TTL\" : ",
    "remaining(",
];
/// Number of digits in the name of a v2 in-order key. The name is a store index, so it may differ.
const IN_ORDER_DIGITS: usize = 20;

/// Replaces the names of v2 in-order keys.
pub fn in_order(text: &str) -> String {
    let parts = text.split('/').map(|part| {
        let digits = part.chars().take_while(char::is_ascii_digit).count();
        if digits == IN_ORDER_DIGITS { format!("#{}", &part[digits..]) } else { part.to_owned() }
    });
    parts.collect::<Vec<_>>().join("/")
}

/// Sorts the members in a line of output. The server lists them by ID, and the ID of an added
/// member differs between clusters.
pub fn sorted_cluster(line: &str) -> String {
    match line.split_once("ETCD_INITIAL_CLUSTER=") {
        Some((before, cluster)) => {
            let mut members: Vec<&str> = cluster.trim_matches('"').split(',').collect();
            members.sort_unstable();
            format!("{before}ETCD_INITIAL_CLUSTER={}", members.join(","))
        }
        None => line.to_owned(),
    }
}
