//! Under `kubectl exec -it … > file`, both streams are one terminal, whose output lands in the file.

use std::fs::File;
use std::io::Read as _;
use std::process::Stdio;

use e2e::Operator;
use e2e::v3::json::parse;

/// Runs `etcdctl` on a terminal, and returns all that the terminal has shown.
#[track_caller]
fn shown(site: &Operator, arguments: &str, input: Stdio) -> String {
    let terminal = nix::pty::openpty(None, None).expect("a terminal");
    let mut command = site.cluster.etcdctl().command(&Vec::from_iter(arguments.split(' ')));
    command.env("ETCDCTL_MISSPELT", "1").stdin(input);
    command.stdout(terminal.slave.try_clone().expect("copy the terminal")).stderr(terminal.slave);
    let mut child = command.spawn().expect("run etcdctl");
    drop(command);

    // On Linux, the end of the output is an error.
    let mut text = String::new();
    let _ = File::from(terminal.master).read_to_string(&mut text);
    assert!(child.wait().expect("wait for etcdctl").success(), "{arguments}: {text}");
    text
}

#[test]
fn an_export_through_a_terminal_applies_to_the_same_keys() {
    let mut site = Operator::start("terminal-export", 1, &[]);
    site.ok(r"etcdctl put /app/a 1; printf 'dos\r\n\ttab' | etcdctl put /app/b");
    site.ok(r"printf 'two\nlines\n\n' | etcdctl put /app/z");
    site.ok("etcdctl put /app/lock me --lease $(etcdctl lease grant 600 | cut -d' ' -f2)");
    let (home, expected) = (site.ok("echo -n $PWD"), site.ok("etcdctl export /app/"));

    for (name, flags) in [("yaml", ""), ("json", " -w json")] {
        let text = shown(&site, &format!("export /app/{flags}"), Stdio::null());
        assert_eq!(text.contains("# left out 1 key with a lease"), name == "yaml", "{text:?}");
        std::fs::write(format!("{home}/app.{name}"), text).unwrap();

        site.ok(&format!("etcdctl apply /{name}/ app.{name} --prune --yes"));
        assert_eq!(site.ok(&format!("etcdctl export /{name}/")), expected);
    }
}

#[test]
fn the_password_prompt_does_not_become_a_key() {
    let mut site = Operator::start("terminal-password", 1, &[]);
    site.ok("etcdctl put /app/a 1; echo secret > password");
    let home = site.ok("echo -n $PWD");

    let password = File::open(format!("{home}/password")).unwrap();
    let text = shown(&site, "export /app/ --user root", password.into());
    std::fs::write(format!("{home}/terminal.yaml"), text).unwrap();
    site.ok("etcdctl export /app/ --user root < password > redirected.yaml");

    site.ok("etcdctl diff /app/ redirected.yaml");
    site.ok("etcdctl diff /app/ terminal.yaml");
}

#[test]
fn only_readers_with_data_as_output_omit_their_notes() {
    let mut site = Operator::start("terminal-data", 1, &[]);
    site.ok("etcdctl put /k 1; etcdctl put /k 2");
    let show = |arguments| shown(&site, arguments, Stdio::null());

    assert_eq!(parse(&show("history /k --limit 1 -w json"))[0]["value"], "2");
    assert_eq!(show("get /k --print-value-only"), "2\r\n");
    assert!(show("history /k --limit 1").contains("there may be older changes"));
    assert!(show("put /k 3 -w json").contains("ETCDCTL_MISSPELT"));
    assert!(!show("revert /k --to-revision 2 --yes -w json").contains(" % "));

    // What a result lacks is said in any case.
    show("compaction 3");
    assert!(show("history /k -w json").contains("are compacted"));
}
