//! Templates, and the formats that their functions parse: JSON, globs, `printf` and time layouts.

use std::sync::{Arc, LazyLock};

use gotemplate::{Data, Dialect, Error, Instance, Template};
use skydns::Record;

/// Ends endless loops quickly.
const STEPS_MAX: u64 = 100;
/// Parts of the names of functions that use DNS, files or the environment. A template that contains
/// one is only parsed.
const HOST_FUNCTIONS: [&str; 4] = ["lookup", "file", "env", "Env"];
const JSON: &str = r#"{"Id":"c1","n":1.5,"Config":{"Cmd":["a=1","b"],"Labels":{"k":"é"}}}"#;

static DATA: LazyLock<Data> = LazyLock::new(|| {
    let keys = [("/a/j", JSON.as_bytes()), ("/a/n", b"10"), ("/a/b/c", b"caf\xe9\0"), ("a", b"")];
    let record = Record::parse(br#"{"host":"10.0.0.1","port":80,"tags":["eu"]}"#);
    let instance = Instance { id: "i".to_owned(), record: record.expect("the record is valid") };
    Data {
        keys: Arc::new(keys.map(|(key, value)| (key.into(), value.into())).into()),
        services: Arc::new([("web".to_owned(), vec![instance])].into()),
    }
});

pub(super) fn templates() -> Vec<Vec<u8>> {
    include_str!("templates.txt").lines().map(Into::into).collect()
}

/// Renders the template in each dialect that has its functions.
pub(super) fn render(input: &[u8]) -> Option<()> {
    let source = String::from_utf8_lossy(input);
    let uses_host = HOST_FUNCTIONS.iter().any(|name| source.contains(name));
    let results = [Dialect::Confd, Dialect::Consul, Dialect::Registrator].map(|dialect| {
        let template = Template::parse("t", input, dialect)?.with_steps_max(STEPS_MAX);
        match dialect {
            _ if uses_host => Ok(()),
            Dialect::Confd | Dialect::Consul => template.render(&DATA).output.map(drop),
            Dialect::Registrator => template.render_json(JSON.as_bytes()).map(drop),
        }
    });
    for message in results.iter().filter_map(|it| it.as_ref().err()).map(Error::to_string) {
        assert!(message.starts_with("template: t:"), "{message:?}");
        assert!(!message.contains(char::is_control), "{message:?}");
    }
    results.into_iter().find_map(Result::ok)
}
