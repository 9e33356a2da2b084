//! The rollout plan, derived from the spec, the status and the user's commands.
//!
//! A rolled-back revision does not run again until the spec changes or the user retries. Until then, all decisions use the
//! stable pools, as if the user had reverted the spec.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use quorate_api::{Progress, Release, RolloutPhase, RolloutSpec, RolloutStep, Status};
use serde_json::Value;

use crate::planted::planted;
use crate::slo::Objective;

/// Annotation of a resource: the user's rollout command, such as `promote TIME`. TIME is `status.rollout.progress.since`,
/// so that a command does not apply to a later pause.
pub const ROLLOUT: &str = "quorate.dev/rollout";

/// A user's command to a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Word {
    /// Continue with the next step.
    Promote,
    /// Roll back to the stable revision.
    Abort,
    /// Retry a rolled-back revision, or repeat an inconclusive analysis.
    Retry,
}

impl Word {
    /// All of them.
    pub const ALL: [Word; 3] = [Word::Promote, Word::Abort, Word::Retry];

    /// The verb as written in the annotation.
    pub const fn name(self) -> &'static str {
        match self {
            Word::Promote => "promote",
            Word::Abort => "abort",
            Word::Retry => "retry",
        }
    }
}

/// Whether a canary analysis is running. The host then scrapes the members' metrics.
pub fn is_analysed(resource: &Value) -> bool {
    resource["status"]["rollout"]["progress"]["phase"] == "Analysing"
}

/// How the members reach the specified revision.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Course {
    /// `spec.rollout`.
    pub spec: Option<RolloutSpec>,
    /// The SLOs of every request class.
    pub objectives: Vec<Objective>,
    /// The template digest that identifies the specified revision.
    pub template: String,
    pub generation: Option<i64>,
    said: Option<(Word, Timestamp)>,
    /// The specified revision was rolled back, so the pools are the stable ones.
    pub is_rejected: bool,
}

impl Course {
    /// The plan for this release, or `None` if neither spec nor status has a rollout. `asked` computes the template digest
    /// and the objectives.
    pub fn of(
        spec: Option<&RolloutSpec>,
        release: &Release,
        asked: impl FnOnce() -> (String, Vec<Objective>),
        meta: &ObjectMeta,
        status: Option<&Status>,
    ) -> Option<Self> {
        let rollout = status.and_then(|status| status.rollout.as_ref());
        let progress = rollout.and_then(|rollout| rollout.progress.as_ref());
        if spec.is_none() && progress.is_none() {
            return None;
        }
        let (template, objectives) = asked();
        let annotations = meta.annotations.as_ref();
        let said = annotations.and_then(|annotations| annotations.get(ROLLOUT));
        let mut course = Course {
            spec: spec.cloned(),
            objectives,
            template,
            generation: meta.generation,
            said: said.and_then(|said| read(said)),
            is_rejected: false,
        };
        let taken_back = progress.filter(|progress| progress.phase == RolloutPhase::RolledBack);
        course.is_rejected = taken_back.is_some_and(|progress| {
            // Another operator version may build other templates from the same spec.
            let same_spec = progress.generation == meta.generation
                && rollout.is_some_and(|rollout| rollout.target == *release);
            let is_same = progress.template == course.template || same_spec;
            is_same && !course.was_told(Word::Retry, progress) && !planted!(ForgetsTheRejected)
        });
        Some(course)
    }

    /// The recorded progress of the specified revision. `None` if its rollout has not begun.
    pub fn progress<'s>(&self, status: Option<&'s Status>) -> Option<&'s Progress> {
        let progress = status?.rollout.as_ref()?.progress.as_ref()?;
        let was_taken_back = progress.phase == RolloutPhase::RolledBack;
        (progress.template == self.template && !was_taken_back).then_some(progress)
    }

    /// Whether the user gave this command for the current phase. An abort is valid for the whole rollout.
    pub fn was_told(&self, word: Word, progress: &Progress) -> bool {
        let asked = match word {
            Word::Abort => &progress.begun,
            Word::Promote | Word::Retry => &progress.since,
        };
        self.said
            .is_some_and(|(said, at)| said == word && at >= asked.0)
    }

    /// The current step. `None` after the last one.
    pub fn step(&self, progress: &Progress) -> Option<&RolloutStep> {
        let steps = &self.spec.as_ref()?.steps;
        steps.get(usize::try_from(progress.step).ok()?)
    }
}

fn read(said: &str) -> Option<(Word, Timestamp)> {
    let (name, at) = said.trim().split_once(' ')?;
    let word = Word::ALL.into_iter().find(|word| word.name() == name)?;
    Some((word, at.trim().parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_names_the_time_of_what_it_answers() {
        let at: Timestamp = "2026-12-21T13:00:00Z".parse().unwrap();
        assert_eq!(
            read("promote 2026-12-21T13:00:00Z"),
            Some((Word::Promote, at))
        );
        for other in ["promote", "promote now", "go 2026-12-21T13:00:00Z", ""] {
            assert_eq!(read(other), None, "{other}");
        }
    }
}
