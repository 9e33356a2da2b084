//! Selects among the plans, demos or releases that one test runs.

const FILTER: &str = "QUORATE_ONLY";

/// Runs each item, or those that `QUORATE_ONLY` lists, and then fails with the names of all that
/// did not pass.
pub fn assert_each_passes(names: &[String], mut passes: impl FnMut(&str) -> bool) {
    assert!(!names.is_empty(), "there is nothing to run");
    let selected = std::env::var(FILTER).unwrap_or_else(|_| names.join(","));
    for name in selected.split(',') {
        assert!(
            names.iter().any(|known| known == name),
            "{FILTER}: `{name}` is none of {names:?}"
        );
    }
    let mut failed = Vec::new();
    for name in selected.split(',') {
        if passes(name) {
            println!("passed: {name}");
        } else {
            println!("FAILED: {name}");
            failed.push(name);
        }
    }
    assert!(
        failed.is_empty(),
        "rerun with {FILTER}={}",
        failed.join(",")
    );
}
