//! Generates the table of Kubernetes types for `etcdctl get -w yaml`, and tests it with the samples of Kubernetes.
//!
//! The numbers and types of fields come from `generated.proto`. The tags of the Go types tell the names of fields in
//! JSON, and whether an empty field is left out.
//!
//! Source:     k8s.io/api and k8s.io/apimachinery.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};

use crate::workspace;

/// Types that JSON shows in a special way. `crates/base/kubernetes/src/table.rs` knows them by these names.
const SPECIAL: &[(&str, &str)] = &[
    ("k8s.io.apimachinery.pkg.apis.meta.v1.Time", "Time"),
    ("k8s.io.apimachinery.pkg.apis.meta.v1.MicroTime", "MicroTime"),
    ("k8s.io.apimachinery.pkg.apis.meta.v1.FieldsV1", "Json"),
    ("k8s.io.apimachinery.pkg.runtime.RawExtension", "Json"),
    ("k8s.io.apimachinery.pkg.api.resource.Quantity", "Quantity"),
    ("k8s.io.apimachinery.pkg.util.intstr.IntOrString", "IntOrString"),
];
const OBJECT_META: &str = "k8s.io.apimachinery.pkg.apis.meta.v1.ObjectMeta";

const HEADER: &str = "\
# The types that Kubernetes stores: names, numbers and types of their fields, taken by `cargo xtask kubernetes` from
# the API definitions of Kubernetes (k8s.io/api and k8s.io/apimachinery, copyright The Kubernetes Authors, Apache-2.0).
# Format: crates/base/kubernetes/src/table.rs.
";

/// A field of a message in `generated.proto`.
struct ProtoField {
    name: String,
    number: u32,
    shape: &'static str,
    kind: String,
}

/// The JSON tag of a Go field.
struct GoField {
    /// The name of the field in JSON. Empty for a struct whose fields are inlined into the outer
    /// struct.
    name: String,
    empty: Empty,
}

/// Whether JSON shows an empty field.
#[derive(Clone, Copy)]
enum Empty {
    /// The field is a pointer: it is shown if the pointer is set.
    Pointer,
    /// The field is left out (`omitzero`).
    Omitted,
    /// The field is left out (`omitempty`), unless it is a struct: Go never treats a struct as empty.
    OmittedUnlessStruct,
    Shown,
}

impl Empty {
    fn sign(self, is_struct: bool) -> &'static str {
        match self {
            Self::Pointer => "?",
            Self::Omitted => "",
            Self::OmittedUnlessStruct if !is_struct => "",
            Self::OmittedUnlessStruct | Self::Shown => "!",
        }
    }
}

#[derive(Default)]
struct GoStruct {
    fields: HashMap<u32, GoField>,
    /// Whether the struct is a kind, with an API version of its own.
    is_kind: bool,
}

/// Generates the table. The arguments are directories with the sources of the modules `api` and
/// `apimachinery`.
pub(crate) fn write(api: &str, machinery: &str) -> Result<()> {
    let mut table = Table::default();
    for root in [machinery, api] {
        for directory in directories_with_protos(Path::new(root))? {
            table.read(&directory)?;
        }
    }
    let text = table.text()?;
    fs::write(table_path(), &text).context("write table")?;
    println!("{}: {} bytes", table_path().display(), text.len());
    Ok(())
}

fn table_path() -> PathBuf {
    workspace().join("crates/base/kubernetes/src/types.txt")
}

/// Decodes the samples of the module `api` with the built-in table, and compares the result with the YAML files beside
/// them.
pub(crate) fn check(api: &str) -> Result<()> {
    let table = fs::read_to_string(table_path()).context("read table")?;
    let (mut good, mut bad) = (0, 0);
    let samples = Path::new(api).join("testdata/HEAD");
    for entry in fs::read_dir(samples).context("list samples")? {
        let path = entry?.path();
        if path.extension().is_none_or(|end| end != "pb") {
            continue;
        }
        let expected = fs::read_to_string(path.with_extension("yaml")).context("read YAML")?;
        let head = |name: &str| expected.lines().find_map(|line| line.strip_prefix(name));
        let (version, kind) = (head("apiVersion: "), head("kind: "));
        let kind = format!("> {} {} ", version.unwrap_or_default(), kind.unwrap_or_default());
        // Kinds that are not in the table are requests and lists, which are never stored.
        if !table.contains(&kind) {
            continue;
        }
        let found = match kubernetes::read(&fs::read(&path).context("read sample")?) {
            kubernetes::Stored::Object(object) => kubernetes::yaml(&object),
            other => format!("{other:?}"),
        };
        if found == expected {
            good += 1;
        } else {
            bad += 1;
            let differs = found.lines().zip(expected.lines()).find(|(one, other)| one != other);
            println!("{}: {differs:?}", path.display());
        }
    }
    println!("{good} samples are equal, {bad} differ");
    ensure!(bad == 0 && good > 0, "samples differ");
    Ok(())
}

fn directories_with_protos(root: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let mut waiting = vec![root.to_owned()];
    while let Some(directory) = waiting.pop() {
        for entry in
            fs::read_dir(&directory).with_context(|| format!("list {}", directory.display()))?
        {
            let path = entry?.path();
            if path.is_dir() {
                // Skips an API group that only the tests of a module use.
                waiting.extend(Some(path).filter(|path| !path.ends_with("testapigroup")));
            } else if path.ends_with("generated.proto") {
                found.push(directory.clone());
            }
        }
    }
    found.sort();
    Ok(found)
}

#[derive(Default)]
struct Table {
    /// Messages by their full names.
    messages: BTreeMap<String, Vec<ProtoField>>,
    structs: HashMap<String, GoStruct>,
    /// Structs that are defined as copies of another struct, with the full name of that struct.
    copies: HashMap<String, String>,
    /// API versions of the Go packages, by package.
    versions: HashMap<String, String>,
    lines: String,
    /// Names of the types that were written, by the text of their fields. Types with equal fields share one line.
    known: HashMap<String, String>,
    names: HashMap<String, usize>,
    done: HashMap<String, String>,
}

impl Table {
    fn read(&mut self, directory: &Path) -> Result<()> {
        let proto = fs::read_to_string(directory.join("generated.proto")).context("read .proto")?;
        let package = read_proto(&proto, &mut self.messages)
            .with_context(|| format!("read {}", directory.display()))?;
        for entry in fs::read_dir(directory)? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            let is_source = name.ends_with(".go")
                && !["generated", "zz_", "_test.go"].iter().any(|part| name.contains(part));
            if !is_source {
                continue;
            }
            let text = fs::read_to_string(&path).context("read Go source")?;
            read_structs(&text, &package, &mut self.structs);
            self.copies.extend(text.lines().filter_map(|line| copy(line, &package)));
            let group = text.lines().find_map(|line| line.strip_prefix("const GroupName = \""));
            if let Some(group) = group {
                let group = group.trim_end_matches('"');
                let version = package.rsplit('.').next().unwrap_or_default();
                let slash = if group.is_empty() { "" } else { "/" };
                self.versions.insert(package.clone(), format!("{group}{slash}{version}"));
            }
        }
        Ok(())
    }

    fn text(mut self) -> Result<String> {
        let meta = self.define(OBJECT_META)?;
        ensure!(meta == "ObjectMeta", "the name of the metadata is taken");
        let is_kind = |(name, fields): (&String, &Vec<ProtoField>)| {
            let has_metadata = fields.iter().any(|field| field.kind == OBJECT_META);
            let is_kind = self.structs.get(name).is_some_and(|it| it.is_kind);
            (has_metadata && is_kind).then(|| name.clone())
        };
        let kinds: Vec<String> = self.messages.iter().filter_map(is_kind).collect();
        let mut list = String::new();
        for full in kinds {
            let (package, name) = full.rsplit_once('.').context("package")?;
            let Some(version) = self.versions.get(package).cloned() else { continue };
            let message = self.define(&full)?;
            writeln!(list, "> {version} {name} {message}")?;
        }
        Ok(format!("{HEADER}{}{list}", self.lines))
    }

    /// Adds a message and all messages that it contains to the table. Returns its name in the table.
    fn define(&mut self, full: &str) -> Result<String> {
        if let Some(name) = self.done.get(full) {
            return Ok(name.clone());
        }
        let fields = self.messages.remove(full).with_context(|| format!("no message {full}"))?;
        // A type may contain itself, so its name has to be known before its fields are.
        let short = full.rsplit('.').next().unwrap_or_default();
        let count = self.names.entry(short.to_owned()).or_default();
        *count += 1;
        let mut name = if *count == 1 { short.to_owned() } else { format!("{short}~{count}") };
        self.done.insert(full.to_owned(), name.clone());
        let owner = self.copies.get(full).cloned().unwrap_or_else(|| full.to_owned());
        let mut line = String::new();
        for field in &fields {
            let kind = match field.kind.as_str() {
                "string" => "s".to_owned(),
                "int32" | "int64" => "i".to_owned(),
                "bool" => "b".to_owned(),
                "bytes" => "x".to_owned(),
                kind => match SPECIAL.iter().find(|(name, _)| *name == kind) {
                    Some((_, name)) => (*name).to_owned(),
                    None => self.define(kind)?,
                },
            };
            let ProtoField { name, number, shape, .. } = field;
            let is_struct = shape.is_empty() && self.structs.contains_key(&field.kind);
            let (name, sign) = match self.structs.get(&owner).map(|it| it.fields.get(number)) {
                Some(Some(go)) => (go.name.as_str(), go.empty.sign(is_struct)),
                Some(None) => bail!("{full}: {name} has no tag"),
                // A message with only the field `items` is a list that has its own type name.
                None if fields.len() == 1 && name == "items" => ("", ""),
                None => bail!("{full} is no struct"),
            };
            write!(line, " {name}:{number}{shape}{kind}{sign}")?;
        }
        if let Some(equal) = self.known.get(&line) {
            name.clone_from(equal);
        } else {
            writeln!(self.lines, "{name}{line}")?;
            self.known.insert(line, name.clone());
        }
        self.done.insert(full.to_owned(), name.clone());
        Ok(name)
    }
}

/// Reads the messages in a file, adds them to `messages`, and returns the name of the package.
fn read_proto(text: &str, messages: &mut BTreeMap<String, Vec<ProtoField>>) -> Result<String> {
    let mut package = String::new();
    let mut message = String::new();
    for line in text.lines().map(|line| line.trim().trim_end_matches(';')) {
        let tokens: Vec<&str> = line.split_whitespace().collect();
        match tokens[..] {
            ["package", name] => package = name.to_owned(),
            ["message", name, "{"] => {
                message = format!("{package}.{name}");
                messages.insert(message.clone(), Vec::new());
            }
            [label @ ("optional" | "required" | "repeated"), kind, name, "=", number] => {
                let shape = if label == "repeated" { "*" } else { "" };
                let field = field(&package, name, number, shape, kind)?;
                messages.get_mut(&message).context("message")?.push(field);
            }
            ["map<string,", kind, name, "=", number] => {
                let field = field(&package, name, number, "%", kind.trim_end_matches('>'))?;
                messages.get_mut(&message).context("message")?.push(field);
            }
            _ => {}
        }
    }
    Ok(package)
}

fn field(
    package: &str,
    name: &str,
    number: &str,
    shape: &'static str,
    kind: &str,
) -> Result<ProtoField> {
    let is_local = kind.starts_with(char::is_uppercase);
    let kind = if is_local {
        format!("{package}.{kind}")
    } else {
        kind.trim_start_matches('.').to_owned()
    };
    let number = number.parse().with_context(|| format!("number of {name}"))?;
    Ok(ProtoField { name: name.to_owned(), number, shape, kind })
}

fn read_structs(text: &str, package: &str, structs: &mut HashMap<String, GoStruct>) {
    let mut open: Option<(String, GoStruct)> = None;
    for line in text.lines() {
        if let Some(name) =
            line.strip_prefix("type ").and_then(|line| line.strip_suffix(" struct {"))
        {
            open = Some((format!("{package}.{name}"), GoStruct::default()));
        } else if line == "}" {
            structs.extend(open.take());
        } else if let Some((_, found)) = &mut open {
            found.is_kind |= line.trim_start().starts_with("metav1.TypeMeta ");
            found.fields.extend(go_field(line));
        }
    }
}

/// Parses a copied type, such as `type MatchCondition v1.MatchCondition`.
fn copy(line: &str, package: &str) -> Option<(String, String)> {
    let (name, original) = line.strip_prefix("type ")?.split_once(" v1.")?;
    let (group, _) = package.rsplit_once('.')?;
    Some((format!("{package}.{name}"), format!("{group}.v1.{original}")))
}

fn go_field(line: &str) -> Option<(u32, GoField)> {
    let tag = |name: &str| {
        let (_, rest) = line.split_once(&format!("{name}:\""))?;
        rest.split_once('"').map(|(value, _)| value)
    };
    let number = tag("protobuf")?.split(',').nth(1)?.parse().ok()?;
    let (name, options) = tag("json")?.split_once(',').unwrap_or((tag("json")?, ""));
    let tokens: Vec<&str> = line.split_whitespace().collect();
    let kind = if tokens.get(1)?.starts_with('`') { tokens[0] } else { tokens[1] };
    let empty = match kind {
        _ if kind.starts_with('*') => Empty::Pointer,
        _ if options.contains("omitzero") => Empty::Omitted,
        _ if options.contains("omitempty") => Empty::OmittedUnlessStruct,
        _ => Empty::Shown,
    };
    Some((number, GoField { name: name.to_owned(), empty }))
}
