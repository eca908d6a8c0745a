//! The functions that every Go template has.

use std::cmp::Ordering;

use super::{Args, Function, function, variadic};
use crate::format::{self, NO_VALUE};
use crate::value::Type::{self, Any, Text};
use crate::value::{Code, Outcome, Value};

pub(super) const FUNCTIONS: &[Function] = &[
    Function { stops_at: Some(false), ..variadic("and", &[Any], Any, |_, a| Ok(last(a))) },
    Function { stops_at: Some(true), ..variadic("or", &[Any], Any, |_, a| Ok(last(a))) },
    function("not", &[Any], |_, a| Ok(Value::Bool(!a.0[0].is_true()))),
    variadic("eq", &[Any], Any, |_, a| is_any_of(&a.0[0], &a.0[1..]).map(Value::Bool)),
    function("ne", &[Any, Any], |_, a| Ok(Value::Bool(!is_equal(&a.0[0], &a.0[1])?))),
    function("lt", &[Any, Any], |_, a| Ok(Value::Bool(order(a)?.is_lt()))),
    function("le", &[Any, Any], |_, a| Ok(Value::Bool(order(a)?.is_le()))),
    function("gt", &[Any, Any], |_, a| Ok(Value::Bool(order(a)?.is_gt()))),
    function("ge", &[Any, Any], |_, a| Ok(Value::Bool(order(a)?.is_ge()))),
    function("len", &[Any], |_, a| length(&a.0[0])),
    variadic("index", &[Any], Any, |_, a| index(&a.0[0], &a.0[1..])),
    variadic("slice", &[Any], Any, |_, a| slice(&a.0[0], &a.0[1..])),
    variadic("print", &[], Any, |_, a| Value::text(format::print(a.0)?)),
    variadic("println", &[], Any, |_, a| Value::text(format::println(a.0)?)),
    variadic("printf", &[Text], Any, |_, a| Value::text(format::printf(a.text(0), &a.0[1..])?)),
    variadic("html", &[], Any, |_, a| escaped(a, gotmpl::html_escape, <[u8]>::to_vec)),
    variadic("js", &[], Any, |_, a| escaped(a, js_escape, <[u8]>::to_vec)),
    variadic("urlquery", &[], Any, |_, a| escaped(a, gotmpl::url_encode, percent_escape)),
    variadic("call", &[Any], Any, |_, a| {
        Err(format!("non-function of type {}", a.0[0].type_name()))
    }),
];

fn last(args: Args) -> Value {
    args.0[args.0.len() - 1].clone()
}

fn is_any_of(value: &Value, others: &[Value]) -> Result<bool, String> {
    if others.is_empty() {
        return Err("missing argument for comparison".to_owned());
    }
    for other in others {
        if is_equal(value, other)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn is_basic(value: &Value) -> bool {
    let is_composite =
        matches!(value, Value::List(_) | Value::Map(_) | Value::Struct(_) | Value::Time(_));
    !is_composite && !value.is_nil()
}

pub(super) fn is_equal(a: &Value, b: &Value) -> Result<bool, String> {
    match (a, b) {
        _ if a.is_nil() || b.is_nil() => Ok(a.is_nil() && b.is_nil()),
        (Value::Bool(a), Value::Bool(b)) => Ok(a == b),
        _ if is_basic(a) || is_basic(b) => Ok(compare(a, b)?.is_eq()),
        (Value::Time(a), Value::Time(b)) => Ok(a == b),
        (Value::Struct(a), Value::Struct(b)) => {
            let mut fields = a.fields.iter().zip(&b.fields);
            // Lists and maps in a struct are not compared; the other fields identify it.
            Ok(a.shape == b.shape && fields.all(|(a, b)| is_equal(a, b).unwrap_or(true)))
        }
        _ => Err(format!("non-comparable types {} and {}", a.type_name(), b.type_name())),
    }
}

fn order(args: Args) -> Result<Ordering, String> {
    match (&args.0[0], &args.0[1]) {
        (a, b)
            if is_basic(a)
                && is_basic(b)
                && !matches!(args.0, [Value::Bool(_), Value::Bool(_)]) =>
        {
            compare(a, b)
        }
        _ => Err("invalid type for comparison".to_owned()),
    }
}

fn compare(a: &Value, b: &Value) -> Result<Ordering, String> {
    if let (Value::Text(a), Value::Text(b)) = (a, b) {
        return Ok(a.cmp(b));
    }
    let of_ints = a.as_int().zip(b.as_int()).map(|(a, b)| a.cmp(&b));
    // Go derives `gt` from `lt` and `eq`, so NaN is greater than anything, and anything is greater
    // than NaN.
    let of_floats = || Some(a.as_float()?.partial_cmp(&b.as_float()?).unwrap_or(Ordering::Greater));
    of_ints.or_else(of_floats).ok_or_else(|| {
        format!("incompatible types for comparison: {} and {}", a.type_name(), b.type_name())
    })
}

fn length(value: &Value) -> Outcome {
    Ok(Value::count(match value {
        Value::Text(it) => it.len(),
        Value::List(it) => it.items.len(),
        Value::Map(it) => it.items.len(),
        Value::Absent | Value::Nil => return Err("len of nil pointer".to_owned()),
        _ => return Err(format!("len of type {}", value.type_name())),
    }))
}

/// Reads an index that must be below `end`.
fn position(index: &Value, end: usize) -> Result<usize, String> {
    let Some(number) = index.as_int() else {
        let what =
            if index.is_nil() { "nil".to_owned() } else { format!("type {}", index.type_name()) };
        return Err(format!("cannot index slice/array with {what}"));
    };
    let position = usize::try_from(number).ok().filter(|it| *it < end);
    position.ok_or_else(|| format!("index out of range: {number}"))
}

fn index(whole: &Value, indexes: &[Value]) -> Outcome {
    if whole.is_nil() {
        return Err("index of untyped nil".to_owned());
    }
    indexes.iter().try_fold(whole.clone(), |value, index| match (&value, index) {
        (Value::Text(it), _) => Ok(Value::Coded(it[position(index, it.len())?].into(), Code::Byte)),
        (Value::List(it), _) => Ok(it.items[position(index, it.items.len())?].clone()),
        (Value::Map(map), Value::Text(key)) => match (map.items.get(key), map.of) {
            (Some(item), _) => Ok(item.clone()),
            (None, Text) => Value::text(""),
            (None, Type::List(of)) => Value::list(*of, []),
            (None, _) => Ok(Value::Nil),
        },
        (Value::Map(_), _) if index.is_nil() => {
            Err("value is nil; should be of type string".to_owned())
        }
        (Value::Map(_), _) => {
            Err(format!("value has type {}; should be string", index.type_name()))
        }
        (Value::Absent | Value::Nil, _) => Err("index of nil pointer".to_owned()),
        _ => Err(format!("can't index item of type {}", value.type_name())),
    })
}

fn slice(whole: &Value, indexes: &[Value]) -> Outcome {
    let length = match whole {
        Value::Absent | Value::Nil => Err("slice of untyped nil".to_owned()),
        _ if indexes.len() > 3 => Err(format!("too many slice indexes: {}", indexes.len())),
        Value::Text(_) if indexes.len() == 3 => Err("cannot 3-index slice a string".to_owned()),
        Value::Text(it) => Ok(it.len()),
        Value::List(it) => Ok(it.items.len()),
        _ => Err(format!("can't slice item of type {}", whole.type_name())),
    }?;
    let mut bounds = [0, length, length];
    for (bound, index) in bounds.iter_mut().zip(indexes) {
        *bound = position(index, length + 1)?;
    }
    if let Some(pair) = bounds.windows(2).find(|pair| pair[0] > pair[1]) {
        return Err(format!("invalid slice index: {} > {}", pair[0], pair[1]));
    }
    match whole {
        Value::List(it) => Value::list(it.of, it.items[bounds[0]..bounds[1]].iter().cloned()),
        _ => Ok(Value::Text(whole.bytes().slice(bounds[0]..bounds[1]))),
    }
}

/// Prints the arguments, escaping valid UTF-8 with `valid` and other bytes with `invalid`.
fn escaped(args: Args, valid: fn(&str) -> String, invalid: fn(&[u8]) -> Vec<u8>) -> Outcome {
    let printable =
        |it: &Value| if it.is_nil() { Value::Text(NO_VALUE.into()) } else { it.clone() };
    let text = format::print(&args.0.iter().map(printable).collect::<Vec<_>>())?;
    let mut out = Vec::new();
    for chunk in text.utf8_chunks() {
        out.extend_from_slice(valid(chunk.valid()).as_bytes());
        out.extend(invalid(chunk.invalid()));
    }
    Value::text(out)
}

/// `gotmpl` leaves the unprintable characters outside of ASCII as they are.
fn js_escape(text: &str) -> String {
    let mut out = String::new();
    for c in gotmpl::js_escape(text).chars() {
        if c.is_ascii() || format::is_printable(c) {
            out.push(c);
        } else {
            out += &format!("\\u{:04X}", u32::from(c));
        }
    }
    out
}

fn percent_escape(bytes: &[u8]) -> Vec<u8> {
    bytes.iter().flat_map(|byte| percent_encoding::percent_encode_byte(*byte).bytes()).collect()
}
