//! The canary state machine: a rollout stops at each step of `spec.rollout` for analysis or approval.
//!
//! Each transition is written to status before it takes effect, so a restarted operator continues from there. A rollback is
//! just such a transition: from then on the stable pools are the desired ones (see [`super::rollout_plan`]).

use std::ops::ControlFlow;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::{Progress, Rollback, RolloutPhase, RolloutStep};

use super::analysis::{Analysis, Counters, Span, Verdict};
use super::course::{Course, Word};
use super::crew::Crew;
use super::predicates::spares_clients;
use super::rollout;
use super::runs::choose;
use super::steer;
use super::step::{Reason, Step};
use super::view::View;
use crate::{Argo, Refusal};

/// How long a canary may be unhealthy before an automatic rollback. A node restarts in less time.
const PATIENCE: Duration = Duration::from_secs(30);

/// How long a canary may take to become leader, get its share of the load, or expose its counters.
const PREPARATION: Duration = Duration::from_secs(60);

/// The step that must finish before more members get the new revision, if any.
pub(crate) fn pace(crews: &[&dyn Crew<'_>]) -> Step {
    let Some(pace) = Pace::of(crews) else {
        return Step::default();
    };
    let step = match pace.course.progress(pace.view.old) {
        Some(old) => pace.go_on(old),
        None if pace.is_between_revisions() => pace.begin(),
        None => Step::default(),
    };
    // Revoke unused restart permissions: they were granted while all members served, which may change.
    step.and_while_busy(|| {
        let fences = crews.iter().map(|crew| rollout::take_back(crew.view()));
        fences.fold(Step::default(), Step::and)
    })
}

/// Rolls back an unhealthy canary even while another phase is busy. A repair may be waiting for the quorum that it breaks.
pub(super) fn give_up_ailing(crews: &[&dyn Crew<'_>]) -> Step {
    let noted = Pace::of(crews).and_then(|pace| Some((pace.course.progress(pace.view.old)?, pace)));
    match noted {
        Some((old, pace)) => match pace.look_over(old) {
            ControlFlow::Continue(seen) => pace.note(old, &seen),
            ControlFlow::Break(given_up) => given_up,
        },
        None => Step::default(),
    }
}

/// Whether an analysis or a pause remains, even if every member is updated.
pub(super) fn is_unfinished(course: &Course, progress: &Progress) -> bool {
    progress.phase != RolloutPhase::Updating || course.step(progress).is_some()
}

/// [`is_unfinished`] for the progress recorded in status.
pub(super) fn is_under_way(view: &View<'_>) -> bool {
    let course = view.course();
    let noted = course.and_then(|course| Some((course, course.progress(view.old)?)));
    noted.is_some_and(|(course, progress)| is_unfinished(course, progress))
}

struct Pace<'p, 'a> {
    crews: &'p [&'p dyn Crew<'a>],
    /// The view of any pool. All have the same status.
    view: &'p View<'a>,
    course: &'a Course,
}

impl<'p, 'a> Pace<'p, 'a> {
    /// `None` without a rollout plan, or while a new template is about to be applied.
    fn of(crews: &'p [&'p dyn Crew<'a>]) -> Option<Self> {
        let mut views = crews.iter().map(|crew| crew.view());
        let (view, course) = views.find_map(|view| Some((view, view.course()?)))?;
        let publishes = crews.iter().any(|crew| crew.view().publishes);
        (!publishes).then_some(Pace {
            crews,
            view,
            course,
        })
    }

    fn is_between_revisions(&self) -> bool {
        let mut views = self.crews.iter().map(|crew| crew.view());
        views.any(View::is_between_revisions)
    }

    fn begin(&self) -> Step {
        let begun = Progress {
            phase: RolloutPhase::Updating,
            begun: Time(self.view.now),
            since: Time(self.view.now),
            step: 0,
            message: String::new(),
            template: self.course.template.clone(),
            generation: self.course.generation,
            ails: None,
            leads: false,
            analysis_run: None,
            counted: Vec::new(),
            started_at: None,
            unhealthy_since: None,
            baseline: Vec::new(),
        };
        Step::notes(begun).and(Step::waits(
            Reason::UPGRADING,
            "starting the rollout of the new revision",
        ))
    }

    fn go_on(&self, old: &Progress) -> Step {
        let seen = match self.look_over(old) {
            ControlFlow::Continue(seen) => seen,
            ControlFlow::Break(given_up) => return given_up,
        };
        let step = self.course.step(&seen);
        self.note(old, &seen).and(match (seen.phase, step) {
            // An analysis would blame the revert for the errors of the other members, and roll it back.
            (_, Some(_)) if self.is_cure() => self.next(&seen),
            (RolloutPhase::Updating, Some(step)) => self.update(&seen, step),
            (RolloutPhase::Analysing, Some(step)) => self.analyse(&seen, step),
            (RolloutPhase::Paused, step) => self.pause(&seen, step),
            // No steps remain, or they were removed from the spec. Update the remaining members.
            (RolloutPhase::Updating, None) => Step::default(),
            (RolloutPhase::Analysing | RolloutPhase::RolledBack, _) => self.next(&seen),
        })
    }

    /// Tracks since when a canary is unhealthy. Breaks with the rollback step after the timeout, or on `abort`.
    fn look_over(&self, old: &Progress) -> ControlFlow<Step, Progress> {
        if self.course.was_told(Word::Abort, old) {
            return ControlFlow::Break(
                self.give_up(old, "the user aborted the rollout".to_owned()),
            );
        }
        let ailing = self.crews.iter().find_map(|crew| rollout::ailing(*crew));
        let since = old.ails.clone().unwrap_or(Time(self.view.now));
        let is_automatic = self.rollback() == Rollback::Automatic && self.can_go_back();
        match ailing {
            Some(why) if is_automatic && self.lasts(&since) >= PATIENCE => {
                ControlFlow::Break(self.give_up(old, why))
            }
            ailing => ControlFlow::Continue(Progress {
                ails: ailing.map(|_| since),
                ..old.clone()
            }),
        }
    }

    fn note(&self, old: &Progress, seen: &Progress) -> Step {
        if seen == old {
            Step::default()
        } else {
            Step::notes(seen.clone())
        }
    }

    fn update(&self, old: &Progress, step: &RolloutStep) -> Step {
        let has_reached = self.has_reached(step);
        // The canary itself may be burning the budget. That blocks further updates, so analyse it without finishing the step.
        let burns = matches!(spares_clients(self.view), Err((Refusal::BudgetBurns, _)));
        let may_burn = burns && self.has_begun();
        match step.analyse_seconds {
            Some(_) if has_reached || may_burn => self.look_at(old, self.is_led_by_new()),
            None if has_reached => self.end(old, step),
            _ => Step::default(),
        }
    }

    fn has_reached(&self, step: &RolloutStep) -> bool {
        let mut crews = self.crews.iter();
        crews.all(|crew| rollout::has_reached(*crew, step.members))
    }

    /// Whether any member is updated. Checked across pools, because a fully updated pool is no longer between revisions.
    fn has_begun(&self) -> bool {
        let mut crews = self.crews.iter();
        self.is_between_revisions() && crews.any(|crew| rollout::has_reached(*crew, 1))
    }

    /// Whether the error budget is burning and the spec reverts to the revision before the stable one.
    fn is_cure(&self) -> bool {
        let burns = self
            .view
            .budget
            .is_some_and(|budget| budget.burns == Some(true));
        burns && self.crews.iter().all(|crew| crew.view().returns())
    }

    fn is_anywhere(&self) -> bool {
        let mut views = self.crews.iter().map(|crew| crew.view());
        views.any(|view| {
            view.members
                .values()
                .any(|member| view.is_at_update(member))
        })
    }

    /// Finishes a step, or pauses if it needs approval.
    fn end(&self, old: &Progress, step: &RolloutStep) -> Step {
        if step.pause {
            let words = "the step is complete and awaits approval";
            self.ask(old, words.to_owned())
        } else {
            self.next(old)
        }
    }

    fn analyse(&self, old: &Progress, step: &RolloutStep) -> Step {
        if !self.is_anywhere() {
            // A scale-in removed the canaries.
            let turn = self.turn(old, RolloutPhase::Updating, String::new());
            let words = "no member runs the new revision any more: restarting the step";
            return Step::notes(turn).and(Step::waits(Reason::UPGRADING, words));
        }
        let seconds = step.analyse_seconds.unwrap_or(0).unsigned_abs();
        let (lasts, wanted) = (self.lasts(&old.since), Duration::from_secs(seconds));
        let is_led = self.is_led_by_new();
        if is_led && !old.leads {
            // All requests now pass through the canary, so the counts so far measure something else.
            return self.look_at(old, true);
        }
        let is_late = lasts >= wanted + PREPARATION;
        if old.leads && !is_led {
            let words = "moving leadership to a member with the new revision for the analysis";
            if is_late {
                let words = "no member with the new revision became leader".to_owned();
                return self.ask(old, words);
            }
            let asked = self.crews.iter().map(|crew| steer::leadership(*crew));
            let asked = asked.fold(Step::default(), Step::and);
            return asked.and(Step::waits(Reason::ANALYSING, words));
        }
        let counters = Counters {
            crews: self.crews,
            course: self.course,
            is_led_by_new: old.leads,
            in_place_of_argo: *self.view.argo == Argo::Blind,
        };
        let analysis = choose(self.view.argo, counters);
        if !analysis.has_begun(old) {
            return self.begin_analysis(old, &*analysis, is_late);
        }
        let span = Span {
            wanted,
            is_over: lasts >= wanted,
            is_late,
        };
        match analysis.judge(old, span) {
            None => {
                let judge = analysis.judge_is(old);
                let by = judge.map_or_else(String::new, |judge| format!(" by {judge}"));
                let words = format!("the new revision is analysed for {seconds} s{by}");
                Step {
                    analysis: analysis.needs(old, span),
                    ..Step::waits(Reason::ANALYSING, words)
                }
            }
            Some(Verdict::Keeps) if !old.leads && self.could_lead() => self.look_at(old, true),
            Some(Verdict::Keeps) if !self.has_reached(step) => {
                let turn = self.turn(old, RolloutPhase::Updating, String::new());
                let words =
                    "the updated members passed the analysis: updating the rest of this step";
                Step::notes(turn).and(Step::waits(Reason::UPGRADING, words))
            }
            Some(Verdict::Keeps) => self.end(old, step),
            Some(Verdict::Breaks(why)) => self.give_up(old, why),
            Some(Verdict::Unclear(why)) => self.ask(old, why),
        }
    }

    /// Starts the analysis once the canaries have their share of the load and the baseline counts are known.
    fn begin_analysis(&self, old: &Progress, analysis: &dyn Analysis, is_late: bool) -> Step {
        if let Some((lacks, asked)) = self.crews.iter().find_map(|crew| steer::share(*crew)) {
            let words = format!("the new revision does not have its share of the load ({lacks})");
            return match is_late {
                true => self.ask(old, words),
                false => asked.and(Step::waits(Reason::ANALYSING, words)),
            };
        }
        let turn = self.turn(old, RolloutPhase::Analysing, String::new());
        match analysis.begin(turn) {
            Some(begun) => {
                let judge = analysis.judge_is(&begun);
                let told = judge.map(|judge| {
                    let words = format!("the new revision is analysed by {judge}");
                    Step::told(Reason::ANALYSING, words)
                });
                let words = "the analysis has started";
                Step::notes(begun)
                    .and(told.unwrap_or_default())
                    .and(Step::waits(Reason::ANALYSING, words))
            }
            None if is_late => {
                let words = "the metrics of members with the new revision cannot be read";
                self.ask(old, words.to_owned())
            }
            None => Step::waits(
                Reason::ANALYSING,
                "reading the members' metrics for the baseline",
            ),
        }
    }

    fn pause(&self, old: &Progress, step: Option<&RolloutStep>) -> Step {
        if self.course.was_told(Word::Promote, old) {
            return self.next(old);
        }
        let is_analysed = step.is_some_and(|step| step.analyse_seconds.is_some());
        if is_analysed && self.course.was_told(Word::Retry, old) {
            return self.look_at(old, self.is_led_by_new());
        }
        Step::waits(Reason::ROLLOUT_PAUSED, old.message.clone())
    }

    /// Enters the `Analysing` phase. The baseline is taken in a later reconcile.
    fn look_at(&self, old: &Progress, leads: bool) -> Step {
        let turn = Progress {
            leads,
            ..self.turn(old, RolloutPhase::Analysing, String::new())
        };
        let words = "analysing the members with the new revision";
        Step::notes(turn)
            .and(Step::told(Reason::ANALYSING, words))
            .and(Step::waits(Reason::ANALYSING, words))
    }

    fn next(&self, old: &Progress) -> Step {
        let turn = Progress {
            step: old.step + 1,
            leads: false,
            ..self.turn(old, RolloutPhase::Updating, String::new())
        };
        let words = format!("step {} of the rollout is complete", turn.step);
        Step::notes(turn)
            .and(Step::told(Reason::UPGRADING, words.clone()))
            .and(Step::waits(Reason::UPGRADING, words))
    }

    /// Pauses the rollout, and tells the user why and which commands apply.
    fn ask(&self, old: &Progress, why: String) -> Step {
        let (kind, name) = (self.view.pool.owner.kind(), self.view.pool.owner.name());
        let kind = kind.to_ascii_lowercase();
        let words = format!(
            "{why}. `quorate rollout promote {kind}/{name}` continues, `retry` analyses again, `abort` rolls back"
        );
        let turn = self.turn(old, RolloutPhase::Paused, words.clone());
        Step::notes(turn)
            .and(Step::told(Reason::ROLLOUT_PAUSED, words.clone()))
            .and(Step::waits(Reason::ROLLOUT_PAUSED, words))
    }

    /// Records the rollback, which takes effect in the next reconcile. No further member is updated meanwhile.
    fn give_up(&self, old: &Progress, why: String) -> Step {
        let was_told = self.course.was_told(Word::Abort, old);
        if !self.can_go_back() {
            let why = format!(
                "{why}, and no stable revision is recorded to roll back to: change the spec"
            );
            return self.stay(old, why);
        }
        if self.rollback() == Rollback::Never && !was_told {
            return self.stay(old, why);
        }
        let turn = self.turn(old, RolloutPhase::RolledBack, why.clone());
        let words = format!("rolling back the new revision: {why}");
        Step::notes(turn).and(Step::waits(Reason::ROLLED_BACK, words))
    }

    /// Pauses a failed rollout that cannot or must not be rolled back.
    fn stay(&self, old: &Progress, why: String) -> Step {
        match old.phase {
            RolloutPhase::Paused => Step::waits(Reason::ROLLOUT_PAUSED, old.message.clone()),
            _ => self.ask(old, why),
        }
    }

    fn turn(&self, old: &Progress, phase: RolloutPhase, message: String) -> Progress {
        // Timestamps have whole seconds. Keep them distinct, so that a command for one phase does not apply to the next.
        let next = old.since.0 + Duration::from_secs(1);
        Progress {
            phase,
            since: Time(self.view.now.max(next)),
            message,
            analysis_run: None,
            counted: Vec::new(),
            ..old.clone()
        }
    }

    fn lasts(&self, since: &Time) -> Duration {
        let lasts = self.view.now.duration_since(since.0);
        Duration::try_from(lasts).unwrap_or_default()
    }

    fn rollback(&self) -> Rollback {
        let spec = self.course.spec.as_ref();
        spec.map(|spec| spec.rollback).unwrap_or_default()
    }

    fn can_go_back(&self) -> bool {
        self.view.old.is_some_and(|old| old.stable.is_some())
    }

    fn could_lead(&self) -> bool {
        self.crews.iter().any(|crew| steer::could_lead(*crew))
    }

    fn is_led_by_new(&self) -> bool {
        self.crews.iter().any(|crew| {
            let (view, leader) = (crew.view(), crew.leader());
            leader.is_some_and(|leader| view.is_at_update(&view.member(leader)))
        })
    }
}
