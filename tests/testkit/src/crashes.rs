//! Finds the members that crashed under a `quorate up`, in its output and their logs. Unlike the
//! pods' status, these keep every exit.

use std::path::Path;

use quorate_faults::CrashCause;

/// The lines of `up`'s output that report an unexpected crash, or a panic of its own.
pub(crate) fn in_output(output: &str, expects_fatal_errors: bool) -> Vec<&str> {
    let is_unexpected = |line: &&str| match exit_code(line).and_then(CrashCause::of) {
        Some(CrashCause::Bug) => true,
        Some(CrashCause::FatalError) => !expects_fatal_errors,
        None => line.contains(" panicked at "),
    };
    output.lines().filter(is_unexpected).collect()
}

/// Adds the last error in the member's log to a line of [`in_output`], which ends with the log's path.
pub(crate) fn with_cause(line: &str) -> String {
    let path = line.rsplit(' ').next().unwrap_or("").trim_end_matches(')');
    let log = std::fs::read(path).unwrap_or_default();
    let log = String::from_utf8_lossy(&log);
    match log.lines().rfind(|line| line.starts_with("quorate-")) {
        Some(error) => format!("{line}\n    {error}"),
        None => line.to_owned(),
    }
}

fn exit_code(line: &str) -> Option<i64> {
    let (_, exit) = line.split_once(" ended with ")?;
    let number = |text: &str| text.split([':', ' ']).next()?.parse::<i64>().ok();
    match exit.strip_prefix("signal ") {
        Some(signal) => Some(128 + number(signal)?),
        None => number(exit.strip_prefix("exit code ")?),
    }
}

/// The panics in the members' logs. `up` gets no exit code from a process that it has adopted.
pub(crate) fn panics_in_logs(state: &Path) -> Vec<String> {
    let entries = |folder: &Path| {
        let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).collect::<Vec<_>>()
    };
    let mut panics = Vec::new();
    for file in entries(&state.join("logs"))
        .iter()
        .flat_map(|it| entries(it))
    {
        let log = std::fs::read(&file).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        // The line of the panic hook. Earlier releases have none, and cannot be fixed any more.
        let is_panic =
            |line: &&str| line.starts_with("quorate-") && line.contains(": panicked at ");
        let lines = log.lines().filter(is_panic);
        panics.extend(lines.map(|line| format!("{}: {line}", file.display())));
    }
    panics
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kills_and_expected_exits_are_not_crashes() {
        let output = "a-0 ended with signal 9: restarted (log: a-0.log)\n\
            a-1 ended with exit code 70 soon after its start; next try in 200 ms\n\
            a-2 ended with exit code 101: restarted (log: a-2.log)\n\
            a-3 ended with signal 11 while it was stopping (log: a-3.log)\n\
            a-4 ended with exit code 0: restarted (log: a-4.log)";
        let pods = |expected| {
            let crashes = in_output(output, expected).into_iter();
            crashes.map(|line| &line[..3]).collect::<Vec<_>>()
        };
        assert_eq!(pods(false), ["a-1", "a-2", "a-3"]);
        assert_eq!(pods(true), ["a-2", "a-3"]);
    }
}
