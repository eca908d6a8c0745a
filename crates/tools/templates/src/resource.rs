//! One destination, and how it is made: from a file in conf.d, or from the flag `-template`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use gotemplate::Dialect;
use nix::unistd::{Group, User, geteuid};

use crate::destination::Attributes;
use crate::fields::{self, Fields};
use crate::schedule::Wait;

/// The fields of `[template]`.
const FIELDS: &str = "src, dest, keys, prefix, mode, owner, uid, group, gid, check_cmd, reload_cmd, \
    check_cmd_timeout, reload_cmd_timeout, min_reload_interval, wait, debounce, in_place";

/// Settings that apply to all resources.
#[derive(Clone, Debug, Default)]
pub(crate) struct Defaults {
    pub(crate) prefix: String,
    pub(crate) joins_prefix: bool,
    pub(crate) wait: Wait,
    pub(crate) is_in_place: bool,
    pub(crate) has_commands: bool,
    pub(crate) check_timeout: Duration,
    pub(crate) reload_timeout: Duration,
}

/// A template, its keys, its destination and its commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Resource {
    pub(crate) dialect: Dialect,
    pub(crate) src: PathBuf,
    pub(crate) dest: PathBuf,
    /// Empty, or with a leading slash and no trailing one. The same holds for each of `keys`.
    pub(crate) prefix: String,
    pub(crate) keys: Vec<String>,
    pub(crate) attributes: Attributes,
    pub(crate) wait: Wait,
    /// The command as the user wrote it, with `{{.src}}`. Likewise `reload`.
    pub(crate) check: Option<String>,
    pub(crate) reload: Option<String>,
    /// Zero for no limit. Likewise `reload_timeout`.
    pub(crate) check_timeout: Duration,
    pub(crate) reload_timeout: Duration,
    /// Shortest time between two runs of `reload`.
    pub(crate) reload_interval: Duration,
}

impl Resource {
    /// Reads a file of conf.d, whose template is in the directory `templates`.
    pub(crate) fn of_toml(
        bytes: &[u8],
        templates: &Path,
        defaults: &Defaults,
    ) -> Result<Self, String> {
        let text = fields::decode(bytes)?;
        let file = Fields::parse(&text)?;
        let fields = file.table("template")?;
        let fields = fields.ok_or("empty src template: the file has no table [template]")?;

        // Old tutorials put settings under `[confd]`, which no release has read from a resource.
        file.refuse_others(&["template", "confd"], "remove it, or move it under [template]")?;
        let known: Vec<&str> = FIELDS.split(", ").collect();
        fields.refuse_others(&known, &format!("remove it, or use one of {FIELDS}"))?;

        let src = fields.text("src")?.ok_or("empty src template: add src = \"NAME\"")?;
        let dest = fields.text("dest")?.ok_or("empty dest: add dest = \"PATH\"")?;
        let own_prefix = fields.text("prefix")?.unwrap_or_default();
        let prefix = match (defaults.joins_prefix, defaults.prefix.as_str()) {
            (true, outer) | (_, outer @ "") => format!("{outer}/{own_prefix}"),
            (false, outer) => outer.to_owned(),
        };
        let either = |one, other, parse| {
            Ok::<_, String>(fields.parsed(one, parse)?.or(fields.parsed(other, parse)?))
        };
        // With another owner, the wrong users could read the file.
        let id = |number: &str, name: &str, find: fn(&str) -> Result<u32, String>| {
            let text = fields.text(number)?.or(fields.text(name)?).filter(|it| it != "-1");
            let found = text.map(|it| find(&it)).transpose();
            found.map_err(|reason| format!("{reason}; correct or remove the {name} of {dest}"))
        };
        let (uid, gid) = (id("uid", "owner", user)?, id("gid", "group", group)?);
        let time = |name, default| {
            Ok::<_, String>(fields.parsed(name, fields::duration)?.unwrap_or(default))
        };
        let command = |name| Ok::<_, String>(fields.text(name)?.filter(|_| defaults.has_commands));
        Ok(Self {
            dialect: Dialect::Confd,
            src: templates.join(src.trim_start_matches('/')),
            dest: dest.into(),
            prefix: clean(&prefix),
            keys: fields.texts("keys")?.iter().map(|key| clean(key)).collect(),
            attributes: Attributes {
                mode: fields.parsed("mode", mode)?,
                uid,
                gid,
                keeps_owner: false,
                is_in_place: fields
                    .parsed("in_place", fields::switch)?
                    .unwrap_or(defaults.is_in_place),
            },
            wait: either("wait", "debounce", Wait::parse)?.unwrap_or(defaults.wait),
            check: command("check_cmd")?,
            reload: command("reload_cmd")?,
            check_timeout: time("check_cmd_timeout", defaults.check_timeout)?,
            reload_timeout: time("reload_cmd_timeout", defaults.reload_timeout)?,
            reload_interval: time("min_reload_interval", Duration::ZERO)?,
        })
    }

    /// Reads `IN:OUT[:COMMAND]`.
    pub(crate) fn of_flag(text: &str, defaults: &Defaults) -> Result<Self, String> {
        let mut parts = text.splitn(3, ':').map(|part| Some(part).filter(|it| !it.is_empty()));
        let mut next = || parts.next().flatten();
        let (Some(src), dest, reload) = (next(), next(), next()) else {
            return Err(format!("-template {text:?}: write IN:OUT or IN:OUT:COMMAND"));
        };
        Ok(Self {
            dialect: Dialect::Consul,
            src: src.into(),
            dest: dest.unwrap_or_default().into(),
            prefix: clean(&defaults.prefix),
            keys: Vec::new(),
            attributes: Attributes {
                keeps_owner: true,
                is_in_place: defaults.is_in_place,
                ..Attributes::default()
            },
            wait: defaults.wait,
            check: None,
            reload: reload.filter(|_| defaults.has_commands).map(str::to_owned),
            check_timeout: defaults.check_timeout,
            reload_timeout: defaults.reload_timeout,
            reload_interval: Duration::ZERO,
        })
    }

    /// Whether it comes from `-template`, and so follows consul-template where that differs from confd.
    pub(crate) fn is_from_flag(&self) -> bool {
        self.dialect == Dialect::Consul
    }
}

/// Like Go's `path.Join("/", key)`, but the root is empty.
fn clean(key: &str) -> String {
    let mut parts = Vec::new();
    for part in key.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            _ => parts.push(part),
        }
    }
    parts.iter().flat_map(|part| ["/", part]).collect()
}

fn mode(text: &str) -> Result<u32, String> {
    let mode = match text.strip_prefix("0x") {
        Some(digits) => u32::from_str_radix(digits, 16),
        None => u32::from_str_radix(text.trim_start_matches("0o"), 8),
    };
    let mode = mode.ok().filter(|mode| *mode <= 0o7777);
    mode.ok_or_else(|| format!("{text:?} is not an octal mode such as \"0644\""))
}

/// Looks up a user, and checks that this process may `chown` files to that user.
fn user(text: &str) -> Result<u32, String> {
    let named = || Some(User::from_name(text).ok()??.uid.as_raw());
    let id: u32 =
        text.parse().ok().or_else(named).ok_or_else(|| format!("there is no user {text:?}"))?;
    let is_allowed = geteuid().is_root() || id == geteuid().as_raw();
    is_allowed.then_some(id).ok_or_else(|| format!("only root can give a file to user {id}"))
}

/// Looks up a group, and checks that this process may `chown` files to that group.
fn group(text: &str) -> Result<u32, String> {
    let named = || Some(Group::from_name(text).ok()??.gid.as_raw());
    let id: u32 =
        text.parse().ok().or_else(named).ok_or_else(|| format!("there is no group {text:?}"))?;
    let is_allowed = geteuid().is_root() || platform::is_in_group(id);
    is_allowed.then_some(id).ok_or_else(|| format!("this user is not a member of group {id}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(lines: &str, prefix: &str, joins_prefix: bool) -> Result<Resource, String> {
        let text = format!("[template]\nsrc = \"/t\"\ndest = \"d\"\n{lines}");
        let defaults = Defaults { prefix: prefix.to_owned(), joins_prefix, ..Defaults::default() };
        Resource::of_toml(text.as_bytes(), Path::new("/templates"), &defaults)
    }

    #[test]
    fn equivalent_toml_spellings_give_the_same_resource() {
        let defaults = Defaults { has_commands: true, ..Defaults::default() };
        let read =
            |text: &[u8]| Resource::of_toml(text, Path::new("/templates"), &defaults).unwrap();
        let plain = read(
            b"[template]\nsrc='t'\ndest='d'\nkeys=['/a']\nuid=-1\nmode='0640'\nreload_cmd=\"a\\nb\"",
        );
        assert_eq!(
            (plain.src.to_str(), plain.attributes.mode),
            (Some("/templates/t"), Some(0o640))
        );
        for text in [
            &b"\xef\xbb\xbf[template]\r\nsrc='t'\r\ndest='d'\r\nkeys=['/a']\r\nuid=-1\r\nmode='640'\r\nreload_cmd='''a\r\nb'''"[..],
            b"[Template] # caf\xe9\nSrc='/t'\nDEST='d'\nKeys='a/'\nUid='-1'\nMode=640\nReload_Cmd=\"a\\nb\"\nname=1.5\nx=[]\n[confd]\ninterval=1",
            b"[template]\nsrc='t'\ndest='d'\nkeys=['//a/.',]\nmode=0o640\nreload_cmd=\"a\\nb\"\ncheck_cmd=''",
        ] {
            assert_eq!(read(text), plain, "{}", text.escape_ascii());
        }
    }

    #[test]
    fn errors_name_line_and_column() {
        for (lines, expected) in [
            ("mode = \"rw\"", "line 4, column 8: mode: \"rw\" is not an octal mode"),
            ("mode = \"17777\"", "line 4, column 8: mode: "),
            ("keys = [\"é\", []]", "line 4, column 14: keys: it must be a quoted string"),
            ("wait = \"2s:1s\"", "line 4, column 8: wait: "),
            ("prefix = \"\u{fffd}\"", "line 4, column 10: prefix: it is not UTF-8"),
            ("src = \"again\"", "line 4, column 1: duplicate key"),
            ("perms = \"0600\"", "line 4, column 1: unknown field \"perms\"; remove it, or use"),
            ("output_format = \"json\"", "line 4, column 1: unknown field"),
            ("mode = 644\nMode = 600", "line 5, column 1: \"Mode\" is set twice"),
            ("[backend]\nbackend = \"vault\"", "line 4, column 2: unknown field \"backend\""),
        ] {
            let error = read(lines, "", false).unwrap_err();
            assert!(error.starts_with(expected), "{lines}: {error}");
        }
    }

    #[test]
    fn errors_point_out_non_breaking_spaces_and_curly_quotes() {
        for (lines, expected) in
            [("uid\u{a0}= 1", r"replace '\u{a0}'"), ("mode = “0644”", "replace '“'")]
        {
            let error = read(lines, "", false).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn the_global_prefix_replaces_or_is_prepended_to_the_resource_prefix() {
        for (own, outer, joins, expected) in [
            ("app/", "", false, "/app"),
            ("/app", "/x", false, "/x"),
            ("/app", "/", false, ""),
            ("/app", "x/", true, "/x/app"),
        ] {
            assert_eq!(read(&format!("prefix = {own:?}"), outer, joins).unwrap().prefix, expected);
        }
    }

    #[test]
    fn the_command_in_a_template_flag_may_contain_colons() {
        let defaults = Defaults { has_commands: true, ..Defaults::default() };
        let resource = Resource::of_flag("a:b:curl h:80", &defaults).unwrap();
        assert_eq!(
            (resource.dest.to_str(), resource.reload.as_deref()),
            (Some("b"), Some("curl h:80"))
        );
        assert!(Resource::of_flag(":b", &defaults).is_err());
    }
}
