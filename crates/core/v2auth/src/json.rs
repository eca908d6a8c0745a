//! Parses JSON as Go does. Field names match in upper or lower case. If a field appears twice, its
//! second value is decoded on top of the first. Anything after the first JSON value of the input is
//! ignored. `null` clears a list or an optional field, and leaves any other field unchanged.

use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};

use crate::{List, Permissions};

/// The error for input that is not JSON or has the wrong structure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not the JSON of a user or a role")]
pub struct MalformedError;

/// A parsed JSON value. An object keeps its fields in their order, including repeated fields.
pub(crate) enum Json {
    Null,
    Text(String),
    List(Vec<Json>),
    Fields(Vec<(String, Json)>),
    /// A number or a boolean. No field of a user or role has such a value.
    Other,
}

/// Parses the object at the start of `text` and passes its fields to `take`. `null` counts as an
/// object without fields.
pub(crate) fn read_fields(
    text: &str,
    take: impl FnMut(&str, &Json) -> Result<(), MalformedError>,
) -> Result<(), MalformedError> {
    let mut parser = serde_json::Deserializer::from_str(text);
    let json = Json::deserialize(&mut parser).map_err(|_| MalformedError)?;
    json.each_field(take)
}

impl Json {
    fn each_field(
        &self,
        mut take: impl FnMut(&str, &Self) -> Result<(), MalformedError>,
    ) -> Result<(), MalformedError> {
        match self {
            Self::Null => Ok(()),
            Self::Fields(fields) => {
                fields.iter().try_for_each(|(name, value)| take(&name.to_ascii_lowercase(), value))
            }
            Self::Text(_) | Self::List(_) | Self::Other => Err(MalformedError),
        }
    }

    pub(crate) fn read_text(&self, slot: &mut String) -> Result<(), MalformedError> {
        match self {
            Self::Null => Ok(()),
            Self::Text(text) => {
                slot.clone_from(text);
                Ok(())
            }
            Self::List(_) | Self::Fields(_) | Self::Other => Err(MalformedError),
        }
    }

    pub(crate) fn read_list(&self, slot: &mut List) -> Result<(), MalformedError> {
        *slot = match self {
            Self::Null => None,
            Self::List(items) => {
                let texts = items.iter().map(|item| {
                    let mut text = String::new();
                    item.read_text(&mut text).map(|()| text)
                });
                Some(texts.collect::<Result<_, _>>()?)
            }
            Self::Text(_) | Self::Fields(_) | Self::Other => return Err(MalformedError),
        };
        Ok(())
    }

    pub(crate) fn read_permissions(&self, slot: &mut Permissions) -> Result<(), MalformedError> {
        self.each_field(|name, kv| match name {
            "kv" => kv.each_field(|name, list| match name {
                "read" => list.read_list(&mut slot.read),
                "write" => list.read_list(&mut slot.write),
                _ => Ok(()),
            }),
            _ => Ok(()),
        })
    }

    pub(crate) fn read_optional(
        &self,
        slot: &mut Option<Permissions>,
    ) -> Result<(), MalformedError> {
        if matches!(self, Self::Null) {
            *slot = None;
            return Ok(());
        }
        self.read_permissions(slot.get_or_insert_default())
    }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AnyValue)
    }
}

struct AnyValue;

impl<'de> Visitor<'de> for AnyValue {
    type Value = Json;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_str<E>(self, text: &str) -> Result<Json, E> {
        Ok(Json::Text(text.to_owned()))
    }

    fn visit_bool<E>(self, _: bool) -> Result<Json, E> {
        Ok(Json::Other)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Json, E> {
        Ok(Json::Other)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Json, E> {
        Ok(Json::Other)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Json, E> {
        Ok(Json::Other)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Json, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(item);
        }
        Ok(Json::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Json, A::Error> {
        let mut fields = Vec::new();
        while let Some(entry) = entries.next_entry()? {
            fields.push(entry);
        }
        Ok(Json::Fields(fields))
    }
}

/// Appends a list as JSON; an absent list becomes `null`.
pub(crate) fn push_list(out: &mut String, list: &List) {
    match list {
        None => out.push_str("null"),
        Some(items) => gojson::push_list(out, items, |out, item| gojson::push_string(out, item)),
    }
}
