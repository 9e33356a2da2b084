//! A reference model of the whole keyspace. It follows each command when the first replica applies
//! it, and checks the command's preconditions across all ranges. Splits and merges move none of its
//! data, so it also shows what they lose. The contents of changelogs are left to `dynamodb`.

mod keyspace;
mod ranges;
mod transactions;

use quorate_kv_store_core::range::{Entry, Op, Outcome, Request};
use quorate_multi_raft_core::GroupId;

pub(super) use keyspace::Model;

impl Model {
    /// Whether the request has had a result before, which must then be the same.
    pub fn is_retry(&mut self, request: &Request, outcome: &Outcome) -> bool {
        let Some(id) = request.id.filter(|_| !is_refusal(outcome)) else {
            return false;
        };
        let first = self
            .outcomes
            .insert((id.origin, id.sequence), outcome.clone());
        assert!(
            first.as_ref().is_none_or(|first| first == outcome),
            "duplicate: {request:?} gets {first:?}, and then {outcome:?}"
        );
        first.is_some()
    }

    /// Returns the writes that the operation commits.
    pub fn apply(&mut self, group: GroupId, now_ms: u64, op: &Op, outcome: &Outcome) -> Vec<Entry> {
        if is_refusal(outcome) || !self.admit(group, op) {
            return Vec::new();
        }
        self.now_ms = now_ms;
        match (op, outcome) {
            (Op::Write(batch), Outcome::Committed(version)) => {
                return self.write(group, batch, *version);
            }
            (Op::Write(batch), Outcome::ConditionFailed(it)) => {
                self.check_failure(group, batch, it)
            }
            (Op::Prepare(prepare), Outcome::ConditionFailed(it)) => {
                self.check_failure(group, &prepare.batch, it)
            }
            (Op::Prepare(prepare), Outcome::Prepared(vote)) => self.prepare(group, prepare, vote),
            (Op::Decide(decide), Outcome::Decided(it)) => {
                return self.decide(group, decide, it.commit);
            }
            (Op::Resolve(it), _) => self.resolve(group, it.transaction.nonce, it.commit, &it.keys),
            (Op::Forget(transaction), _) => self.check_is_resolved(transaction.nonce),
            (Op::Fold(fold), _) => return self.fold(group, &fold.entries),
            (Op::Expire(_), _) => return self.expire(group),
            (Op::Fence(_), _) => self.range(group).fence += 1,
            (Op::Purge(purge), _) => self.purge(group, purge),
            (Op::Restore(batch), _) => return self.restore(group, batch),
            (Op::Split(split), _) => self.split(group, split),
            (Op::Freeze(expected), _) => self.unchanged_range(group, expected).is_frozen = true,
            (Op::Seal(expected), _) => self.unchanged_range(group, expected).is_sealed = true,
            (Op::Merge(merge), _) => self.merge(group, merge.state.descriptor.id),
            _ => {}
        }
        Vec::new()
    }
}

fn is_refusal(outcome: &Outcome) -> bool {
    matches!(
        outcome,
        Outcome::WrongRange(_) | Outcome::Frozen(()) | Outcome::Locked(_) | Outcome::Rejected(())
    )
}
