//! Builds trees from the parser's events.

use std::collections::BTreeMap;
use std::rc::Rc;

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, StrInput, Tag};
use textfile::Position;

use crate::tree::{Builder, Content, Field, Node, decode_base64};
use crate::{DEPTH_MAX, Error, Limits, Problem, Stream};

const STANDARD_PREFIX: &str = "tag:yaml.org,2002:";
const STANDARD_TAGS: [&str; 10] =
    ["null", "binary", "str", "int", "float", "bool", "timestamp", "map", "seq", "merge"];
const NULLS: [&str; 5] = ["", "~", "null", "Null", "NULL"];

pub(crate) fn stream(text: &str, limits: Limits) -> Stream {
    let mut reader = Reader {
        parser: Parser::new_from_str(text),
        builder: Builder::new(limits),
        anchors: BTreeMap::new(),
        is_lossless: limits.is_lossless,
    };
    let mut documents = Vec::new();
    let error = reader.documents(&mut documents).err();
    Stream { documents, error }
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    builder: Builder,
    anchors: BTreeMap<usize, Rc<Node>>,
    is_lossless: bool,
}

impl<'a> Reader<'a> {
    fn documents(&mut self, documents: &mut Vec<Rc<Node>>) -> Result<(), Error> {
        let mut open = None;
        loop {
            match self.next()? {
                (Event::StreamEnd, _) => return Ok(()),
                (Event::DocumentStart(_), _) => {
                    let (event, position) = self.next()?;
                    open = Some(self.node(event, position, 0)?);
                }
                (Event::DocumentEnd, _) => {
                    documents.extend(open.take().filter(|it| it.text() != Some("")));
                }
                _ => {}
            }
        }
    }

    fn next(&mut self) -> Result<(Event<'a>, Position), Error> {
        let position = |marker: &Marker| Position { line: marker.line(), column: marker.col() + 1 };
        match self.parser.next() {
            Some(Ok((event, span))) => Ok((event, position(&span.start))),
            Some(Err(error)) => {
                Err((position(error.marker()), Problem::Syntax(error.info().to_owned())))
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
            return Err((position, Problem::TooDeep));
        }

        let (anchor, content) = match event {
            Event::Alias(anchor) => {
                // The parser rejects unknown anchors, so a missing one belongs to an enclosing node.
                let node = self.anchors.get(&anchor).ok_or((position, Problem::TooDeep))?;
                return self.builder.alias(node, position);
            }
            Event::Scalar(text, style, anchor, tag) => {
                let tag = self.tag(tag.as_deref(), position)?;
                let content = scalar(text.into_owned(), style, tag);
                (anchor, content.ok_or((position, Problem::BadBase64))?)
            }
            Event::SequenceStart(anchor, tag) => {
                self.tag(tag.as_deref(), position)?;
                (anchor, self.list(depth + 1)?)
            }
            Event::MappingStart(anchor, tag) => {
                self.tag(tag.as_deref(), position)?;
                (anchor, self.map(depth + 1)?)
            }
            _ => return Err((position, Problem::Syntax("expected a value".to_owned()))),
        };

        let node = self.builder.node(position, content)?;
        if anchor != 0 {
            self.anchors.insert(anchor, Rc::clone(&node));
        }
        Ok(node)
    }

    /// Returns the name of a standard tag. Any other tag makes a scalar a string.
    fn tag(&self, tag: Option<&Tag>, position: Position) -> Result<Option<&'static str>, Error> {
        let Some(tag) = tag else { return Ok(None) };
        let tag = format!("{}{}", tag.handle, tag.suffix);
        let name = tag.strip_prefix(STANDARD_PREFIX);
        match STANDARD_TAGS.into_iter().find(|it| Some(*it) == name) {
            None if self.is_lossless && tag != "!" => Err((position, Problem::UnknownTag)),
            standard => Ok(standard.or(Some("str"))),
        }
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
        loop {
            let (event, position) = self.next()?;
            if event == Event::MappingEnd {
                return Ok(Content::Map(fields));
            }
            let is_merge =
                matches!(&event, Event::Scalar(text, ScalarStyle::Plain, ..) if text == "<<");
            let name = self.name(event, position, depth)?;

            let (event, value_position) = self.next()?;
            let value = self.node(event, value_position, depth)?;
            fields.push(Field { name, position, value, is_merge });
        }
    }

    fn name(
        &mut self,
        mut event: Event<'a>,
        position: Position,
        depth: usize,
    ) -> Result<String, Error> {
        if let Event::Scalar(text, style, ..) = &mut event {
            let is_indented = *style == ScalarStyle::Plain && text.starts_with(char::is_whitespace);
            if is_indented && self.is_lossless {
                return Err((position, Problem::OddIndentation));
            }
            // `null` is an ordinary name.
            *style = ScalarStyle::SingleQuoted;
        }

        let node = self.node(event, position, depth)?;
        let name = match &node.content {
            Content::Binary(bytes) => str::from_utf8(bytes).ok(),
            _ => node.text(),
        };
        let name = name.ok_or((position, Problem::NestedName))?;

        // Through aliases, a short file can copy a long name many times.
        self.builder.count(name.len() / size_of::<Node>(), position)?;
        Ok(name.to_owned())
    }
}

/// Returns `None` for invalid Base64.
fn scalar(text: String, style: ScalarStyle, tag: Option<&str>) -> Option<Content> {
    let may_be_null = tag.map_or(style == ScalarStyle::Plain, |tag| tag == "null");
    match tag {
        Some("binary") => decode_base64(&text).map(Content::Binary),
        _ if may_be_null && NULLS.contains(&text.as_str()) => Some(Content::Null),
        _ => Some(Content::Text(text)),
    }
}
