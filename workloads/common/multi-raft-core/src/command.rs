//! Raft entry commands: a workload's command plus its client session. Time and limits are stored in the command, so that
//! every member applies it identically.

use bytes::Bytes;
use prost::Message as _;
use quorate_raft::Payload;
use sha2::{Digest as _, Sha256};

use crate::proto::CodecError;
use crate::request::{Request, Write};

/// One command of a group's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Command {
    /// Leader time ([`quorate_raft::Raft::leader_time`]) at the proposal, in milliseconds. No wall clock is involved.
    pub leader_time_ms: u64,
    pub body: Body,
}

/// What a command does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Body {
    /// Opens a session.
    Open {
        /// How long the session lives after its last write.
        lifetime_ms: u64,
        /// The session limit.
        max_sessions: u64,
    },
    /// Closes a session.
    Close {
        /// The session id.
        session: u64,
    },
    /// A command of the state machine.
    Write {
        /// Deduplicates retries.
        session: Option<SessionWrite>,
        /// Opaque command for the state machine.
        command: Bytes,
        /// The feature level that the command requires; 0 if none.
        level: u32,
    },
    /// Raises the group's feature level.
    RaiseLevel(u32),
    /// Follows a loss of committed entries; see [`crate::StateMachine::finish_rebuild`].
    Rebuilt,
}

/// Identifies a write by client session and sequence number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SessionWrite {
    pub id: u64,
    /// The sequence number within the session.
    pub sequence: u64,
    /// Distinguishes a retry from a different request that reuses the sequence number.
    pub digest: Bytes,
}

/// Decodes the client request in a log entry, if any. For code that inspects a log, such as the simulator.
pub fn request_in(entry: &Payload) -> Option<Request> {
    let Payload::Command(bytes) = entry else {
        return None;
    };
    Some(match Command::decode(bytes.clone()).ok()?.body {
        Body::Write {
            session, command, ..
        } => Request::Write(Write {
            session: session.map(|session| (session.id, session.sequence)),
            command,
        }),
        Body::Open { lifetime_ms, .. } => Request::OpenSession { lifetime_ms },
        Body::Close { session } => Request::CloseSession { session },
        Body::RaiseLevel(level) => Request::RaiseLevel { level },
        Body::Rebuilt => return None,
    })
}

impl Body {
    pub(crate) fn write(write: Write, level: u32) -> Self {
        let session = write.session.map(|(id, sequence)| SessionWrite {
            id,
            sequence,
            digest: digest(&write.command),
        });
        Self::Write {
            session,
            command: write.command,
            level,
        }
    }
}

/// SHA-256 truncated to 128 bits. A cached outcome must never go to a different request, even one crafted to collide.
fn digest(command: &[u8]) -> Bytes {
    Bytes::copy_from_slice(&Sha256::digest(command)[..16])
}

impl Command {
    /// The encoded [`Body::Rebuilt`].
    pub(crate) fn rebuilt() -> Bytes {
        let command = Self {
            leader_time_ms: 0,
            body: Body::Rebuilt,
        };
        command.encode()
    }

    pub(crate) fn encode(&self) -> Bytes {
        let body = match &self.body {
            Body::Open {
                lifetime_ms,
                max_sessions,
            } => BodyProto::Open(OpenProto {
                lifetime_ms: *lifetime_ms,
                max_sessions: *max_sessions,
            }),
            Body::Close { session } => BodyProto::Close(*session),
            Body::RaiseLevel(level) => BodyProto::Raise(*level),
            Body::Rebuilt => BodyProto::Rebuilt(()),
            Body::Write {
                session,
                command,
                level,
            } => BodyProto::Write(WriteProto {
                session: session.as_ref().map(|session| SessionProto {
                    id: session.id,
                    sequence: session.sequence,
                    digest: session.digest.clone(),
                }),
                command: command.clone(),
                level: *level,
            }),
        };
        CommandProto {
            leader_time_ms: self.leader_time_ms,
            body: Some(body),
        }
        .encode_to_vec()
        .into()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, CodecError> {
        let command = CommandProto::decode(bytes)?;
        let body = match command
            .body
            .ok_or(CodecError::Missing("a command's kind"))?
        {
            BodyProto::Open(open) => Body::Open {
                lifetime_ms: open.lifetime_ms,
                max_sessions: open.max_sessions,
            },
            BodyProto::Close(session) => Body::Close { session },
            BodyProto::Raise(level) => Body::RaiseLevel(level),
            BodyProto::Rebuilt(()) => Body::Rebuilt,
            BodyProto::Write(write) => Body::Write {
                session: write.session.map(|session| SessionWrite {
                    id: session.id,
                    sequence: session.sequence,
                    digest: session.digest,
                }),
                command: write.command,
                level: write.level,
            },
        };
        Ok(Self {
            leader_time_ms: command.leader_time_ms,
            body,
        })
    }
}

#[derive(Clone, PartialEq, prost::Message)]
struct CommandProto {
    #[prost(uint64, tag = "1")]
    leader_time_ms: u64,
    #[prost(oneof = "BodyProto", tags = "2, 3, 4, 5, 6")]
    body: Option<BodyProto>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum BodyProto {
    #[prost(message, tag = "2")]
    Open(OpenProto),
    #[prost(uint64, tag = "3")]
    Close(u64),
    #[prost(message, tag = "4")]
    Write(WriteProto),
    #[prost(uint32, tag = "5")]
    Raise(u32),
    #[prost(message, tag = "6")]
    Rebuilt(()),
}

#[derive(Clone, PartialEq, prost::Message)]
struct OpenProto {
    #[prost(uint64, tag = "1")]
    lifetime_ms: u64,
    #[prost(uint64, tag = "2")]
    max_sessions: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct WriteProto {
    #[prost(message, optional, tag = "1")]
    session: Option<SessionProto>,
    #[prost(bytes = "bytes", tag = "2")]
    command: Bytes,
    #[prost(uint32, tag = "3")]
    level: u32,
}

#[derive(Clone, PartialEq, prost::Message)]
struct SessionProto {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "2")]
    sequence: u64,
    #[prost(bytes = "bytes", tag = "3")]
    digest: Bytes,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn commands_round_trip() {
        let write = |session| {
            let command = Bytes::from_static(b"set");
            Body::write(Write { session, command }, 2)
        };
        let bodies = [
            Body::Open {
                lifetime_ms: 1,
                max_sessions: 2,
            },
            Body::Close { session: 0 },
            Body::RaiseLevel(2),
            write(None),
            write(Some((3, 0))),
        ];
        for body in bodies {
            let command = Command {
                leader_time_ms: 5,
                body,
            };
            assert_eq!(Command::decode(command.encode()), Ok(command));
        }
        assert_eq!(
            Command::decode(Bytes::new()),
            Err(CodecError::Missing("a command's kind"))
        );
    }

    #[test]
    fn different_commands_have_different_digests() {
        assert_eq!(digest(b"a"), digest(b"a"));
        assert_ne!(digest(b"a"), digest(b"b"));
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = Command::decode(bytes.into());
        }
    }
}
