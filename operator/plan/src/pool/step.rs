//! [`Step`], the output of one phase of the operator's reconcile, such as repair or scaling. A phase is a pure function of the
//! observed state, and a reconcile runs a list of phases.

use std::collections::BTreeMap;

use quorate_api::{GroupBootstrap, Progress};

pub use crate::reason::{Reason, ReasonMessage};
use crate::{Action, AnalysisRun, Event, Refusal, Refused, ShortName, WaitLimit};

/// A refusal with a message that says what it waits for.
pub type RefusalMessage = (Refusal, String);

pub(crate) fn refuse<T>(refusal: Refusal, text: impl Into<String>) -> Result<T, RefusalMessage> {
    Err((refusal, text.into()))
}

/// A phase's change to a StatefulSet. Unset fields stay unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SetChange {
    /// The replica count.
    pub replicas: Option<i32>,
    /// The rolling update partition.
    pub partition: Option<i32>,
}

/// The output of a phase. The default means that there is nothing to do.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Step {
    /// The work in progress or the awaited event. The phases that follow wait too.
    pub busy: Option<ReasonMessage>,
    /// How long `busy` may go without progress.
    pub wait_limit: WaitLimit,
    /// How much of the work that `busy` awaits is left, in any unit. A new amount is progress.
    pub remaining_work: Option<u64>,
    /// Whether later phases run although this one is busy.
    pub yields: bool,
    /// By the pool's name.
    pub sets: BTreeMap<ShortName, SetChange>,
    /// Actions, in execution order.
    pub actions: Vec<Action>,
    /// What was not done and why.
    pub refusals: Vec<Refused>,
    /// Events to emit.
    pub events: Vec<Event>,
    /// The pool and the ordinal at which the revision that is being rolled out stopped.
    pub stopped: Option<(ShortName, i32)>,
    /// The group's bootstrap state, to write to status.
    pub group: Option<GroupBootstrap>,
    /// The rollout progress, to write to status.
    pub progress: Option<Progress>,
    /// The AnalysisRun to create.
    pub analysis: Option<AnalysisRun>,
}

/// A phase. Its argument is the combined step of the earlier phases.
pub type Phase<'p> = &'p dyn Fn(&Step) -> Step;

impl Step {
    /// Runs phases in order until one is busy. The rest wait for a later reconcile.
    pub fn first_busy(phases: &[Phase<'_>]) -> Self {
        let mut wanted = Step::default();
        for phase in phases {
            let next = phase(&wanted);
            let ends = next.is_busy();
            wanted = wanted.and(next);
            if ends {
                break;
            }
        }
        wanted
    }

    /// A busy step with this reason and message.
    pub fn waits(reason: Reason, text: impl Into<String>) -> Self {
        Step {
            busy: Some((reason, text.into())),
            wait_limit: WaitLimit::of(reason),
            ..Step::default()
        }
    }

    /// Actions that do not block later phases.
    pub fn with_actions(actions: impl IntoIterator<Item = Action>) -> Self {
        Step {
            actions: actions.into_iter().collect(),
            ..Step::default()
        }
    }

    /// A refusal that does not block later phases.
    pub fn refused((refusal, message): RefusalMessage) -> Self {
        Step {
            refusals: vec![Refused { refusal, message }],
            ..Step::default()
        }
    }

    /// A normal event.
    pub fn event(reason: Reason, message: impl Into<String>) -> Self {
        Step {
            events: vec![Event {
                warning: false,
                reason,
                message: message.into(),
            }],
            ..Step::default()
        }
    }

    /// The actions and an event if `allowed`, else the refusal. Busy in both cases.
    pub fn attempt(
        reason: Reason,
        allowed: Result<(), RefusalMessage>,
        text: impl Into<String>,
        actions: impl IntoIterator<Item = Action>,
    ) -> Self {
        match allowed {
            Ok(()) => {
                let text = text.into();
                Step::with_actions(actions)
                    .and(Step::event(reason, text.clone()))
                    .and(Step::waits(reason, text))
            }
            Err(refused) => {
                let mut waits = Step::waits(reason, refused.1.clone());
                // The user's objectives ask for this wait, and an alert is firing.
                if refused.0 == Refusal::BudgetBurns {
                    waits.wait_limit = WaitLimit::Intended;
                }
                Step::refused(refused).and(waits)
            }
        }
    }

    /// Records rollout progress. It takes effect only once it is observed in status.
    pub fn with_progress(progress: Progress) -> Self {
        Step {
            progress: Some(progress),
            ..Step::default()
        }
    }

    /// Sets a pool's replica count.
    pub fn replicas(mut self, pool: ShortName, replicas: i32) -> Self {
        self.sets.entry(pool).or_default().replicas = Some(replicas);
        self
    }

    /// Sets a pool's partition. Pods below it keep their revision.
    pub fn partition(mut self, pool: ShortName, partition: i32) -> Self {
        self.sets.entry(pool).or_default().partition = Some(partition);
        self
    }

    /// Merges two steps. The first busy reason wins, and the later StatefulSet change wins.
    pub fn and(mut self, other: Self) -> Self {
        self.yields = match (self.is_busy(), other.is_busy()) {
            (false, false) => self.yields || other.yields,
            _ => false,
        };
        if self.busy.is_none() {
            self.busy = other.busy;
            self.wait_limit = other.wait_limit;
            self.remaining_work = other.remaining_work;
        }
        for (pool, change) in other.sets {
            let both = self.sets.entry(pool).or_default();
            both.replicas = change.replicas.or(both.replicas);
            both.partition = change.partition.or(both.partition);
        }
        self.actions.extend(other.actions);
        for refused in other.refusals {
            if !self.refusals.contains(&refused) {
                self.refusals.push(refused);
            }
        }
        self.events.extend(other.events);
        self.stopped = self.stopped.or(other.stopped);
        self.group = other.group.or(self.group);
        self.progress = other.progress.or(self.progress);
        self.analysis = other.analysis.or(self.analysis);
        self
    }

    /// Merges `other` unless this step is busy.
    pub fn and_unless_busy(self, other: impl FnOnce() -> Self) -> Self {
        if self.is_busy() {
            self
        } else {
            self.and(other())
        }
    }

    /// Merges `other` if this step is busy.
    pub fn and_while_busy(self, other: impl FnOnce() -> Self) -> Self {
        if self.is_busy() {
            self.and(other())
        } else {
            self
        }
    }

    /// Only its refusals, for a step whose effects are merged elsewhere.
    pub fn only_refusals(self) -> Self {
        Step {
            refusals: self.refusals,
            ..Step::default()
        }
    }

    /// Whether later phases must wait.
    pub fn is_busy(&self) -> bool {
        self.busy.is_some() && !self.yields
    }

    /// Lets later phases run although this step is busy.
    pub fn yielding(mut self) -> Self {
        self.yields = true;
        self
    }

    /// Replaces the limit that its reason has by default.
    pub fn with_limit(mut self, limit: WaitLimit) -> Self {
        self.wait_limit = limit;
        self
    }

    /// Counts the awaited work, if no pod or member state shows its progress.
    pub fn with_remaining(mut self, work: impl TryInto<u64>) -> Self {
        self.remaining_work = work.try_into().ok();
        self
    }

    /// Whether it is busy for this reason.
    pub fn is_busy_with(&self, reason: Reason) -> bool {
        self.busy.as_ref().is_some_and(|(busy, _)| *busy == reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_busy_phase_stops_the_list_and_sets_the_reason() {
        let pool = ShortName::new("p").unwrap();
        let wanted = Step::first_busy(&[
            &|_| Step::event(Reason::SCALING, "a").partition(pool, 3),
            &|before| {
                assert_eq!(before.events.len(), 1);
                Step::waits(Reason::JOINING, "b")
                    .partition(pool, 2)
                    .and(Step::waits(Reason::SCALING, "c"))
            },
            &|_| unreachable!("it waits"),
        ]);
        assert_eq!(wanted.busy, Some((Reason::JOINING, "b".to_owned())));
        assert_eq!(wanted.sets[&pool].partition, Some(2));
        assert_eq!(wanted.sets[&pool].replicas, None);
    }
}
