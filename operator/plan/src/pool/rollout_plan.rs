//! The operator's plan for a canary rollout, derived from the spec, the status and the user's commands (promote, abort, retry).
//!
//! A rolled-back revision does not run again until the spec changes or the user retries. Until then, all decisions use the
//! stable pools, as if the user had reverted the spec.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use quorate_api::{Progress, RolloutPhase, RolloutSpec, RolloutStep, Status};
use serde_json::Value;
use strum::{EnumString, IntoStaticStr};

use super::Pool;
use crate::planted::planted;
use crate::slo::Objective;

/// Annotation of a resource: the user's rollout command, such as `promote TIME`. TIME is `status.rollout.progress.since`,
/// so that a command does not apply to a later pause.
pub const ROLLOUT: &str = "quorate.dev/rollout";

/// A user's command to a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum RolloutVerb {
    /// Continue with the next step.
    Promote,
    /// Roll back to the stable revision.
    Abort,
    /// Retry a rolled-back revision, or repeat an inconclusive analysis.
    Retry,
}

impl RolloutVerb {
    /// The verb as written in the annotation.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// Whether a canary analysis is running. The host then scrapes the members' metrics.
pub fn is_analysed(resource: &Value) -> bool {
    resource["status"]["rollout"]["progress"]["phase"] == "Analysing"
}

/// How the members reach the specified revision.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RolloutPlan {
    /// `spec.rollout`.
    pub spec: RolloutSpec,
    /// The SLOs of every request class.
    pub objectives: Vec<Objective>,
    /// The template digest that identifies the specified revision.
    pub template: String,
    pub generation: Option<i64>,
    command: Option<(RolloutVerb, Timestamp)>,
    /// The specified revision was rolled back, so the pools are the stable ones.
    pub is_rolled_back: bool,
}

impl RolloutPlan {
    /// The plan for the release of `pool`. `template` is the digest of all pools.
    pub fn of(
        pool: &Pool,
        template: String,
        objectives: Vec<Objective>,
        meta: &ObjectMeta,
        status: Option<&Status>,
    ) -> Self {
        let rollout = status.and_then(|status| status.rollout.as_ref());
        let progress = rollout.and_then(|rollout| rollout.progress.as_ref());
        let mut plan = RolloutPlan {
            spec: pool.rollout.clone(),
            objectives,
            template,
            generation: meta.generation,
            command: command(meta),
            is_rolled_back: false,
        };
        let rolled_back = progress.filter(|progress| progress.phase == RolloutPhase::RolledBack);
        plan.is_rolled_back = rolled_back.is_some_and(|progress| {
            // Another operator version may build other templates from the same spec.
            let same_spec = progress.generation == meta.generation
                && rollout.is_some_and(|rollout| rollout.target == pool.release);
            let is_same = progress.template == plan.template || same_spec;
            is_same && !plan.was_requested(RolloutVerb::Retry, progress)
        });
        if planted!(ForgetsRollback) {
            plan.is_rolled_back = false;
        }
        plan
    }

    /// The recorded progress of the specified revision. `None` if its rollout has not begun.
    pub fn progress<'s>(&self, status: Option<&'s Status>) -> Option<&'s Progress> {
        let progress = status?.rollout.as_ref()?.progress.as_ref()?;
        let was_rolled_back = progress.phase == RolloutPhase::RolledBack;
        (progress.template == self.template && !was_rolled_back).then_some(progress)
    }

    /// Whether the user gave this command for the current phase.
    pub fn was_requested(&self, verb: RolloutVerb, progress: &Progress) -> bool {
        self.command
            .is_some_and(|command| command.0 == verb && applies(command, progress))
    }

    /// The current step. `None` after the last one.
    pub fn step(&self, progress: &Progress) -> Option<&RolloutStep> {
        self.spec.steps.get(usize::try_from(progress.step).ok()?)
    }
}

/// The user's command for the current phase of a resource's rollout.
pub(crate) fn requested_verb(meta: &ObjectMeta, progress: &Progress) -> Option<RolloutVerb> {
    let (verb, _) = command(meta).filter(|it| applies(*it, progress))?;
    Some(verb)
}

/// A command is valid for the phase whose time it quotes, and an abort for the whole rollout.
fn applies((verb, at): (RolloutVerb, Timestamp), progress: &Progress) -> bool {
    match verb {
        RolloutVerb::Abort => at >= progress.started_at.0,
        RolloutVerb::Promote | RolloutVerb::Retry => at >= progress.since.0,
    }
}

fn command(meta: &ObjectMeta) -> Option<(RolloutVerb, Timestamp)> {
    parse_command(meta.annotations.as_ref()?.get(ROLLOUT)?)
}

fn parse_command(command: &str) -> Option<(RolloutVerb, Timestamp)> {
    let (name, at) = command.trim().split_once(' ')?;
    Some((name.parse().ok()?, at.trim().parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_needs_a_verb_and_a_timestamp() {
        let at: Timestamp = "2026-12-21T13:00:00Z".parse().unwrap();
        assert_eq!(
            parse_command("promote 2026-12-21T13:00:00Z"),
            Some((RolloutVerb::Promote, at))
        );
        for other in ["promote", "promote now", "go 2026-12-21T13:00:00Z", ""] {
            assert_eq!(parse_command(other), None, "{other}");
        }
    }
}
