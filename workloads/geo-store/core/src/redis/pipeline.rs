//! Builds and reads the commands of a [`Pipeline`].

use quorate_resp::{Args, Limits, Parser, Reply, Version};

use super::executor::Spec;
use crate::api::{Command, Operation, Outcome, Response};
use crate::database::stored_key;
use crate::pipeline::{Pipeline, Replies};
use crate::replica::KeyHash;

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
        !self.any(|args| !Spec::of(args).is_ok_and(|it| it.has_one_key(args)))
    }

    /// Visits the stored key of each command's first key.
    pub(crate) fn visit_first_keys(&self, mut visit: impl FnMut(&[u8])) {
        let mut reader = self.reader();
        while let Some(args) = reader.read() {
            if let Some(key) = Spec::of(args).ok().and_then(|it| it.first_key(args)) {
                visit(&stored_key(self.database, key));
            }
        }
    }

    fn needs_space(&self) -> bool {
        self.any(|args| Spec::of(args).is_ok_and(|it| it.needs_space()))
    }

    pub(super) fn is_conditional(&self) -> bool {
        !self.watches.is_empty()
            || self.any(|args| Spec::of(args).is_ok_and(|it| it.is_conditional(args)))
    }

    fn any(&self, holds: fn(Args<'_>) -> bool) -> bool {
        let mut reader = self.reader();
        while let Some(args) = reader.read() {
            if holds(args) {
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
    /// The replies in the outcomes of a [`Command::Redis`].
    pub fn of(mut outcomes: Vec<Outcome>) -> Result<Self, super::Failure> {
        match outcomes.pop() {
            Some(Outcome::Redis(replies)) => Ok(replies),
            _ => Err(super::failure::UNEXPECTED.into()),
        }
    }
}

impl Command {
    /// Whether it may add data, and is therefore refused on a full disk.
    #[must_use]
    pub fn needs_space(&self) -> bool {
        use Operation::{Add, Increment, Set};
        if let Self::Redis(pipeline) = self {
            return pipeline.needs_space();
        }
        self.operations()
            .any(|it| matches!(it, Increment { .. } | Add { .. } | Set { .. }))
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
