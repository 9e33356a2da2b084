//! Why a job or an attempt stopped: a cause that decisions read, and a detail for users.
//!
//! The rows of feature level 4 have one string for both, and 0.6.0 refuses further fields. The cause
//! is therefore stored as a fixed prefix of that string, and decoded when the row is read.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::job::printable;

/// The causes that affect scheduling.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopCause {
    /// The deadline of a drain passed. The detail is the worker's name.
    Drain,
    /// A rollout restarted the worker. The detail is the rollout's ID.
    Rollout,
    /// The worker ended without reporting the attempt.
    LeaseExpired,
    /// The API server refused the Pod.
    PodRefused,
}

impl StopCause {
    const ALL: [Self; 4] = [
        Self::Drain,
        Self::Rollout,
        Self::LeaseExpired,
        Self::PodRefused,
    ];

    /// Part of the stored format. The words that users see are in the `Display` of [`JobMessage`].
    fn stored_prefix(self) -> &'static str {
        match self {
            Self::Drain => "it was requeued by the drain of worker ",
            Self::Rollout => "its worker was restarted by rollout ",
            Self::LeaseExpired => "the lease of worker ",
            Self::PodRefused => "its Pod was refused: ",
        }
    }

    /// The cause of a stored string, and its detail.
    fn decode(stored: &str) -> Option<(Self, &str)> {
        let mut causes = Self::ALL.into_iter();
        causes.find_map(|cause| Some((cause, stored.strip_prefix(cause.stored_prefix())?)))
    }
}

/// The message of a job or an attempt. Text converts to one without a cause.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct JobMessage {
    cause: Option<StopCause>,
    detail: String,
}

impl JobMessage {
    pub fn new(cause: StopCause, detail: &str) -> Self {
        Self {
            cause: Some(cause),
            detail: printable(detail),
        }
    }

    pub fn is(&self, cause: StopCause) -> bool {
        self.cause == Some(cause)
    }

    /// Whether a drain or a rollout ended the attempt. That counts against neither job nor node.
    pub fn is_maintenance(&self) -> bool {
        self.is(StopCause::Drain) || self.is(StopCause::Rollout)
    }

    /// The ID of the rollout that ended the attempt.
    pub fn rollout(&self) -> Option<&str> {
        self.is(StopCause::Rollout).then_some(self.detail.as_str())
    }

    /// Shortens it, and removes its control characters.
    pub fn into_printable(self) -> Self {
        match self.cause {
            Some(_) => self,
            None => printable(&self.detail).into(),
        }
    }
}

impl From<String> for JobMessage {
    fn from(mut detail: String) -> Self {
        // A node's text must not gain a cause when the next leader reads the row.
        if StopCause::decode(&detail).is_some() {
            detail.insert(0, ' ');
        }
        Self {
            cause: None,
            detail,
        }
    }
}

impl From<&str> for JobMessage {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl fmt::Display for JobMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let detail = &self.detail;
        match self.cause {
            None => f.write_str(detail),
            Some(StopCause::Drain) => write!(f, "it was requeued by the drain of worker {detail}"),
            Some(StopCause::Rollout) => write!(f, "its worker was restarted by rollout {detail}"),
            Some(StopCause::LeaseExpired) => write!(f, "the lease of worker {detail}"),
            Some(StopCause::PodRefused) => write!(f, "its Pod was refused: {detail}"),
        }
    }
}

impl Serialize for JobMessage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let prefix = self.cause.map_or("", StopCause::stored_prefix);
        serializer.collect_str(&format_args!("{prefix}{}", self.detail))
    }
}

impl<'de> Deserialize<'de> for JobMessage {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let stored = String::deserialize(deserializer)?;
        Ok(match StopCause::decode(&stored) {
            Some((cause, detail)) => Self::new(cause, detail),
            None => stored.into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::StopCause::{Drain, LeaseExpired, PodRefused, Rollout};
    use super::*;

    #[test]
    fn causes_are_stored_as_release_0_6_stores_them() {
        for (stored, cause, detail) in [
            ("it was requeued by the drain of worker w-0", Drain, "w-0"),
            ("its worker was restarted by rollout a1", Rollout, "a1"),
            ("the lease of worker w expired", LeaseExpired, "w expired"),
            ("its Pod was refused: quota", PodRefused, "quota"),
        ] {
            let message = JobMessage::new(cause, detail);
            assert_eq!(json!(message), stored);
            assert_eq!(from_value::<JobMessage>(json!(stored)).unwrap(), message);
        }
    }

    #[test]
    fn text_that_resembles_a_cause_never_gets_one() {
        let text = "it was requeued by the drain of worker\nw-0";
        let message = JobMessage::from(text).into_printable();
        assert!(!message.is_maintenance());
        assert_eq!(from_value::<JobMessage>(json!(message)).unwrap(), message);
    }
}
