//! What the installed `etcd.service` and its drop-in files add to the files that it names.
//!
//! Source:     systemd.unit(5), systemd.exec(5), systemd.syntax(7).

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const NAME: &str = "etcd.service";
/// Where systemd looks for units, in order of precedence.
const UNIT_PATH: &str = "/etc/systemd/system:/run/systemd/system:/usr/local/lib/systemd/system:\
                         /usr/lib/systemd/system:/lib/systemd/system";

#[derive(Default)]
pub(super) struct Service {
    /// `Environment=`, which the files override.
    pub(super) variables: BTreeMap<String, String>,
    /// Those of its `EnvironmentFile=` that exist, in order.
    pub(super) files: Vec<PathBuf>,
    /// `WorkingDirectory=`.
    pub(super) directory: Option<PathBuf>,
}

impl Service {
    /// Returns the unit if it has one of `paths` as an `EnvironmentFile=`.
    pub(super) fn reading(paths: &[String]) -> Result<Option<Self>, String> {
        let texts = unit_files().into_iter().filter_map(|path| std::fs::read(path).ok());
        let text = String::from_utf8_lossy(&Vec::from_iter(texts).join(&b'\n')).into_owned();
        let lines = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';']));
        let text = Vec::from_iter(lines).join("\n").replace("\\\n", " ");

        let path = |value: &str| expand(value.trim_start_matches('-')).map(PathBuf::from);
        let files = values(&text, "EnvironmentFile").into_iter().filter_map(|it| path(it).ok());
        let files = Vec::from_iter(files.filter(|file| file.exists()));
        if !paths.iter().any(|path| is_among(path, &files)) {
            return Ok(None);
        }

        let command = values(&text, "ExecStart").pop().unwrap_or_default();
        if words(command).iter().skip(1).any(|word| !["", "$DAEMON_ARGS"].contains(&&**word)) {
            return Err(format!(
                "{NAME}: this check cannot see what ExecStart={command} sets; move its flags to \
                 DAEMON_ARGS, or check a copy of the file by itself"
            ));
        }

        let mut variables = BTreeMap::new();
        for word in values(&text, "Environment").into_iter().flat_map(words) {
            let is_read = ["ETCD_", "AWS_", "DAEMON_ARGS="].iter().any(|it| word.starts_with(it));
            if let Some((name, value)) = word.split_once('=').filter(|_| is_read) {
                variables.insert(name.to_owned(), expand(value)?);
            }
        }
        let directory = values(&text, "WorkingDirectory").pop().map(path).transpose()?;
        Ok(Some(Self { variables, files, directory: directory.filter(|it| it.is_absolute()) }))
    }

    /// Whether the unit reads this file.
    pub(super) fn reads(&self, path: &str) -> bool {
        is_among(path, &self.files)
    }
}

fn is_among(path: &str, files: &[PathBuf]) -> bool {
    let Ok(real) = Path::new(path).canonicalize() else { return false };
    files.iter().any(|file| file.canonicalize().is_ok_and(|file| file == real))
}

/// Returns the unit and then its drop-in files, in the order in which systemd applies them.
fn unit_files() -> Vec<PathBuf> {
    let search = match std::env::var("SYSTEMD_UNIT_PATH") {
        Ok(own) if own.ends_with(':') => own + UNIT_PATH,
        Ok(own) => own,
        Err(_) => UNIT_PATH.to_owned(),
    };
    let places = Vec::from_iter(search.split(':').map(|it| Path::new(it).join(NAME)));

    let mut drop_ins = BTreeMap::new();
    let directories = places.iter().flat_map(|unit| unit.with_extension("service.d").read_dir());
    for entry in directories.flatten().flatten() {
        if entry.path().extension().is_some_and(|it| it == "conf") {
            drop_ins.entry(entry.file_name()).or_insert(entry.path());
        }
    }
    places.into_iter().find(|it| it.exists()).into_iter().chain(drop_ins.into_values()).collect()
}

/// Returns the values of a key. An empty one discards those before it.
fn values<'a>(text: &'a str, key: &str) -> Vec<&'a str> {
    let all = text.lines().filter_map(|line| line.split_once('='));
    let all = Vec::from_iter(all.filter(|it| it.0.trim() == key).map(|it| it.1.trim()));
    all.rsplit(|value| value.is_empty()).next().unwrap_or_default().to_vec()
}

/// Splits at the spaces outside quotes.
fn words(text: &str) -> Vec<String> {
    let (mut words, mut word) = (Vec::new(), String::new());
    let (mut letters, mut quote) = (text.chars(), None);
    while let Some(letter) = letters.next() {
        match (letter, quote) {
            ('\\', _) => word.extend(letters.next()),
            ('"' | '\'', None) => quote = Some(letter),
            (' ' | '\t', None) => words.push(std::mem::take(&mut word)),
            _ if Some(letter) == quote => quote = None,
            _ => word.push(letter),
        }
    }
    words.push(word);
    words
}

/// Replaces specifiers such as `%H`.
fn expand(text: &str) -> Result<String, String> {
    let read = |path| std::fs::read_to_string(path).ok().map(|it| it.trim().to_owned());
    let (mut letters, mut expanded) = (text.chars(), String::new());
    while let Some(letter) = letters.next() {
        if letter != '%' {
            expanded.push(letter);
            continue;
        }
        let specifier = letters.next().unwrap_or('%');
        let value = match specifier {
            '%' => Some("%".to_owned()),
            'H' => read("/proc/sys/kernel/hostname"),
            'm' => read("/etc/machine-id"),
            'n' => Some(NAME.to_owned()),
            'N' | 'p' => Some("etcd".to_owned()),
            _ => None,
        };
        expanded += &value.ok_or_else(|| {
            format!("{NAME}: this check cannot expand %{specifier} in {text:?}; write the value")
        })?;
    }
    Ok(expanded)
}
