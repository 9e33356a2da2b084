//! The steps of a replica move, and the quorum checks that guard moves and restarts.

use std::collections::BTreeSet;

use quorate_raft::{Configuration, MemberId};

/// One Raft request of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    AddLearner(MemberId),
    Promote(MemberId),
    RemoveLearner(MemberId),
    /// Must wait until the voters' pending eventual writes are in the log.
    RemoveVoter(MemberId),
    TransferLeader(MemberId),
}

/// The leader's next step towards the `target` voters, if it is safe now.
///
/// Whatever the order says, a range has at most one surplus voter, never shrinks below the
/// replication factor, and keeps a quorum of caught-up voters.
pub(super) fn next_step(
    leader: MemberId,
    configuration: &Configuration,
    caught_up: &BTreeSet<MemberId>,
    target: &[u64],
    replication_factor: usize,
) -> Option<Step> {
    let Configuration {
        voters, learners, ..
    } = configuration;
    let is_unwanted = |id: &&MemberId| !target.contains(&id.0);
    if let Some(&learner) = learners.iter().find(is_unwanted) {
        return Some(Step::RemoveLearner(learner));
    }
    if voters.len() > replication_factor {
        let &leaving = voters.iter().find(is_unwanted)?;
        let mut remaining = voters.intersection(caught_up).filter(|&&id| id != leaving);
        if leaving == leader {
            return remaining.next().map(|&id| Step::TransferLeader(id));
        }
        return (2 * remaining.count() >= voters.len()).then_some(Step::RemoveVoter(leaving));
    }
    let joining = target
        .iter()
        .map(|&id| MemberId(id))
        .find(|id| !voters.contains(id))?;
    if !learners.contains(&joining) {
        return Some(Step::AddLearner(joining));
    }
    caught_up
        .contains(&joining)
        .then_some(Step::Promote(joining))
}

/// The available voters without which the other available ones are no quorum.
pub(super) fn required_voters(
    configuration: &Configuration,
    is_available: impl Fn(MemberId) -> bool,
) -> impl Iterator<Item = MemberId> {
    let voters = configuration.voters.union(&configuration.outgoing).copied();
    voters.filter(move |&id| {
        is_available(id) && !configuration.is_quorum(|other| other != id && is_available(other))
    })
}
