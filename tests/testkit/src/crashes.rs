//! Finds the members that crashed under a `quorate up`, in its output and their logs. Unlike the
//! pods' status, these keep every exit.

use std::path::Path;

use quorate_faults::CrashCause;

/// The lines of `up`'s output that report an unexpected crash, or a panic of its own. The line of a
/// fatal error ends with the member's message.
pub(crate) fn in_output(output: &str, is_expected: impl Fn(&str) -> bool) -> Vec<&str> {
    let is_unexpected = |line: &&str| match exit_code(line).and_then(CrashCause::of) {
        Some(CrashCause::Bug) => true,
        Some(CrashCause::FatalError) => !is_expected(line),
        None => line.contains(" panicked at "),
    };
    output.lines().filter(is_unexpected).collect()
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
            a-1 ended with exit code 70 soon after its start; next try in 200 ms; quorate-a: disk full\n\
            a-2 ended with exit code 101: restarted (log: a-2.log); quorate-a: disk full\n\
            a-3 ended with signal 11 while it was stopping (log: a-3.log)\n\
            a-4 ended with exit code 0: restarted (log: a-4.log)\n\
            a-5 ended with exit code 78: restarted (log: a-5.log); quorate-a: port in use";
        let pods = |expected: &str| {
            let crashes = in_output(output, |line| line.contains(expected)).into_iter();
            crashes.map(|line| &line[..3]).collect::<Vec<_>>()
        };
        assert_eq!(pods("damaged"), ["a-1", "a-2", "a-3", "a-5"]);
        assert_eq!(pods("disk full"), ["a-2", "a-3", "a-5"]);
    }
}
