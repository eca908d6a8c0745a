//! The records of DNS zones, and the answers to questions about them.
