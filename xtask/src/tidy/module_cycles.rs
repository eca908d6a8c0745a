//! Checks that the modules of a crate do not depend on each other in a cycle.
//!
//! Siblings are compared at each level, and a module counts together with its children. A module
//! and its own children may use each other. Dependencies are read from paths that begin with
//! `crate` or `super`, outside of comments, literals and test code. A re-exported name counts for
//! the module that it comes from, unless it was imported with `*` or `as`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{Finding, SourceFile};

/// The source directories of the crates that are checked.
const DIRECTORIES: [&str; 2] = ["crates/server/member/src/", "crates/server/runtime/src/"];

/// The path of a module or an item from the root of its crate.
type ItemPath<'a> = Vec<&'a str>;
/// For each module, the siblings that it uses, each with a file that does so.
type Graph<'a> = BTreeMap<String, BTreeMap<String, &'a str>>;

/// Reports the shortest cycle through each module, and each cycle only once.
pub(super) fn check(files: &[SourceFile]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for directory in DIRECTORIES {
        let graph = Crate::read(directory, files).graph();
        let cycles: BTreeSet<_> =
            graph.keys().filter_map(|module| shortest_cycle(&graph, module)).collect();
        for cycle in cycles {
            let text = format!("dependency cycle: {} -> {}", cycle.join(" -> "), cycle[0]);
            findings.push(Finding::whole(graph[cycle[0]][cycle[1]], text));
        }
    }
    findings
}

/// Returns the modules of a shortest cycle through `start`, beginning with the lowest name.
fn shortest_cycle<'a>(graph: &'a Graph<'_>, start: &'a str) -> Option<Vec<&'a str>> {
    let mut seen = BTreeSet::new();
    let mut routes = VecDeque::from([vec![start]]);
    while let Some(mut route) = routes.pop_front() {
        let Some(used) = graph.get(*route.last()?) else { continue };
        if used.contains_key(start) {
            let lowest = (0..route.len()).min_by_key(|&at| route[at])?;
            route.rotate_left(lowest);
            return Some(route);
        }
        for next in used.keys().filter(|&next| seen.insert(next)) {
            routes.push_back([&route[..], &[next.as_str()]].concat());
        }
    }
    None
}

/// What the files of one crate declare and refer to.
#[derive(Default)]
struct Crate<'a> {
    modules: BTreeSet<ItemPath<'a>>,
    test_modules: Vec<ItemPath<'a>>,
    /// For each name that a `use` adds to a module, the path that it stands for.
    imports: BTreeMap<ItemPath<'a>, ItemPath<'a>>,
    references: Vec<Reference<'a>>,
}

/// A mention of the path `to` in the module `from`.
struct Reference<'a> {
    file: &'a str,
    from: ItemPath<'a>,
    to: ItemPath<'a>,
}

impl<'a> Crate<'a> {
    fn read(directory: &str, files: &'a [SourceFile]) -> Self {
        let mut this = Self::default();
        for file in files.iter().filter(|file| file.is_rust() && !file.is_test()) {
            let Some(name) = file.path.strip_prefix(directory) else { continue };
            let module: ItemPath = match name.trim_end_matches(".rs").trim_end_matches("/mod") {
                "lib" => Vec::new(),
                name => name.split('/').collect(),
            };
            this.read_module(&file.path, &module, &tokens(&file.text));
        }
        this
    }

    fn read_module(&mut self, file: &'a str, module: &[&'a str], mut tokens: &[&'a str]) {
        self.modules.insert(module.to_vec());
        let child = |name| [module, &[name]].concat();
        loop {
            tokens = match tokens {
                [] => return,
                ["#", "[", "cfg", "(", "test", ..]
                | ["#", "[", "cfg", "(", "all", "(", "test", ..] => {
                    let (item, rest) = split_item(tokens);
                    if let [.., "mod", name, ";"] = *item {
                        self.test_modules.push(child(name));
                    }
                    rest
                }
                ["mod", name, "{", ..] => {
                    let (item, rest) = split_item(tokens);
                    self.read_module(file, &child(*name), &item[3..]);
                    rest
                }
                ["use", ..] | ["crate" | "super", "::", ..] => {
                    let is_import = tokens[0] == "use";
                    let mut rest = &tokens[usize::from(is_import)..];
                    for to in take_paths(&mut rest, module.to_vec()) {
                        if is_import && let Some(&name) = to.last() {
                            self.imports.insert(child(name), to.clone());
                        }
                        self.references.push(Reference { file, from: module.to_vec(), to });
                    }
                    rest
                }
                [_, rest @ ..] => rest,
            };
        }
    }

    fn graph(&self) -> Graph<'a> {
        let mut graph = Graph::new();
        for Reference { file, from, to } in &self.references {
            if self.test_modules.iter().any(|module| from.starts_with(module)) {
                continue;
            }
            for to in [Some(to), self.origin(to)].into_iter().flatten() {
                // The two paths name siblings at the first level at which they differ.
                if let Some(level) = from.iter().zip(to).position(|(from, to)| from != to) {
                    let used = graph.entry(from[..=level].join("::")).or_default();
                    used.entry(to[..=level].join("::")).or_insert(file);
                }
            }
        }
        graph
    }

    /// Returns where an item comes from, if `path` reaches it through a re-export.
    fn origin(&self, path: &[&'a str]) -> Option<&ItemPath<'a>> {
        let mut prefixes = (1..=path.len()).map(|length| &path[..length]);
        self.imports.get(prefixes.find(|&prefix| !self.modules.contains(prefix))?)
    }
}

/// Consumes a path that is relative to `path`, and returns it once for each name in its groups.
fn take_paths<'a>(tokens: &mut &[&'a str], mut path: ItemPath<'a>) -> Vec<ItemPath<'a>> {
    while let Some(&token) = tokens.split_off_first() {
        match token {
            "{" => return take_group(tokens, &path),
            "crate" => path.clear(),
            "super" => path.truncate(path.len().saturating_sub(1)),
            "self" => {}
            name => path.push(name),
        }
        let ["::", rest @ ..] = *tokens else { break };
        *tokens = rest;
    }
    vec![path]
}

/// Consumes the paths of a group and its closing brace.
fn take_group<'a>(tokens: &mut &[&'a str], prefix: &[&'a str]) -> Vec<ItemPath<'a>> {
    let mut paths = Vec::new();
    loop {
        match *tokens {
            [] | ["}", ..] => break,
            [",", rest @ ..] | ["as", _, rest @ ..] => *tokens = rest,
            _ => paths.extend(take_paths(tokens, prefix.to_vec())),
        }
    }
    tokens.split_off_first();
    paths
}

/// Splits the tokens after their first item, statement or field.
fn split_item<'t, 'a>(tokens: &'t [&'a str]) -> (&'t [&'a str], &'t [&'a str]) {
    let mut depth = 0;
    // A comma ends a field, but not an item with generic parameters.
    let mut is_field = true;
    for (at, &token) in tokens.iter().enumerate() {
        match token {
            "(" | "[" | "{" => depth += 1,
            ")" | "]" | "}" => depth -= 1,
            "fn" | "impl" | "struct" | "enum" | "trait" | "type" => is_field = false,
            _ => {}
        }
        if depth < 0 || depth == 0 && (matches!(token, ";" | "}") || is_field && token == ",") {
            return tokens.split_at(at + 1);
        }
    }
    (tokens, &[])
}

/// Splits Rust code into words, literals, `::` and single characters, and leaves out comments.
fn tokens(mut text: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    while !text.is_empty() {
        let (token, rest) = text.split_at(token_length(text).unwrap_or(text.len()));
        if !token.trim().is_empty() && !token.starts_with("//") && !token.starts_with("/*") {
            tokens.push(token);
        }
        text = rest;
    }
    tokens
}

/// Returns the length in bytes of the first token or comment; `None` if nothing ends it.
fn token_length(text: &str) -> Option<usize> {
    let through = |start: usize, end: &str| Some(start + text.get(start..)?.find(end)? + end.len());
    match text.as_bytes() {
        [b'/', b'/', ..] => through(2, "\n"),
        [b'/', b'*', ..] => through(2, "*/"),
        [b':', b':', ..] => Some(2),
        [b'\'', b'\\', ..] => through(3, "'"),
        [b'\'', _, b'\'', ..] => Some(3),
        bytes @ [b'"', ..] => {
            let mut at = 1;
            while *bytes.get(at)? != b'"' {
                at += if bytes[at] == b'\\' { 2 } else { 1 };
            }
            Some(at + 1)
        }
        _ => {
            let word_end = text.find(|c: char| !c.is_alphanumeric() && c != '_')?;
            let hashes_end = text.len() - text[word_end..].trim_start_matches('#').len();
            match &text[..word_end] {
                "" => text.chars().next().map(char::len_utf8),
                "r" | "br" | "cr" if text[hashes_end..].starts_with('"') => {
                    through(hashes_end + 1, &format!("\"{}", &text[word_end..hashes_end]))
                }
                _ => Some(word_end),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::file;
    use super::*;

    /// Returns the cycles among files of `runtime`, each given as its name, a space and its text.
    fn cycles(files: &[&str]) -> Vec<String> {
        let files: Vec<_> = files
            .iter()
            .map(|both| both.split_once(' ').unwrap())
            .map(|(name, text)| file(&format!("crates/server/runtime/src/{name}"), text))
            .collect();
        check(&files).iter().map(|found| found.text.replace("dependency cycle: ", "")).collect()
    }

    /// Whether this text in the module `a` is a dependency on the module `b`.
    fn uses_b(text: &str) -> bool {
        !cycles(&["lib.rs pub use b::B;", &format!("a.rs {text}"), "b.rs use crate::a;"]).is_empty()
    }

    #[test]
    fn imports_and_qualified_paths_count_as_module_dependencies() {
        for text in [
            "use crate::b;",
            "use super::b::*;",
            "use crate::{\n    c::{C, D},\n    b::{self as e},\n};",
            "use {std::fmt, crate::b};",
            "fn f() { crate::c::g::<crate::b::B>() }",
            "fn f() { crate::B::new() }",
            "mod inner { use super::super::b; }",
            "mod inner {} use super::b;",
            "#[cfg(not(test))] use crate::b;",
            "#[cfg(test)] mod tests; use crate::b;",
            "#[cfg(test)] fn f() { g('{', \"{\"); } use crate::b;",
            "struct S { #[cfg(test)] c: C, b: crate::b::B }",
            r#"fn f<'a>() { g("http://é", '"', '\'', 'é', r"\", crate::b::B) }"#,
        ] {
            assert!(uses_b(text), "{text}");
        }
    }

    #[test]
    fn comments_literals_tests_and_other_names_are_not_dependencies() {
        for text in [
            "/// See [`crate::b`].",
            "/*\nuse crate::b;\n*/",
            r#"const S: &str = "\" crate::b ";"#,
            r##"const S: &str = r#"" crate::b "#;"##,
            "#[cfg(test)] use crate::{c, b};",
            "#[cfg(test)] mod tests { fn f() {} use crate::b; }",
            "#[cfg(all(test, unix))] fn f<T, U>() { crate::b::g() }",
            "use crate::{c::{d, b}, e as b};",
            "use other_crate::b;",
            "use b::B;",
            "mod inner { use super::b; }",
            "pub(crate) fn b() {}",
            "use crate::{c, \"unfinished",
        ] {
            assert!(!uses_b(text), "{text}");
        }
    }

    #[test]
    fn cycles_between_sibling_modules_are_found_at_every_depth() {
        let cases: &[(&[&str], &[&str])] = &[
            (&["a.rs crate::{b, c}", "b.rs crate::d", "c.rs crate::d"], &[]),
            (&["a.rs crate::c", "b.rs crate::a", "c.rs crate::b"], &["a -> c -> b -> a"]),
            (&["a.rs crate::b", "b.rs crate::c", "c.rs crate::b"], &["b -> c -> b"]),
            (
                &["a.rs crate::{b, c}", "b.rs crate::a", "c.rs crate::a"],
                &["a -> b -> a", "a -> c -> a"],
            ),
            (&["a/x.rs crate::b", "b/mod.rs super::a::y"], &["a -> b -> a"]),
            (&["a/x.rs super::y", "a/y/z.rs crate::a::x"], &["a::x -> a::y -> a::x"]),
            (&["a.rs use y::Y;", "a/x.rs super::Y", "a/y.rs super::x"], &["a::x -> a::y -> a::x"]),
            (&["a.rs crate::a::x", "a/x.rs super::A"], &[]),
            (&["a/x.rs super::y", "b/y.rs super::x"], &[]),
            (&["a/tests.rs crate::b", "b.rs crate::a"], &[]),
            (&["a.rs #[cfg(test)] mod fake;", "a/fake.rs crate::b", "b.rs crate::a"], &[]),
        ];
        for (files, expected) in cases {
            assert_eq!(cycles(files), *expected, "{files:?}");
        }
    }

    #[test]
    fn cycles_are_reported_only_within_a_single_listed_crate() {
        let finding = "crates/server/member/src/a/x.rs: dependency cycle: a -> b -> a";
        for (first, second, expected) in
            [("member", "member", Some(finding)), ("member", "runtime", None), ("wal", "wal", None)]
        {
            let a = file(&format!("crates/server/{first}/src/a/x.rs"), "use crate::b;");
            let b = file(&format!("crates/server/{second}/src/b.rs"), "use crate::a;");
            let found: Vec<_> = check(&[a, b]).iter().map(Finding::to_string).collect();
            assert_eq!(found, expected.as_slice(), "{first}, {second}");
        }
    }
}
