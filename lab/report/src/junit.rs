//! JUnit XML with one test case per check. `invalid` is a failure, and `unknown` is an error.

use maud::html;
use quorate_history::Verdict;

use crate::format::printable;
use crate::report::Report;

pub(crate) fn render(report: &Report<'_>) -> String {
    let run = &report.run;
    let number = |verdict| {
        run.results
            .iter()
            .filter(|it| it.verdict == verdict)
            .count()
    };
    let suites = html! {
        testsuites {
            testsuite name=(run.title) tests=(run.results.len())
                failures=(number(Verdict::Invalid)) errors=(number(Verdict::Unknown))
                time=(format!("{:.3}", report.length().as_secs_f64())) {
                properties {
                    property name="verdict" value=(run.verdict) {}
                    property name="command" value=(run.command) {}
                    @if let Some(warning) = run.warning { property name="warning" value=(warning) {} }
                    @if let Some(seed) = run.seed { property name="seed" value=(seed) {} }
                }
                @for result in run.results {
                    "\n"
                    testcase classname=(run.title) name=(result.checker) {
                        @match result.verdict {
                            Verdict::Valid => { system-out { (result.summary) } }
                            Verdict::Invalid => {
                                failure type="invalid" message=(result.summary) { (result) }
                            }
                            Verdict::Unknown => { error type="unknown" message=(result.summary) {} }
                        }
                    }
                }
            }
        }
    };
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n{}\n",
        printable(&suites.into_string())
    )
}
