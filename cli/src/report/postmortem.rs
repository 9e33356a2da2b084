//! The postmortem draft in Markdown: the facts, and headings for the analysis.

use std::fmt::{self, Display, Formatter};

use jiff::Timestamp;
use quorate_kind_clients::table::{age, printable};
use quorate_operations::status::fields::{name, namespace, text};
use quorate_operations::status::objectives::percent;
use quorate_operations::status::reader::ReadFailure;
use quorate_operations::status::snapshot::Snapshot;

use super::history::History;
use super::log_events::MAX_PER_LOG;
use super::timeline::Timeline;
use crate::status::screen;
use quorate_kind_clients::redactor::Redactor;

const UNKNOWN: &str = "Unknown: see [Missing data](#missing-data).";
const RETENTION: &str = "Events may have expired: Kubernetes keeps them for an hour by default, \
    and `quorate up` keeps the last 64 of a resource.";
const ANALYSIS: &str = "
## Root cause

_What triggered the incident, and what made it possible?_

## Detection and recovery

_How was it noticed, and what ended it?_

## Action items

| Action | Owner | Due |
|---|---|---|
| | | |";

pub(super) struct Postmortem<'a> {
    pub snapshot: &'a Snapshot,
    pub timeline: &'a Timeline,
    pub history: &'a History,
    pub failures: &'a [ReadFailure],
    pub redactor: &'a Redactor,
}

impl Display for Postmortem<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let resource = &self.snapshot.resource;
        let title = format!(
            "{} {}/{}",
            text(&resource["kind"]),
            namespace(resource),
            name(resource)
        );
        writeln!(f, "# Postmortem draft: {}\n", self.inline(&title))?;
        let (start, end) = (utc(self.timeline.start), utc(self.snapshot.time));
        writeln!(f, "From {start} to {end}. All times are UTC.")?;
        writeln!(f, "\n## Summary\n\n_What happened, and who was affected?_")?;
        writeln!(f, "\n## Error budget\n")?;
        self.budgets(f)?;
        writeln!(f, "\n## Alerts\n")?;
        self.alerts(f)?;
        writeln!(f, "\n## Timeline\n")?;
        header(f, &["Time", "Source", "What happened"])?;
        for entry in &self.timeline.entries {
            self.row(f, &[&utc(entry.time), entry.source, &entry.message])?;
        }
        writeln!(f, "{ANALYSIS}\n\n## State at the end\n")?;
        // Unlike a fenced block, an indented one cannot be closed by its content.
        for line in printable(&self.redactor.text(&screen::render(self.snapshot))).lines() {
            writeln!(f, "    {line}")?;
        }
        writeln!(f, "\n## Missing data\n")?;
        for failure in self.failures {
            writeln!(f, "- {}", self.inline(&failure.to_string()))?;
        }
        writeln!(f, "- {RETENTION}")?;
        writeln!(
            f,
            "- The timeline has at most {MAX_PER_LOG} lines of each log; see the archive."
        )
    }
}

impl Postmortem<'_> {
    fn budgets(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Some(budgets) = &self.history.budgets else {
            return writeln!(f, "{UNKNOWN}");
        };
        header(
            f,
            &[
                "Objective",
                "Target",
                "Achieved",
                "Budget spent",
                "Left before",
                "Left now",
            ],
        )?;
        for (name, budget) in budgets {
            let [achieved, spent, before, now] = [
                budget.achieved,
                budget.spent,
                budget.remaining_at_start,
                budget.remaining,
            ]
            .map(|ratio| ratio.map_or_else(|| "no data".into(), percent));
            self.row(
                f,
                &[
                    name,
                    &percent(budget.target),
                    &achieved,
                    &spent,
                    &before,
                    &now,
                ],
            )?;
        }
        Ok(())
    }

    fn alerts(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut alerts = match self.history.alerts.as_deref() {
            None => return writeln!(f, "{UNKNOWN}"),
            Some([]) => return writeln!(f, "Prometheus recorded no firing alert."),
            Some(alerts) => Vec::from_iter(alerts),
        };
        alerts.sort_by_key(|alert| alert.start);
        header(f, &["Alert", "From", "To", "Duration in the period"])?;
        for alert in alerts {
            let start = alert.start.unwrap_or(self.timeline.start);
            let duration = age(&start.to_string(), alert.end.unwrap_or(self.snapshot.time));
            let from = alert.start.map_or_else(|| "earlier".into(), utc);
            let to = alert.end.map_or_else(|| "still firing".into(), utc);
            self.row(f, &[&alert.name, &from, &to, &duration])?;
        }
        Ok(())
    }

    fn row(&self, f: &mut Formatter<'_>, cells: &[&str]) -> fmt::Result {
        let cells = Vec::from_iter(cells.iter().map(|cell| self.inline(cell)));
        writeln!(f, "| {} |", cells.join(" | "))
    }

    /// It redacts first, because an escaped secret would not be recognized.
    fn inline(&self, text: &str) -> String {
        escape(&self.redactor.text(text))
    }
}

fn header(f: &mut Formatter<'_>, titles: &[&str]) -> fmt::Result {
    writeln!(
        f,
        "| {} |\n|{}",
        titles.join(" | "),
        "---|".repeat(titles.len())
    )
}

fn utc(time: Timestamp) -> String {
    time.strftime("%Y-%m-%d %H:%M:%S").to_string()
}

/// Turns any text into one line of literal Markdown.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for character in printable(text).chars() {
        if "\\`*_[]<>|&~$".contains(character) {
            escaped.push('\\');
        }
        escaped.push(if character == '\n' { ' ' } else { character });
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_cannot_leave_its_cell() {
        assert_eq!(
            escape("a|b\n<i> ![c](d)\x1b"),
            r"a\|b \<i\> !\[c\](d)\\u001b"
        );
    }
}
