//! Checks that the test names that `cargo xtask soak` selects match the tests in the source.

use std::collections::BTreeSet;
use std::path::Path;

use super::parts::{PARTS, Step};

/// The Rust sources below a folder, concatenated.
fn sources(folder: &Path) -> String {
    let mut text = String::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            text += &sources(&path);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            text += &std::fs::read_to_string(path).unwrap();
        }
    }
    text
}

/// `cargo test` succeeds when a filter matches nothing, so a renamed test would silently leave the soak.
#[test]
fn every_test_filter_names_a_test_or_a_module() {
    let root = crate::root().unwrap();
    let folders = [
        "cli",
        "clients",
        "lab",
        "libs",
        "operator",
        "tests",
        "workloads",
        "xtask",
    ];
    let sources = folders.map(|folder| sources(&root.join(folder))).concat();
    let declarations: BTreeSet<&str> = sources
        .lines()
        .map(|line| line.trim_start().trim_start_matches("pub "))
        .map(|line| line.trim_start_matches("async "))
        .filter(|line| line.starts_with("fn ") || line.starts_with("mod "))
        .collect();
    let arguments = |step: &Step| match step {
        Step::Cargo(["test", ..], rest) => *rest,
        _ => &[],
    };
    for argument in PARTS.iter().flat_map(|part| part.steps).flat_map(arguments) {
        if argument.starts_with("--") || argument.parse::<u32>().is_ok() {
            continue;
        }
        let declaration = match argument.strip_suffix("::") {
            Some(path) => format!("mod {};", path.rsplit("::").next().unwrap()),
            None => format!("fn {argument}"),
        };
        let next = declarations.range(declaration.as_str()..).next();
        assert!(
            next.is_some_and(|line| line.starts_with(&declaration)),
            "no test matches {argument}"
        );
    }
}
