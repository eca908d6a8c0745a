//! Formats errors for logs and replies.

use std::error::Error;

/// Returns the text of an error and of all its causes in one line, each text only once. The error
/// itself names the failed operation; the reason is usually in its causes.
#[must_use]
pub fn with_causes(error: &(dyn Error + '_)) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let message = cause.to_string();
        if !text.contains(&message) {
            text = format!("{text}: {message}");
        }
        source = cause.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("{text}")]
    struct Step {
        text: &'static str,
        source: Option<Box<Step>>,
    }

    #[test]
    fn each_cause_appears_once_in_the_message() {
        let disk = Box::new(Step { text: "no space left", source: None });
        let file = Box::new(Step { text: "write segment", source: Some(disk) });
        let log = Step { text: "append (write segment)", source: Some(file) };
        assert_eq!(with_causes(&log), "append (write segment): no space left");
    }
}
