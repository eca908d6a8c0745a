//! Parses YAML. Scalars stay as they are typed: `010` is not 8, and `no` is not false.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, StrInput, Tag};

use crate::tree::{Builder, Content, Field, Node, decode_base64};
use crate::{DEPTH_MAX, Error, Position, Problem};

const STANDARD_TAGS: &str = "tag:yaml.org,2002:";
const NULLS: [&str; 5] = ["", "~", "null", "Null", "NULL"];
/// The name of a field whose maps are merged into the map that contains it.
const MERGE: &str = "<<";

/// Returns the documents that are not empty.
pub(crate) fn parse(text: &str) -> Result<Vec<Rc<Node>>, Error> {
    let mut reader = Reader {
        parser: Parser::new_from_str(text),
        builder: Builder::default(),
        anchors: BTreeMap::new(),
    };

    let mut documents = Vec::new();
    loop {
        match reader.next()? {
            (Event::StreamEnd, _) => return Ok(documents),
            (Event::DocumentStart(_), _) => {
                let (event, position) = reader.next()?;
                let document = reader.node(event, position, 0)?;
                if document.text() != Some("") {
                    documents.push(document);
                }
            }
            _ => {}
        }
    }
}

/// What a tag says about a scalar.
#[derive(PartialEq, Eq)]
enum Meaning {
    Untagged,
    AsTyped,
    Null,
    Binary,
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    builder: Builder,
    anchors: BTreeMap<usize, Rc<Node>>,
}

impl<'a> Reader<'a> {
    fn next(&mut self) -> Result<(Event<'a>, Position), Error> {
        let position = |marker: &Marker| Position { line: marker.line(), column: marker.col() + 1 };
        match self.parser.next() {
            Some(Ok((event, span))) => Ok((event, position(&span.start))),
            Some(Err(error)) => {
                Err(Problem::BadYaml(error.info().to_owned()).at(position(error.marker())))
            }
            None => Ok((Event::StreamEnd, Position::START)),
        }
    }

    /// Reads the node that begins with `event`.
    fn node(
        &mut self,
        event: Event<'a>,
        position: Position,
        depth: usize,
    ) -> Result<Rc<Node>, Error> {
        if depth > DEPTH_MAX {
            return Err(Problem::TooDeep.at(position));
        }

        let (anchor, content) = match event {
            Event::Alias(anchor) => {
                self.builder.count(1, position)?;
                // The parser rejects unknown anchors, so a missing one belongs to an enclosing node.
                let node = self.anchors.get(&anchor);
                return node.cloned().ok_or_else(|| Problem::TooDeep.at(position));
            }
            Event::Scalar(text, style, anchor, tag) => {
                let meaning = meaning(tag.as_deref(), position)?;
                (anchor, scalar(text.into_owned(), style, meaning, position)?)
            }
            Event::SequenceStart(anchor, tag) => {
                meaning(tag.as_deref(), position)?;
                (anchor, self.list(depth + 1)?)
            }
            Event::MappingStart(anchor, tag) => {
                meaning(tag.as_deref(), position)?;
                (anchor, self.map(depth + 1)?)
            }
            _ => return Err(Problem::BadYaml("expected a value".to_owned()).at(position)),
        };

        let node = self.builder.node(position, content)?;
        if anchor != 0 {
            self.anchors.insert(anchor, Rc::clone(&node));
        }
        Ok(node)
    }

    fn list(&mut self, depth: usize) -> Result<Content, Error> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(Content::List(items)),
                (event, position) => items.push(self.node(event, position, depth)?),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<Content, Error> {
        let mut fields = Vec::new();
        let mut merged = Vec::new();
        loop {
            let (event, position) = self.next()?;
            if event == Event::MappingEnd {
                break;
            }
            let is_merge =
                matches!(&event, Event::Scalar(text, ScalarStyle::Plain, ..) if text == MERGE);
            let name = self.name(event, position, depth)?;

            let (event, value_position) = self.next()?;
            let value = self.node(event, value_position, depth)?;
            match &value.content {
                Content::List(maps) if is_merge => merged.extend(maps.iter().cloned()),
                _ if is_merge => merged.push(value),
                _ => fields.push(Field { name, position, value }),
            }
        }

        if !merged.is_empty() {
            self.merge(&mut fields, &merged)?;
        }
        Ok(Content::Map(fields))
    }

    fn name(
        &mut self,
        mut event: Event<'a>,
        position: Position,
        depth: usize,
    ) -> Result<String, Error> {
        if let Event::Scalar(text, style, ..) = &mut event {
            if *style == ScalarStyle::Plain && text.starts_with(char::is_whitespace) {
                return Err(Problem::OddIndentation.at(position));
            }
            // `null` is an ordinary name.
            *style = ScalarStyle::SingleQuoted;
        }

        let node = self.node(event, position, depth)?;
        let name = node.text().ok_or_else(|| Problem::NestedName.at(position))?;
        self.count_copy(name, position)?;
        Ok(name.to_owned())
    }

    /// Adds the fields of other maps. A map's own fields win, and then those of earlier maps.
    fn merge(&mut self, fields: &mut Vec<Field>, maps: &[Rc<Node>]) -> Result<(), Error> {
        let mut names: BTreeSet<String> = fields.iter().map(|field| field.name.clone()).collect();
        for map in maps {
            let Content::Map(others) = &map.content else {
                let problem = Problem::BadYaml(format!("{MERGE} takes a map or a list of maps"));
                return Err(problem.at(map.position));
            };

            self.builder.count(others.len(), map.position)?;
            for field in others {
                self.count_copy(&field.name, map.position)?;
                if names.insert(field.name.clone()) {
                    fields.push(field.clone());
                }
            }
        }
        Ok(())
    }

    /// Through aliases, a short file can copy a long name many times.
    fn count_copy(&mut self, name: &str, position: Position) -> Result<(), Error> {
        self.builder.count(name.len() / size_of::<Node>(), position)
    }
}

fn meaning(tag: Option<&Tag>, position: Position) -> Result<Meaning, Error> {
    let Some(tag) = tag else { return Ok(Meaning::Untagged) };
    let tag = format!("{}{}", tag.handle, tag.suffix);
    match tag.strip_prefix(STANDARD_TAGS) {
        Some("null") => Ok(Meaning::Null),
        Some("binary") => Ok(Meaning::Binary),
        Some("str" | "int" | "float" | "bool" | "timestamp" | "map" | "seq" | "merge") => {
            Ok(Meaning::AsTyped)
        }
        None if tag == "!" => Ok(Meaning::AsTyped),
        _ => Err(Problem::UnknownTag.at(position)),
    }
}

fn scalar(
    text: String,
    style: ScalarStyle,
    meaning: Meaning,
    position: Position,
) -> Result<Content, Error> {
    let looks_null = style == ScalarStyle::Plain && NULLS.contains(&text.as_str());
    match meaning {
        Meaning::Null => Ok(Content::Text(String::new())),
        Meaning::Untagged if looks_null => Ok(Content::Text(String::new())),
        Meaning::Untagged | Meaning::AsTyped => Ok(Content::Text(text)),
        Meaning::Binary => {
            decode_base64(&text).map(Content::Binary).ok_or_else(|| Problem::BadBase64.at(position))
        }
    }
}
