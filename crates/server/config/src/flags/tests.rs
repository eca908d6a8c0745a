use std::collections::BTreeSet;

use super::*;

#[test]
fn names_are_unique_and_defaults_parse() {
    let mut seen = BTreeSet::new();
    for flag in all() {
        assert!(seen.insert(flag.name), "{} twice", flag.name);
        assert!(flag.is_default(flag.default), "{}", flag.name);
        let may_be_blank = matches!(
            flag.name,
            "console-write" | "cors" | "data-dir" | "enable-v2" | "initial-cluster"
        );
        assert!(may_be_blank || flag.check(flag.default).is_ok(), "default of {}", flag.name);
        if let Status::OldNameOf(newer) = flag.status {
            let newer = find(newer).expect("newer name in the table");
            assert_eq!(newer.status, Status::Supported, "{}", flag.name);
            assert_eq!(newer.kind, flag.kind, "{}", flag.name);
        }
        let is_listed = flag.group != Group::Hidden;
        assert_eq!(is_listed, !flag.help.is_empty(), "{}", flag.name);
        assert!(!is_listed || flag.status == Status::Supported, "{}", flag.name);
    }
}

#[test]
fn a_flags_environment_variable_is_upper_case_with_the_etcd_prefix() {
    let flag = find("listen-peer-urls").expect("in the table");
    assert_eq!(flag.env_name(), "ETCD_LISTEN_PEER_URLS");
}
