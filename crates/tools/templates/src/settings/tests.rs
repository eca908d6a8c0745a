use std::ffi::OsString;

use super::*;

fn read(line: &str, file: &str, variables: &[(&str, &str)]) -> Result<Settings, String> {
    let args: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
    let (flags, caller) = crate::confd_flags(&args).unwrap();
    let variable = &|name: &str| Some(variables.iter().find(|it| it.0 == name)?.1.to_owned());
    let file = Fields::parse(file).unwrap();
    Sources { flags: &flags, variable, file, path: "confd.toml".into() }.settings(caller)
}

#[test]
fn flags_override_environment_variables_which_override_the_config_file() {
    let file = "client_cert='f'\nclient_key='f'\nclient_cakeys='f'\nnodes=['f']\nnoop=true\nkeepstagefile=true";
    let variables =
        [("CONFD_CLIENT_CERT", "v"), ("CONFD_CLIENT_KEY", "v"), ("ETCDCTL_PEERS", "a,b")];
    let settings = read("-client-cert flag -noop=false", file, &variables).unwrap();
    let Connection { cert, key, ca, nodes, .. } = settings.connection;
    assert_eq!([cert, key, ca], ["flag", "v", "f"].map(|it| Some(it.into())));
    assert!(nodes == ["f"] && settings.output == Output::Write && settings.keeps_stage_file);
    assert_eq!(read("", "", &variables).unwrap().connection.nodes, ["a", "b"]);
}

#[test]
fn flags_and_config_file_select_watch_interval_or_onetime_mode() {
    let every = |seconds| Mode::Every(Duration::from_secs(seconds));
    for (line, file, expected) in [
        ("", "", every(600)),
        ("", "Interval = 5", every(5)),
        ("-interval 0", "watch = true", Mode::Watch),
        ("-watch -onetime", "", Mode::Once),
        ("", "once = true\nverbose = true\nauth_token = 't'\nsecret_keyring = ''", Mode::Once),
        ("-template a:b", "", Mode::Watch),
        ("-template a:b -once", "", Mode::Once),
        ("-template a:b -interval 2", "", every(2)),
        ("-template a:b -watch=false", "", every(600)),
    ] {
        assert_eq!(read(line, file, &[]).unwrap().mode, expected, "{line}");
    }
}

#[test]
fn flags_enable_basic_auth_and_determine_the_srv_record_name() {
    let connection =
        |line| read(line, "username='u'\npassword='p'\nlog-level='error'", &[]).unwrap().connection;
    assert!(connection("").user.is_none());
    assert!(
        connection("-basic-auth").user
            == Some(User::Password { name: "u".into(), password: "p".into() })
    );
    for (line, expected) in [
        ("-srv-domain d.lan", "_etcd._tcp.d.lan."),
        ("-srv-domain d.lan -backend etcdv3", "_etcdv3._tcp.d.lan."),
        ("etcd --srv-domain d.lan", "_etcd._tcp.d.lan."),
        ("-srv-domain d.lan -srv-record r", "r"),
    ] {
        assert_eq!(connection(line).srv_record.as_deref(), Some(expected));
    }
}

#[test]
fn errors_name_the_flag_or_the_position_in_the_config_file() {
    for (line, file, expected) in [
        ("-backend consul", "", "-backend: Invalid backend \"consul\""),
        ("vault", "", "-backend: Invalid backend \"vault\""),
        ("", "\ninterval = -1", "confd.toml: line 2, column 12: interval: invalid value \"-1\""),
        ("", "watch = 'yes'", "confd.toml: line 1, column 9: watch: \"yes\" is neither"),
        ("", "dry_run = true", "confd.toml: line 1, column 1: unknown field \"dry_run\""),
        ("", "[confd]\nnoop = true", "confd.toml: line 1, column 2: unknown field \"confd\""),
        ("-wait 5", "", "-wait: \"5\" is not a duration"),
        ("-log-level loud", "", "-log-level: not a valid level"),
        ("-exec-kill-signal STOPP", "", "-exec-kill-signal: \"STOPP\" is not a signal"),
        ("-kill-signal KILL", "", "-kill-signal: SIGKILL cannot be used"),
        ("-template a", "", "-template a: write IN:OUT"),
        ("-zone a/b", "", "-zone \"a/b\": "),
    ] {
        let error = read(line, file, &[]).err().unwrap();
        assert!(error.starts_with(expected), "{line}: {error}");
    }
}
