//! Finds out whether the user has chosen how the log is written.

/// The flags that decide how and where the log is written, without dashes.
const FLAGS: [&str; 5] = ["config-file", "log-format", "log-output", "log-outputs", "logger"];

/// Returns whether an argument or a variable decides how the log is written. If neither does, the
/// log may look different on a terminal.
///
/// Unlike [`crate::parse`], this also works with invalid settings, whose error must be logged too.
#[must_use]
pub fn chooses_log(arguments: &[String], variables: &[(String, String)]) -> bool {
    let is_chosen_by = |argument: &String| {
        let name = argument.trim_start_matches('-').split('=').next().unwrap_or_default();
        argument.starts_with('-') && FLAGS.contains(&name)
    };
    let is_chosen_in = |(name, value): &(String, String)| {
        let flag = name.strip_prefix("ETCD_").unwrap_or_default().to_lowercase().replace('_', "-");
        !value.is_empty() && FLAGS.contains(&flag.as_str())
    };
    arguments.iter().any(is_chosen_by) || variables.iter().any(is_chosen_in)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_format_or_output_set_by_flag_or_environment_is_detected() {
        let chooses = |line: &str, variable: &str| {
            let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            let variable =
                variable.split_once('=').map(|(name, value)| (name.into(), value.into()));
            chooses_log(&arguments, variable.as_slice())
        };
        for line in ["--log-format=json", "--name a -log-format console", "--logger zap"] {
            assert!(chooses(line, ""), "{line}");
        }
        assert!(chooses("--log-outputs=stderr", "") && chooses("--log-output stderr", ""));
        assert!(chooses("", "ETCD_LOG_FORMAT=json") && chooses("", "ETCD_LOG_OUTPUTS=stderr"));
        for (line, variable) in [
            ("", ""),
            ("--log-level=debug", "ETCD_LOG_LEVEL=debug"),
            ("log-format", "ETCD_LOG_FORMAT="),
        ] {
            assert!(!chooses(line, variable), "{line} {variable}");
        }
    }
}
