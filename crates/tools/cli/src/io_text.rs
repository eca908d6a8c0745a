//! Converts operating system errors to Go's messages for them.

use std::ffi::OsStr;
use std::io::{Error, ErrorKind};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

/// Returns `no such file or directory` for `No such file or directory (os error 2)`, for example.
/// Other errors keep their capitals, because they may name a path.
#[must_use]
pub fn io_text(error: &Error) -> String {
    let text = error.to_string();
    text.split_once(" (os error").map_or_else(|| text.clone(), |(text, _)| text.to_lowercase())
}

/// The reason why a program could not be started.
#[must_use]
pub fn start_text(program: &OsStr, error: &Error) -> String {
    let program = program.to_string_lossy();
    match error.kind() {
        ErrorKind::NotFound | ErrorKind::PermissionDenied if !program.contains('/') => {
            format!(
                "exec: {}: executable file not found in $PATH",
                gojson::quote(program.as_bytes())
            )
        }
        _ => format!("fork/exec {program}: {}", io_text(error)),
    }
}

/// How a program exited, for example `exit status 3` or `signal: killed`.
#[must_use]
pub fn status_text(status: ExitStatus) -> String {
    let Some(signal) = status.signal() else {
        return format!("exit status {}", status.code().unwrap_or(0));
    };
    let name = match signal {
        1 => "hangup",
        2 => "interrupt",
        3 => "quit",
        6 => "aborted",
        9 => "killed",
        11 => "segmentation fault",
        13 => "broken pipe",
        14 => "alarm clock",
        15 => "terminated",
        _ => return format!("signal: signal {signal}"),
    };
    let core = if status.core_dumped() { " (core dumped)" } else { "" };
    format!("signal: {name}{core}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_statuses_are_formatted_like_go() {
        for (status, expected) in [
            (3 << 8, "exit status 3"),
            (9, "signal: killed"),
            (6 | 0x80, "signal: aborted (core dumped)"),
        ] {
            assert_eq!(status_text(ExitStatus::from_raw(status)), expected);
        }
    }

    #[test]
    fn missing_program_errors_are_formatted_like_go() {
        for (program, expected) in [
            ("none", r#"exec: "none": executable file not found in $PATH"#),
            ("./none", "fork/exec ./none: no such file or directory"),
        ] {
            let error = std::process::Command::new(program).spawn().unwrap_err();
            assert_eq!(start_text(OsStr::new(program), &error), expected);
        }
    }
}
