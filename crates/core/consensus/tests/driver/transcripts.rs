//! Runs the commands of each file in `tests/transcripts`, and compares their output with the file.
//!
//! A line is a comment (`#`), a command (`$`, see `commands.rs`), output (`|`, see `output.rs`) or
//! empty.
//!
//! `ETCH_BLESS=1 cargo test -p consensus --test driver transcripts` writes the current output into
//! the files. Check afterwards that their comments are still true.

mod commands;
mod output;

use std::fs;
use std::path::{Path, PathBuf};

use commands::Cluster;

#[test]
fn replaying_each_transcript_prints_its_recorded_output() {
    let mut differences = Vec::new();
    for path in files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/transcripts")) {
        // This names the file if one of the harness's own checks panics.
        println!("{}", path.display());
        let recorded = fs::read_to_string(&path).unwrap();
        let current = run(&recorded).unwrap_or_else(|error| panic!("{}:{error}", path.display()));
        let Some(difference) = first_difference(&recorded, &current) else { continue };
        if std::env::var_os("ETCH_BLESS").is_some() {
            fs::write(&path, current).unwrap();
        } else {
            differences.push(format!("{}:{difference}", path.display()));
        }
    }
    assert!(differences.is_empty(), "{}\nETCH_BLESS=1 updates the files", differences.join("\n"));
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let mut paths: Vec<_> = paths.filter(|path| path.extension() == Some("txt".as_ref())).collect();
    assert!(!paths.is_empty(), "no transcripts in {}", directory.display());
    paths.sort();
    paths
}

/// Returns the transcript with the current output. An error begins with its line number.
fn run(transcript: &str) -> Result<String, String> {
    let mut cluster = Cluster::new(0);
    let mut current = String::new();
    for (number, line) in (1..).zip(transcript.lines()).filter(|(_, line)| !line.starts_with('|')) {
        current.extend([line, "\n"]);
        if let Some(command) = line.strip_prefix("$ ") {
            let output = cluster.run(command).map_err(|error| format!("{number}: {error}"))?;
            current.extend(output.iter().map(|line| format!("| {line}\n")));
        } else if !line.is_empty() && !line.starts_with('#') {
            return Err(format!("{number}: expected `#`, `$` or `|`"));
        }
    }
    if !current.contains("\n|") {
        return Err("1: no command prints anything".to_owned());
    }
    Ok(current)
}

fn first_difference(recorded: &str, current: &str) -> Option<String> {
    let [recorded, current] = [recorded, current].map(|text| text.lines().chain(["end of file"]));
    let (number, (old, new)) =
        (1..).zip(recorded.zip(current)).find(|(_, (old, new))| old != new)?;
    Some(format!("{number}:\n  recorded: {old}\n  current:  {new}"))
}

#[test]
fn a_malformed_transcript_is_refused() {
    for (transcript, error) in [
        ("", "1: no command prints anything"),
        ("cluster 3", "1: expected `#`, `$` or `|`"),
        ("$ dance", "1: unknown command `dance`"),
        ("$ quiet dance", "1: unknown command `dance`"),
        ("$ cluster 3 4", "1: unknown command `cluster 3 4`"),
        ("$ cluster three", "1: `three` is not a number"),
        ("$ cluster 1\n$ n1 dance", "2: unknown command `dance`"),
        ("$ cluster 1\n$ n2 campaign", "2: `n2` is not a running member"),
        ("$ cluster 1\n$ n1 restore", "2: n1 has no copy"),
        ("$ cluster 1\n$ n1 miss App", "2: no App is on its way to n1"),
    ] {
        assert_eq!(run(transcript), Err(error.to_owned()));
    }
}

#[test]
fn transcript_comparison_detects_changed_missing_and_extra_output() {
    let good = run("$ cluster 1\n$ status").unwrap();
    let differs = |recorded: &str| first_difference(recorded, &run(recorded).unwrap()).is_some();
    assert!(!differs(&good));
    assert!(differs(&good.replace("n1", "n2")));
    assert!(differs("$ cluster 1\n$ status"));
    assert!(differs(&format!("{good}| more\n")));
}

#[test]
#[should_panic(expected = "no transcripts in")]
fn a_directory_without_transcripts_is_refused() {
    files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
}
