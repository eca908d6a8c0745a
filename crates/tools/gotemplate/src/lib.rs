//! Go's template language, with the functions of confd, consul-template and registrator.
//!
//! Owns:       nothing; a parsed template never changes.
//! Uses:       `gotmpl` to parse (decision 0063); `gonet` for the functions that ask DNS.
//! Never:      talks to etcd; writes a file; starts a process.
//! Invariants: every error names a line and a column; strings are bytes, and need not be UTF-8;
//!             parsing and rendering stay within `limits` and within a stack of 2 MB.
//! Source:     `text/template` and `fmt` of Go 1.26; confd 0.16; consul-template 0.42.

mod data;
mod error;
mod format;
mod functions;
mod limits;
mod run;
mod syntax;
#[cfg(test)]
mod tests;
mod value;

use std::collections::BTreeSet;

pub use data::{Data, Instance, Keys, Services, Wanted};
pub use error::Error;
use functions::Context;
use limits::Budget;
use syntax::Tree;
use value::Value;

/// Which tool's functions a template has, besides Go's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// confd's, and `service` and `services`.
    Confd,
    /// consul-template's.
    Consul,
    /// Those of registrator's `-tags`. None of them reads the store.
    Registrator,
}

/// The outcome of a render.
#[derive(Debug)]
pub struct Rendered {
    /// The text, or why there is none.
    pub output: Result<Vec<u8>, Error>,
    /// The data that the render requested, even if it failed. If any of that was not loaded,
    /// discard the output, load the rest and render again.
    pub wanted: BTreeSet<Wanted>,
    /// Whether the error is a failure of the name servers, and not of the template.
    pub has_lookup_failed: bool,
}

/// A parsed template.
#[derive(Debug)]
pub struct Template {
    tree: Tree,
    steps_max: u64,
}

impl Template {
    /// Parses a template of at most 4 MiB. `name` appears in errors.
    ///
    /// # Errors
    /// The syntax is wrong, or the template names a function or a variable that does not exist.
    pub fn parse(name: &str, text: &[u8], dialect: Dialect) -> Result<Self, Error> {
        let tree = Tree::parse(name, text, dialect)?;
        Ok(Self { tree, steps_max: limits::STEPS_MAX })
    }

    /// Limits each render to this many loop iterations and template calls.
    #[must_use]
    pub fn with_steps_max(self, steps_max: u64) -> Self {
        Self { steps_max, ..self }
    }

    /// Renders the template, to at most 32 MiB. Blocks for up to 30 s, and for 25 s more if it asks
    /// DNS.
    #[must_use]
    pub fn render(&self, data: &Data) -> Rendered {
        self.render_within(data, &Value::Absent, Budget::new(self.steps_max))
    }

    /// Renders the template with a JSON text as dot, and with an empty store. The JSON stands for
    /// a struct of Docker's Go client: whole numbers are integers, and `Id` is also `ID`.
    ///
    /// # Errors
    /// The text is not JSON, or the template fails.
    pub fn render_json(&self, json: &[u8]) -> Result<Vec<u8>, Error> {
        let dot = functions::json::parse_as_struct(json);
        let dot = dot.map_err(|reason| self.tree.error(0, &format!("bad data: {reason}")))?;
        self.render_within(&Data::default(), &dot, Budget::new(self.steps_max)).output
    }

    fn render_within(&self, data: &Data, dot: &Value, budget: Budget) -> Rendered {
        let mut context = Context::new(data, budget);
        let output = run::run(&self.tree, &mut context, dot);
        Rendered { output, wanted: context.wanted, has_lookup_failed: context.has_lookup_failed }
    }
}
