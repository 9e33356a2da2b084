//! Constraints between two numeric settings, such as the election timeout and the heartbeat interval. They are defined once, for
//! the CRD's CEL rules and the servers' own validation.

use crate::Limit;

/// A constraint that one numeric setting is larger than another in the same block of the spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Constraint {
    /// The setting that must be larger. The error message names it first.
    pub larger: Limit,
    /// How `larger` must compare with `smaller`.
    pub comparison: Comparison,
    /// The limit that it is compared with.
    pub smaller: Limit,
    /// The reason, appended to the error message.
    pub why: &'static str,
}

/// By how much one setting must exceed the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// At least this many times as large.
    AtLeastTimes(u32),
    /// Strictly greater.
    Greater,
}

impl Constraint {
    /// Whether two values satisfy the constraint.
    pub fn holds(&self, larger: u64, smaller: u64) -> bool {
        match self.comparison {
            Comparison::AtLeastTimes(times) => larger >= smaller.saturating_mul(times.into()),
            Comparison::Greater => larger > smaller,
        }
    }

    /// The same as a CEL expression on their block.
    pub fn rule(&self) -> String {
        let (larger, smaller) = (self.larger.key(), self.smaller.key());
        match self.comparison {
            Comparison::AtLeastTimes(1) => format!("self.{larger} >= self.{smaller}"),
            Comparison::AtLeastTimes(times) => format!("self.{larger} >= {times} * self.{smaller}"),
            Comparison::Greater => format!("self.{larger} > self.{smaller}"),
        }
    }

    /// The constraint as text that follows the larger field's name: `must be at least maxValueBytes: ...`.
    pub fn requirement(&self) -> String {
        let (smaller, why) = (self.smaller.key(), self.why);
        match self.comparison {
            Comparison::AtLeastTimes(1) => format!("must be at least {smaller}: {why}"),
            Comparison::AtLeastTimes(times) => {
                format!("must be at least {times} times {smaller}: {why}")
            }
            Comparison::Greater => format!("must be more than {smaller}: {why}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::group_limits::{
        COMPACTION_THRESHOLD_EXCEEDS_KEPT, ELECTION_TIMEOUT_EXCEEDS_HEARTBEATS,
    };

    #[test]
    fn check_cel_rule_and_message_agree() {
        let five_times = ELECTION_TIMEOUT_EXCEEDS_HEARTBEATS;
        assert!(five_times.holds(500, 100) && !five_times.holds(499, 100));
        assert!(!five_times.holds(u64::MAX - 1, u64::MAX));
        assert_eq!(
            five_times.rule(),
            "self.electionTimeoutMs >= 5 * self.heartbeatIntervalMs"
        );
        let demand = five_times.requirement();
        assert!(demand.starts_with("must be at least 5 times heartbeatIntervalMs: "));
        let more = COMPACTION_THRESHOLD_EXCEEDS_KEPT;
        assert!(more.holds(2, 1) && !more.holds(1, 1));
        assert_eq!(more.rule(), "self.compactAfterEntries > self.keepEntries");
        assert!(
            more.requirement()
                .starts_with("must be more than keepEntries: ")
        );
    }
}
