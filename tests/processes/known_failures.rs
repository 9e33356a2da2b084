//! Compares the results of a third-party test suite with a list of known failures: one name per line, under a `# reason` line.
//!
//! For suites that also run on the reference server, a reason may start with a marker. `NAME too: ` means that the tests fail
//! there as well, `NAME alone: ` that they fail only there, and `NAME sometimes: ` that they pass here and are flaky there.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};

/// The reason under which a list names passing tests, so that none is skipped unnoticed.
pub const PASS: &str = "They pass.";

/// A reason and its test names.
pub type Reason<'a> = (&'a str, BTreeSet<&'a str>);

pub struct SuiteResult {
    pub passed: usize,
    pub failed: BTreeSet<String>,
}

impl SuiteResult {
    /// Parses a suite's output, in which each test name follows one of these prefixes.
    pub fn parse(printed: &str, passed: &str, failed: &str) -> Self {
        let named = |mark| {
            printed
                .lines()
                .filter_map(move |line| line.strip_prefix(mark))
        };
        Self {
            passed: named(passed).count(),
            failed: named(failed).map(str::to_owned).collect(),
        }
    }
}

/// The server that a suite ran on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Server {
    Ours,
    Reference,
}

impl Server {
    /// Whether tests with this reason are expected to fail on this server.
    fn expects_failure(self, reason: &str) -> bool {
        let kind = marker(reason);
        match self {
            Self::Ours => reason != PASS && !matches!(kind, Some("alone:" | "sometimes:")),
            Self::Reference => matches!(kind, Some("too:" | "alone:")),
        }
    }
}

/// Parses a list into its reasons and their test names.
pub fn reasons(list: &str) -> Result<Vec<Reason<'_>>> {
    let mut reasons: Vec<Reason<'_>> = Vec::new();
    for line in list.lines().filter(|line| !line.is_empty()) {
        match line.strip_prefix("# ") {
            Some(reason) => reasons.push((reason, BTreeSet::new())),
            None => {
                let (_, names) = reasons.last_mut().context("a name without a reason")?;
                ensure!(names.insert(line), "{line} is listed twice");
            }
        }
    }
    Ok(reasons)
}

/// The known failures on a server.
pub fn known_failures(list: &str, on: Server) -> Result<BTreeSet<&str>> {
    let reasons = reasons(list)?.into_iter();
    let applicable = reasons.filter(|(reason, _)| on.expects_failure(reason));
    Ok(applicable.flat_map(|(_, names)| names).collect())
}

/// [`check_failures`] for a suite that ran on our server and on the named reference server.
pub fn check_both(
    suite: &str,
    list: &str,
    ours: &SuiteResult,
    original: (&str, &SuiteResult),
) -> Result<()> {
    let on_ours = check_failures(suite, ours, &known_failures(list, Server::Ours)?);
    let suite = format!("{suite}, on {}", original.0);
    let mut fail_there = known_failures(list, Server::Reference)?;
    let flaky = reasons(list)?
        .into_iter()
        .filter(|(reason, _)| marker(reason) == Some("sometimes:"));
    fail_there.extend(
        flaky
            .flat_map(|(_, names)| names)
            .filter(|name| original.1.failed.contains(*name)),
    );
    let on_original = check_failures(&suite, original.1, &fail_there);
    let wrong = [on_ours, on_original].into_iter().filter_map(Result::err);
    let wrong: Vec<_> = wrong.map(|error| error.to_string()).collect();
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

/// Checks that exactly the known failures failed.
pub fn check_failures(suite: &str, result: &SuiteResult, known: &BTreeSet<&str>) -> Result<()> {
    let failed: BTreeSet<&str> = result.failed.iter().map(String::as_str).collect();
    let (passed, count) = (result.passed, known.len());
    println!("{suite}: {passed} pass, {count} known failures");
    let unknown: Vec<_> = failed.difference(known).collect();
    let fixed: Vec<_> = known.difference(&failed).collect();
    ensure!(
        passed > 0 && unknown.is_empty() && fixed.is_empty(),
        "{suite}: add to the list {unknown:#?}, take out {fixed:#?}"
    );
    Ok(())
}

/// The marker of a reason: its second word, such as `too:`.
fn marker(reason: &str) -> Option<&str> {
    reason.split(' ').nth(1)
}
