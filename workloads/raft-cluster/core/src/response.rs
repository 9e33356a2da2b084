//! The response to a RaftCluster write command. Client sessions cache it for retries, so it holds no keys or values.

use bytes::Bytes;
use prost::Message;

/// The response to a command.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct CommandResponse {
    /// The revision of the command, or the store's current one if the command changed nothing.
    #[prost(uint64, tag = "1")]
    pub revision: u64,
    /// The outcome.
    #[prost(oneof = "Verdict", tags = "2, 3, 4, 5")]
    pub verdict: Option<Verdict>,
}

/// The outcome of a command.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum Verdict {
    /// All conditions held and all operations were applied.
    #[prost(message, tag = "2")]
    Applied(Applied),
    /// A condition failed and nothing changed.
    #[prost(message, tag = "3")]
    Failed(Failed),
    /// The command is invalid and nothing changed. The text gives the reason.
    #[prost(string, tag = "4")]
    Rejected(String),
    /// An alarm or an import forbids writes, and nothing changed. It holds an `EtcdError`'s number.
    #[prost(uint32, tag = "5")]
    Refused(u32),
}

/// The results of an applied command.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Applied {
    /// One for each operation, in order.
    #[prost(message, repeated, tag = "1")]
    pub results: Vec<OperationResult>,
}

/// The result of one operation.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct OperationResult {
    /// The key's `mod_revision` before this command, or 0 if it did not exist.
    #[prost(uint64, tag = "1")]
    pub previous: u64,
}

/// The first condition that failed.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Failed {
    /// The condition's index.
    #[prost(uint32, tag = "1")]
    pub condition: u32,
    /// The key's `mod_revision`, or 0 if it does not exist.
    #[prost(uint64, tag = "2")]
    pub found: u64,
}

impl CommandResponse {
    pub(crate) fn new(revision: u64, verdict: Verdict) -> Self {
        Self {
            revision,
            verdict: Some(verdict),
        }
    }

    /// Encodes the response for the group to store and return.
    pub fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// Decodes what [`CommandResponse::to_bytes`] wrote, possibly on a member of another version.
    pub fn from_bytes(bytes: &[u8]) -> Result<(u64, Verdict), prost::DecodeError> {
        let response = Self::decode(bytes)?;
        let unknown = || {
            Verdict::Rejected("its response has a version that this member does not support".into())
        };
        Ok((response.revision, response.verdict.unwrap_or_else(unknown)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_round_trips() {
        let responses = [
            CommandResponse::new(
                9,
                Verdict::Applied(Applied {
                    results: vec![OperationResult { previous: 3 }],
                }),
            ),
            CommandResponse::new(
                9,
                Verdict::Failed(Failed {
                    condition: 1,
                    found: 4,
                }),
            ),
            CommandResponse::new(0, Verdict::Rejected("no".into())),
        ];
        for response in responses {
            let read = CommandResponse::from_bytes(&response.to_bytes()).unwrap();
            assert_eq!(CommandResponse::new(read.0, read.1), response);
        }
    }

    #[test]
    fn unknown_verdict_is_rejected() {
        let bytes = CommandResponse {
            revision: 7,
            verdict: None,
        }
        .to_bytes();
        assert!(matches!(
            CommandResponse::from_bytes(&bytes).unwrap(),
            (7, Verdict::Rejected(_))
        ));
    }
}
