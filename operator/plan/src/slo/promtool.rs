//! Evaluates the queries of analyses with promtool, for tests.

use std::process::Command;

use serde_json::{Value, json};

/// Runs promtool's unit tests, and panics unless they pass. `name` must be unique in this process.
pub(super) fn assert_passes(name: &str, tests: &[Value]) {
    let file = std::env::temp_dir().join(format!("quorate-{name}-{}.json", std::process::id()));
    let rule_tests = json!({ "evaluation_interval": "5s", "tests": tests });
    std::fs::write(&file, rule_tests.to_string()).unwrap();
    let promtool = Command::new("promtool")
        .args(["test", "rules"])
        .arg(&file)
        .output();
    std::fs::remove_file(&file).unwrap();
    let output =
        promtool.expect("`make test` fetches promtool; it is in Debian's package prometheus");
    assert!(
        output.status.success(),
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
}
