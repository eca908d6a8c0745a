//! Who changed what and when: authors, the audit log, and `etcdctl revert`.

mod audit_log;
mod authors;
mod certificate_authors;
mod long_values;
mod revert;
mod v2_directories;
mod v2_keys;
