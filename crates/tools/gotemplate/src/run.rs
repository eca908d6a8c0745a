//! Walks the tree of a template and writes its output.
//!
//! `gotmpl`'s executor does not support error positions, structs, methods or non-UTF-8 strings
//! (decision 0063).

mod pipeline;

use bytes::Bytes;
use gotmpl::parse::{BranchNode, ListNode, Node, PipeNode, TemplateNode};

use crate::Error;
use crate::error::cut;
use crate::format;
use crate::functions::Context;
use crate::limits::{DEPTH_MAX, VARIABLES_MAX, append};
use crate::syntax::Tree;
use crate::syntax::show::Location;
use crate::value::{Value, shown};

/// An error quotes this much of the template, so that there is room for the reason.
const LOCATION_MAX_CHARS: usize = 300;

/// The error is boxed to keep the frames of the recursion small.
type Step<T> = Result<T, Box<Error>>;

/// How a list of nodes ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flow {
    Done,
    Break,
    Continue,
}

struct Run<'t, 'c, 'd> {
    tree: &'t Tree,
    context: &'c mut Context<'d>,
    out: Vec<u8>,
    /// The name of the template that runs.
    name: Bytes,
    /// Its variables, the innermost last.
    variables: Vec<(&'t str, Value)>,
    /// The most recently evaluated node, for error messages.
    location: Location<'t>,
    depth: usize,
    /// The error for the first key that consul-template would wait for.
    waiting: Option<Error>,
}

pub(crate) fn run(tree: &Tree, context: &mut Context, dot: &Value) -> Result<Vec<u8>, Error> {
    let (name, body) =
        tree.bodies.get_key_value(tree.name.as_bytes()).expect("the root has a body");
    let mut run = Run {
        tree,
        context,
        out: Vec::new(),
        name: name.clone(),
        variables: vec![("$", dot.clone())],
        location: Location::Text(0),
        depth: 0,
        waiting: None,
    };
    let ended = run.list(dot, body);
    // A later error may be only a consequence of the absent key.
    match (run.waiting, ended) {
        (Some(error), _) => Err(error),
        (None, Err(error)) => Err(*error),
        (None, Ok(_)) => Ok(run.out),
    }
}

impl<'t> Run<'t, '_, '_> {
    fn error(&self, reason: &str) -> Box<Error> {
        let (name, location) = (gojson::quote(&self.name), self.location.show(self.tree));
        let reason =
            format!("executing {name} at <{}>: {reason}", cut(&location, LOCATION_MAX_CHARS));
        Box::new(self.tree.error(self.location.offset(), &reason))
    }

    fn placed(&self, result: Result<(), String>) -> Step<()> {
        result.map_err(|reason| self.error(&reason))
    }

    /// Increments the recursion depth. Error paths need not decrement it, since they end the
    /// render.
    fn descend(&mut self) -> Step<()> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(self.error(&format!("exceeded maximum template depth ({DEPTH_MAX})")));
        }
        Ok(())
    }

    fn list(&mut self, dot: &Value, list: &'t ListNode) -> Step<Flow> {
        self.descend()?;
        let mut flow = Flow::Done;
        for node in &list.nodes {
            flow = match node {
                Node::Text(it) => self.text(it.pos.offset),
                Node::Action(it) => self.action(dot, &it.pipe),
                Node::If(it) => self.choose(dot, it, false),
                Node::With(it) => self.choose(dot, it, true),
                Node::Range(it) => self.range(dot, it),
                Node::Template(it) => self.template(dot, it),
                Node::Break(_) => Ok(Flow::Break),
                Node::Continue(_) => Ok(Flow::Continue),
                Node::List(it) => self.list(dot, it),
                Node::Define(_) => Ok(Flow::Done),
            }?;
            if flow != Flow::Done {
                break;
            }
        }
        self.depth -= 1;
        Ok(flow)
    }

    fn text(&mut self, at: usize) -> Step<Flow> {
        self.location = Location::Text(at);
        let written = append(&mut self.out, &self.tree.literal(at));
        self.placed(written).map(|()| Flow::Done)
    }

    fn action(&mut self, dot: &Value, pipe: &'t PipeNode) -> Step<Flow> {
        let written = match self.pipeline(dot, pipe)? {
            _ if !pipe.decl.is_empty() => Ok(()),
            Value::Absent => append(&mut self.out, format::NO_VALUE),
            value => format::write(&mut self.out, &value),
        };
        self.location = Location::Pipeline(pipe);
        self.placed(written).map(|()| Flow::Done)
    }

    /// Runs `if`, or `with` if `moves_dot`.
    fn choose(&mut self, dot: &Value, mut node: &'t BranchNode, mut moves_dot: bool) -> Step<Flow> {
        let outer = self.variables.len();
        // A long chain of `else if` is a loop here, so that it does not count as depth.
        let flow = loop {
            let value = self.pipeline(dot, &node.pipe)?;
            if value.is_true() {
                break self.list(if moves_dot { &value } else { dot }, &node.body)?;
            }
            let Some(otherwise) = &node.else_body else { break Flow::Done };
            (node, moves_dot) = match &otherwise.nodes[..] {
                [Node::If(next)] => (next, false),
                [Node::With(next)] => (next, true),
                _ => break self.list(dot, otherwise)?,
            };
        };
        self.variables.truncate(outer);
        Ok(flow)
    }

    fn range(&mut self, dot: &Value, node: &'t BranchNode) -> Step<Flow> {
        let outer = self.variables.len();
        let value = self.pipeline(dot, &node.pipe)?;
        let turns = turns(&value, node.pipe.decl.len()).map_err(|reason| self.error(&reason))?;
        let inner = self.variables.len();
        let mut otherwise = node.else_body.as_ref();
        for (index, item) in turns {
            otherwise = None;
            self.begin_turn(&node.pipe, index, &item)?;
            let flow = self.list(&item, &node.body)?;
            self.variables.truncate(inner);
            if flow == Flow::Break {
                break;
            }
        }
        let flow = otherwise.map_or(Ok(Flow::Done), |it| self.list(dot, it))?;
        self.variables.truncate(outer);
        // As in Go, a `break` in the `else` branch ends only this range, although the parser
        // requires an enclosing one.
        Ok(if flow == Flow::Break { Flow::Done } else { flow })
    }

    fn begin_turn(&mut self, pipe: &'t PipeNode, index: Value, item: &Value) -> Step<()> {
        self.location = Location::Pipeline(pipe);
        let counted = self.context.budget.step();
        self.placed(counted)?;
        if let [first, _] = &pipe.decl[..] {
            *self.variable(first)? = index;
        }
        if let Some(last) = pipe.decl.last() {
            *self.variable(last)? = item.clone();
        }
        Ok(())
    }

    fn template(&mut self, dot: &Value, node: &'t TemplateNode) -> Step<Flow> {
        self.location = Location::Call(node);
        let name = self.tree.literal(node.pos.offset);
        let Some(body) = self.tree.bodies.get(&name) else {
            return Err(self.error(&format!("template {} not defined", gojson::quote(&name))));
        };
        let counted = self.context.budget.step();
        self.placed(counted)?;
        let dot = node.pipe.as_ref().map_or(Ok(Value::Absent), |pipe| self.pipeline(dot, pipe))?;
        let variables = std::mem::replace(&mut self.variables, vec![("$", dot.clone())]);
        let name = std::mem::replace(&mut self.name, name);
        self.list(&dot, body)?;
        (self.name, self.variables) = (name, variables);
        Ok(Flow::Done)
    }

    fn variable(&mut self, name: &str) -> Step<&mut Value> {
        // Redeclarations can make the list long and the search slow, so check the time budget.
        if self.variables.len() > VARIABLES_MAX {
            self.placed(self.context.budget.check())?;
        }
        match self.variables.iter().rposition(|(known, _)| *known == name) {
            Some(index) => Ok(&mut self.variables[index].1),
            None => Err(self.error(&format!("undefined variable: {name}"))),
        }
    }
}

type Iterations<'v> = Box<dyn Iterator<Item = (Value, Value)> + 'v>;

/// The index and item for each iteration of a `range` with this many variables.
fn turns(value: &Value, variables: usize) -> Result<Iterations<'_>, String> {
    let printed = || format::print(std::slice::from_ref(value)).map(|it| shown(&it));
    Ok(match value {
        Value::Absent => Box::new(std::iter::empty()),
        Value::List(_) => Box::new((0..).map(Value::Int).zip(value.items().iter().cloned())),
        Value::Map(map) => {
            Box::new(map.items.iter().map(|(key, item)| (Value::Text(key.clone()), item.clone())))
        }
        Value::Int(_) | Value::Coded(..) if variables > 1 => {
            return Err(format!("can't use {} to iterate over more than one variable", printed()?));
        }
        Value::Int(count) => Box::new((0..*count).map(|it| (Value::Absent, Value::Int(it)))),
        Value::Coded(count, code) => {
            Box::new((0..*count).map(|it| (Value::Absent, Value::Coded(it, *code))))
        }
        _ => return Err(format!("range can't iterate over {}", printed()?)),
    })
}
