//! Reads an access file. Anything unknown is an error, because a misspelled line would revoke access.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use yamltree::{Content, Field, Node};

use super::{Access, Allow, Keys, Permissions};
use crate::{Error, Format, Position, Problem, name};

const SELECTORS: &str = "`key`, `prefix`, `from-key`, `from` with `before`, or `keys: all`";

impl Access {
    /// Reads a file, as [`crate::parse`] does.
    ///
    /// # Errors
    /// The first problem in the file, with its position.
    pub fn parse(bytes: &[u8], format: Option<Format>) -> Result<Self, Error> {
        let document = crate::document(bytes, format).map_err(|error| match error.problem {
            // The advice for an empty key file does not hold here.
            Problem::NoDocument => {
                Problem::Expected("`roles:` and `users:`, but the file is empty".to_owned()).into()
            }
            _ => error,
        })?;
        let sections = named(&document, &["roles", "users"])?;

        // A file that is cut off before its users must not remove them all.
        let section = |name: &str| {
            let missing = || {
                expected(document.position, format!("`{name}:`; without any, write `{name}: {{}}`"))
            };
            entries(sections.get(name).ok_or_else(missing)?)
        };

        let mut access = Self::default();
        for Field { name, value, .. } in section("roles")? {
            access.roles.insert(name.clone(), permissions(value)?);
        }
        for Field { name, value, .. } in section("users")? {
            access.users.insert(name.clone(), role_names(value)?);
        }
        Ok(access)
    }
}

fn permissions(role: &Node) -> Result<Permissions, Error> {
    let mut permissions = Permissions::new();
    for item in list(role, "permissions")? {
        let mut fields =
            named(item, &["allow", "key", "prefix", "from-key", "from", "before", "keys"])?;
        let allow = fields
            .remove("allow")
            .ok_or_else(|| expected(item.position, "`allow:` in this permission"))?;

        let known = permissions.entry(keys(&fields, item.position)?).or_default();
        *known = known.or(allowed(allow)?);
    }
    Ok(permissions)
}

fn allowed(node: &Node) -> Result<Allow, Error> {
    let word = text(node)?;
    let found = [Allow::READ, Allow::WRITE, Allow::BOTH].into_iter().find(|it| it.name() == word);
    found.ok_or_else(|| expected(node.position, "read, write or readwrite"))
}

fn keys(fields: &BTreeMap<&str, &Node>, position: Position) -> Result<Keys, Error> {
    let key = |field: &str| text(fields[field]).map(name::unescape);
    let keys = match Vec::from_iter(fields.keys().copied())[..] {
        ["key"] => Keys::new(key("key")?, Vec::new()),
        ["prefix"] => Keys::with_prefix(key("prefix")?),
        ["from-key"] => Keys::from_key(key("from-key")?),
        ["before", "from"] => Keys::between(key("from")?, key("before")?),
        ["keys"] if key("keys")? == b"all" => Some(Keys::all()),
        _ => return Err(expected(position, format!("one of {SELECTORS}"))),
    };
    keys.ok_or_else(|| expected(position, "`before` to be greater than `from`"))
}

fn role_names(user: &Node) -> Result<BTreeSet<String>, Error> {
    if let Content::Text(_) = user.content {
        return Ok([text(user)?.to_owned()].into());
    }
    list(user, "roles")?.iter().map(|role| text(role).map(str::to_owned)).collect()
}

/// Returns the values of a map that may have only these names.
fn named<'a>(node: &'a Node, names: &[&str]) -> Result<BTreeMap<&'a str, &'a Node>, Error> {
    let what = || format!("a map with only these names: {}", names.join(", "));
    let Content::Map(_) = node.content else { return Err(expected(node.position, what())) };

    let check = |field: &'a Field| {
        let is_known = names.contains(&field.name.as_str());
        if is_known {
            Ok((field.name.as_str(), &*field.value))
        } else {
            Err(expected(field.position, what()))
        }
    };
    node.fields().into_iter().map(check).collect()
}

/// Returns the roles or the users.
fn entries(node: &Node) -> Result<Vec<&Field>, Error> {
    let Content::Map(_) = node.content else {
        return Err(expected(node.position, "names with a colon after each, or {} for none"));
    };

    let fields = node.fields();
    match fields.iter().find(|field| field.name.is_empty()) {
        Some(field) => Err(expected(field.position, "a name")),
        None => Ok(fields),
    }
}

fn list<'a>(node: &'a Node, what: &str) -> Result<&'a [Rc<Node>], Error> {
    match &node.content {
        Content::List(items) => Ok(items),
        _ => Err(expected(node.position, format!("a list of {what}, or [] for none"))),
    }
}

/// An empty prefix would cover all keys, and is more likely a template's unset variable.
fn text(node: &Node) -> Result<&str, Error> {
    match &node.content {
        Content::Text(text) if !text.is_empty() => Ok(text),
        _ => Err(expected(node.position, "a string that is not empty")),
    }
}

fn expected(position: Position, what: impl Into<String>) -> Error {
    Problem::Expected(what.into()).at(position)
}
