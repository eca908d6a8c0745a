//! The script of the guide takes a cluster from Go's etcd to ours and back, under
//! load.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::Stdio;

use e2e::{Cluster, Program, Shell, TIMEOUT, eventually};

use super::load::under_load;
use super::{assert_equal_hashes, name_of, start_settled, wait_cluster_version, with_program};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../examples");

for_releases!(a_cluster_migrates_to_etch_and_back_under_load);

fn a_cluster_migrates_to_etch_and_back_under_load(go: Program) {
    let mut cluster = start_settled("release-exchange", go, 3);
    let longest_gap = under_load(&mut cluster, |cluster| {
        for program in [Program::Ours, go] {
            let line =
                format!("examples/exchange/exchange.sh {} ./install-etcd-on", name_of(program));
            run_exchange(cluster, program, &line, &[]);
            assert!(cluster.members().iter().all(|member| member.spec().runs(program)));
            cluster.members().iter().for_each(|member| wait_cluster_version(member, name_of(go)));
            assert_equal_hashes(&cluster.connect_all());
        }
    });
    println!("etcd {} to etch and back: longest gap between writes {longest_gap:?}", name_of(go));
}

/// Runs a command line that calls the script, after which all members run `program` with these
/// further variables. The install scripts leave the work to this process, which owns the members.
pub(super) fn run_exchange(
    cluster: &mut Cluster,
    program: Program,
    line: &str,
    variables: &[(&str, &str)],
) {
    let home = cluster.directory().join(name_of(program));
    let shell = Shell::new(home, Program::OurEtcdctl, &cluster.endpoints().join(","));
    let etcdutl = Program::OurEtcdutl.path();
    shell.ok(&format!(
        r#"ln -s '{EXAMPLES}' examples && for name in install-etch-on install-etcd-on; do
             printf '#!/bin/sh\necho "swap $1"; read -r _\n' > $name && chmod +x $name; done"#
    ));

    // A restarted member serves up to one redial interval before its peers have connected to it.
    // Until then, the script's check is right to refuse.
    let check = format!(
        r#"'{}' check upgrade "$ETCDCTL_ENDPOINTS" --to {}"#,
        etcdutl.display(),
        name_of(program)
    );
    eventually("a cluster without obstacles", TIMEOUT, || {
        shell.command(&check).output().expect("run the check").status.success().then_some(())
    });

    let tools = etcdutl.parent().expect("a directory").display();
    let line = format!(r#"EXCHANGE_TIMEOUT=60 PATH="$PATH:{tools}" {line}"#);
    let command = shell.command(&line).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut script = command.expect("start the script");
    let (mut input, output) = script.stdin.take().zip(script.stdout.take()).expect("pipes");
    let mut printed = String::new();
    for line in BufReader::new(output).lines().map(Result::unwrap) {
        if let Some(number) = line.strip_prefix("swap m") {
            let member = cluster.member_mut(number.parse().expect("a number"));
            let spec = with_program(member.spec(), program);
            let spec = variables.iter().fold(spec, |spec, (name, value)| spec.env(name, *value));
            member.terminate();
            *member = spec.start();
            writeln!(input).expect("answer the script");
        }
        printed += &format!("{line}\n");
    }
    assert!(script.wait().expect("the script's end").success(), "{printed}");
}
