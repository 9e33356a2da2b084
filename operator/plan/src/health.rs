//! The only writer of the conditions `Ready`, `Progressing`, `Degraded`, `Unconfirmed`, `Stalled`
//! and `Reconciling`.
//!
//! Other modules record what they find in a [`Health`]. The conditions are a function of that and
//! of the stored conditions, so no module reads or edits a condition that this reconcile has set.
//! The cause of the first [`Rank`] gives `Degraded` its reason, and the message quotes every cause.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use quorate_api::{ConditionType, Status, condition, remove_condition, set_condition};

use crate::common::check::Invalid;
use crate::reason::{Reason, ReasonMessage};

/// The order of precedence among the causes of `Degraded`. Within a rank, the earlier cause wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// A lasting failure of an operation without which the spec is not applied.
    BlockingFailure,
    /// A wait without progress. It is a cause only if no [`Rank::Problem`] explains the wait.
    Deadline,
    /// The spec, a member or a pod needs a repair or the user.
    Problem,
    /// Every copy of some data was lost, and the user has not accepted that yet.
    DataLoss,
    /// A cause outside the members that leaves the resource Ready, such as a failing backup.
    Warning,
    /// A lasting failure of any other operation, or of any operation while the spec is stalled.
    OtherFailure,
}

/// The source of `Progressing`.
#[derive(Clone, Debug)]
pub(crate) enum Activity {
    /// The condition stays as it is stored.
    Unknown,
    Idle,
    Busy(ReasonMessage),
    /// No change is made, although one may be due.
    Halted(ReasonMessage),
}

/// The source of `Ready`.
#[derive(Clone, Debug)]
pub(crate) enum Readiness {
    /// The resource was not observed, so only a failure changes its conditions.
    Unknown,
    Ready(ReasonMessage),
    NotReady(ReasonMessage),
}

/// What one reconcile has found out about a resource.
#[derive(Clone, Debug)]
pub struct Health {
    pub(crate) activity: Activity,
    pub(crate) readiness: Readiness,
    /// Facts for the message of `Ready`, whatever its reason.
    pub(crate) notes: Vec<String>,
    /// A symptom that is too recent to be a cause. A true `Degraded` stays as it is meanwhile.
    pub(crate) unconfirmed: Option<ReasonMessage>,
    /// Why the spec is not applied until the user acts.
    pub(crate) stalled: Option<ReasonMessage>,
    /// A failure that keeps the spec from being applied, and may still pass.
    pub retried: Option<ReasonMessage>,
    /// Sorted by rank.
    causes: Vec<(Rank, ReasonMessage)>,
    stored: Vec<Condition>,
    generation: Option<i64>,
    now: Timestamp,
}

impl Health {
    /// Nothing is known yet, so the `stored` conditions would stay.
    pub fn new(stored: &[Condition], generation: Option<i64>, now: Timestamp) -> Self {
        Self {
            activity: Activity::Unknown,
            readiness: Readiness::Unknown,
            notes: Vec::new(),
            unconfirmed: None,
            stalled: None,
            retried: None,
            causes: Vec::new(),
            stored: stored.to_vec(),
            generation,
            now,
        }
    }

    /// The health of a resource with an invalid spec. It ends any wait in `status`.
    pub(crate) fn invalid(
        errors: &[Invalid],
        generation: Option<i64>,
        now: Timestamp,
        status: &mut Status,
    ) -> Self {
        status.observed_generation = generation;
        status.wait = None;
        let errors: Vec<_> = errors.iter().map(ToString::to_string).collect();
        let cause = (Reason::INVALID_SPEC, errors.join("; "));
        Self {
            activity: Activity::Halted(cause.clone()),
            readiness: Readiness::NotReady(cause.clone()),
            stalled: Some(cause.clone()),
            causes: vec![(Rank::Problem, cause)],
            ..Self::new(&status.conditions, generation, now)
        }
    }

    /// Adds causes of `Degraded`.
    pub fn add(&mut self, rank: Rank, causes: impl IntoIterator<Item = ReasonMessage>) {
        self.causes.extend(causes.into_iter().map(|it| (rank, it)));
        self.causes.sort_by_key(|(rank, _)| *rank);
    }

    pub(crate) fn problem(&self) -> Option<&ReasonMessage> {
        let found = self.causes.iter().find(|it| it.0 == Rank::Problem);
        found.map(|(_, cause)| cause)
    }

    /// Appends details to the message of the [problem](Self::problem).
    pub(crate) fn add_details(&mut self, details: &[String]) {
        let found = self.causes.iter_mut().find(|it| it.0 == Rank::Problem);
        if let Some((_, (_, message))) = found {
            message.extend(details.iter().map(|it| format!("; {it}")));
        }
    }

    pub(crate) fn is_ready(&self) -> bool {
        match self.readiness {
            Readiness::Unknown => self.stored_if_true(ConditionType::Ready).is_some(),
            Readiness::Ready(_) => true,
            Readiness::NotReady(_) => false,
        }
    }

    pub fn is_stalled(&self) -> bool {
        self.stalled.is_some() || self.kept_stall().is_some()
    }

    /// The change in progress.
    pub(crate) fn work(&self) -> Option<&ReasonMessage> {
        match &self.activity {
            Activity::Busy(work) => Some(work),
            _ => None,
        }
    }

    /// Whether a cause, a symptom or the lack of readiness has this reason.
    pub(crate) fn has(&self, reason: Reason) -> bool {
        let causes = self.causes.iter().map(|(_, cause)| cause);
        let mut all = causes.chain(&self.unconfirmed).chain(self.not_ready());
        all.any(|it| it.0 == reason)
    }

    pub(crate) fn not_ready(&self) -> Option<&ReasonMessage> {
        match &self.readiness {
            Readiness::NotReady(cause) => Some(cause),
            _ => None,
        }
    }

    /// Replaces the message of the change in progress, if it has this reason.
    pub(crate) fn describe_work(&mut self, reason: Reason, message: &str) {
        if let Activity::Busy(work) = &mut self.activity
            && work.0 == reason
        {
            work.1 = message.to_owned();
        }
        if let Readiness::NotReady(cause) = &mut self.readiness
            && cause.0 == reason
        {
            cause.1 = message.to_owned();
        }
    }

    /// Whether a stored condition quotes this text, so that an event would only repeat it.
    pub(crate) fn was_reported(&self, type_: ConditionType, text: &str) -> bool {
        condition(&self.stored, type_).is_some_and(|it| it.message.contains(text))
    }

    /// Sets the six conditions, whatever their values in `conditions`. The others stay.
    pub fn write(&self, conditions: &mut Vec<Condition>) {
        use ConditionType::{Degraded, Progressing, Ready, Reconciling, Stalled, Unconfirmed};
        let degraded = self.degraded();
        let ready = self.ready(degraded.as_ref());
        for (type_, new) in [
            (Progressing, self.progressing()),
            (Degraded, degraded),
            (Ready, ready),
            (
                Unconfirmed,
                self.flag(Unconfirmed, self.unconfirmed.as_ref()),
            ),
            (Stalled, self.flag(Stalled, self.stalled.as_ref())),
            (Reconciling, self.flag(Reconciling, self.unapplied())),
        ] {
            let index = conditions.iter().position(|it| it.type_ == type_.as_ref());
            match (index, new) {
                (Some(index), Some(new)) => conditions[index] = new,
                (None, Some(new)) => conditions.push(new),
                (_, None) => remove_condition(conditions, type_),
            }
        }
    }

    fn progressing(&self) -> Option<Condition> {
        let type_ = ConditionType::Progressing;
        let idle = (Reason::AS_SPECIFIED, "no change is in progress".to_owned());
        match &self.activity {
            Activity::Unknown => self.kept(type_),
            Activity::Idle => Some(self.condition(type_, false, &idle)),
            Activity::Busy(work) => Some(self.condition(type_, true, work)),
            Activity::Halted(cause) => Some(self.condition(type_, false, cause)),
        }
    }

    fn degraded(&self) -> Option<Condition> {
        let type_ = ConditionType::Degraded;
        let mut causes: Vec<_> = (self.causes.iter())
            .map(|(_, (reason, message))| (reason.name(), message.as_str()))
            .collect();
        let is_problem_unknown = self.unconfirmed.is_some() || !self.is_observed();
        if is_problem_unknown && !self.outranks_problem() {
            match self.kept_stall() {
                _ if causes.is_empty() => return self.kept(type_),
                Some(stall) => causes.insert(0, (stall.reason.as_str(), stall.message.as_str())),
                // A cause of a lower rank must not replace the stored one.
                None if self.stored_if_true(type_).is_some() => return self.kept(type_),
                None => {}
            }
        }
        let Some(((reason, message), others)) = causes.split_first() else {
            let healthy = (Reason::HEALTHY, "no problems were found".to_owned());
            return Some(self.condition(type_, false, &healthy));
        };
        let mut message = (*message).to_owned();
        // A second cause with the same reason is another symptom of the first.
        let others = others.iter().filter(|(other, _)| other != reason);
        message.extend(others.map(|(reason, text)| format!(". In addition, {reason}: {text}")));
        Some(self.named_condition(type_, true, reason, &message))
    }

    fn ready(&self, degraded: Option<&Condition>) -> Option<Condition> {
        let type_ = ConditionType::Ready;
        // Deployment tools take `Degraded` as the cause only if `Ready` has the same reason.
        let cause = degraded.filter(|_| self.outranks_problem() && !self.is_ready());
        let mut ready = match (cause, &self.readiness) {
            (Some(it), _) => self.named_condition(type_, false, &it.reason, &it.message),
            (None, Readiness::Unknown) => self.kept(type_)?,
            (None, Readiness::Ready(summary)) => self.condition(type_, true, summary),
            (None, Readiness::NotReady(cause)) => self.condition(type_, false, cause),
        };
        let notes = self.notes.iter().map(|it| format!("; {it}"));
        ready.message.extend(notes);
        Some(ready)
    }

    /// The failure for `Reconciling`. Without it, kstatus would take `Ready` to mean that the spec
    /// was applied.
    fn unapplied(&self) -> Option<&ReasonMessage> {
        if let Some((Rank::BlockingFailure, failure)) = self.causes.first() {
            return Some(failure);
        }
        // A failure that may still pass changes no condition, except that a new spec is not Current.
        let ready = self.stored_if_true(ConditionType::Ready);
        let was_current = ready.is_some_and(|it| it.observed_generation == self.generation)
            && self.stored_if_true(ConditionType::Reconciling).is_none();
        let is_misleading = self.is_ready() && !was_current && !self.is_stalled();
        self.retried.as_ref().filter(|_| is_misleading)
    }

    /// A condition that is absent unless true.
    fn flag(&self, type_: ConditionType, cause: Option<&ReasonMessage>) -> Option<Condition> {
        match cause {
            Some(cause) => Some(self.condition(type_, true, cause)),
            None => self.kept(type_).filter(|_| !self.is_observed()),
        }
    }

    fn is_observed(&self) -> bool {
        !matches!(self.readiness, Readiness::Unknown)
    }

    fn outranks_problem(&self) -> bool {
        self.causes.first().is_some_and(|it| it.0 < Rank::Problem)
    }

    /// The stored `Stalled` of a resource that was not observed.
    fn kept_stall(&self) -> Option<&Condition> {
        let stored = self.stored_if_true(ConditionType::Stalled);
        stored.filter(|_| !self.is_observed())
    }

    fn kept(&self, type_: ConditionType) -> Option<Condition> {
        condition(&self.stored, type_).cloned()
    }

    fn stored_if_true(&self, type_: ConditionType) -> Option<&Condition> {
        condition(&self.stored, type_).filter(|it| it.status == "True")
    }

    fn condition(&self, type_: ConditionType, holds: bool, cause: &ReasonMessage) -> Condition {
        self.named_condition(type_, holds, cause.0.name(), &cause.1)
    }

    fn named_condition(
        &self,
        type_: ConditionType,
        holds: bool,
        reason: &str,
        message: &str,
    ) -> Condition {
        let mut single = Vec::from_iter(self.kept(type_));
        let (generation, now) = (self.generation, Time(self.now));
        set_condition(&mut single, type_, holds, reason, message, generation, now);
        single.remove(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ConditionType::{Degraded, Ready, Reconciling, Stalled};

    const CAUSES: [(Rank, Reason); 6] = [
        (Rank::BlockingFailure, Reason::REQUEST_DENIED),
        (Rank::Deadline, Reason::PROGRESS_DEADLINE_EXCEEDED),
        (Rank::Problem, Reason::DISK_SLOW),
        (Rank::DataLoss, Reason::DATA_RESET),
        (Rank::Warning, Reason::BACKUP_FAILED),
        (Rank::OtherFailure, Reason::REQUEST_FAILED),
    ];

    fn cause(reason: Reason) -> ReasonMessage {
        (reason, format!("text of {reason}"))
    }

    fn unobserved(stored: &[Condition], second: i64) -> Health {
        Health::new(stored, Some(1), Timestamp::from_second(second).unwrap())
    }

    fn joining(stored: &[Condition], second: i64) -> Health {
        Health {
            activity: Activity::Busy(cause(Reason::JOINING)),
            readiness: Readiness::NotReady(cause(Reason::JOINING)),
            ..unobserved(stored, second)
        }
    }

    fn with(mut health: Health, causes: &[(Rank, Reason)]) -> Vec<Condition> {
        for (rank, reason) in causes.iter().rev() {
            health.add(*rank, [cause(*reason)]);
        }
        let mut conditions = health.stored.clone();
        health.write(&mut conditions);
        conditions
    }

    fn get(conditions: &[Condition], type_: ConditionType) -> &Condition {
        condition(conditions, type_).unwrap()
    }

    #[test]
    fn the_first_rank_gives_the_reason_and_every_cause_is_quoted_once() {
        for (first, (rank, reason)) in CAUSES.into_iter().enumerate() {
            let causes = &CAUSES[first..];
            let written = with(joining(&[], 1), causes);
            let degraded = get(&written, Degraded);
            assert_eq!(degraded.reason, reason.name());
            for (_, quoted) in causes {
                assert_eq!(degraded.message.matches(&cause(*quoted).1).count(), 1);
            }
            let ready = if rank < Rank::Problem {
                reason
            } else {
                Reason::JOINING
            };
            assert_eq!(get(&written, Ready).reason, ready.name());
            assert_eq!(condition(&written, Reconciling).is_some(), first == 0);
            assert_eq!(with(joining(&written, 2), causes), written);
        }
    }

    #[test]
    fn an_unconfirmed_symptom_keeps_the_stored_cause() {
        let doubtful = |stored: &[Condition]| Health {
            unconfirmed: Some(cause(Reason::MEMBER_UNAVAILABLE)),
            ..joining(stored, 2)
        };
        let stored = with(joining(&[], 1), &CAUSES[2..]);
        for causes in [&CAUSES[..0], &CAUSES[4..]] {
            let written = with(doubtful(&stored), causes);
            assert_eq!(get(&written, Degraded), get(&stored, Degraded));
        }
        let healthy = with(joining(&[], 1), &[]);
        let written = with(doubtful(&healthy), &CAUSES[4..]);
        assert_eq!(get(&written, Degraded).reason, "BackupFailed");
    }

    #[test]
    fn only_a_failure_changes_the_conditions_of_an_unobserved_resource() {
        let invalid = Health::invalid(&[], Some(1), Timestamp::UNIX_EPOCH, &mut Status::default());
        let stored = with(invalid, &[]);
        assert_eq!(with(unobserved(&stored, 2), &[]), stored);
        let written = with(unobserved(&stored, 2), &CAUSES[5..]);
        let degraded = get(&written, Degraded);
        assert_eq!(degraded.reason, "InvalidSpec");
        assert!(degraded.message.ends_with("text of RequestFailed"));
        assert_eq!(get(&written, Stalled), get(&stored, Stalled));
        assert_eq!(with(unobserved(&written, 3), &CAUSES[5..]), written);
    }
}
