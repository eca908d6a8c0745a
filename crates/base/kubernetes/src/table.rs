//! The types that Kubernetes stores. They are read from `types.txt`, which `cargo xtask kubernetes` generates.
//!
//! ```text
//! # a comment
//! Toleration key:1s operator:2s value:3s effect:4s tolerationSeconds:5i?      a type and its fields
//! Volume name:1s! :2VolumeSource!                                             a field without a name is inlined
//! > apps/v1 Deployment Deployment~2                                           API version, kind, type of its objects
//! ```
//!
//! A field consists of its name and number as `name:number`; `*` for a list, or `%` for a map whose
//! keys are strings; its type; and a sign that tells what is shown if the field is empty. `!` shows
//! the zero value, `?` shows the field only if it was stored, and no sign shows nothing. The types
//! are `s` for text, `i` for integers, `b` for booleans, `x` for bytes, or the name of another
//! type.

use std::collections::HashMap;
use std::sync::LazyLock;

const TYPES: &str = include_str!("types.txt");
/// The field `metadata`, which every kind has.
const METADATA: &str = "metadata:1ObjectMeta!";

/// All types and kinds in the table.
pub(crate) struct Table {
    messages: Vec<Message>,
    /// For each API version and kind, the position of its type in the table.
    kinds: HashMap<(&'static str, &'static str), usize>,
    /// The type for kinds that are not in the table. It has only the field `metadata`.
    unknown_kind: Message,
}

/// A type and its fields.
pub(crate) struct Message {
    pub(crate) fields: Vec<Field>,
}

pub(crate) struct Field {
    /// The name in JSON. It is empty if the fields of the message are inlined into the outer message, and for the items
    /// of a type that is a list.
    pub(crate) name: &'static str,
    pub(crate) number: u32,
    pub(crate) shape: Shape,
    pub(crate) kind: Kind,
    pub(crate) empty: Empty,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    One,
    List,
    Map,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Text,
    Integer,
    Bool,
    Bytes,
    Time,
    MicroTime,
    /// Bytes that contain JSON.
    Json,
    Quantity,
    IntOrString,
    /// Another message, by its position in the table.
    Message(usize),
}

/// What is shown if a field is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Empty {
    Nothing,
    Stored,
    Zero,
}

impl Table {
    /// Returns the built-in table.
    pub(crate) fn get() -> &'static Self {
        static TABLE: LazyLock<Table> = LazyLock::new(|| Table::parse(TYPES));
        &TABLE
    }

    pub(crate) fn message(&self, place: usize) -> &Message {
        &self.messages[place]
    }

    /// Returns the type of a kind. If the kind is not in the table, the type has only the metadata.
    pub(crate) fn kind(&self, version: &str, kind: &str) -> &Message {
        self.kinds.get(&(version, kind)).map_or(&self.unknown_kind, |place| self.message(*place))
    }

    /// Parses the table. Lines and fields that it cannot parse are skipped.
    fn parse(text: &'static str) -> Self {
        let lines = || text.lines().filter(|line| !line.starts_with('#'));
        let types = || lines().filter(|line| !line.starts_with('>')).map(|line| line.split(' '));
        let places: HashMap<&str, usize> = types()
            .enumerate()
            .filter_map(|(place, mut words)| Some((words.next()?, place)))
            .collect();
        let message = |words: std::str::Split<'static, char>| Message {
            fields: words.skip(1).filter_map(|word| field(word, &places)).collect(),
        };
        let messages = types().map(message).collect();
        let kinds = lines().filter_map(|line| {
            let mut words = line.strip_prefix("> ")?.split(' ');
            let (version, kind) = (words.next()?, words.next()?);
            Some(((version, kind), *places.get(words.next()?)?))
        });
        let kinds = kinds.collect();
        let unknown_kind = Message { fields: field(METADATA, &places).into_iter().collect() };
        Self { messages, kinds, unknown_kind }
    }
}

fn field(word: &'static str, places: &HashMap<&str, usize>) -> Option<Field> {
    let (name, rest) = word.split_once(':')?;
    let (number, rest) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit())?);
    let (shape, rest) = match rest.as_bytes().first()? {
        b'*' => (Shape::List, &rest[1..]),
        b'%' => (Shape::Map, &rest[1..]),
        _ => (Shape::One, rest),
    };
    let (kind, empty) = match rest.as_bytes().last()? {
        b'!' => (&rest[..rest.len() - 1], Empty::Zero),
        b'?' => (&rest[..rest.len() - 1], Empty::Stored),
        _ => (rest, Empty::Nothing),
    };
    let kind = match kind {
        "s" => Kind::Text,
        "i" => Kind::Integer,
        "b" => Kind::Bool,
        "x" => Kind::Bytes,
        "Time" => Kind::Time,
        "MicroTime" => Kind::MicroTime,
        "Json" => Kind::Json,
        "Quantity" => Kind::Quantity,
        "IntOrString" => Kind::IntOrString,
        name => Kind::Message(*places.get(name)?),
    };
    Some(Field { name, number: number.parse().ok()?, shape, kind, empty })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_of_the_type_table_is_parsed() {
        let lines = || TYPES.lines().filter(|line| !line.starts_with('#'));
        let table = Table::get();
        let fields: usize = table.messages.iter().map(|message| message.fields.len()).sum();
        let expected = lines().filter(|line| !line.starts_with('>'));
        assert_eq!(fields, expected.map(|line| line.split(' ').count() - 1).sum::<usize>());
        assert_eq!(table.kinds.len(), lines().filter(|line| line.starts_with('>')).count());
        assert_eq!(table.unknown_kind.fields.len(), 1);
        assert!(table.kinds.contains_key(&("apps/v1", "Deployment")));
    }
}
