//! Writes an access file, sorted, so that equal access gives an equal file.

use super::{Access, Allow, Keys};
use crate::Format;
use crate::export::{CLOSING, OPENING, double_quoted, one_line, yaml_name};

impl Access {
    /// Returns the file.
    #[must_use]
    pub fn export(&self, format: Format) -> String {
        match format {
            Format::Yaml => self.to_yaml(),
            Format::Json => self.to_json(),
        }
    }

    fn to_yaml(&self) -> String {
        let mut roles = String::new();
        for (role, permissions) in &self.roles {
            roles += &format!("\n  {}:", yaml_name(role, "  "));
            if permissions.is_empty() {
                roles += " []";
            }
            for (keys, allow) in permissions {
                let lines = fields(keys, *allow)
                    .map(|(name, value)| format!("{name}: {}", one_line(&value)));
                roles += &format!("\n    - {}", joined(lines, "\n      "));
            }
        }

        let mut users = String::new();
        for (user, roles) in &self.users {
            users += &format!(
                "\n  {}: [{}]",
                yaml_name(user, "  "),
                joined(roles.iter().map(|it| in_brackets(it)), ", ")
            );
        }

        let [roles, users] =
            [roles, users].map(|map| if map.is_empty() { " {}".to_owned() } else { map });
        format!("{OPENING}\nroles:{roles}\nusers:{users}\n{CLOSING}\n")
    }

    fn to_json(&self) -> String {
        let permission = |(keys, allow): (&Keys, &Allow)| {
            let fields = fields(keys, *allow)
                .map(|(name, value)| format!("\"{name}\": {}", double_quoted(&value)));
            format!("{{{}}}", joined(fields, ", "))
        };
        let line = |name: &str, items: String| format!("\n    {}: [{items}]", double_quoted(name));

        let roles = self
            .roles
            .iter()
            .map(|(role, all)| line(role, joined(all.iter().map(permission), ", ")));
        let users = self
            .users
            .iter()
            .map(|(user, all)| line(user, joined(all.iter().map(|it| double_quoted(it)), ", ")));
        let (roles, users) = (joined(roles, ","), joined(users, ","));
        format!("{{\n  \"roles\": {{{roles}\n  }},\n  \"users\": {{{users}\n  }}\n}}\n")
    }
}

fn fields(keys: &Keys, allow: Allow) -> impl Iterator<Item = (&'static str, String)> {
    keys.fields().into_iter().chain([("allow", allow.name().to_owned())])
}

/// Returns a YAML scalar for a list in brackets, where more punctuation has a meaning.
fn in_brackets(text: &str) -> String {
    if text.contains([',', ':', '?']) { double_quoted(text) } else { one_line(text) }
}

fn joined(items: impl Iterator<Item = String>, separator: &str) -> String {
    Vec::from_iter(items).join(separator)
}
