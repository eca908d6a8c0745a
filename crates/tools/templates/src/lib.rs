//! Keeps files current that are rendered from keys.
