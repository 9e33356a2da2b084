//! The operator's canary state machine: a rollout stops at each step of `spec.rollout` for analysis or approval.
//!
//! Each transition is written to status before it takes effect, so a restarted operator continues from there. A rollback is
//! just such a transition: from then on the stable pools are the desired ones (see [`super::rollout_plan`]).

use std::ops::ControlFlow;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::{Progress, Rollback, RolloutPhase, RolloutStep};

use super::analysis::{Analysis, AnalysisWindow, CounterAnalysis, Verdict};
use super::argo_analysis::choose_analysis;
use super::canary_traffic;
use super::member_set::MemberSet;
use super::predicates::error_budget_allows_rollout;
use super::rollout;
use super::rollout_plan::{RolloutPlan, RolloutVerb};
use super::step::{Reason, Step};
use super::view::View;
use crate::{Argo, Refusal};

/// How long a canary may be unhealthy before an automatic rollback. A node restarts in less time.
const UNHEALTHY_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a canary may take to become leader, get its share of the load, or expose its counters.
const PREPARATION_TIMEOUT: Duration = Duration::from_secs(60);

/// The step that must finish before more members get the new revision, if any.
pub(crate) fn advance_canary(member_sets: &[&dyn MemberSet<'_>]) -> Step {
    let Some(canary) = CanaryProgress::of(member_sets) else {
        return Step::default();
    };
    let step = match canary.plan.progress(canary.view.old_status) {
        Some(old) => canary.advance(old),
        None if canary.is_between_revisions() => canary.begin(),
        None => Step::default(),
    };
    // Revoke unused restart permissions: they were granted while all members served, which may change.
    step.and_while_busy(|| {
        let fences = member_sets
            .iter()
            .map(|member_set| rollout::revoke_restart(member_set.view()));
        fences.fold(Step::default(), Step::and)
    })
}

/// Rolls back an unhealthy canary even while another phase is busy. A repair may be waiting for the quorum that it breaks.
pub(super) fn roll_back_unhealthy(member_sets: &[&dyn MemberSet<'_>]) -> Step {
    let Some(canary) = CanaryProgress::of(member_sets) else {
        return Step::default();
    };
    match canary.plan.progress(canary.view.old_status) {
        Some(old) => match canary.check_health(old) {
            ControlFlow::Continue(seen) => canary.record_if_changed(old, &seen),
            ControlFlow::Break(rolled_back) => rolled_back,
        },
        // A member may be updated already, although the write that recorded the start was lost.
        None if canary.plan.spec.steps.is_empty() && canary.is_between_revisions() => {
            canary.begin()
        }
        None => Step::default(),
    }
}

/// Whether an analysis or a pause remains, even if every member is updated.
pub(super) fn is_unfinished(plan: &RolloutPlan, progress: &Progress) -> bool {
    progress.phase != RolloutPhase::Updating || plan.step(progress).is_some()
}

/// [`is_unfinished`] for the progress recorded in status.
pub(super) fn is_under_way(view: &View<'_>) -> bool {
    let plan = view.rollout_plan();
    let recorded = plan.and_then(|plan| Some((plan, plan.progress(view.old_status)?)));
    recorded.is_some_and(|(plan, progress)| is_unfinished(plan, progress))
}

struct CanaryProgress<'p, 'a> {
    member_sets: &'p [&'p dyn MemberSet<'a>],
    /// The view of any pool. All have the same status.
    view: &'p View<'a>,
    plan: &'a RolloutPlan,
}

impl<'p, 'a> CanaryProgress<'p, 'a> {
    /// `None` without a rollout plan, or while a new template is about to be applied.
    fn of(member_sets: &'p [&'p dyn MemberSet<'a>]) -> Option<Self> {
        let mut views = member_sets.iter().map(|member_set| member_set.view());
        let (view, plan) = views.find_map(|view| Some((view, view.rollout_plan()?)))?;
        let publishes = member_sets
            .iter()
            .any(|member_set| member_set.view().has_new_template);
        (!publishes).then_some(CanaryProgress {
            member_sets,
            view,
            plan,
        })
    }

    fn is_between_revisions(&self) -> bool {
        let mut views = self.member_sets.iter().map(|member_set| member_set.view());
        views.any(View::is_between_revisions)
    }

    fn begin(&self) -> Step {
        let initial = Progress {
            phase: RolloutPhase::Updating,
            started_at: Time(self.view.now),
            since: Time(self.view.now),
            step: 0,
            message: String::new(),
            template: self.plan.template.clone(),
            generation: self.plan.generation,
            unhealthy_since: None,
            leads: false,
            analysis_run: None,
            baseline: Vec::new(),
        };
        // Without steps nothing limits the updated members, so the first restart need not wait.
        if self.plan.spec.steps.is_empty() {
            return Step::with_progress(initial);
        }
        Step::with_progress(initial).and(Step::waits(
            Reason::UPGRADING,
            "starting the rollout of the new revision",
        ))
    }

    fn advance(&self, old: &Progress) -> Step {
        let seen = match self.check_health(old) {
            ControlFlow::Continue(seen) => seen,
            ControlFlow::Break(rolled_back) => return rolled_back,
        };
        let step = self.plan.step(&seen);
        self.record_if_changed(old, &seen)
            .and(match (seen.phase, step) {
                // An analysis would blame the revert for the errors of the other members, and roll it back.
                (_, Some(_)) if self.is_emergency_revert() => self.next_step(&seen),
                (RolloutPhase::Updating, Some(step)) => self.update(&seen, step),
                (RolloutPhase::Analysing, Some(step)) => self.analyse(&seen, step),
                (RolloutPhase::Paused, Some(step)) => self.pause(&seen, step),
                // No steps remain, or they were removed from the spec. Update the remaining members.
                (RolloutPhase::Updating, None) => Step::default(),
                (RolloutPhase::Analysing | RolloutPhase::Paused, None) => Step::with_progress(
                    self.transition(&seen, RolloutPhase::Updating, String::new()),
                ),
                (RolloutPhase::RolledBack, _) => self.next_step(&seen),
            })
    }

    /// Tracks since when a canary is unhealthy. Breaks with the rollback step after the timeout, or on `abort`.
    fn check_health(&self, old: &Progress) -> ControlFlow<Step, Progress> {
        if self.plan.was_requested(RolloutVerb::Abort, old) {
            return ControlFlow::Break(
                self.roll_back(old, "the user aborted the rollout".to_owned()),
            );
        }
        let unhealthy = self
            .member_sets
            .iter()
            .find_map(|member_set| rollout::unhealthy_canary(*member_set));
        let since = old.unhealthy_since.clone().unwrap_or(Time(self.view.now));
        let is_automatic = self.rollback_policy() == Rollback::Automatic && self.can_roll_back();
        match unhealthy {
            Some(why) if is_automatic && self.elapsed(&since) >= UNHEALTHY_TIMEOUT => {
                ControlFlow::Break(self.roll_back(old, why))
            }
            unhealthy => ControlFlow::Continue(Progress {
                unhealthy_since: unhealthy.map(|_| since),
                ..old.clone()
            }),
        }
    }

    fn record_if_changed(&self, old: &Progress, seen: &Progress) -> Step {
        if seen == old {
            Step::default()
        } else {
            Step::with_progress(seen.clone())
        }
    }

    fn update(&self, old: &Progress, step: &RolloutStep) -> Step {
        let has_reached = self.has_reached(step);
        // The canary itself may be burning the budget. That blocks further updates, so analyse it without finishing the step.
        let is_burning = matches!(
            error_budget_allows_rollout(self.view),
            Err((Refusal::BudgetBurns, _))
        );
        let may_burn = is_burning && self.has_begun();
        match step.analyse_seconds {
            Some(_) if has_reached || may_burn => self.enter_analysis(old, self.is_led_by_canary()),
            None if has_reached => self.finish_step(old, step),
            _ => Step::default(),
        }
    }

    fn has_reached(&self, step: &RolloutStep) -> bool {
        let mut member_sets = self.member_sets.iter();
        member_sets.all(|member_set| {
            let members = step.members - member_set.view().earlier_members;
            rollout::has_reached(*member_set, members)
        })
    }

    /// Whether any member is updated. Checked across pools, because a fully updated pool is no longer between revisions.
    fn has_begun(&self) -> bool {
        let mut member_sets = self.member_sets.iter();
        self.is_between_revisions()
            && member_sets.any(|member_set| rollout::has_reached(*member_set, 1))
    }

    /// Whether the error budget is burning and the spec reverts to the revision before the stable one.
    fn is_emergency_revert(&self) -> bool {
        let is_burning = self
            .view
            .budget
            .is_some_and(|budget| budget.is_burning == Some(true));
        is_burning
            && self
                .member_sets
                .iter()
                .all(|member_set| member_set.view().is_reverting())
    }

    fn has_canary(&self) -> bool {
        let mut views = self.member_sets.iter().map(|member_set| member_set.view());
        views.any(|view| view.members.values().any(|member| view.is_updated(member)))
    }

    /// Finishes a step, or pauses if it needs approval.
    fn finish_step(&self, old: &Progress, step: &RolloutStep) -> Step {
        if step.pause {
            let text = "the step is complete and awaits approval";
            self.await_approval(old, text.to_owned())
        } else {
            self.next_step(old)
        }
    }

    fn analyse(&self, old: &Progress, step: &RolloutStep) -> Step {
        if !self.has_canary() {
            // A scale-in removed the canaries.
            let transition = self.transition(old, RolloutPhase::Updating, String::new());
            let text = "no member runs the new revision any more: restarting the step";
            return Step::with_progress(transition).and(Step::waits(Reason::UPGRADING, text));
        }
        let seconds = step.analyse_seconds.unwrap_or(0).unsigned_abs();
        let (elapsed, wanted) = (self.elapsed(&old.since), Duration::from_secs(seconds));
        let is_led = self.is_led_by_canary();
        if is_led && !old.leads {
            // All requests now pass through the canary, so the counts so far measure something else.
            return self.enter_analysis(old, true);
        }
        let is_late = elapsed >= wanted + PREPARATION_TIMEOUT;
        if old.leads && !is_led {
            let text = "moving leadership to a member with the new revision for the analysis";
            if is_late {
                let text = "no member with the new revision became leader".to_owned();
                return self.await_approval(old, text);
            }
            let request_step = self
                .member_sets
                .iter()
                .map(|member_set| canary_traffic::transfer_leadership(*member_set));
            let request_step = request_step.fold(Step::default(), Step::and);
            return request_step.and(Step::waits(Reason::ANALYSING, text));
        }
        let counters = CounterAnalysis {
            member_sets: self.member_sets,
            plan: self.plan,
            is_led_by_canary: old.leads,
            is_argo_fallback: *self.view.argo == Argo::NoPrometheus,
        };
        let unreadable = counters.unreadable_canary();
        let analysis = choose_analysis(self.view.argo, counters);
        if !analysis.has_begun(old) {
            return self.begin_analysis(old, &*analysis, unreadable, is_late);
        }
        let span = AnalysisWindow {
            duration: wanted,
            is_over: elapsed >= wanted,
            is_overdue: is_late,
        };
        match analysis.verdict(old, span) {
            None => {
                let provider = analysis.provider_name(old);
                let by = provider.map_or_else(String::new, |provider| format!(" by {provider}"));
                let text = format!("the new revision is analysed for {seconds} s{by}");
                Step {
                    analysis: analysis.run_to_create(old, span),
                    ..Step::waits(Reason::ANALYSING, text)
                }
            }
            Some(Verdict::Passed) if !old.leads && self.could_lead() => {
                self.enter_analysis(old, true)
            }
            Some(Verdict::Passed) if !self.has_reached(step) => {
                let transition = self.transition(old, RolloutPhase::Updating, String::new());
                let text =
                    "the updated members passed the analysis: updating the rest of this step";
                Step::with_progress(transition).and(Step::waits(Reason::UPGRADING, text))
            }
            Some(Verdict::Passed) => self.finish_step(old, step),
            Some(Verdict::Failed(why)) => self.roll_back(old, why),
            Some(Verdict::Inconclusive(why)) => self.await_approval(old, why),
        }
    }

    /// Starts the analysis once the canaries have their share of the load and the baseline counts are known.
    /// `unreadable` is [`CounterAnalysis::unreadable_canary`].
    fn begin_analysis(
        &self,
        old: &Progress,
        analysis: &dyn Analysis,
        unreadable: Option<String>,
        is_late: bool,
    ) -> Step {
        if let Some((lacks, request_step)) = self
            .member_sets
            .iter()
            .find_map(|member_set| canary_traffic::missing_share(*member_set))
        {
            let text = format!("the new revision does not have its share of the load ({lacks})");
            return match is_late {
                true => self.await_approval(old, text),
                false => request_step.and(Step::waits(Reason::ANALYSING, text)),
            };
        }
        let transition = self.transition(old, RolloutPhase::Analysing, String::new());
        match analysis.begin(transition) {
            Some(initial) => {
                let provider = analysis.provider_name(&initial);
                let event_step = provider.map(|provider| {
                    let text = format!("the new revision is analysed by {provider}");
                    Step::event(Reason::ANALYSING, text)
                });
                let text = "the analysis has started";
                Step::with_progress(initial)
                    .and(event_step.unwrap_or_default())
                    .and(Step::waits(Reason::ANALYSING, text))
            }
            None if is_late => {
                if let Some(why) = unreadable {
                    return self.roll_back(old, why);
                }
                let text = "the metrics of members with the new revision cannot be read";
                self.await_approval(old, text.to_owned())
            }
            None => Step::waits(
                Reason::ANALYSING,
                "reading the members' metrics for the baseline",
            ),
        }
    }

    fn pause(&self, old: &Progress, step: &RolloutStep) -> Step {
        if self.plan.was_requested(RolloutVerb::Promote, old) {
            return self.next_step(old);
        }
        let is_analysed = step.analyse_seconds.is_some();
        if is_analysed && self.plan.was_requested(RolloutVerb::Retry, old) {
            return self.enter_analysis(old, self.is_led_by_canary());
        }
        Step::waits(Reason::ROLLOUT_PAUSED, old.message.clone())
    }

    /// Enters the `Analysing` phase. The baseline is taken in a later reconcile.
    fn enter_analysis(&self, old: &Progress, leads: bool) -> Step {
        let transition = Progress {
            leads,
            ..self.transition(old, RolloutPhase::Analysing, String::new())
        };
        let text = "analysing the members with the new revision";
        Step::with_progress(transition)
            .and(Step::event(Reason::ANALYSING, text))
            .and(Step::waits(Reason::ANALYSING, text))
    }

    fn next_step(&self, old: &Progress) -> Step {
        let transition = Progress {
            step: old.step + 1,
            leads: false,
            ..self.transition(old, RolloutPhase::Updating, String::new())
        };
        let text = format!("step {} of the rollout is complete", transition.step);
        Step::with_progress(transition)
            .and(Step::event(Reason::UPGRADING, text.clone()))
            .and(Step::waits(Reason::UPGRADING, text))
    }

    /// Pauses the rollout, and tells the user why and which commands apply.
    fn await_approval(&self, old: &Progress, why: String) -> Step {
        let resource = self.view.pool.owner.qualified_name();
        let abort = if self.can_roll_back() {
            ", `abort` rolls back"
        } else {
            ""
        };
        let text = self.view.advice(&format!(
            "{why}. `quorate rollout promote {resource}` continues, `retry` analyses again{abort}"
        ));
        let transition = self.transition(old, RolloutPhase::Paused, text.clone());
        Step::with_progress(transition)
            .and(Step::event(Reason::ROLLOUT_PAUSED, text.clone()))
            .and(Step::waits(Reason::ROLLOUT_PAUSED, text))
    }

    /// Records the rollback, which takes effect in the next reconcile. No further member is updated meanwhile.
    fn roll_back(&self, old: &Progress, why: String) -> Step {
        let was_aborted = self.plan.was_requested(RolloutVerb::Abort, old);
        if !self.can_roll_back() {
            let why = format!(
                "{why}, and no stable revision is recorded to roll back to: change the spec"
            );
            return self.stay_paused(old, why);
        }
        if self.rollback_policy() == Rollback::Never && !was_aborted {
            return self.stay_paused(old, why);
        }
        let transition = self.transition(old, RolloutPhase::RolledBack, why.clone());
        let text = format!("rolling back the new revision: {why}");
        Step::with_progress(transition).and(Step::waits(Reason::ROLLED_BACK, text))
    }

    /// Pauses a failed rollout that cannot or must not be rolled back.
    fn stay_paused(&self, old: &Progress, why: String) -> Step {
        match old.phase {
            RolloutPhase::Paused => Step::waits(Reason::ROLLOUT_PAUSED, old.message.clone()),
            _ => self.await_approval(old, why),
        }
    }

    fn transition(&self, old: &Progress, phase: RolloutPhase, message: String) -> Progress {
        // Timestamps have whole seconds. Keep them distinct, so that a command for one phase does not apply to the next.
        let next = old.since.0 + Duration::from_secs(1);
        Progress {
            phase,
            since: Time(self.view.now.max(next)),
            message,
            analysis_run: None,
            baseline: Vec::new(),
            ..old.clone()
        }
    }

    fn elapsed(&self, since: &Time) -> Duration {
        let elapsed = self.view.now.duration_since(since.0);
        Duration::try_from(elapsed).unwrap_or_default()
    }

    fn rollback_policy(&self) -> Rollback {
        self.plan.spec.rollback
    }

    fn can_roll_back(&self) -> bool {
        self.view.old_status.is_some_and(|old| old.stable.is_some())
    }

    fn could_lead(&self) -> bool {
        self.member_sets
            .iter()
            .any(|member_set| canary_traffic::could_lead(*member_set))
    }

    fn is_led_by_canary(&self) -> bool {
        self.member_sets.iter().any(|member_set| {
            let (view, leader) = (member_set.view(), member_set.leader());
            leader.is_some_and(|leader| view.is_updated(&view.member(leader)))
        })
    }
}
