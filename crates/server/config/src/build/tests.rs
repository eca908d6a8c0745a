use std::net::Ipv4Addr;

use super::*;
use crate::LogLevel;
use crate::flags::find;
use crate::load::{NoteLevel, Outcome, parse};

fn run(line: &str, environment: &[(&str, &str)]) -> Result<(Config, Vec<Note>), ConfigError> {
    let arguments: Vec<String> =
        line.split(' ').filter(|argument| !argument.is_empty()).map(str::to_owned).collect();
    let environment: Vec<(String, String)> =
        environment.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    let host = || Some(IpAddr::V4(Ipv4Addr::new(10, 9, 8, 7)));
    match parse(&arguments, &environment, &host)? {
        Outcome::Run { config, notes } => Ok((*config, notes)),
        Outcome::Print { .. } => panic!("not a start: {line}"),
    }
}

fn config_of(line: &str) -> Config {
    run(line, &[]).unwrap().0
}

#[test]
fn without_flags_every_setting_has_its_default_value() {
    let (config, notes) = run("", &[]).unwrap();
    assert_eq!(config.flags.name, "default");
    assert_eq!(config.flags.data_dir, PathBuf::from("default.etcd"));
    assert_eq!(config.wal_path(), PathBuf::from("default.etcd/member/wal"));
    assert_eq!(join(&config.flags.listen_peer_urls), "http://localhost:2380");
    assert_eq!(join(&config.flags.listen_client_urls), "http://localhost:2379");
    assert_eq!(join(&config.flags.advertise_client_urls), "http://localhost:2379");
    assert_eq!(config.flags.initial_cluster, "default=http://localhost:2380");
    assert_eq!(
        (config.flags.heartbeat_interval, config.flags.election_timeout, config.election_ticks()),
        (100, 1000, 10)
    );
    assert_eq!(
        (config.flags.snapshot_count.get(), config.flags.snapshot_catchup_entries.get()),
        (10_000, 5_000)
    );
    assert_eq!((config.flags.max_txn_ops, config.flags.max_request_bytes), (128, 1_572_864));
    assert_eq!(config.quota_limit_bytes(), Some(2_147_483_648));
    assert_eq!(config.flags.enable_v2, None);
    assert_eq!(
        (config.flags.v2_history_events, config.flags.v2_history_bytes),
        (100_000, 512 << 20)
    );
    assert!(
        config.flags.pre_vote
            && config.flags.strict_reconfig_check
            && !config.flags.unsafe_no_fsync
    );
    assert_eq!(config.log_outputs, [LogOutput::Stderr]);
    let messages: Vec<&str> = notes.iter().map(|note| note.message).collect();
    assert_eq!(messages, ["'data-dir' was empty; using default"]);
}

#[test]
fn environment_variables_set_flags_missing_from_the_command_line() {
    let (config, _) = run(
        "--heartbeat-interval 50",
        &[
            ("ETCD_NAME", "m1"),
            ("ETCD_ELECTION_TIMEOUT", ""),
            ("ETCD_LISTEN_PEER_URLS", "http://10.0.0.1:2380,unix:///run/p.sock"),
            ("ETCD_INITIAL_ADVERTISE_PEER_URLS", "http://m1.example:2380"),
            ("ETCD_ENABLE_V2", "false"),
            ("ETCD_MAX_LEARNERS", "-3"),
            ("ETCD_QUOTA_BACKEND_BYTES", "-1"),
            ("HOME", "/root"),
        ],
    )
    .unwrap();
    assert_eq!((config.flags.heartbeat_interval, config.flags.election_timeout), (50, 1000));
    assert_eq!(config.flags.data_dir, PathBuf::from("m1.etcd"));
    assert_eq!(config.flags.listen_peer_urls.len(), 2);
    assert_eq!(config.flags.initial_cluster, "m1=http://m1.example:2380");
    assert_eq!(config.flags.enable_v2, Some(false));
    assert_eq!(config.learners_max(), 0);
    assert_eq!(config.quota_limit_bytes(), None);
}

#[test]
fn default_advertise_urls_use_the_detected_host_with_a_wildcard_listener() {
    let config = config_of(
        "--name a --listen-peer-urls http://0.0.0.0:5 --listen-client-urls http://0.0.0.0:6 \
         --advertise-client-urls http://localhost:2379",
    );
    assert_eq!(join(&config.flags.initial_advertise_peer_urls), "http://10.9.8.7:5");
    assert_eq!(join(&config.flags.advertise_client_urls), "http://10.9.8.7:6");
    assert_eq!(config.flags.initial_cluster, "a=http://10.9.8.7:5");
    let config = config_of(
        "--listen-client-urls http://0.0.0.0:6 --advertise-client-urls http://me.example:6",
    );
    assert_eq!(join(&config.flags.advertise_client_urls), "http://me.example:6");
}

#[test]
fn v2_history_events_below_1000_is_refused() {
    assert_eq!(config_of("--v2-history-events=1000").flags.v2_history_events, 1000);
    let error = run("--v2-history-events=999", &[]).unwrap_err();
    assert!(error.to_string().contains("the minimum is 1000"), "{error}");
    assert_eq!(error.exit_code(), 1);
}

#[test]
fn a_setting_under_both_of_its_names_is_decided_as_by_etcd() {
    let (old, new) = ("--experimental-compaction-batch-limit=7", "--compaction-batch-limit=9");
    let old_variable = ("ETCD_EXPERIMENTAL_COMPACTION_BATCH_LIMIT", "7");
    let new_variable = ("ETCD_COMPACTION_BATCH_LIMIT", "9");
    for (line, variables, expected) in [
        (&*format!("{old} {new}"), &[][..], Err(1)),
        ("", &[old_variable, new_variable], Ok(9)),
        (new, &[old_variable], Ok(9)),
        (old, &[new_variable], Ok(7)),
        ("", &[old_variable], Ok(7)),
        ("", &[(old_variable.0, "bad"), new_variable], Ok(9)),
    ] {
        let found = run(line, variables).map(|(config, _)| config.compaction_batch_rows());
        assert_eq!(found.map_err(|error| error.exit_code()), expected, "{line} {variables:?}");
    }

    let gate = "--feature-gates=InitialCorruptCheck=false";
    let (config, _) = run(gate, &[("ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK", "true")]).unwrap();
    assert!(!config.gates.is_on("InitialCorruptCheck"));
    assert!(run(&format!("{gate} --experimental-initial-corrupt-check"), &[]).is_err());

    let (config, notes) = run("--log-output=stderr --log-outputs=stdout", &[]).unwrap();
    assert_eq!(config.log_outputs, [LogOutput::Stdout]);
    assert!(notes.iter().any(|note| note.message == "flag has a newer name"));
}

#[test]
fn an_invalid_list_of_feature_gates_is_refused_wherever_it_stands() {
    let line = "--feature-gates=Unknown=true --feature-gates=InitialCorruptCheck=true";
    assert_eq!(run(line, &[]).unwrap_err().exit_code(), 2);
    assert_eq!(run("", &[("ETCD_FEATURE_GATES", "Unknown=true")]).unwrap_err().exit_code(), 1);
}

#[test]
fn unsupported_flags_are_accepted_with_their_default() {
    let line = "--cors=* --proxy off --auth-token simple --enable-grpc-gateway=T \
                --raft-read-timeout=5000ms --grpc-keepalive-interval 120m --cert-file= \
                --auto-compaction-retention=0 --backend-batch-interval=0 --discovery-fallback proxy \
                --max-concurrent-streams 0xffffffff --v2-deprecation=not-yet --config -force";
    let (_, notes) = run(line, &[("ETCD_METRICS", "basic"), ("ETCD_CONFIG_FILE", "")]).unwrap();
    let ignored = notes.iter().filter(|note| note.level == NoteLevel::Warn);
    // One log message each is expected for `v2-deprecation`, `config` and `force`.
    assert_eq!(ignored.count(), 3, "{notes:?}");
}

#[test]
fn unsupported_flags_and_variables_are_refused() {
    use crate::flags::{self, Kind, Status};
    for flag in flags::all().filter(|flag| matches!(flag.status, Status::Refused(_))) {
        let value = match flag.kind {
            Kind::Bool if flag.default == "true" => "false",
            Kind::Bool => "true",
            Kind::Duration => "17s",
            Kind::Choice(choices) => choices[choices.len() - 1],
            Kind::Urls => "http://127.0.0.1:1",
            _ => "17",
        };
        let error = run(&format!("--{}={value}", flag.name), &[]).unwrap_err();
        assert_eq!(error.exit_code(), 2, "{}", flag.name);
        assert!(error.to_string().contains(flag.name), "{error}");
        let error = run("", &[(flag.env_name().as_str(), value)]).unwrap_err();
        assert_eq!(error.exit_code(), 1, "{}", flag.name);
        assert!(error.to_string().contains(&flag.env_name()), "{error}");
    }
}

#[test]
fn settings_without_effect_only_cause_warnings() {
    use crate::flags::{self, Status};
    let names = flags::all().filter(|flag| matches!(flag.status, Status::NoEffect(_)));
    // Values that etcd would refuse are ignored as well.
    let mut settings: Vec<(&str, &str)> = names.map(|flag| (flag.name, "odd")).collect();
    settings.extend([("debug", "true"), ("log-package-levels", "etcdserver=DEBUG")]);
    settings.extend([("logger", "capnslog"), ("log-outputs", "systemd/journal")]);
    for (name, value) in settings {
        let flag = find(name).unwrap();
        let variable = flag.env_name();
        let on_line = (format!("--{name}={value}"), None);
        let in_environment = (String::new(), Some((variable.as_str(), value)));
        for (line, variable) in [on_line, in_environment] {
            let (config, notes) = run(&line, variable.as_slice()).unwrap();
            assert_eq!(config.flags.log_level, LogLevel::Info);
            let note = notes.iter().find(|note| note.message.starts_with("setting has no effect"));
            let [(_, setting), (_, instead)] = note.expect(name).fields.as_slice() else {
                panic!()
            };
            let spelled = variable.map_or(line, |(name, value)| format!("{name}={value}"));
            assert!(setting.contains(&spelled) && !instead.is_empty(), "{setting}");
        }
    }
    // No log message is expected for a setting that equals the actual behaviour.
    let (_, notes) = run("--debug=false", &[("ETCD_ENABLE_PPROF", "0")]).unwrap();
    assert!(!notes.iter().any(|note| note.message.starts_with("setting has no effect")));
}

#[test]
fn feature_gates_are_set_by_list_or_experimental_flag_but_not_both() {
    for (line, expected) in [
        ("", Ok(false)),
        ("--feature-gates=InitialCorruptCheck=true,", Ok(true)),
        ("--experimental-initial-corrupt-check", Ok(true)),
        ("--feature-gates=AllAlpha=true", Ok(true)),
        ("--feature-gates=InitialCorruptCheck=false,AllAlpha=true", Ok(false)),
        ("--feature-gates=Nope=true", Err("unrecognized feature gate: Nope")),
        ("--feature-gates=AllBeta", Err("missing bool value for AllBeta")),
        ("--feature-gates=AllAlpha=1,LeaseCheckpoint=0", Err("enabling feature gate")),
        (
            "--feature-gates=InitialCorruptCheck=1 --experimental-initial-corrupt-check",
            Err("at the same time"),
        ),
    ] {
        match (run(line, &[]), expected) {
            (Ok((config, _)), Ok(is_on)) => {
                assert_eq!(config.gates.is_on("InitialCorruptCheck"), is_on, "{line}")
            }
            (found, expected) => {
                assert!(found.unwrap_err().to_string().contains(expected.unwrap_err()), "{line}")
            }
        }
    }
}

#[test]
fn an_oversized_quota_or_request_limit_logs_a_warning() {
    let (_, notes) =
        run("--quota-backend-bytes=9000000000 --max-request-bytes=20000000", &[]).unwrap();
    let messages: Vec<&str> = notes.iter().map(|note| note.message).collect();
    assert!(messages.contains(&"quota exceeds the maximum value"));
    assert!(messages.contains(&"exceeded recommended request limit"));
}

#[test]
fn log_outputs_are_sorted_deduplicated_and_may_not_be_empty() {
    let config = config_of("--log-outputs=stderr,/var/log/e.log,stdout,stderr");
    let expected = [LogOutput::File("/var/log/e.log".into()), LogOutput::Stderr, LogOutput::Stdout];
    assert_eq!(config.log_outputs, expected);
    assert!(run("--log-outputs=", &[]).is_err());
    assert_eq!(config_of("--log-outputs=systemd/journal,stderr").log_outputs, [LogOutput::Stderr]);
}

#[test]
fn the_logged_configuration_omits_the_discovery_password() {
    let (config, notes) = run("", &[("ETCD_DISCOVERY_PASSWORD", "hunter2")]).unwrap();
    let logged = format!("{:?}", (config.effective, notes));
    assert!(logged.contains("ETCD_DISCOVERY_PASSWORD") && !logged.contains("hunter2"), "{logged}");
}

#[test]
fn the_watch_progress_interval_has_a_default_and_a_minimum() {
    let cases = [
        ("", 600_000),
        ("--watch-progress-notify-interval=0", 600_000),
        ("--watch-progress-notify-interval=-3s", 600_000),
        ("--watch-progress-notify-interval=2s", 2_000),
        ("--watch-progress-notify-interval=99ms", 100),
        ("--experimental-watch-progress-notify-interval=700ms", 700),
    ];
    for (line, millis) in cases {
        let (config, notes) = run(line, &[]).unwrap();
        let interval = config.watch_progress_interval();
        assert_eq!(interval.as_millis(), millis, "{line:?}");
        let adjusted = notes.iter().any(|note| note.message.starts_with("adjusting"));
        assert_eq!(adjusted, line.ends_with("99ms"), "{line:?}");
    }
}

#[test]
fn keepalive_and_max_streams_flags_have_etcds_defaults_and_bounds() {
    let (config, _) = run("", &[]).unwrap();
    assert_eq!(config.streams_max(), u32::MAX);
    assert_eq!(config.keepalive_min_time().as_secs(), 5);
    let pings = |config: &Config| {
        let (interval, timeout) = config.keepalive();
        (interval.as_millis(), timeout.as_millis())
    };
    assert_eq!(pings(&config), (7_200_000, 20_000));
    for (line, expected) in [
        ("--grpc-keepalive-interval=3s --grpc-keepalive-timeout=4s", (3_000, 4_000)),
        ("--grpc-keepalive-interval=3ms", (1_000, 20_000)),
        ("--grpc-keepalive-interval=0 --grpc-keepalive-timeout=4s", (7_200_000, 20_000)),
        ("--grpc-keepalive-interval=3s --grpc-keepalive-timeout=0", (7_200_000, 20_000)),
    ] {
        assert_eq!(pings(&config_of(line)), expected, "{line}");
    }
    let config = config_of("--grpc-keepalive-min-time=0 --max-concurrent-streams=0x10");
    assert_eq!((config.keepalive_min_time().as_secs(), config.streams_max()), (300, 16));
    assert_eq!(config_of("--max-concurrent-streams 0").streams_max(), u32::MAX);
    for (value, reason) in [("4294967296", "value out of range"), ("x", "invalid syntax")] {
        let error = run(&format!("--max-concurrent-streams={value}"), &[]).unwrap_err();
        let expected = format!(
            "invalid value \"{value}\" for flag -max-concurrent-streams: \
             strconv.ParseUint: parsing \"{value}\": {reason}"
        );
        assert!(error.to_string().contains(&expected), "{error}");
    }
}

#[test]
fn compaction_and_slow_request_flags_have_defaults_and_experimental_aliases() {
    let config = config_of("");
    assert_eq!(
        (config.compaction_batch_rows(), config.compaction_interval().as_millis()),
        (1000, 10)
    );
    assert_eq!(config.flags.warning_apply_duration.as_millis(), 100);
    assert_eq!(config.flags.warning_unary_request_duration.0.as_millis(), 300);
    assert!(!config.has_extensive_metrics());
    let config = config_of(
        "--experimental-compaction-batch-limit=7 --experimental-compaction-sleep-interval=1s \
         --experimental-warning-apply-duration=2s --warning-unary-request-duration=3s \
         --metrics=extensive",
    );
    assert_eq!(
        (config.compaction_batch_rows(), config.compaction_interval().as_millis()),
        (7, 1000)
    );
    assert_eq!(config.flags.warning_apply_duration.as_secs(), 2);
    assert_eq!(config.flags.warning_unary_request_duration.0.as_secs(), 3);
    assert!(config.has_extensive_metrics());
    let config = config_of("--compaction-batch-limit=-5 --compaction-sleep-interval=-1s");
    assert_eq!(
        (config.compaction_batch_rows(), config.compaction_interval().as_millis()),
        (1000, 10)
    );
}

#[test]
fn host_whitelist_and_cors_accept_a_list_or_a_wildcard() {
    let allowed = |line: &str| {
        let config = config_of(line);
        let list = |set: Option<std::collections::BTreeSet<String>>| {
            set.map(|set| set.into_iter().collect::<Vec<_>>().join(" "))
        };
        (list(config.flags.host_whitelist.0), list(config.flags.cors.and_then(|given| given.0)))
    };
    assert_eq!(allowed(""), (None, None));
    assert_eq!(allowed("--host-whitelist=* --cors=*"), (None, None));
    assert_eq!(allowed("--host-whitelist=b,a,*").0, None);
    assert_eq!(allowed("--host-whitelist=b,a").0, Some("a b".to_owned()));
    assert_eq!(allowed("--host-whitelist=").0, Some(String::new()));
    assert_eq!(allowed("--cors=http://b:1,http://a:2").1, Some("http://a:2 http://b:1".to_owned()));
    for (value, reason) in [
        ("x", "URL scheme must be http, https, unix, or unixs: x"),
        ("http://a:1/b", "URL must not contain a path: http://a:1/b"),
        ("http://a:1,*", "URL scheme must be http, https, unix, or unixs: *"),
    ] {
        let error = run(&format!("--cors={value}"), &[]).unwrap_err().to_string();
        let expected = format!("invalid value \"{value}\" for flag -cors: {reason}");
        assert!(error.contains(&expected), "{error}");
    }
}

#[test]
fn a_restore_flag_without_automatic_membership_is_an_error() {
    for flag in [
        "--restore-snapshot s.db",
        "--archive-restore-time 2026-12-24T17:59:00Z",
        "--archive-restore-history 1798368133840-5839cb9ac115cd42-9221fb8b",
    ] {
        for state in ["", "--initial-cluster-state existing"] {
            let error = run(&format!("{flag} {state}"), &[]).unwrap_err().to_string();
            assert!(error.contains("needs --initial-cluster-state=auto"), "{error}");
        }
    }
    config_of("--archive-restore auto");
}
