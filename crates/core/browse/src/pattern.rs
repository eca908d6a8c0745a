//! What a search looks for.

use std::ops::Range;

use regex::bytes::{Regex, RegexBuilder};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Hir, HirKind};

use crate::source::Fields;

/// Maximum length of a pattern.
const TEXT_MAX_BYTES: usize = 1024;
/// Maximum number of characters and classes in a regular expression, after expanding counted
/// repetitions. Matching cannot be interrupted, and at worst takes this many steps per byte.
const POSITIONS_MAX: usize = 256;
/// Maximum size of a compiled pattern, and of its cache.
const COMPILED_MAX_BYTES: usize = 1 << 20;
/// An excerpt begins up to this many bytes before the match.
const EXCERPT_LEAD_BYTES: usize = 24;
const EXCERPT_MAX_BYTES: usize = 120;
/// Maximum number of bytes that follow the first byte of a UTF-8 character.
const CONTINUATION_MAX_BYTES: usize = 3;

/// A text or regular expression, ready for matching.
#[derive(Clone, Debug)]
pub struct Pattern {
    regex: Regex,
    pub(crate) searches_values: bool,
}

/// How a pattern is interpreted.
#[derive(Clone, Copy, Debug, Default)]
pub struct PatternOptions {
    /// Whether it is a regular expression.
    pub is_regex: bool,
    /// Whether matching is case-insensitive.
    pub ignores_case: bool,
    /// Whether a match in the value counts too.
    pub searches_values: bool,
}

/// Why a pattern is refused.
#[derive(Debug, thiserror::Error)]
pub enum PatternError {
    /// It has too many bytes.
    #[error("the pattern is longer than {TEXT_MAX_BYTES} bytes")]
    TooLong,
    /// It is too long once its counted repetitions are expanded.
    #[error("the pattern has over {POSITIONS_MAX} characters with its repetitions written out")]
    TooComplex,
    /// It is not a regular expression, or too large once it is compiled.
    #[error(transparent)]
    Regex(#[from] regex::Error),
}

impl Pattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// [`PatternError`].
    pub fn new(text: &str, options: PatternOptions) -> Result<Self, PatternError> {
        if text.len() > TEXT_MAX_BYTES {
            return Err(PatternError::TooLong);
        }

        // Matching cannot be interrupted, so an expensive pattern must be refused in advance. A
        // syntax error is ignored here, because compiling the pattern reports it.
        let parsed = || ParserBuilder::new().utf8(false).build().parse(text).ok();
        if options.is_regex && parsed().is_some_and(|tree| positions(&tree) > POSITIONS_MAX) {
            return Err(PatternError::TooComplex);
        }

        let source = if options.is_regex { text.to_owned() } else { regex::escape(text) };
        let regex = RegexBuilder::new(&source)
            .case_insensitive(options.ignores_case)
            .size_limit(COMPILED_MAX_BYTES)
            .dfa_size_limit(COMPILED_MAX_BYTES)
            .build()?;
        Ok(Self { regex, searches_values: options.searches_values })
    }

    /// Returns `Some(None)` if the row's key matches, `Some(Some(position))` if only its value
    /// does, and `None` otherwise.
    pub(crate) fn find(&self, row: &Fields<'_>) -> Option<Option<Range<usize>>> {
        self.find_in(row.key, row.value.in_memory())
    }

    /// Matches the pattern against a key and its value. Returns `Some(None)` if the key matches.
    /// Otherwise returns `Some(Some(position))` if the pattern searches values and matches at that
    /// position in the value, and `None` if there is no match.
    #[must_use]
    pub fn find_in(&self, key: &[u8], value: Option<&[u8]>) -> Option<Option<Range<usize>>> {
        if self.regex.is_match(key) {
            return Some(None);
        }

        if !self.searches_values {
            return None;
        }
        // `value` is `None` if the caller has not loaded it, which counts as no match.
        let found = self.regex.find(value?)?;
        Some(Some(found.range()))
    }
}

/// Estimates the cost of matching a regular expression: counts its characters and classes, with
/// counted repetitions expanded, so that `a{100}` counts as 100. Recursion is safe, because the
/// parser limits the tree's depth.
fn positions(tree: &Hir) -> usize {
    let inner = tree.kind().subs().iter().map(positions).fold(0, usize::saturating_add);
    match tree.kind() {
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Repetition(repetition) => {
            // An unbounded repetition such as `a{3,}` is matched by a loop, so it counts only with
            // its minimum number of copies, and at least once.
            let copies = repetition.max.unwrap_or(repetition.min).max(1);
            inner.saturating_mul(copies as usize)
        }
        // A group, a sequence or an alternation costs the sum of its parts. A class, an assertion
        // or an empty expression has no parts, and counts as 1.
        _ => inner.max(1),
    }
}

/// Returns up to 120 bytes of a value, starting shortly before `at`. Never splits a UTF-8
/// character.
#[must_use]
pub fn excerpt(value: &[u8], at: usize) -> &[u8] {
    // Moves a position back to the start of its character. Continuation bytes are `10xxxxxx`. In a
    // value that is not UTF-8 there may be no such start, and the position stays as it is.
    let boundary = |position: usize| {
        let continues = |at: &usize| value.get(*at).is_some_and(|byte| byte & 0xc0 == 0x80);
        let earliest = position.saturating_sub(CONTINUATION_MAX_BYTES);
        (earliest..=position).rfind(|at| !continues(at)).unwrap_or(position)
    };
    let start = boundary(at.saturating_sub(EXCERPT_LEAD_BYTES).min(value.len()));
    &value[start..boundary(value.len().min(start + EXCERPT_MAX_BYTES))]
}
