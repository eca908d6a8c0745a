//! YAML and JSON files. Keys of nested maps are joined by dots, and lists by commas.

use std::collections::BTreeMap;

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};

use super::{BYTES_MAX, Mistake, Setting};
use crate::flags::{Flag, Kind, find};

/// Limit for the nesting of maps and lists. etcd's keys have up to four levels.
const DEPTH_MAX: usize = 8;

/// The keys that differ from their flags. As in etcd, the names of these flags are no keys.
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

/// Converts the spellings that only files have.
pub(super) fn as_flag_value(flag: &Flag, value: String) -> String {
    match (flag.kind, &*value.to_lowercase()) {
        (Kind::Bool, "yes" | "y" | "on") => "true".to_owned(),
        (Kind::Bool, "no" | "n" | "off") => "false".to_owned(),
        (Kind::Duration, _) if value.parse::<i64>().is_ok() => value + "ns",
        _ => value,
    }
}

pub(super) fn settings(text: &str) -> Result<Vec<Setting>, Mistake> {
    // YAML forbids tabs where people use them to indent and align.
    let untab = |line: &str| {
        let (indent, rest) = line.split_at(line.len() - line.trim_start().len());
        indent.replace('\t', "        ") + &rest.replacen(":\t", ": ", 1) + "\n"
    };
    let text: String = text.lines().map(untab).collect();
    let (parser, anchors) = (Parser::new_from_str(&text), BTreeMap::new());
    let (mut reader, mut all) = (Reader { parser, anchors, bytes_left: 8 * BYTES_MAX }, Vec::new());
    while let Some(document) = reader.node(0)? {
        let document: Vec<_> = document.into_iter().filter(|it| !it.value.is_empty()).collect();
        match document.first() {
            Some(first) if first.key.is_empty() => {
                return Err((first.line, "expected `key: value`".to_owned()));
            }
            Some(first) if !all.is_empty() => {
                return Err((first.line, "expected only one document".to_owned()));
            }
            _ => all.extend(document),
        }
    }
    let is_block = |key: &str| NESTED.iter().any(|row| row.0.split('.').next() == Some(key));
    for Setting { line, key, .. } in &all {
        if is_block(key) {
            return Err((*line, format!("expected lines of `key: value` below {key}")));
        }
        if let Some(flag) = key.split_once('.').and_then(|(outer, _)| find(outer)) {
            return Err((*line, format!("{} takes a value; check the indentation", flag.name)));
        }
    }
    Ok(all)
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Vec<Setting>>,
    /// Aliases can make a small file very large.
    bytes_left: usize,
}

impl Reader<'_> {
    /// Reads the next node; `None` at the end of a list, a map or the file. A scalar or a list is one
    /// setting without a key.
    fn node(&mut self, depth: usize) -> Result<Option<Vec<Setting>>, Mistake> {
        let Some(next) = self.parser.next() else { return Ok(None) };
        let (event, span) = next.map_err(|it| (it.marker().line(), it.info().to_owned()))?;
        let line = span.start.line();
        let single = |value: &str| vec![Setting { line, key: String::new(), value: value.into() }];
        let (anchor, node) = match event {
            _ if depth > DEPTH_MAX => return Err((line, "too deeply nested".to_owned())),
            Event::Scalar(text, style, anchor, _) => {
                let is_null =
                    style == ScalarStyle::Plain && ["~", "null"].contains(&&*text.to_lowercase());
                (anchor, single(if is_null { "" } else { text.trim_end_matches('\n') }))
            }
            Event::Alias(anchor) => (0, self.anchors.get(&anchor).cloned().unwrap_or_default()),
            Event::SequenceStart(anchor, _) => (anchor, single(&self.list(depth + 1)?)),
            Event::MappingStart(anchor, _) => (anchor, self.map(depth + 1)?),
            Event::SequenceEnd | Event::MappingEnd | Event::StreamEnd => return Ok(None),
            _ => return self.node(depth),
        };
        node.iter().try_for_each(|setting| self.count(setting))?;
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(Some(node))
    }

    fn list(&mut self, depth: usize) -> Result<String, Mistake> {
        let mut values = Vec::new();
        while let Some(item) = self.node(depth)? {
            values.extend(item.into_iter().map(|setting| setting.value));
        }
        Ok(values.join(","))
    }

    fn map(&mut self, depth: usize) -> Result<Vec<Setting>, Mistake> {
        let mut settings = Vec::new();
        while let Some(mut key) = self.node(depth)? {
            let outer = key.pop().unwrap_or_default().value.to_lowercase();
            for mut setting in self.node(depth)?.unwrap_or_default() {
                // This key merges another map into this one.
                if outer != "<<" {
                    let dot = if setting.key.is_empty() { "" } else { "." };
                    setting.key = format!("{outer}{dot}{}", setting.key);
                }
                self.count(&setting)?;
                settings.push(setting);
            }
        }
        Ok(settings)
    }

    fn count(&mut self, Setting { line, key, value }: &Setting) -> Result<(), Mistake> {
        let left = self.bytes_left.checked_sub(size_of::<Setting>() + key.len() + value.len());
        self.bytes_left = left.ok_or_else(|| (*line, "too many settings".to_owned()))?;
        Ok(())
    }
}
