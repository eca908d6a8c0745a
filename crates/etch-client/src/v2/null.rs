//! Accepts `null` for an empty list or string, because Go encodes empty lists like that.

use serde::{Deserialize, Deserializer};

/// Deserializes `null` as the default value.
pub(crate) fn as_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}
