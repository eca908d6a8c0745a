//! Parses a comparison, such as `mod("key") > "0"`.

use cli::Stop;
use etch_client::etcdserverpb::Compare;
use etch_client::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use gojson::{quote, unquote};

use crate::shared::number::parse_signed;
use crate::shared::session::BAD_INPUT;

/// Parses a comparison of a transaction.
pub(super) fn parse(line: &str) -> Result<Compare, Stop> {
    let malformed =
        |more: String| Stop::error(BAD_INPUT, format!("malformed comparison: {line}{more}"));
    let (target, rest) = line.split_once('(').ok_or_else(|| malformed(String::new()))?;
    let parts = Parts::read(rest);
    let Parts { key, operator, operand, rest } = &parts;
    let Some(operand) = operand else {
        let (key, operator) = (quote(key.as_deref().unwrap_or_default()), operator.unwrap_or(""));
        return Err(malformed(format!("; got {target}({key}) {operator} \"\"")));
    };
    let result = match operator.unwrap_or_default() {
        "=" => CompareResult::Equal,
        "!=" => CompareResult::NotEqual,
        ">" => CompareResult::Greater,
        "<" => CompareResult::Less,
        other => return Err(malformed(format!(" (unknown operator {other})"))),
    };
    let text = String::from_utf8_lossy(operand);
    let number = |radix| {
        let invalid = |_| Stop::error(BAD_INPUT, format!("invalid txn compare request: {line}"));
        parse_signed(&text, radix).map_err(invalid)
    };
    let (target, operand) = match target {
        "ver" | "version" => (CompareTarget::Version, TargetUnion::Version(number(10)?)),
        "c" | "create" => (CompareTarget::Create, TargetUnion::CreateRevision(number(10)?)),
        "m" | "mod" => (CompareTarget::Mod, TargetUnion::ModRevision(number(10)?)),
        "val" | "value" => (CompareTarget::Value, TargetUnion::Value(operand.clone().into())),
        "lease" => (CompareTarget::Lease, TargetUnion::Lease(number(16)?)),
        _ => return Err(malformed(format!(" (unknown target {target})"))),
    };
    if !rest.trim().is_empty() {
        let stop = Stop::error(BAD_INPUT, "malformed comparison: text follows its quoted value");
        return Err(stop.with_hint("write one comparison per line; all of them must succeed"));
    }
    Ok(Compare {
        result: result.into(),
        target: target.into(),
        key: parts.key.unwrap_or_default().into(),
        target_union: Some(operand),
        ..Compare::default()
    })
}

/// The parts of a comparison such as `mod("key") > "0"`, without its beginning `mod(`. Parts that
/// could not be parsed are `None`.
#[derive(Default)]
struct Parts<'a> {
    key: Option<Vec<u8>>,
    operator: Option<&'a str>,
    operand: Option<Vec<u8>>,
    /// The text after the operand.
    rest: &'a str,
}

impl<'a> Parts<'a> {
    fn read(text: &'a str) -> Self {
        let mut parts = Self::default();
        let Some((key, rest)) = unquote(text.trim_start()) else { return parts };
        parts.key = Some(key);
        let rest = rest.strip_prefix(')').filter(|rest| rest.starts_with(char::is_whitespace));
        let Some(rest) = rest.map(str::trim_start) else { return parts };
        let (operator, rest) = rest.split_at(rest.find(char::is_whitespace).unwrap_or(rest.len()));
        parts.operator = Some(operator).filter(|operator| !operator.is_empty());
        if let Some((operand, rest)) = unquote(rest.trim_start()) {
            parts.operand = Some(operand);
            parts.rest = rest;
        }
        parts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comparisons_are_parsed() {
        for (line, result, target, operand) in [
            (r#"mod("k") > "0""#, CompareResult::Greater, CompareTarget::Mod, {
                TargetUnion::ModRevision(0)
            }),
            (r#"val("k") = "a b""#, CompareResult::Equal, CompareTarget::Value, {
                TargetUnion::Value("a b".into())
            }),
            (r#"lease("k") != "1f""#, CompareResult::NotEqual, CompareTarget::Lease, {
                TargetUnion::Lease(0x1f)
            }),
        ] {
            let found = parse(line).unwrap();
            assert_eq!((found.result(), found.target()), (result, target), "{line}");
            assert_eq!((&*found.key, found.target_union), (&b"k"[..], Some(operand)), "{line}");
        }
    }

    #[test]
    fn parse_errors_match_go_etcdctl() {
        for (line, expected) in [
            ("foo = 1", "malformed comparison: foo = 1"),
            ("mod(foo) = 1", r#"malformed comparison: mod(foo) = 1; got mod("")  """#),
            (r#"mod("k")>"0""#, r#"malformed comparison: mod("k")>"0"; got mod("k")  """#),
            (r#"zz("foo") = "1""#, r#"malformed comparison: zz("foo") = "1" (unknown target zz)"#),
            (r#"mod("foo") = "x""#, r#"invalid txn compare request: mod("foo") = "x""#),
            (
                r#"mod("foo") ! "1""#,
                r#"malformed comparison: mod("foo") ! "1" (unknown operator !)"#,
            ),
        ] {
            assert_eq!(parse(line).unwrap_err(), Stop::error(BAD_INPUT, expected));
        }
    }
}
