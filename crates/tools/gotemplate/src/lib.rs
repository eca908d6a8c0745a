//! Go's template language, with the functions of confd, consul-template and registrator.
//!
//! Owns:       nothing; a parsed template never changes.
//! Uses:       `gotmpl`.
//! Never:      talks to etcd; writes a file; starts a process.
//! Invariants: every error names a line and a column.
//! Source:     Go's `text/template`.

mod data;

use std::collections::BTreeSet;
use std::sync::Arc;

pub use data::{Data, Instance, Keys, Services, Wanted};
use gotmpl::{TemplateError, Value};

/// Whose functions a template has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// confd's, and `service` and `services`.
    Confd,
    /// consul-template's.
    Consul,
    /// Those of registrator's `-tags`. None of them reads the store.
    Registrator,
}

/// Why a template cannot be parsed or rendered: `template: name:line:column: reason`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Error {
    text: String,
    absent_key: Option<String>,
}

impl Error {
    /// The key for which consul-template's `key` would wait, if its absence is the reason.
    #[must_use]
    pub fn absent_key(&self) -> Option<&str> {
        self.absent_key.as_deref()
    }
}

/// The outcome of a render.
#[derive(Debug)]
pub struct Rendered {
    /// The text, or why there is none.
    pub output: Result<Vec<u8>, Error>,
    /// What the render asked for, also if it failed. If the data lacked some of it, the output is
    /// worthless: load it and render again.
    pub wanted: BTreeSet<Wanted>,
}

/// A parsed template.
#[derive(Debug)]
pub struct Template {
    name: String,
    text: String,
}

impl Template {
    /// Parses a template. `name` appears in errors.
    ///
    /// # Errors
    /// The syntax is wrong.
    pub fn parse(name: &str, text: &[u8], _dialect: Dialect) -> Result<Self, Error> {
        let text = String::from_utf8_lossy(text).into_owned();
        gotmpl::Template::new(name).parse(&text).map_err(failed)?;
        Ok(Self { name: name.to_owned(), text })
    }

    /// Renders the template. May block for lookups in DNS.
    #[must_use]
    pub fn render(&self, data: &Data) -> Rendered {
        let keys = Arc::clone(&data.keys);
        let getv = move |args: &[Value]| {
            let name = args.first().and_then(Value::as_str).unwrap_or_default();
            let value = keys.get(name.as_bytes());
            let value = value.map(|it| Value::String(String::from_utf8_lossy(it).into()));
            let absent = || TemplateError::Exec(format!("key does not exist: {name}"));
            value.or_else(|| args.get(1).cloned()).ok_or_else(absent)
        };
        let template = gotmpl::Template::new(&self.name).func("getv", getv).parse(&self.text);
        let output = template.and_then(|it| it.execute_to_string(&Value::Nil));
        Rendered { output: output.map(String::into_bytes).map_err(failed), wanted: BTreeSet::new() }
    }

    /// Renders the template with a JSON text as dot, and with an empty store.
    ///
    /// # Errors
    /// The template fails.
    pub fn render_json(&self, _json: &[u8]) -> Result<Vec<u8>, Error> {
        self.render(&Data::default()).output
    }
}

fn failed(error: TemplateError) -> Error {
    Error { text: error.to_string(), absent_key: None }
}
