//! Prints named values in the formats of `--write-out`.

use cli::{Call, Stop, print, table};

use crate::BAD_FEATURE;

/// The formats of `--write-out`.
pub const FORMATS: &[&str] = &["simple", "fields", "json", "protobuf", "table"];

/// One value of a report, with its name in each format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Value {
    /// The name in the format `fields`.
    pub field: &'static str,
    /// The name in the format `json`.
    pub json: &'static str,
    /// The column header in the format `table`.
    pub head: &'static str,
    /// The value as an exact number.
    pub number: String,
    /// The value in a form that is easy to read.
    pub text: String,
}

/// Prints values in the format that `--write-out` names.
///
/// # Errors
/// Fails if the format does not exist or standard output cannot be written.
pub fn print_report(call: &Call, values: &[Value]) -> Result<(), Stop> {
    print(&report(&call.globals.string("write-out"), values)?)
}

/// Checks the format, so that a wrong one is refused before the work is done.
///
/// # Errors
/// Fails if the format does not exist.
pub fn require_format(call: &Call) -> Result<(), Stop> {
    report(&call.globals.string("write-out"), &[]).map(drop)
}

fn report(format: &str, values: &[Value]) -> Result<String, Stop> {
    let texts: Vec<String> = values.iter().map(|value| value.text.clone()).collect();
    Ok(match format {
        "simple" => texts.join(", ") + "\n",
        "fields" => {
            values.iter().map(|it| format!("{:?} : {}\n", it.field, it.number)).collect::<String>()
        }
        "json" => {
            let members: Vec<String> =
                values.iter().map(|it| format!("{:?}:{}", it.json, it.number)).collect();
            format!("{{{}}}\n", members.join(","))
        }
        "table" => {
            let heads: Vec<&str> = values.iter().map(|value| value.head).collect();
            table(&heads, &[texts])
        }
        "protobuf" => {
            return Err(Stop::error(BAD_FEATURE, "protobuf not supported as output format"));
        }
        _ => return Err(Stop::error(BAD_FEATURE, "unsupported output format")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected text is the output of etcdutl 3.5.1.
    #[test]
    fn output_formats_match_go() {
        let value = |field, json, head, number: &str, text: &str| Value {
            field,
            json,
            head,
            number: number.to_owned(),
            text: text.to_owned(),
        };
        let values = [
            value("Hash", "hash", "hash", "1239475755", "49e0e62b"),
            value("Size", "totalSize", "total size", "20480", "20 kB"),
        ];
        let shown = |format| report(format, &values).unwrap();
        assert_eq!(shown("simple"), "49e0e62b, 20 kB\n");
        assert_eq!(shown("fields"), "\"Hash\" : 1239475755\n\"Size\" : 20480\n");
        assert_eq!(shown("json"), "{\"hash\":1239475755,\"totalSize\":20480}\n");
        assert!(shown("table").contains("|   HASH   | TOTAL SIZE |\n"), "{}", shown("table"));
        for (format, text) in [
            ("protobuf", "protobuf not supported as output format"),
            ("yaml", "unsupported output format"),
        ] {
            assert_eq!(report(format, &values), Err(Stop::error(4, text)));
        }
    }
}
