//! The key space of a whole region, by blocking requests. Nothing is isolated or undone across keys.

use quorate_resp::Reply;

use super::call::Call;
use super::executor::{
    KeyCommand, Keyspace, Mode, Run, Spec, execute, outcome_bytes, validate_all,
};
use super::failure::{Failure, Result, check_reply_size};
use super::{Pipeline, Replies, Shared};
use crate::api::{Command, Error, Outcome};
use crate::pipeline::Publication;

/// The most commands that are submitted together. Each read can return a value of the largest size.
const READ_BATCH: usize = 32;
const WRITE_BATCH: usize = 512;

const CROSS_SLOT: &str = "CROSSSLOT this request cannot run isolated on one member; give its keys the same hash tag, \
    or run it key by key with spec.strictIsolation: false";
const NOT_YET: &str = "TRYAGAIN this request cannot run isolated until the members have caught up and moved the keys with hash tags";

type Response<T> = std::result::Result<T, Error>;
type Submit<'a> = &'a dyn Fn(Vec<Command>) -> Vec<Response<Vec<Outcome>>>;

/// Runs what a replica has returned as [`Replies::is_remote`].
pub struct RemoteKeyspace<'a> {
    /// Runs each command on its first replica, and waits for the results.
    pub submit: Submit<'a>,
    /// See [`Replies::requires_single_winner`].
    pub requires_single_winner: bool,
}

impl Replies {
    /// The refusal of what the replica has returned as [`Replies::is_remote`], if a
    /// [`RemoteKeyspace`] would run it with less isolation than Redis does. Commands without keys,
    /// such as `FLUSHDB`, are not atomic across the shards of a Redis Cluster either.
    #[must_use]
    pub fn refusal(&self, pipeline: &Pipeline) -> Option<Self> {
        let count = if pipeline.is_transaction {
            pipeline.count()
        } else {
            let mut reader = pipeline.reader();
            let args = reader.read()?;
            let is_harmless = |it: Spec| it.has_one_key(args) || matches!(it.run, Run::NoKey(_));
            if Spec::of(args).is_ok_and(is_harmless) {
                return None;
            }
            1
        };
        let mut output = Vec::new();
        let error = if self.is_temporary {
            NOT_YET
        } else {
            CROSS_SLOT
        };
        Reply::new(&mut output, pipeline.version()).error(error);
        Some(Self {
            output,
            count,
            ..Self::default()
        })
    }
}

impl RemoteKeyspace<'_> {
    /// Runs the transaction, or at least the first command of the pipeline.
    pub fn execute(mut self, pipeline: &Pipeline, shared: &Shared, now_ms: u64) -> Result<Replies> {
        // Nothing can be undone, so no reply is refused for its room.
        Ok(execute(&mut self, pipeline, shared, now_ms, usize::MAX)??)
    }

    fn call(&self, command: Command) -> Response<Vec<Outcome>> {
        (self.submit)(vec![command])
            .pop()
            .expect("each command has a result")
    }

    /// Sends a command with one key to that key's first replica.
    fn forward(&self, call: &mut Call<'_>) -> Result {
        let mut pipeline = Pipeline::new(call.database, call.reply.version);
        pipeline.push(Spec::of(call.args)?, call.args);
        let replies = Replies::of(self.call(pipeline.into())?)?;
        if replies.is_remote {
            return Err(Failure::NotLocal.to_string().into());
        }
        call.reply.out.extend(replies.output);
        Ok(())
    }
}

impl Keyspace for RemoteKeyspace<'_> {
    fn mode(&self) -> Mode {
        Mode::Remote
    }

    fn refuses_conditional_writes(&self) -> bool {
        self.requires_single_winner
    }

    fn run_on_key(&mut self, _: KeyCommand, call: &mut Call<'_>) -> Result {
        self.forward(call)
    }

    fn run_all(&mut self, commands: Vec<Command>) -> Result<Vec<Outcome>> {
        validate_all(&commands)?;
        let batch = if commands.iter().all(Command::is_write) {
            WRITE_BATCH
        } else {
            READ_BATCH
        };
        let (mut outcomes, mut bytes) = (Vec::with_capacity(commands.len()), 0);
        for result in commands
            .chunks(batch)
            .flat_map(|it| (self.submit)(it.to_vec()))
        {
            outcomes.extend(result?.pop().inspect(|it| bytes += outcome_bytes(it)));
            check_reply_size(bytes)?;
        }
        Ok(outcomes)
    }

    fn key_version(&mut self, call: &mut Call<'_>) -> Result {
        self.forward(call)
    }

    fn publish(&mut self, _: Publication, call: &mut Call<'_>) -> Result {
        self.forward(call)
    }

    fn atomically(&mut self, body: &mut dyn FnMut(&mut dyn Keyspace) -> Result) -> Result {
        body(self)
    }

    /// Each command is a step of its own, on its key's replica.
    fn is_full(&self) -> bool {
        false
    }

    fn written_bytes(&self) -> usize {
        0
    }
}
