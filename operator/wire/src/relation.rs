//! Constraints between two limits, defined once for the CRD and the members.

use crate::Limit;

/// One limit is larger than another of the same block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Relation {
    /// The one that a refusal names first.
    pub larger: Limit,
    /// How much larger.
    pub least: Least,
    /// The limit that it is compared with.
    pub smaller: Limit,
    /// The reason, appended to the error message.
    pub why: &'static str,
}

/// How much larger a limit is than another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Least {
    /// At least this many times as large.
    Times(u32),
    /// Strictly greater.
    More,
}

impl Relation {
    /// Whether two values satisfy the constraint.
    pub fn holds(&self, larger: u64, smaller: u64) -> bool {
        match self.least {
            Least::Times(times) => larger >= smaller.saturating_mul(times.into()),
            Least::More => larger > smaller,
        }
    }

    /// The same as a CEL expression on their block.
    pub fn rule(&self) -> String {
        let (larger, smaller) = (self.larger.key(), self.smaller.key());
        match self.least {
            Least::Times(1) => format!("self.{larger} >= self.{smaller}"),
            Least::Times(times) => format!("self.{larger} >= {times} * self.{smaller}"),
            Least::More => format!("self.{larger} > self.{smaller}"),
        }
    }

    /// The constraint as text that follows the larger field's name: `must be at least maxValueBytes: ...`.
    pub fn demand(&self) -> String {
        let (smaller, why) = (self.smaller.key(), self.why);
        match self.least {
            Least::Times(1) => format!("must be at least {smaller}: {why}"),
            Least::Times(times) => format!("must be at least {times} times {smaller}: {why}"),
            Least::More => format!("must be more than {smaller}: {why}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::group_limits::{ELECTION_OUTLASTS_HEARTBEATS, MORE_IS_COMPACTED_THAN_KEPT};

    #[test]
    fn a_relation_is_one_to_all_readers() {
        let five_times = ELECTION_OUTLASTS_HEARTBEATS;
        assert!(five_times.holds(500, 100) && !five_times.holds(499, 100));
        assert!(!five_times.holds(u64::MAX - 1, u64::MAX));
        assert_eq!(
            five_times.rule(),
            "self.electionTimeoutMs >= 5 * self.heartbeatIntervalMs"
        );
        let demand = five_times.demand();
        assert!(demand.starts_with("must be at least 5 times heartbeatIntervalMs: "));
        let more = MORE_IS_COMPACTED_THAN_KEPT;
        assert!(more.holds(2, 1) && !more.holds(1, 1));
        assert_eq!(more.rule(), "self.compactAfterEntries > self.keepEntries");
        assert!(more.demand().starts_with("must be more than keepEntries: "));
    }
}
