//! Tests the completion scripts in zsh and fish, and the man pages in groff.

use std::process::Command;

use e2e::etcdctl::run;
use e2e::{Exit, Program, TIMEOUT, TempDir};

const PROGRAMS: [Program; 3] = [Program::Ours, Program::OurEtcdctl, Program::OurEtcdutl];
/// What is typed, and the words with which it can be completed.
const COMPLETIONS: [(&str, &str); 6] = [
    ("etcdctl exec", "exec-watch"),
    ("etcdctl --endpoints http://127.0.0.9:2379 mkd", "mkdir"),
    ("etcdctl -o js", "json"),
    ("etcdctl --output json member rem", "remove"),
    ("etcdctl set --swap-with-v", "--swap-with-value"),
    ("etcdctl set ls --rec", ""),
];

/// Returns the output of a program that must succeed without a warning.
#[track_caller]
fn output(program: impl AsRef<std::ffi::OsStr>, arguments: &[&str]) -> String {
    let mut command = Command::new(program);
    command.args(arguments);
    let found = run(command, "", TIMEOUT);
    assert_eq!((found.exit, found.stderr.as_str()), (Exit::Code(0), ""));
    found.stdout
}

/// Returns the path of a file with a completion script, which is too long for a command line.
fn script(directory: &TempDir, program: Program, shell: &str) -> String {
    let path = directory.join("script");
    std::fs::write(&path, output(program.path(), &["completion", shell])).expect("write");
    path.to_string_lossy().into_owned()
}

#[test]
fn completion_works_in_fish() {
    let directory = TempDir::new("completion");
    let script = script(&directory, Program::OurEtcdctl, "fish");
    for (line, expected) in COMPLETIONS {
        let found =
            output("fish", &["-N", "-c", &format!("source {script}; complete -C '{line}'")]);
        let words: Vec<&str> = found.lines().filter_map(|line| line.split('\t').next()).collect();
        assert_eq!(words.join(" "), expected, "{line}");
    }
}

#[test]
fn completion_works_in_zsh() {
    // zsh's own functions work only in its line editor. These print the candidates instead.
    let functions = "compdef() {}; compadd() { print -l -- $@ }; _files() {}
        _describe() { print -l -- ${${(P)2}%%:*} }";
    let directory = TempDir::new("completion");
    let script = script(&directory, Program::OurEtcdctl, "zsh");
    for (line, expected) in COMPLETIONS {
        let complete =
            format!("{functions}\n. {script}; words=({line}); CURRENT=$#words; _etcdctl");
        let found = output("zsh", &["-f", "-c", &complete]);
        let typed = line.rsplit(' ').next().expect("a word");
        let words: Vec<&str> = found.lines().filter(|word| word.starts_with(typed)).collect();
        assert_eq!(words.join(" "), expected, "{line}");
    }
}

#[test]
fn the_completion_scripts_of_all_binaries_have_valid_syntax() {
    let directory = TempDir::new("completion");
    for program in PROGRAMS {
        for shell in ["bash", "zsh", "fish"] {
            assert_eq!(output(shell, &["-n", &script(&directory, program, shell)]), "");
        }
    }
}

#[test]
fn groff_renders_the_man_pages_without_warnings() {
    let directory = TempDir::new("man");
    let path = directory.path().to_string_lossy();
    for program in PROGRAMS {
        output(program.path(), &["man", &path]);
    }
    assert_eq!(output("sh", &["-c", "groff -man -ww -Tutf8 -z \"$0\"/*.[1-8]", &path]), "");
}
