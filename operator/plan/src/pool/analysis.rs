//! The operator's built-in canary analysis: checks the pods on the new revision against the resource's SLOs.

use std::time::Duration;

use quorate_api::{Counted, Progress};

use super::member_set::MemberSet;
use super::observed_members::Member;
use super::rollout_plan::RolloutPlan;
use super::view::View;
use crate::AnalysisRun;
use crate::planted::planted;
use crate::slo::{Count, Objective, Series};

/// With fewer requests, an analysis is inconclusive.
pub(super) const MIN_REQUESTS: u64 = 200;

/// A canary that uses more of its memory limit is about to be OOM-killed, and fails the analysis.
const MAX_MEMORY_PERCENT: u128 = 90;

/// The result of an analysis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The canaries meet the objectives.
    Passed,
    /// They miss an objective, with the reason.
    Failed(String),
    /// The data does not decide, with the reason.
    Inconclusive(String),
}

/// The time window of an analysis.
#[derive(Clone, Copy, Debug)]
pub(super) struct AnalysisWindow {
    /// The configured length.
    pub duration: Duration,
    /// The window has ended.
    pub is_over: bool,
    /// The window and its grace period have ended.
    pub is_overdue: bool,
}

/// An analysis provider.
pub(super) trait Analysis {
    /// The progress to record when the analysis starts. `None` if the baseline is not available yet.
    fn begin(&self, turn: Progress) -> Option<Progress>;

    /// Whether this provider started the recorded analysis.
    fn has_begun(&self, recorded: &Progress) -> bool;

    /// The AnalysisRun to create, if one is needed and missing.
    fn run_to_create(&self, recorded: &Progress, window: AnalysisWindow) -> Option<AnalysisRun>;

    /// The verdict, or `None` while it is open. A clear failure is reported before the window ends.
    fn verdict(&self, recorded: &Progress, window: AnalysisWindow) -> Option<Verdict>;

    /// The provider's name for messages, unless it is the default.
    fn provider_name(&self, recorded: &Progress) -> Option<String>;
}

/// Analysis from the members' own counters. Canaries are compared with the objectives and with the stable members.
pub(super) struct CounterAnalysis<'p, 'a> {
    pub member_sets: &'p [&'p dyn MemberSet<'a>],
    pub plan: &'p RolloutPlan,
    /// A canary leads, so every response depends on it. All members are evaluated, and there is no control group.
    pub is_led_by_canary: bool,
    /// Argo Rollouts is installed, but has no Prometheus to query.
    pub is_argo_fallback: bool,
}

/// The counts of one objective, for canary and stable members.
#[derive(Clone, Copy, Debug, Default)]
struct Comparison {
    canary: Count,
    stable: Count,
}

impl CounterAnalysis<'_, '_> {
    /// For each scraped member: its pod name, whether it is a canary, and its counts per objective.
    fn member_counts(&self) -> Vec<(String, bool, Vec<Count>)> {
        let members = self.member_sets.iter().flat_map(|member_set| {
            let view = member_set.view();
            let existing = view.members.values().filter(|member| member.pod.is_some());
            existing.filter_map(move |member| {
                let pod = view.pod_name(member.ordinal);
                let shown = view.metrics.get(&pod)?;
                let objectives = self.plan.objectives.iter();
                let counts = objectives.map(|objective| objective.count(shown));
                let mut is_new = view.is_updated(member);
                if planted!(AnalysesStableMembers) {
                    is_new = !is_new;
                }
                Some((pod, is_new, counts.collect()))
            })
        });
        members.collect()
    }

    fn compare_since(&self, since: &[Counted]) -> Vec<Comparison> {
        let mut sides = vec![Comparison::default(); self.plan.objectives.len()];
        for (pod, is_new, counts) in self.member_counts() {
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
                    side.canary = side.canary.and(count);
                } else {
                    side.stable = side.stable.and(count);
                }
            }
        }
        sides
    }

    /// Describes the first canary whose metrics cannot be read, while those of a stable member can.
    pub fn unreadable_canary(&self) -> Option<String> {
        let members = self.member_sets.iter().flat_map(|member_set| {
            let view = member_set.view();
            let existing = view.members.values().filter(|member| member.pod.is_some());
            existing.map(move |member| {
                let pod = view.pod_name(member.ordinal);
                (
                    view.is_updated(member),
                    view.metrics.contains_key(&pod),
                    pod,
                )
            })
        });
        let (new, stable): (Vec<_>, Vec<_>) = members.partition(|(is_new, ..)| *is_new);
        let (.., pod) = new.iter().find(|(_, is_read, _)| !is_read)?;
        stable.iter().any(|(_, is_read, _)| *is_read).then(|| {
            format!("the metrics of {pod} cannot be read, although those of the stable members can")
        })
    }

    /// Describes the first canary that uses too much memory, and whether a stable member does too.
    pub fn memory_pressure(&self) -> Option<(String, bool)> {
        let over_limit = self.member_sets.iter().flat_map(|member_set| {
            let view = member_set.view();
            let members = view.members.values();
            members.filter_map(move |member| {
                Some((view.is_updated(member), excessive_memory(view, member)?))
            })
        });
        let (new, others): (Vec<_>, Vec<_>) = over_limit.partition(|(is_new, _)| *is_new);
        let (_, message) = new.into_iter().next()?;
        Some((message, !others.is_empty()))
    }

    /// Describes how the canaries miss an objective, and whether the stable members miss it at least half as often.
    fn violation(&self, objective: &Objective, sides: Comparison) -> Option<(String, bool)> {
        let (new, others) = match self.is_led_by_canary {
            true => (sides.canary.and(sides.stable), Count::default()),
            false => (sides.canary, sides.stable),
        };
        let slo = self
            .member_sets
            .first()
            .map(|member_set| &member_set.view().pool.slo);
        let min_failures = slo.map_or(0, |slo| slo.min_failures.unsigned_abs());
        let share = |count: Count, of: u64| u128::from(count.missed) * u128::from(of);
        let is_missed = new.missed >= min_failures.max(1)
            && share(new, 100_000)
                > u128::from(new.requests) * u128::from(objective.allowed_failures);
        if !is_missed {
            return None;
        }
        let as_bad =
            others.requests > 0 && 2 * share(others, new.requests) >= share(new, others.requests);
        let subject = if self.is_led_by_canary {
            "while a member with the new revision leads".to_owned()
        } else {
            let Count { requests, missed } = others;
            format!("on the new revision, and {missed} of {requests} on the stable one")
        };
        let message = format!(
            "{}: {} of {} {subject}",
            objective.violation, new.missed, new.requests
        );
        Some((message, as_bad))
    }
}

impl Analysis for CounterAnalysis<'_, '_> {
    fn begin(&self, turn: Progress) -> Option<Progress> {
        let shown = self.member_counts();
        let mut new = self.member_sets.iter().flat_map(|member_set| {
            let view = member_set.view();
            let members = view.members.values();
            let new = members.filter(move |member| view.is_updated(member));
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
            baseline: counted.collect(),
            ..turn
        })
    }

    fn has_begun(&self, recorded: &Progress) -> bool {
        !recorded.baseline.is_empty()
    }

    fn run_to_create(&self, _: &Progress, _: AnalysisWindow) -> Option<AnalysisRun> {
        None
    }

    fn provider_name(&self, _: &Progress) -> Option<String> {
        let message = "the operator itself: it has no Prometheus that AnalysisRuns can query without credentials";
        self.is_argo_fallback.then(|| message.to_owned())
    }

    fn verdict(&self, recorded: &Progress, window: AnalysisWindow) -> Option<Verdict> {
        let memory_pressure = self.memory_pressure();
        if let Some((message, false)) = memory_pressure {
            // This fails the canary even without traffic.
            return Some(Verdict::Failed(message));
        }
        if let Some(message) = self.unreadable_canary() {
            // A single failed scrape at the end of the window must not decide.
            return window.is_overdue.then_some(Verdict::Failed(message));
        }
        let sides = self.compare_since(&recorded.baseline);
        let objectives = || self.plan.objectives.iter().zip(&sides);
        // Each class has two objectives. Only one of them covers all its requests.
        let all = objectives().filter(|(objective, _)| objective.covers_all_requests());
        let canary_requests: u64 = all.map(|(_, sides)| sides.canary.requests).sum();
        if canary_requests < MIN_REQUESTS {
            let message = format!(
                "the new revision served only {canary_requests} requests, and fewer than {MIN_REQUESTS} are inconclusive"
            );
            return window.is_over.then_some(Verdict::Inconclusive(message));
        }
        let violations =
            objectives().filter_map(|(objective, sides)| self.violation(objective, *sides));
        let violations = violations.chain(memory_pressure);
        let (as_bad, own): (Vec<_>, Vec<_>) = violations.partition(|(_, as_bad)| *as_bad);
        if let Some((message, _)) = own.into_iter().next() {
            return Some(Verdict::Failed(message));
        }
        window.is_over.then(|| match as_bad.into_iter().next() {
            Some((message, _)) => {
                Verdict::Inconclusive(format!("{message}: the new revision may not be the cause"))
            }
            None => Verdict::Passed,
        })
    }
}

/// Describes a member's memory use if it exceeds [`MAX_MEMORY_PERCENT`] of its limit.
fn excessive_memory(view: &View<'_>, member: &Member<'_>) -> Option<String> {
    let (limit, pod) = (member.memory_limit()?, view.pod_name(member.ordinal));
    let taken = Series::of("process_resident_memory_bytes").sum(view.metrics.get(&pod)?);
    let is_over_limit = u128::from(taken) * 100 > limit * MAX_MEMORY_PERCENT;
    is_over_limit.then(|| {
        let (taken, limit) = (taken >> 20, limit >> 20);
        format!("{pod} uses {taken} MiB of memory, and would be OOM-killed at {limit} MiB")
    })
}
