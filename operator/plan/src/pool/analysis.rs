//! Canary analysis: checks the members on the new revision against the resource's SLOs.

use std::time::Duration;

use quorate_api::{Counted, Progress};

use super::census::Member;
use super::course::Course;
use super::crew::Crew;
use super::view::View;
use crate::AnalysisRun;
use crate::planted::planted;
use crate::slo::{Count, Objective, Series};

/// With fewer requests, an analysis is inconclusive.
pub(super) const LEAST_ANSWERED: u64 = 200;

/// A canary that uses more of its memory limit is about to be OOM-killed, and fails the analysis.
const MOST_OF_MEMORY: u128 = 90;

/// The result of an analysis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The canaries meet the objectives.
    Keeps,
    /// They miss an objective, with the reason.
    Breaks(String),
    /// The data does not decide, with the reason.
    Unclear(String),
}

/// The time window of an analysis.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    /// The configured length.
    pub wanted: Duration,
    /// The window has ended.
    pub is_over: bool,
    /// The window and its grace period have ended.
    pub is_late: bool,
}

/// An analysis provider.
pub(super) trait Analysis {
    /// The progress to record when the analysis starts. `None` if the baseline is not available yet.
    fn begin(&self, turn: Progress) -> Option<Progress>;

    /// Whether this provider started the recorded analysis.
    fn has_begun(&self, noted: &Progress) -> bool;

    /// The AnalysisRun to create, if one is needed and missing.
    fn needs(&self, noted: &Progress, span: Span) -> Option<AnalysisRun>;

    /// The verdict, or `None` while it is open. A clear failure is reported before the window ends.
    fn judge(&self, noted: &Progress, span: Span) -> Option<Verdict>;

    /// The provider's name for messages, unless it is the default.
    fn judge_is(&self, noted: &Progress) -> Option<String>;
}

/// Analysis from the members' own counters. Canaries are compared with the objectives and with the stable members.
pub(super) struct Counters<'p, 'a> {
    pub crews: &'p [&'p dyn Crew<'a>],
    pub course: &'p Course,
    /// A canary leads, so every response depends on it. All members are evaluated, and there is no control group.
    pub is_led_by_new: bool,
    /// Argo Rollouts is installed, but has no Prometheus to query.
    pub in_place_of_argo: bool,
}

/// The counts of one objective, for canary and stable members.
#[derive(Clone, Copy, Debug, Default)]
struct Sides {
    new: Count,
    others: Count,
}

impl Counters<'_, '_> {
    /// For each scraped member: its pod name, whether it is a canary, and its counts per objective.
    fn shown(&self) -> Vec<(String, bool, Vec<Count>)> {
        let members = self.crews.iter().flat_map(|crew| {
            let view = crew.view();
            let there = view.members.values().filter(|member| member.pod.is_some());
            there.filter_map(move |member| {
                let pod = view.pod_name(member.ordinal);
                let shown = view.shown.get(&pod)?;
                let objectives = self.course.objectives.iter();
                let counts = objectives.map(|objective| objective.count(shown));
                let is_new = view.is_at_update(member) != planted!(JudgesTheOthers);
                Some((pod, is_new, counts.collect()))
            })
        });
        members.collect()
    }

    fn sides(&self, since: &[Counted]) -> Vec<Sides> {
        let mut sides = vec![Sides::default(); self.course.objectives.len()];
        for (pod, is_new, counts) in self.shown() {
            // A member that appeared later has no baseline.
            let Some(before) = since.iter().find(|counted| counted.member == pod) else {
                continue;
            };
            let before = before.requests.chunks(2).map(|pair| Count {
                requests: pair.first().map_or(0, |count| count.unsigned_abs()),
                missed: pair.get(1).map_or(0, |count| count.unsigned_abs()),
            });
            for ((side, count), before) in sides.iter_mut().zip(counts).zip(before) {
                let count = count.since(before);
                if is_new {
                    side.new = side.new.and(count);
                } else {
                    side.others = side.others.and(count);
                }
            }
        }
        sides
    }

    /// Describes the first canary that uses too much memory, and whether a stable member does too.
    pub fn hunger(&self) -> Option<(String, bool)> {
        let hungry = self.crews.iter().flat_map(|crew| {
            let view = crew.view();
            let members = view.members.values();
            members
                .filter_map(move |member| Some((view.is_at_update(member), hungry(view, member)?)))
        });
        let (new, others): (Vec<_>, Vec<_>) = hungry.partition(|(is_new, _)| *is_new);
        let (_, words) = new.into_iter().next()?;
        Some((words, !others.is_empty()))
    }

    /// Describes how the canaries miss an objective, and whether the stable members miss it at least half as often.
    fn fault(&self, objective: &Objective, sides: Sides) -> Option<(String, bool)> {
        let (new, others) = match self.is_led_by_new {
            true => (sides.new.and(sides.others), Count::default()),
            false => (sides.new, sides.others),
        };
        let slo = self.crews.first().map(|crew| &crew.view().pool.slo);
        let least = slo.map_or(0, |slo| slo.min_failures.unsigned_abs());
        let share = |count: Count, of: u64| u128::from(count.missed) * u128::from(of);
        let is_missed = new.missed >= least.max(1)
            && share(new, 100_000) > u128::from(new.requests) * u128::from(objective.may_fail);
        if !is_missed {
            return None;
        }
        let as_bad =
            others.requests > 0 && 2 * share(others, new.requests) >= share(new, others.requests);
        let whose = if self.is_led_by_new {
            "while a member with the new revision leads".to_owned()
        } else {
            let Count { requests, missed } = others;
            format!("on the new revision, and {missed} of {requests} on the stable one")
        };
        let words = format!(
            "{}: {} of {} {whose}",
            objective.fault, new.missed, new.requests
        );
        Some((words, as_bad))
    }
}

impl Analysis for Counters<'_, '_> {
    fn begin(&self, turn: Progress) -> Option<Progress> {
        let shown = self.shown();
        let mut new = self.crews.iter().flat_map(|crew| {
            let view = crew.view();
            let members = view.members.values();
            let new = members.filter(move |member| view.is_at_update(member));
            new.map(move |member| view.pod_name(member.ordinal))
        });
        if !new.all(|pod| shown.iter().any(|(other, ..)| *other == pod)) {
            return None;
        }
        let signed = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
        let counted = shown.into_iter().map(|(member, _, counts)| {
            let pairs = counts.iter();
            let pairs = pairs.flat_map(|count| [signed(count.requests), signed(count.missed)]);
            Counted {
                member,
                requests: pairs.collect(),
            }
        });
        Some(Progress {
            counted: counted.collect(),
            ..turn
        })
    }

    fn has_begun(&self, noted: &Progress) -> bool {
        !noted.counted.is_empty()
    }

    fn needs(&self, _: &Progress, _: Span) -> Option<AnalysisRun> {
        None
    }

    fn judge_is(&self, _: &Progress) -> Option<String> {
        let words = "the operator itself: it has no Prometheus that AnalysisRuns can query without credentials";
        self.in_place_of_argo.then(|| words.to_owned())
    }

    fn judge(&self, noted: &Progress, span: Span) -> Option<Verdict> {
        let hunger = self.hunger();
        if let Some((words, false)) = hunger {
            // This fails the canary even without traffic.
            return Some(Verdict::Breaks(words));
        }
        let sides = self.sides(&noted.counted);
        let objectives = || self.course.objectives.iter().zip(&sides);
        // Each class has two objectives. Only one of them covers all its requests.
        let all = objectives().filter(|(objective, _)| objective.is_of_all());
        let answered: u64 = all.map(|(_, sides)| sides.new.requests).sum();
        if answered < LEAST_ANSWERED {
            let words = format!(
                "the new revision served only {answered} requests, and fewer than {LEAST_ANSWERED} are inconclusive"
            );
            return span.is_over.then_some(Verdict::Unclear(words));
        }
        let faults = objectives().filter_map(|(objective, sides)| self.fault(objective, *sides));
        let faults = faults.chain(hunger);
        let (as_bad, own): (Vec<_>, Vec<_>) = faults.partition(|(_, as_bad)| *as_bad);
        if let Some((words, _)) = own.into_iter().next() {
            return Some(Verdict::Breaks(words));
        }
        span.is_over.then(|| match as_bad.into_iter().next() {
            Some((words, _)) => {
                Verdict::Unclear(format!("{words}: the new revision may not be the cause"))
            }
            None => Verdict::Keeps,
        })
    }
}

/// Describes a member's memory use if it exceeds [`MAX_MEMORY_PERCENT`] of its limit.
fn hungry(view: &View<'_>, member: &Member<'_>) -> Option<String> {
    let (limit, pod) = (member.memory_limit()?, view.pod_name(member.ordinal));
    let taken = Series::of("process_resident_memory_bytes").sum(view.shown.get(&pod)?);
    let is_too_much = u128::from(taken) * 100 > limit * MOST_OF_MEMORY;
    is_too_much.then(|| {
        let (taken, limit) = (taken >> 20, limit >> 20);
        format!("{pod} uses {taken} MiB of memory, and would be OOM-killed at {limit} MiB")
    })
}
