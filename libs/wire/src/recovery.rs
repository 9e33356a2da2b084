//! The progress of a member's recovery work, which the operator shows in the resource's status.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The [`MemberProblem::code`](crate::MemberProblem::code) of a member whose recovery work has made no progress for a minute.
pub const RECOVERY_STALLED: &str = "RecoveryStalled";

/// Begins the log message of a member that keeps dying while it applies one log entry. The operator
/// quotes that message from the container's termination message. It contains no quotation mark.
pub const DIED_AT_ENTRY: &str = "the member died repeatedly while applying";

/// Work that grows with the data and that a member is doing now, such as receiving a snapshot or replaying a log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryProgress {
    /// A phrase that follows "the member is", such as "receiving a snapshot".
    pub activity: String,
    /// What `done` and `total` count, as a plural noun, such as "keys". See [`RecoveryProgress::BYTES`].
    pub unit: String,
    /// How much is done. It changes whenever the work advances.
    pub done: u64,
    /// How much there is in all, if the member knows. It may grow while clients write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<u64>,
}

impl RecoveryProgress {
    /// The unit of work that is measured in bytes. It is shown in MiB.
    pub const BYTES: &str = "bytes";

    pub fn new(activity: &str, unit: &str, done: u64, total: Option<u64>) -> Self {
        RecoveryProgress {
            activity: activity.into(),
            unit: unit.into(),
            done,
            total,
        }
    }

    /// How far the work is, such as "3 of 20 MiB".
    pub fn amount(&self) -> String {
        let (unit, scale) = if self.unit == Self::BYTES {
            ("MiB", 1 << 20)
        } else {
            (self.unit.as_str(), 1)
        };
        let done = self.done / scale;
        match self.total {
            Some(total) => format!("{done} of {} {unit}", total.div_ceil(scale)),
            None => format!("{done} {unit}"),
        }
    }
}

impl fmt::Display for RecoveryProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.activity, self.amount())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_shown_in_mebibytes_and_other_units_as_they_are() {
        let bytes = RecoveryProgress::new("receiving", "bytes", 3 << 19, Some(5 << 19));
        assert_eq!(bytes.to_string(), "receiving (1 of 3 MiB)");
        let keys = RecoveryProgress::new("loading", "keys", 12, None);
        assert_eq!(keys.to_string(), "loading (12 keys)");
    }
}
