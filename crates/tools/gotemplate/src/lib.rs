//! Go's template language, with confd's functions.
