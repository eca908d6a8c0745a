//! The server's flags, from the tables in `config`.

use config::flags::{self, Group, Status};
use config::gates::GATES;

use super::{check_page, code, row, table_head};

const INTRODUCTION: &str = "# Server flags

Each flag of `etcd` is also a variable, such as `ETCD_DATA_DIR` for `--data-dir`; see [Configure a member](../guides/configuration.md).
";

#[test]
fn the_page_is_up_to_date() {
    let mut page = INTRODUCTION.to_owned();
    for (group, title) in
        Group::LISTED.into_iter().chain([(Group::Hidden, "Accepted for compatibility")])
    {
        page += &format!("\n## {title}\n{}", table_head(&["Flag", "Default", "Meaning"]));
        for flag in flags::all().filter(|flag| flag.group == group) {
            let meaning = match flag.status {
                _ if flag.name == "version" => "Print the version and exit.".to_owned(),
                Status::Supported => flag.help.to_owned(),
                Status::OldNameOf(name) => format!("Older name of `--{name}`."),
                Status::Gate => {
                    let gate = GATES.iter().find(|gate| gate.flag == flag.name).unwrap();
                    format!("Sets the feature gate `{}`.", gate.name)
                }
                Status::Refused(why) => format!("Rejected: {why}."),
                Status::NoEffect(instead) => no_effect(instead),
                Status::Ignored | Status::IgnoredValue => "Ignored, as in etcd.".to_owned(),
            };
            assert!(!meaning.is_empty(), "--{} has no help", flag.name);
            let default = if flag.status == Status::Supported { flag.default } else { "" };
            page += &row(&[&format!("`--{}`", flag.name), &code(default), &meaning]);
        }
    }
    page += &format!("\n## Feature gates\n{}", table_head(&["Gate", "Default", "Note"]));
    for gate in GATES {
        let note = gate.instead.map(no_effect).unwrap_or_default();
        page += &row(&[&code(gate.name), &code(&gate.is_on.to_string()), &note]);
    }
    check_page("flags", &page);
}

fn no_effect(instead: &str) -> String {
    match instead.strip_prefix("nothing; ") {
        Some(reason) => format!("No effect: {reason}."),
        None => format!("No effect. Use {instead}."),
    }
}
