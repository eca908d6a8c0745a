//! Evaluates pipelines: operands, fields, and calls with Go's checks of their arguments.

use gotmpl::parse::{CommandNode, Expr, Number, PipeNode, SmolStr};

use super::{Run, Step};
use crate::functions::{self, Args, Function};
use crate::syntax::show::Location;
use crate::value::{Type, Value};

/// An operand's arguments: the operands after it, and the value piped from the previous command.
#[derive(Clone, Copy, Default)]
struct Given<'t, 'v> {
    operands: &'t [Expr],
    piped: Option<&'v Value>,
}

impl Given<'_, '_> {
    fn count(self) -> usize {
        self.operands.len() + usize::from(self.piped.is_some())
    }
}

impl<'t> Run<'t, '_, '_> {
    pub(super) fn pipeline(&mut self, dot: &Value, pipe: &'t PipeNode) -> Step<Value> {
        self.location = Location::Pipeline(pipe);
        self.descend()?;
        let mut last = None;
        for command in &pipe.commands {
            last = Some(match self.command(dot, command, last.as_ref())? {
                Value::Nil => Value::Absent,
                value => value,
            });
        }
        self.depth -= 1;
        let value = last.unwrap_or(Value::Absent);
        for name in &pipe.decl {
            if pipe.is_assign {
                *self.variable(name)? = value.clone();
            } else {
                self.variables.push((name, value.clone()));
            }
        }
        Ok(value)
    }

    fn command(
        &mut self,
        dot: &Value,
        command: &'t CommandNode,
        piped: Option<&Value>,
    ) -> Step<Value> {
        let (first, operands) = command.args.split_first().expect("a command has an operand");
        let given = Given { operands, piped };
        if !matches!(first, Expr::Pipe(..)) {
            self.location = Location::Operand(first);
        }
        match first {
            Expr::Identifier(pos, _) => self.call(
                dot,
                self.tree.function(pos.offset),
                None,
                given,
                Location::Command(command),
            ),
            Expr::Nil(_) if given.count() == 0 => Err(self.error("nil is not a command")),
            _ => self.operand(dot, first, given),
        }
    }

    fn operand(&mut self, dot: &Value, operand: &'t Expr, given: Given<'t, '_>) -> Step<Value> {
        let (receiver, fields) = match operand {
            Expr::Field(_, fields) => (Ok(dot.clone()), fields),
            Expr::Chain(_, first, fields) => (self.argument(dot, first, Type::Any), fields),
            Expr::Variable(_, name, fields) => (self.variable(name).cloned(), fields),
            _ if given.count() > 0 => return Err(self.not_a_function(operand)),
            Expr::Pipe(_, pipe) => return self.pipeline(dot, pipe),
            Expr::Identifier(pos, _) => {
                let function = self.tree.function(pos.offset);
                return self.call(dot, function, None, given, Location::Operand(operand));
            }
            Expr::Dot(_) => return Ok(dot.clone()),
            _ => return self.constant(operand, Type::Any),
        };
        self.fields(dot, operand, receiver?, fields, given)
    }

    fn not_a_function(&self, operand: &Expr) -> Box<crate::Error> {
        let operand = Location::Operand(operand).show(self.tree);
        self.error(&format!("can't give argument to non-function {operand}"))
    }

    /// Follows a chain of fields and methods. Only the last receives arguments.
    fn fields(
        &mut self,
        dot: &Value,
        operand: &'t Expr,
        mut value: Value,
        fields: &[SmolStr],
        given: Given<'t, '_>,
    ) -> Step<Value> {
        if fields.is_empty() && given.count() > 0 {
            return Err(self.not_a_function(operand));
        }
        for (index, name) in fields.iter().enumerate() {
            let given = if index + 1 == fields.len() { given } else { Given::default() };
            value = match functions::method(&value, name) {
                Some(method) => {
                    self.call(dot, method, Some(value), given, Location::Operand(operand))
                }
                None => field(&value, name, given.count() > 0).map_err(|it| self.error(&it)),
            }?;
        }
        Ok(value)
    }

    /// Calls a function, or a method of `receiver`. An error from the function itself is reported
    /// at `location`.
    fn call(
        &mut self,
        dot: &Value,
        function: &Function,
        receiver: Option<Value>,
        given: Given<'t, '_>,
        location: Location<'t>,
    ) -> Step<Value> {
        self.placed(check_count(function, given))?;
        let mut args = Vec::from_iter(receiver);
        for (index, operand) in given.operands.iter().enumerate() {
            let value = self.argument(dot, operand, function.parameter(index))?;
            if function.stops_at.is_some_and(|truth| truth == value.is_true()) {
                return Ok(value);
            }
            args.push(value);
        }
        if let Some(piped) = given.piped {
            self.check_type(piped, function.parameter(given.operands.len()))?;
            args.push(piped.clone());
        }
        self.invoke(function, &args, location)
    }

    fn invoke(
        &mut self,
        function: &Function,
        args: &[Value],
        location: Location<'t>,
    ) -> Step<Value> {
        let outcome = (function.run)(self.context, Args(args));
        let outcome = outcome.and_then(|value| self.context.budget.check().map(|()| value));
        let absent = self.context.absent.take().filter(|_| self.waiting.is_none());
        let name = function.name;
        if let Some(key) = absent {
            self.location = location;
            let error = self.error(&format!("error calling {name}: key does not exist: {key}"));
            self.waiting = Some(error.waiting_for(key));
        }
        outcome.map_err(|reason| {
            self.location = location;
            self.error(&format!("error calling {name}: {reason}"))
        })
    }

    fn argument(&mut self, dot: &Value, operand: &'t Expr, wanted: Type) -> Step<Value> {
        self.location = Location::Operand(operand);
        if let Expr::Nil(_) | Expr::Bool(..) | Expr::Number(..) | Expr::String(..) = operand {
            return self.constant(operand, wanted);
        }
        let value = self.operand(dot, operand, Given::default())?;
        self.check_type(&value, wanted).map(|()| value)
    }

    fn check_type(&self, value: &Value, wanted: Type) -> Step<()> {
        Err(self.error(&match value {
            _ if wanted.takes(value) => return Ok(()),
            Value::Absent => format!("invalid value; expected {}", wanted.name()),
            _ => {
                let (wanted, got) = (wanted.name(), value.type_name());
                format!("wrong type for value; expected {wanted}; got {got}")
            }
        }))
    }

    /// A constant has no type until it is used, so `2.0` can be an integer.
    fn constant(&self, operand: &Expr, wanted: Type) -> Step<Value> {
        let found = || Location::Operand(operand).show(self.tree);
        let value = match operand {
            Expr::Bool(_, it) => Value::Bool(*it),
            Expr::String(pos, _) => Value::Text(self.tree.literal(pos.offset)),
            Expr::Number(_, Number::Int(it)) => Value::Int(*it),
            Expr::Number(_, Number::Float(it)) => match format!("{it}").parse() {
                Ok(whole) if wanted == Type::Int => Value::Int(whole),
                _ => Value::Float(*it),
            },
            Expr::Number(_, Number::Uint(_)) if wanted == Type::Any => {
                return Err(self.error(&format!("{} overflows int", found())));
            }
            Expr::Number(_, Number::Uint(_)) => Value::Nil,
            _ => Value::Absent,
        };
        Err(self.error(&match (wanted, &value) {
            _ if wanted.takes(&value) => return Ok(value),
            (_, Value::Absent) => format!("cannot assign nil to {}", wanted.name()),
            (Type::Int, _) => format!("expected integer; found {}", found()),
            (Type::Bool | Type::Text, _) => {
                format!("expected {}; found {}", wanted.name(), found())
            }
            _ => format!("can't handle {} for arg of type {}", found(), wanted.name()),
        }))
    }
}

fn field(value: &Value, name: &str, has_arguments: bool) -> Result<Value, String> {
    match (value, value.field(name)) {
        (Value::Absent, _) => Ok(Value::Absent),
        (Value::Nil, _) => Err(format!("nil pointer evaluating interface {{}}.{name}")),
        (Value::Map(_), _) if has_arguments => {
            Err(format!("{name} is not a method but has arguments"))
        }
        // Only consul-template has maps of strings or lists, and it sets Go's option
        // `missingkey=zero`.
        (Value::Map(map), _) => match (map.items.get(name.as_bytes()), map.of) {
            (Some(item), _) => Ok(item.clone()),
            (None, Type::Text) => Value::text(""),
            (None, Type::List(of)) => Value::list(*of, []),
            (None, _) => Ok(Value::Absent),
        },
        (_, Some(_)) if has_arguments => {
            Err(format!("{name} has arguments but cannot be invoked as function"))
        }
        (_, Some(field)) => Ok(field.clone()),
        (_, None) => Err(format!("can't evaluate field {name} in type {}", value.type_name())),
    }
}

fn check_count(function: &Function, given: Given) -> Result<(), String> {
    let (name, want) = (function.name, function.parameters.len());
    let (least, got) = match function.rest {
        Some(_) if given.count() < want => ("at least ", given.operands.len()),
        None if given.count() != want => ("", given.count()),
        _ => return Ok(()),
    };
    Err(format!("wrong number of args for {name}: want {least}{want} got {got}"))
}
