//! What came of the tests of others, held against a list of what is known to fail: a name a line, below a line with the reason.
//!
//! Where tests are also run on the server that they were written for, the reason begins with whose fault it is: `NAME too: ` if
//! they fail there as well, and so tell nothing of ours, `NAME alone: ` if they fail there and pass here, and `NAME sometimes: `
//! if they pass here, and there only with luck.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};

/// Below it a list may have what passes, so that nothing is left out unseen.
pub const PASS: &str = "They pass.";

/// Names below one reason.
pub type Reason<'a> = (&'a str, BTreeSet<&'a str>);

/// What came of a suite.
pub struct Told {
    pub passed: usize,
    pub failed: BTreeSet<String>,
}

impl Told {
    /// Of what was said: names, each behind one of these marks.
    pub fn read(said: &str, passed: &str, failed: &str) -> Self {
        let named = |mark| said.lines().filter_map(move |line| line.strip_prefix(mark));
        Self {
            passed: named(passed).count(),
            failed: named(failed).map(str::to_owned).collect(),
        }
    }
}

/// Whose server a suite was run on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum On {
    Ours,
    Original,
}

impl On {
    /// Whether what has this reason fails there.
    fn is_meant(self, reason: &str) -> bool {
        let whose = whose(reason);
        match self {
            Self::Ours => reason != PASS && !matches!(whose, Some("alone:" | "sometimes:")),
            Self::Original => matches!(whose, Some("too:" | "alone:")),
        }
    }
}

/// A list's reasons, with what stands below each.
pub fn reasons(list: &str) -> Result<Vec<Reason<'_>>> {
    let mut reasons: Vec<Reason<'_>> = Vec::new();
    for line in list.lines().filter(|line| !line.is_empty()) {
        match line.strip_prefix("# ") {
            Some(reason) => reasons.push((reason, BTreeSet::new())),
            None => {
                let (_, names) = reasons.last_mut().context("a name without a reason")?;
                ensure!(names.insert(line), "{line} stands there twice");
            }
        }
    }
    Ok(reasons)
}

/// What is known to fail on a server.
pub fn known(list: &str, on: On) -> Result<BTreeSet<&str>> {
    let reasons = reasons(list)?.into_iter();
    let meant = reasons.filter(|(reason, _)| on.is_meant(reason));
    Ok(meant.flat_map(|(_, names)| names).collect())
}

/// The same of a suite that was run on ours, and on the server of this name.
pub fn judge_both(suite: &str, list: &str, ours: &Told, original: (&str, &Told)) -> Result<()> {
    let on_ours = judge(suite, ours, &known(list, On::Ours)?);
    let suite = format!("{suite}, on {}", original.0);
    let mut fail_there = known(list, On::Original)?;
    let by_luck = reasons(list)?
        .into_iter()
        .filter(|(reason, _)| whose(reason) == Some("sometimes:"));
    fail_there.extend(
        by_luck
            .flat_map(|(_, names)| names)
            .filter(|name| original.1.failed.contains(*name)),
    );
    let on_original = judge(&suite, original.1, &fail_there);
    let wrong = [on_ours, on_original].into_iter().filter_map(Result::err);
    let wrong: Vec<_> = wrong.map(|error| error.to_string()).collect();
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

/// What fails is what is known to, neither more nor less.
pub fn judge(suite: &str, told: &Told, known: &BTreeSet<&str>) -> Result<()> {
    let failed: BTreeSet<&str> = told.failed.iter().map(String::as_str).collect();
    let (passed, count) = (told.passed, known.len());
    println!("{suite}: {passed} pass, {count} fail as is known");
    let unknown: Vec<_> = failed.difference(known).collect();
    let mended: Vec<_> = known.difference(&failed).collect();
    ensure!(
        passed > 0 && unknown.is_empty() && mended.is_empty(),
        "{suite}: add to the list {unknown:#?}, take out {mended:#?}"
    );
    Ok(())
}

/// The second word of a reason: see the module.
fn whose(reason: &str) -> Option<&str> {
    reason.split(' ').nth(1)
}
