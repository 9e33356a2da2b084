//! The key space of the first replica, within one step of its node.

use quorate_store::Read;

use super::call::{Call, total};
use super::executor::{KeyCommand, Keyspace, Mode, outcome_bytes};
use super::failure::{Failure, Result, check_reply_size};
use crate::api::{Command, Operation, Outcome};
use crate::causal::{Dot, Partition};
use crate::database::stored_key;
use crate::partition_set::PartitionSet;
use crate::pipeline::Publication;
use crate::replica::{Delta, KeyHash, Replica};

/// After this many bytes of updates a pipeline stops early.
const MAX_DELTA_BYTES: usize = 16 << 20;
/// What a write counts as besides its delta, for its record in the undo journal.
const JOURNAL_BYTES: usize = 128;

pub struct LocalKeyspace<'a, S> {
    pub replica: &'a mut Replica<S>,
    pub is_stable: &'a dyn Fn(Partition, Dot) -> bool,
    pub now_ms: u64,
    /// The partitions of which this is the first replica.
    pub allowed: PartitionSet,
    /// The sources whose moved keys have not all arrived.
    pub awaited: PartitionSet,
    /// See [`Keyspace::refuses_conditional_writes`].
    pub refuses_conditional_writes: bool,
    /// Whether a command was stopped by a key of an awaited source.
    pub must_wait: bool,
    /// The partitions that commands have used.
    pub used: PartitionSet,
    pub deltas: Vec<Delta>,
    pub delta_bytes: usize,
    pub published: Vec<Publication>,
}

impl<S: Read> LocalKeyspace<'_, S> {
    fn enter(&mut self, partition: Partition, sources: PartitionSet) -> Result {
        if !self.allowed.contains(partition) {
            return Err(Failure::NotLocal);
        }
        if self.awaited.intersects(sources) {
            self.must_wait = true;
            return Err(Failure::NotLocal);
        }
        self.used.insert(partition);
        Ok(())
    }

    fn add(&mut self, deltas: Vec<Delta>) {
        self.delta_bytes += deltas.iter().map(Delta::len).sum::<usize>();
        self.deltas.extend(deltas);
    }
}

impl<S: Read> Keyspace for LocalKeyspace<'_, S> {
    fn mode(&self) -> Mode {
        Mode::Local
    }

    fn is_full(&self) -> bool {
        self.delta_bytes > MAX_DELTA_BYTES
    }

    fn written_bytes(&self) -> usize {
        self.delta_bytes + self.deltas.len() * JOURNAL_BYTES
    }

    fn refuses_conditional_writes(&self) -> bool {
        self.refuses_conditional_writes
    }

    fn run_on_key(&mut self, run: KeyCommand, call: &mut Call<'_>) -> Result {
        let (args, start) = (call.args, call.reply.out.len());
        let key = stored_key(call.database, &args[1]);
        let hash = KeyHash::of(&key);
        let (partition, sources) = self.replica.place(hash);
        self.enter(partition, sources)?;
        if call.name == "get"
            && let Some(value) = self.replica.try_get(&key, hash, self.now_ms)?
        {
            call.optional(value.as_deref())?;
            return call.check_reply(start);
        }
        let deltas = self
            .replica
            .access(&key, hash, self.is_stable, self.now_ms, |key| {
                run(key, call)?;
                call.check_reply(start)
            })?;
        self.add(deltas);
        Ok(())
    }

    fn run_all(&mut self, commands: Vec<Command>) -> Result<Vec<Outcome>> {
        let (mut outcomes, mut bytes) = (Vec::with_capacity(commands.len()), 0);
        for command in commands {
            let (partition, _) = self.replica.locate(&command);
            self.enter(partition, self.replica.sources_of(&command))?;
            let mut executed = self
                .replica
                .execute(&command, None, self.is_stable, self.now_ms)?;
            self.add(executed.deltas);
            outcomes.extend(
                executed
                    .outcomes
                    .pop()
                    .inspect(|it| bytes += outcome_bytes(it)),
            );
            check_reply_size(bytes)?;
        }
        Ok(outcomes)
    }

    fn key_version(&mut self, call: &mut Call<'_>) -> Result {
        // A key expires without a write.
        let exists = total(&self.run_all(call.for_each_key(&Operation::Describe))?);
        let version = self
            .replica
            .watch(&stored_key(call.database, &call.args[1]));
        call.reply.text(format_args!("{version}/{exists}"));
        Ok(())
    }

    fn publish(&mut self, publication: Publication, call: &mut Call<'_>) -> Result {
        call.count((call.shared.count_subscribers)(&publication.channel))?;
        self.delta_bytes +=
            size_of::<Publication>() + publication.channel.len() + publication.payload.len();
        self.published.push(publication);
        Ok(())
    }

    fn atomically(&mut self, body: &mut dyn FnMut(&mut dyn Keyspace) -> Result) -> Result {
        let (scope, deltas, bytes) = (self.replica.begin(), self.deltas.len(), self.delta_bytes);
        let published = self.published.len();
        let result = body(self);
        self.replica.end(scope, result.is_err());
        if result.is_err() {
            self.deltas.truncate(deltas);
            self.published.truncate(published);
            self.delta_bytes = bytes;
        }
        result
    }
}
