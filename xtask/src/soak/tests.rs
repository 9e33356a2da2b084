//! Checks the steps of `cargo xtask soak` against the tests in the source.

use super::parts::{selects, steps};
use super::step::{Action, Step};
use crate::links::files_below;

const PROCESSES: &str = "tests/processes/";
const KUBERNETES: &str = "tests/kubernetes/";

/// How the reason of an ignored test begins if no step runs it.
const OUTSIDE_THE_SOAK: [&str; 2] = ["a benchmark", "started by"];

struct Test {
    /// [`PROCESSES`], [`KUBERNETES`], or `None` for a test of a crate.
    folder: Option<&'static str>,
    /// Its name, with the module path if it has a `folder`.
    name: String,
    ignore_reason: Option<String>,
}

fn all_tests() -> Vec<Test> {
    let root = crate::root().unwrap();
    let mut tests = Vec::new();
    for path in files_below(&root) {
        if path.extension().is_some_and(|it| it == "rs") {
            let file = path.strip_prefix(&root).unwrap().to_str().unwrap();
            tests.extend(parse(file, &std::fs::read_to_string(&path).unwrap()));
        }
    }
    tests
}

fn parse(file: &str, source: &str) -> Vec<Test> {
    let folder = [PROCESSES, KUBERNETES]
        .into_iter()
        .find(|it| file.starts_with(*it));
    let module = folder.map_or_else(String::new, |folder| {
        let path = file[folder.len()..].trim_end_matches(".rs");
        path.trim_end_matches("/mod").replace('/', "::") + "::"
    });
    let mut tests = Vec::new();
    let mut is_test = false;
    let mut ignore_reason = None;
    for line in source.lines().map(str::trim_start) {
        if line.starts_with("#[test]") || line.starts_with("#[tokio::test") {
            is_test = true;
        } else if line.starts_with("#[ignore") {
            ignore_reason = Some(line.split('"').nth(1).unwrap_or("").to_owned());
        } else if let Some(signature) = line.trim_start_matches("async ").strip_prefix("fn ")
            && std::mem::take(&mut is_test)
        {
            tests.push(Test {
                folder,
                name: format!("{module}{}", signature.split('(').next().unwrap()),
                ignore_reason: ignore_reason.take(),
            });
        }
    }
    tests
}

/// The folder of a step's tests, and its arguments for libtest.
fn selection(step: &Step) -> Option<(Option<&'static str>, &'static str)> {
    match step.action {
        Action::Units(tests) => Some((None, tests)),
        Action::Processes(tests) => Some((Some(PROCESSES), tests)),
        Action::Kubernetes(tests) | Action::KubernetesWith(_, tests) => {
            Some((Some(KUBERNETES), tests))
        }
        Action::FastTierWith(_) | Action::Simulate | Action::Planted(_) | Action::Xtask(_) => None,
    }
}

fn filters(arguments: &str) -> impl Iterator<Item = &str> {
    arguments
        .split_whitespace()
        .filter(|it| !it.starts_with("--"))
}

/// libtest's rules: filters and skips match any substring of a name.
fn runs(step: &Step, test: &Test) -> bool {
    let Some((folder, arguments)) = selection(step) else {
        return false;
    };
    let is_in_name = |text: &str| test.name.contains(text);
    let mut skips = arguments
        .split_whitespace()
        .filter_map(|it| it.strip_prefix("--skip="));
    folder == test.folder
        && arguments.contains("--ignored") == test.ignore_reason.is_some()
        && (filters(arguments).next().is_none() || filters(arguments).any(is_in_name))
        && !skips.any(is_in_name)
}

/// `cargo test` succeeds when a filter matches nothing, so a renamed test would leave the soak.
#[test]
fn every_filter_selects_a_test() {
    let tests = all_tests();
    for (name, step) in steps() {
        let Some((_, arguments)) = selection(step) else {
            continue;
        };
        for filter in filters(arguments) {
            let is_selected = |test: &Test| test.name.contains(filter) && runs(step, test);
            assert!(
                tests.iter().any(is_selected),
                "{name}: no test matches {filter}"
            );
        }
    }
}

#[test]
fn every_ignored_test_runs_in_the_one_step_that_its_reason_names() {
    for test in all_tests() {
        let Some(reason) = &test.ignore_reason else {
            continue;
        };
        let running = steps().filter(|(_, step)| runs(step, &test));
        let names: Vec<String> = running.map(|(name, _)| name).collect();
        let message = format!("{} ({reason}) runs in {names:?}", test.name);
        let is_outside = OUTSIDE_THE_SOAK.iter().any(|it| reason.starts_with(*it));
        assert_eq!(names.len(), usize::from(!is_outside), "{message}");
        if let Some((_, selector)) = reason.split_once("PART=") {
            assert!(names.iter().any(|it| selects(selector, it)), "{message}");
        }
    }
}
