//! YAML and JSON files. Keys of nested maps are joined by dots, and lists by commas.

mod scalar;

use std::collections::BTreeSet;
use std::rc::Rc;

use yamltree::{Content, Limits, Node, Problem};

use super::{BYTES_MAX, LineError, Setting, remark};
use crate::flags::{Flag, Kind, find};
use crate::load::Note;

/// Aliases can make a small file very large. Go's etcd starts despite a repeated key or unknown tag.
const LIMITS: Limits = Limits { nodes: BYTES_MAX / 8, bytes: 8 * BYTES_MAX, is_lossless: false };

/// The remedy for `{{ name }}`, which YAML reads as a map whose key is a map.
const TEMPLATE: &str = "{{ … }} is a placeholder that was not filled in; render the template, or \
                        write the value";

/// The `Text` flags that take comma-separated lists.
const LISTS: &[&str] = &[
    "archive-recipient",
    "auth-token",
    "cipher-suites",
    "client-cert-allowed-cn",
    "client-cert-allowed-hostname",
    "discovery-endpoints",
    "dns-zones",
    "feature-gates",
    "host-whitelist",
    "initial-cluster",
    "listen-dns",
    "log-output",
    "log-outputs",
    "log-package-levels",
    "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
];

/// The YAML keys whose names differ from their flags. As in etcd, the flag names do not work as
/// keys.
const NESTED: &[(&str, &str)] = &[
    ("client-transport-security.cert-file", "cert-file"),
    ("client-transport-security.key-file", "key-file"),
    ("client-transport-security.client-cert-file", "client-cert-file"),
    ("client-transport-security.client-key-file", "client-key-file"),
    ("client-transport-security.client-cert-auth", "client-cert-auth"),
    ("client-transport-security.trusted-ca-file", "trusted-ca-file"),
    ("client-transport-security.auto-tls", "auto-tls"),
    ("client-transport-security.allowed-cn", "client-cert-allowed-cn"),
    ("client-transport-security.allowed-hostname", "client-cert-allowed-hostname"),
    ("peer-transport-security.cert-file", "peer-cert-file"),
    ("peer-transport-security.key-file", "peer-key-file"),
    ("peer-transport-security.client-cert-file", "peer-client-cert-file"),
    ("peer-transport-security.client-key-file", "peer-client-key-file"),
    ("peer-transport-security.client-cert-auth", "peer-client-cert-auth"),
    ("peer-transport-security.trusted-ca-file", "peer-trusted-ca-file"),
    ("peer-transport-security.auto-tls", "peer-auto-tls"),
    ("peer-transport-security.allowed-cn", "peer-cert-allowed-cn"),
    ("peer-transport-security.allowed-hostname", "peer-cert-allowed-hostname"),
    ("peer-transport-security.skip-client-san-verification", "peer-skip-client-san-verification"),
    ("socket-options.reuse-port", "socket-reuse-port"),
    ("socket-options.reuse-address", "socket-reuse-address"),
    ("discovery-config.token", "discovery-token"),
    ("discovery-config.client.endpoints", "discovery-endpoints"),
    ("discovery-config.client.dial-timeout", "discovery-dial-timeout"),
    ("discovery-config.client.request-timeout", "discovery-request-timeout"),
    ("discovery-config.client.keepalive-time", "discovery-keepalive-time"),
    ("discovery-config.client.keepalive-timeout", "discovery-keepalive-timeout"),
    ("discovery-config.client.secure.cert", "discovery-cert"),
    ("discovery-config.client.secure.key", "discovery-key"),
    ("discovery-config.client.secure.cacert", "discovery-cacert"),
    ("discovery-config.client.secure.insecure-transport", "discovery-insecure-transport"),
    (
        "discovery-config.client.secure.insecure-skip-tls-verify",
        "discovery-insecure-skip-tls-verify",
    ),
    ("discovery-config.client.auth.username", "discovery-user"),
    ("discovery-config.client.auth.password", "discovery-password"),
];

pub(super) fn flag_of(key: &str) -> Option<&'static Flag> {
    match NESTED.iter().find(|row| row.0 == key) {
        Some((_, flag)) => find(flag),
        None => find(key).filter(|_| nested_key(key).is_none()),
    }
}

/// Returns the key of a flag in a YAML file, if it is not the name of the flag.
#[must_use]
pub fn nested_key(flag: &str) -> Option<&'static str> {
    NESTED.iter().find(|row| row.1 == flag).map(|row| row.0)
}

/// Returns the key that was probably meant by one that is misplaced, or spelled like a flag or a
/// variable.
pub(super) fn intended_key(unknown: &str) -> Option<&'static str> {
    let unknown = unknown.replace('_', "-");
    let (block, name) = unknown.rsplit_once('.').unwrap_or(("", &unknown));
    let name = name.trim_start_matches('-').trim_start_matches("etcd-");

    // Most keys of the peers' block have flags with the prefix `peer-`.
    let for_peers = find(&format!("peer-{name}")).filter(|_| block.starts_with("peer"));
    match for_peers.or_else(|| find(name)) {
        Some(flag) if ["config-file", "version"].contains(&flag.name) => None,
        Some(flag) => nested_key(flag.name).or(Some(flag.name)),
        None => NESTED.iter().map(|row| row.0).find(|key| key.rsplit('.').next() == Some(name)),
    }
}

/// Says where a key belongs, given its whole path.
pub(crate) fn describe_key(key: &str) -> String {
    match key.rsplit_once('.') {
        Some((block, name)) => format!("`{name}` indented under `{block}:`"),
        None => format!("`{key}` at the top level"),
    }
}

/// Returns the settings in the order in which a later one overrides an earlier one.
pub(super) fn settings(text: &str, notes: &mut Vec<Note>) -> Result<Vec<Setting>, LineError> {
    let stream = yamltree::parse(text, LIMITS);
    let Some(root) = stream.documents.first() else {
        let explained = |error| Err(blame_missing_blank(text, explain(text, error)));
        return stream.error.map_or(Ok(Vec::new()), explained);
    };

    // Go reads only one document, and ignores errors after it.
    let further = stream.documents.get(1).map(|it| it.position).or(stream.error.map(|it| it.0));
    if let Some(position) = further {
        let message = "extra document in the configuration file; ignoring it; remove the `---`";
        notes.push(Note::warn(message).with("line", position.line.to_string()));
    }

    let mut reader = Reader { settings: Vec::new(), notes };
    reader.block("", root).map_err(|error| blame_missing_blank(text, error))?;
    Ok(reader.settings)
}

fn explain(text: &str, (position, problem): yamltree::Error) -> LineError {
    let line = text.lines().nth(position.line.saturating_sub(1)).unwrap_or_default();
    if line.contains("{{") || line.contains("{%") {
        return (position.line, TEMPLATE.to_owned());
    }

    let why = match &problem {
        Problem::Syntax(why) => why,
        Problem::BadBase64 => "expected Base64 after !!binary",
        Problem::NestedName => "expected a string as the key, not a map or list",
        Problem::TooDeep => "too deeply nested, or an anchor contains itself",
        // The limits for a configuration turn off the checks that report the other problems.
        _ => "too many settings",
    };
    (position.line, format!("{why}; check the indentation, quotes and brackets up to this line"))
}

/// YAML reads `key:value` as a scalar that may continue, so the parser fails only at a later line.
fn blame_missing_blank(text: &str, error: LineError) -> LineError {
    let found = text.lines().zip(1..=error.0).find_map(|(line, number)| {
        let (key, value) = line.trim().split_once(':')?;
        let is_key =
            find(key).is_some() || NESTED.iter().any(|row| row.0.rsplit('.').next() == Some(key));
        (is_key && value.starts_with(|it: char| !it.is_whitespace()))
            .then(|| (number, format!("expected `key: value`; add a space after `{key}:`")))
    });
    found.unwrap_or(error)
}

struct Reader<'a> {
    settings: Vec<Setting>,
    notes: &'a mut Vec<Note>,
}

impl Reader<'_> {
    /// Reads the map under the key `outer`, which is empty at the top.
    fn block(&mut self, outer: &str, node: &Node) -> Result<(), LineError> {
        let line = node.position.line;
        let fields = match &node.content {
            Content::Map(fields) => fields,
            _ if is_empty(node) => return Ok(()),
            _ if outer.is_empty() => return Err((line, "expected `key: value`".to_owned())),
            _ => return Err((line, format!("expected lines of `key: value` under {outer}"))),
        };
        let mut seen = BTreeSet::new();
        for field in fields {
            // In Go, a merge also overrides the keys above it.
            if field.is_merge {
                field.merged().iter().rev().try_for_each(|map| self.block(outer, map))?;
                continue;
            }

            let (name, value) = (field.name.to_lowercase(), &field.value);
            let key = if outer.is_empty() { name.clone() } else { format!("{outer}.{name}") };
            if !seen.insert(name) {
                let message = if is_block(&key) { REPEATED_BLOCK } else { super::REPEATED };
                self.notes.push(remark(message, &key, value.position.line));
            }
            if is_block(&key) {
                self.block(&key, value)?;
            } else {
                self.settings.push(setting(key, value));
            }
        }
        Ok(())
    }
}

/// Go drops the earlier block, and with it perhaps `client-cert-auth`.
const REPEATED_BLOCK: &str = "duplicate block in the configuration file; merging their keys";

fn is_empty(node: &Node) -> bool {
    scalar::text(node).is_some_and(|text| text.is_empty())
}

fn is_block(key: &str) -> bool {
    NESTED.iter().any(|row| row.0.strip_prefix(key).is_some_and(|rest| rest.starts_with('.')))
}

fn setting(key: String, node: &Node) -> Setting {
    let flag = flag_of(&key);
    let kind = flag.map_or(Kind::Text, |flag| flag.kind);
    let takes_list = matches!(kind, Kind::Urls | Kind::Origins)
        || flag.is_some_and(|flag| LISTS.contains(&flag.name));
    let item = |item: &Rc<Node>| {
        scalar::text(item).ok_or("takes a list of plain values; put an item with `: ` in quotes")
    };
    let value = match &node.content {
        Content::Null => Ok(None),
        Content::Text(_) | Content::Binary(_) => {
            Ok(scalar::text(node).map(|text| scalar::as_flag_value(text, kind)))
        }
        // Such a list of allowed names would allow everybody.
        Content::List(items) if !items.is_empty() && items.iter().all(|item| is_empty(item)) => {
            Err("has only empty items; fill them in, or remove them")
        }
        Content::List(items) if takes_list => {
            items.iter().map(item).collect::<Result<Vec<_>, _>>().map(|it| Some(it.join(",")))
        }
        Content::List(_) => Err("takes one value, not a list; remove the `-` or the brackets"),
        Content::Map(_) => {
            Err("takes a value; check the indentation, or quote a value that contains braces")
        }
    };
    Setting { line: node.position.line, key, value }
}
