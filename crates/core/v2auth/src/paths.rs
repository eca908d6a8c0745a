//! The paths of users and roles in the v2 store.

/// The directory of all auth data.
pub const SPACE: &str = "/2";
/// The directory of users.
pub const USERS: &str = "/2/users";
/// The directory of roles.
pub const ROLES: &str = "/2/roles";
/// The directory in which etch records the roots that have the same password in v3.
pub const SHARED_ROOTS: &str = "/2/sharedRoots";
/// The file that tells whether auth is enabled.
pub const ENABLED: &str = "/2/enabled";

/// Whether auth is enabled, given the `content` of the file [`ENABLED`]. As in etcd, invalid
/// content means that auth is disabled.
#[must_use]
pub fn is_enabled(content: &str) -> bool {
    content.trim_ascii() == "true"
}

/// The path of the user or role `name` in `directory`, or `None` if the name is not allowed. Go's
/// etcd joins any name to the path, so that `x/../root` means `root`, and an empty name means the
/// directory itself. Such names are refused here (docs/internals/differences.md).
#[must_use]
pub fn entry(directory: &str, name: &str) -> Option<String> {
    let is_name = !matches!(name, "" | "." | "..") && !name.contains('/');
    is_name.then(|| format!("{directory}/{name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_or_path_traversing_user_name_gets_no_storage_path() {
        for (name, place) in [
            ("u", Some("/2/users/u")),
            ("..u", Some("/2/users/..u")),
            ("", None),
            (".", None),
            ("..", None),
            ("a/../root", None),
        ] {
            assert_eq!(entry(USERS, name).as_deref(), place, "{name}");
        }
    }

    #[test]
    fn auth_is_enabled_only_if_the_stored_flag_is_true() {
        for (content, expected) in
            [("true", true), (" true\n", true), ("false", false), ("", false), ("1", false)]
        {
            assert_eq!(is_enabled(content), expected, "{content:?}");
        }
    }
}
