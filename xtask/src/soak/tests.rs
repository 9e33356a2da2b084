//! Checks the steps of `cargo xtask soak` against the tests in the source.

use super::Soak;
use super::parts::{RELEASE, RELEASE_BUILD_MINUTES, selectable_steps, selects, steps};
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
        Action::Units(tests) | Action::UnitsWith(_, tests) => Some((None, tests)),
        Action::Processes(tests) | Action::ProcessesWith(_, tests) => {
            Some((Some(PROCESSES), tests))
        }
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
    for (name, step) in selectable_steps() {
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

fn release_step(name: &str) -> &'static Step {
    let step = RELEASE.steps.iter().find(|it| it.name == name);
    step.unwrap_or_else(|| panic!("the release subset has no step `{name}`"))
}

/// The cases that a step of the release subset selects with its environment variable.
fn release_cases(name: &str) -> Vec<&'static str> {
    let Action::ProcessesWith(variable, _) = release_step(name).action else {
        panic!("release/{name} selects no cases");
    };
    variable.split('\'').nth(1).unwrap().split(',').collect()
}

#[test]
fn the_release_subset_covers_every_kind() {
    let root = crate::root().unwrap();
    let tests = all_tests();
    let assert_runs = |step: &str, prefix: &str| {
        let mut matching = tests.iter().filter(|test| test.name.starts_with(prefix));
        assert!(
            matching.any(|test| runs(release_step(step), test)),
            "release/{step} runs no test {prefix}"
        );
    };
    assert_runs("stored-data", "releases::the_data_of_every_release");
    assert_runs("plans", "lab::runs::every_example_plan");
    assert_runs("contract", "contract_table::the_contract_holds");

    let cells = release_cases("contract");
    for kind in quorate_plan::kinds() {
        let app = kind.kind_names().app;
        assert_runs(app, &format!("{}::", app.replace('-', "_")));
        let suffix = format!("/{}", kind.names().kind);
        let has_cell = cells.iter().any(|cell| cell.ends_with(&suffix));
        assert!(has_cell, "release/contract has no cell for {app}");
    }

    let plans = release_cases("plans");
    for kind in quorate_plan::stateful_kinds() {
        let app = kind.kind_names().app;
        let module = app.replace('-', "_");
        assert_runs("upgrade", &format!("releases::a_{module}_is_upgraded"));
        let has_plan = plans.iter().any(|plan| plan.starts_with(app));
        assert!(has_plan, "release/plans has no plan for {app}");
    }
    for plan in plans {
        let file = root.join(format!("examples/lab/{plan}.yaml"));
        assert!(file.is_file(), "{} does not exist", file.display());
    }
}

#[test]
fn the_release_subset_is_estimated_at_two_hours_at_most() {
    let running: u64 = RELEASE.steps.iter().map(|step| step.minutes).sum();
    let minutes = RELEASE_BUILD_MINUTES + running;
    assert!(minutes <= 120, "the estimate is {minutes} minutes");
}

#[test]
fn the_release_subset_runs_only_when_it_is_named() {
    let chosen = |selectors: &[&str]| {
        let soak = Soak {
            selectors: selectors.iter().copied().map(String::from).collect(),
            again: false,
            list: false,
        };
        selectable_steps()
            .filter(|(name, _)| soak.is_chosen(name))
            .count()
    };
    assert_eq!(chosen(&[]), steps().count());
    assert_eq!(chosen(&["release"]), RELEASE.steps.len());
}
