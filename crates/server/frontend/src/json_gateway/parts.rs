//! Writes a large response as JSON, chunk by chunk.
//!
//! Invariants: the chunks add up to the JSON of the whole message.

use api::{Error, LargeResponse, Part};
use prost_reflect::{FieldDescriptor, MessageDescriptor};
use types::limits::RESPONSE_CHUNK_BYTES;

use super::exchange::Chunk;
use super::json;

/// Converts the parts of a large response to JSON.
pub(super) struct PartWriter {
    response: LargeResponse,
    /// The open objects, the innermost last.
    objects: Vec<Object>,
    /// The text of the next chunk.
    out: Vec<u8>,
}

/// A JSON object whose closing brace has not been written yet.
struct Object {
    message: MessageDescriptor,
    /// The field that was written last, if it is a list that is still open.
    list: Option<u32>,
    has_fields: bool,
}

impl PartWriter {
    pub(super) fn new(response: LargeResponse, message: MessageDescriptor) -> Self {
        let mut writer = Self { response, objects: Vec::new(), out: Vec::new() };
        writer.open(message);
        writer
    }

    pub(super) fn next_chunk(&mut self) -> Result<Chunk, Error> {
        while self.out.len() < RESPONSE_CHUNK_BYTES
            && let Some(object) = self.objects.last_mut()
        {
            let out = &mut self.out;
            match self.response.parts.next() {
                Some(Part::Fields(encoded)) => object.write_fields(encoded, out)?,
                Some(Part::Items(number, encoded)) => object.write_items(number, encoded, out)?,
                Some(Part::Open(number, _)) => {
                    let kind = object.begin_value(number, out).kind();
                    self.open(kind.as_message().expect("only messages are nested").clone());
                }
                // The outermost object has no `Close`; it ends with the parts.
                Some(Part::Close) | None => {
                    object.close_list(out);
                    out.push(b'}');
                    self.objects.pop();
                }
            }
        }

        // The response's memory stays reserved until this chunk has been sent.
        let text = self.response.chunk(std::mem::take(&mut self.out));
        Ok(Chunk { text, is_last: self.objects.is_empty() })
    }

    fn open(&mut self, message: MessageDescriptor) {
        self.out.push(b'{');
        self.objects.push(Object { message, list: None, has_fields: false });
    }
}

impl Object {
    fn write_fields(&mut self, encoded: Vec<u8>, out: &mut Vec<u8>) -> Result<(), Error> {
        // The text is `{FIELDS}`, and only the fields are wanted.
        let text = self.to_json(encoded)?;
        let fields = &text[1..text.len() - 1];

        if !fields.is_empty() {
            self.separate(out);
            out.extend_from_slice(fields);
        }
        Ok(())
    }

    /// Writes some items of the list that is the field with this number.
    fn write_items(
        &mut self,
        number: u32,
        encoded: Vec<u8>,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        let text = self.to_json(encoded)?;
        let field = self.begin_value(number, out);

        // The text is `{"NAME":[ITEMS]}`, and only the items are wanted.
        let start = r#"{"":["#.len() + field.name().len();
        let end = text.len() - "]}".len();
        out.extend_from_slice(&text[start..end]);
        Ok(())
    }

    /// Converts some encoded fields of this object as if they were the whole object.
    fn to_json(&self, encoded: Vec<u8>) -> Result<Vec<u8>, Error> {
        let mut text = Vec::new();
        json::push_message(&mut text, self.message.clone(), encoded.into())?;
        Ok(text)
    }

    /// Writes what precedes the next value of a field.
    fn begin_value(&mut self, number: u32, out: &mut Vec<u8>) -> FieldDescriptor {
        let field = self.message.get_field(number).expect("parts name declared fields");
        if self.list == Some(number) {
            out.push(b',');
            return field;
        }

        self.separate(out);
        out.extend_from_slice(format!("\"{}\":", field.name()).as_bytes());
        if field.is_list() {
            self.list = Some(number);
            out.push(b'[');
        }
        field
    }

    /// Ends the previous field, if there is one.
    fn separate(&mut self, out: &mut Vec<u8>) {
        self.close_list(out);
        if self.has_fields {
            out.push(b',');
        }
        self.has_fields = true;
    }

    fn close_list(&mut self, out: &mut Vec<u8>) {
        if self.list.is_some() {
            out.push(b']');
            self.list = None;
        }
    }
}
