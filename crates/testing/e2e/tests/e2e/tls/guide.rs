//! Types the commands of the TLS guide into a shell. Its `sh` blocks are the commands, and its
//! `text` blocks what they print.

use std::time::Duration;

use e2e::{Addresses, Process, Program, Shell, TempDir, eventually};

const GUIDE: &str = include_str!("../../../../../../docs/guides/tls.md");
/// The addresses on which the guide listens. The test replaces them by its own.
const HOSTS: [&str; 3] = ["127.0.0.11", "127.0.0.12", "127.0.0.13"];
const PATIENCE: Duration = Duration::from_secs(120);

fn blocks(language: &str) -> String {
    let blocks = GUIDE.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

#[test]
fn the_commands_work_as_printed() {
    let (addresses, directory) = (Addresses::new(), TempDir::new("tls-guide"));
    let commands = HOSTS
        .iter()
        .fold(blocks("sh"), |text, host| text.replace(host, &addresses.claim().to_string()));
    let shell = Shell::new(directory.join("shell"), Program::OurEtcdctl, "");
    let link = directory.join("etcd");
    std::os::unix::fs::symlink(Program::Ours.path(), link).expect("link the server");
    // The shell stays while the members run, so that they are killed with it.
    let script = format!(
        "PATH={}:$PATH\n{{\n{commands}}} > printed\ntouch finished; wait",
        directory.path().display()
    );
    let process = Process::spawn("guide", shell.command(&script), &directory.join("shell.log"));
    let read = |name: &str| std::fs::read_to_string(shell.home().join(name));
    eventually("the last command", PATIENCE, || read("finished").ok());
    // `curl` adds no line end.
    let joined = |text: &str| text.replace('\n', "");
    let printed = read("printed").expect("the output");
    assert_eq!(joined(&printed), joined(&blocks("text")), "{}", process.log());
    for log in ["single.log", "m1.log", "m2.log", "m3.log"].map(|name| read(name).expect(name)) {
        assert!(!log.contains("rejected connection"), "{log}");
    }
}
