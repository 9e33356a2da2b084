//! Turns the result of the phases into a [`Decision`].

use std::collections::BTreeMap;
use std::time::Duration;

use super::crew::Crew;
use super::gate::Round;
use super::step::Change;
use crate::{Decision, PoolStage, Stage};

/// The requeue delay while a change is in progress.
const SOON: Duration = Duration::from_millis(500);

/// The requeue delay when idle. Members must be polled, because no watch reports a lost disk or a new leader.
const LATER: Duration = Duration::from_secs(5);

/// Builds the decision. `degraded_event` is emitted after the phases' events.
pub(crate) fn conclude<S>(
    crews: &[&dyn Crew<'_>],
    round: Round,
    status: S,
    news: Option<crate::Event>,
) -> Decision<S> {
    let Round { step, applies } = round;
    let serves = crews.iter().all(|crew| crew.outage().is_none());
    let idle = step.busy.is_none() && step.actions.is_empty() && serves;
    let stage = applies.then(|| stage(crews, &step.sets));
    let mut events = step.events;
    events.extend(news);
    Decision {
        stage,
        actions: step.actions,
        analysis: step.analysis,
        refusals: step.refusals,
        events,
        status,
        requeue_after: if idle { LATER } else { SOON },
    }
}

fn stage(crews: &[&dyn Crew<'_>], changes: &BTreeMap<&'static str, Change>) -> Stage {
    let pools = crews.iter().map(|crew| {
        let view = crew.view();
        let name = view.pool.name.name;
        let base = view.base(crew.floor());
        let change = changes.get(name).copied().unwrap_or_default();
        let stage = PoolStage {
            replicas: change.replicas.unwrap_or(base.replicas),
            partition: change.partition.unwrap_or(base.partition),
            ..base
        };
        (name.to_owned(), stage)
    });
    Stage {
        pools: pools.collect(),
    }
}
