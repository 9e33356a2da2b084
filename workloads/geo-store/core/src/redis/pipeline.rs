//! Redis commands and their replies as they travel between a listener and a replica.

use quorate_resp::{Args, Limits, Parser, Reply, Version};

use super::commands::Spec;
use super::database::stored_key;
use crate::api::{Command, Outcome, Response};
use crate::replica::KeyHash;

/// Commands that run in order. Its owner has checked their sizes.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Pipeline {
    /// The requests, in RESP.
    #[prost(bytes = "vec", tag = "1")]
    pub commands: Vec<u8>,
    /// The hash of its first stored key, which decides the replica.
    #[prost(fixed64, optional, tag = "2")]
    pub key_hash: Option<u64>,
    /// The number of commands that only read.
    #[prost(uint32, tag = "3")]
    pub reads: u32,
    /// The number of commands that may write.
    #[prost(uint32, tag = "4")]
    pub writes: u32,
    /// The selected database.
    #[prost(uint32, tag = "5")]
    pub database: u32,
    /// Whether the replies use RESP3.
    #[prost(bool, tag = "6")]
    pub is_resp3: bool,
    /// Whether it is the body of a `MULTI`, and has one reply.
    #[prost(bool, tag = "7")]
    pub is_transaction: bool,
    /// The conditions of a transaction.
    #[prost(message, repeated, tag = "8")]
    pub watches: Vec<Watch>,
    /// How often it has been forwarded.
    #[prost(uint32, tag = "9")]
    pub hops: u32,
    /// The hash of its first key's hash tag.
    #[prost(fixed64, optional, tag = "10")]
    pub tag_hash: Option<u64>,
}

/// A watched key.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Watch {
    /// The stored key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The reply of the internal command `KEYVERSION`.
    #[prost(bytes = "vec", tag = "2")]
    pub version: Vec<u8>,
}

/// The result of a [`Pipeline`]. A long one may stop early.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Replies {
    /// The replies, in RESP.
    #[prost(bytes = "vec", tag = "1")]
    pub output: Vec<u8>,
    /// How many commands ran.
    #[prost(uint32, tag = "2")]
    pub count: u32,
    /// Whether the next command, or the transaction, needs a [`super::RemoteKeyspace`].
    #[prost(bool, tag = "3")]
    pub is_remote: bool,
    /// Whether that is because a member of the region runs release 3.
    #[prost(bool, tag = "4")]
    pub has_old_members: bool,
    /// Whether a later attempt may find the keys on one replica.
    #[prost(bool, tag = "5")]
    pub is_temporary: bool,
}

impl Pipeline {
    /// An empty pipeline.
    pub fn new(database: u32, version: Version) -> Self {
        Self {
            database,
            is_resp3: version == Version::Resp3,
            ..Self::default()
        }
    }

    /// The protocol of the replies.
    pub fn version(&self) -> Version {
        if self.is_resp3 {
            Version::Resp3
        } else {
            Version::Resp2
        }
    }

    /// The number of commands.
    pub fn count(&self) -> u32 {
        self.reads.saturating_add(self.writes)
    }

    /// Appends a command, whose arity has been checked.
    pub fn push(&mut self, spec: Spec, args: Args<'_>) {
        if self.key_hash.is_none()
            && let Some(key) = spec.first_key(args)
        {
            self.route_by(&stored_key(self.database, key));
        }
        if spec.writes {
            self.writes += 1;
        } else {
            self.reads += 1;
        }
        let mut out = Reply::new(&mut self.commands, Version::Resp2);
        out.array(args.len());
        args.iter().for_each(|arg| out.bulk(arg));
    }

    /// Makes this stored key decide the replica.
    pub fn route_by(&mut self, key: &[u8]) {
        let hash = KeyHash::of(key);
        (self.key_hash, self.tag_hash) = (Some(hash.key), hash.tag);
    }

    /// Appends a command that the caller has built.
    ///
    /// # Panics
    /// If the command is unknown or has the wrong number of arguments.
    #[must_use]
    pub fn with(mut self, words: &[&[u8]]) -> Self {
        let request = quorate_resp::Request::of(words);
        self.push(
            Spec::of(request.args()).expect("the command is valid"),
            request.args(),
        );
        self
    }

    /// The commands from this index on.
    #[must_use]
    pub fn skip(&self, count: u32) -> Self {
        let (mut rest, mut reader, mut index) =
            (Self::new(self.database, self.version()), self.reader(), 0);
        while let Some(args) = reader.read() {
            if index >= count {
                rest.push(
                    Spec::of(args).expect("it was checked when it was added"),
                    args,
                );
            }
            index += 1;
        }
        rest
    }

    /// Whether each command has exactly one key.
    pub(crate) fn has_only_single_keys(&self) -> bool {
        let mut reader = self.reader();
        while let Some(args) = reader.read() {
            if !Spec::of(args).is_ok_and(|spec| spec.has_one_key(args)) {
                return false;
            }
        }
        true
    }

    pub(crate) fn needs_space(&self) -> bool {
        let mut reader = self.reader();
        while let Some(args) = reader.read() {
            if Spec::of(args).is_ok_and(|spec| spec.needs_space()) {
                return true;
            }
        }
        false
    }

    pub(super) fn reader(&self) -> CommandReader<'_> {
        let size = self.commands.len();
        CommandReader {
            parser: Parser::new(Limits {
                arguments: size,
                bulk: size,
                request: size,
            }),
            rest: &self.commands,
        }
    }
}

/// Parses the commands of a pipeline.
pub(super) struct CommandReader<'a> {
    parser: Parser,
    rest: &'a [u8],
}

impl CommandReader<'_> {
    pub fn read(&mut self) -> Option<Args<'_>> {
        let length = self.parser.read(self.rest).ok()??;
        Some(self.parser.args(self.rest.split_off(..length)?)).filter(|args| !args.is_empty())
    }
}

impl Replies {
    pub(crate) fn mixed_releases() -> Self {
        Self {
            is_remote: true,
            has_old_members: true,
            is_temporary: true,
            ..Self::default()
        }
    }

    /// The replies in the outcomes of a [`Command::Redis`].
    pub fn of(mut outcomes: Vec<Outcome>) -> Result<Self, super::Failure> {
        match outcomes.pop() {
            Some(Outcome::Redis(replies)) => Ok(replies),
            _ => Err(super::failure::UNEXPECTED.into()),
        }
    }
}

impl From<Pipeline> for Command {
    fn from(pipeline: Pipeline) -> Self {
        Self::Redis(Box::new(pipeline))
    }
}

impl From<Replies> for Response {
    fn from(replies: Replies) -> Self {
        Self {
            outcomes: vec![Outcome::Redis(replies)],
            session: None,
        }
    }
}
