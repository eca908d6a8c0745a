//! The DNS port of a member.
