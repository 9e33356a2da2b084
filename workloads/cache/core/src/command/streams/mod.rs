//! Redis stream commands, and the writes and replies that they share.

pub(super) mod claim;
pub(super) mod entries;
pub(super) mod groups;
pub(super) mod info;
pub(super) mod read;
mod trim;

use quorate_resp::Reply;

use super::{Call, CommandError, Done, Stop};
use crate::Millis;
use crate::collection::{Collection, Edit, Fields};
use crate::keyspace::{Key, WriteError};
use crate::memory::{EntryAddr, Kind};
use crate::stream::{
    Consumer, KeyRange, METADATA, Metadata, Pending, Prefix, StreamEntry, StreamId,
};

/// A stream that a command changes. Edits evict nothing, so the address stays valid.
#[derive(Clone, Copy)]
struct StreamKey<'a> {
    key: Key<'a>,
    addr: EntryAddr,
}

impl<'a> StreamKey<'a> {
    fn find(call: &mut Call<'a>, at: usize) -> Result<Option<Self>, CommandError> {
        let key = call.key(at);
        Ok(call
            .lookup(&key, Kind::Stream)?
            .map(|addr| Self { key, addr }))
    }

    /// Checks that a record of `bytes` can be added, and creates the stream if it is missing.
    fn prepare(
        call: &mut Call<'a>,
        at: usize,
        found: Option<Self>,
        bytes: usize,
    ) -> Result<Self, Stop> {
        let before = found.map_or(0, |it| call.keyspace.collection(it.addr).encoded_bytes());
        call.keyspace
            .check_collection_limit(before, before + bytes)?;
        if let Some(found) = found {
            return Ok(found);
        }
        let key = call.key(at);
        let addr = call
            .keyspace
            .put_collection(&key, Collection::new(Kind::Stream), None)?;
        let created = Self { key, addr };
        created.set(call, METADATA, &Metadata::default().encode());
        Ok(created)
    }

    fn set(self, call: &mut Call<'_>, record: &[u8], value: &[u8]) {
        self.edit(call, Edit::SetField(record, value));
    }

    fn remove(self, call: &mut Call<'_>, (from, to): KeyRange) {
        self.edit(call, Edit::RemoveRecords(&from, &to));
    }

    /// Only writes with a named event are announced. Deliveries and acknowledgements have none.
    fn edit(self, call: &mut Call<'_>, edit: Edit<'_>) {
        if call.keyspace.events.name.is_some() {
            call.keyspace.edit(&self.key, self.addr, edit);
        } else {
            call.keyspace
                .without_events(|keyspace| keyspace.edit(&self.key, self.addr, edit));
        }
    }
}

/// A consumer group that exists.
#[derive(Clone, Copy)]
struct GroupKey<'a> {
    stream: StreamKey<'a>,
    name: &'a [u8],
}

impl<'a> GroupKey<'a> {
    fn find(call: &mut Call<'a>, at: usize, name: &'a [u8]) -> Result<Option<Self>, CommandError> {
        let found = StreamKey::find(call, at)?
            .filter(|it| call.keyspace.stream(it.addr).group(name).is_some());
        Ok(found.map(|stream| Self { stream, name }))
    }

    fn require(call: &mut Call<'a>, at: usize, name: &'a [u8]) -> Result<Self, CommandError> {
        Self::find(call, at, name)?.ok_or_else(|| {
            let [key, name] = [call.arg(at), name].map(String::from_utf8_lossy);
            let suffix = if call.command.name == "xreadgroup" {
                " in XREADGROUP with GROUP option"
            } else {
                ""
            };
            CommandError::Coded(format!(
                "NOGROUP No such key '{key:.128}' or consumer group '{name:.128}'{suffix}"
            ))
        })
    }

    /// About what a pending entry takes, in memory or in the journal.
    fn pending_bytes(self, consumer: &[u8]) -> usize {
        2 * (self.stream.key.name.len() + self.name.len() + consumer.len() + 32)
    }

    /// Records that a consumer was seen, and creates it if it is new.
    fn see(self, call: &mut Call<'_>, consumer: &[u8]) -> Done {
        let old = call
            .keyspace
            .stream(self.stream.addr)
            .consumer(self.name, consumer);
        if old.is_none() {
            if self.pending_bytes(consumer) > call.keyspace.room_for_edits() {
                return Err(WriteError::OutOfMemory.into());
            }
            call.keyspace.events.name = Some("xgroup-createconsumer");
        }
        self.set_times(call, consumer, old.and_then(|it| it.active_at));
        call.keyspace.events.name = None;
        Ok(())
    }

    /// Records that a consumer has got pending entries, after [`Self::see`].
    fn activate(self, call: &mut Call<'_>, consumer: &[u8]) {
        let now = call.keyspace.now;
        let old = call
            .keyspace
            .stream(self.stream.addr)
            .consumer(self.name, consumer);
        if old.is_some_and(|it| it.active_at != Some(now)) {
            self.set_times(call, consumer, Some(now));
        }
    }

    fn set_times(self, call: &mut Call<'_>, consumer: &[u8], active_at: Option<Millis>) {
        let times = Consumer {
            seen_at: call.keyspace.now,
            active_at,
        };
        let key = Prefix::consumers(self.name).name(consumer);
        self.stream.set(call, &key, &times.encode());
    }

    fn set_pending(self, call: &mut Call<'_>, id: StreamId, pending: Pending<'_>) {
        let old = call
            .keyspace
            .stream(self.stream.addr)
            .pending(self.name, id)
            .map(|it| it.consumer);
        if old != Some(pending.consumer) {
            if old.is_some() {
                let indexed = Prefix::pending(self.name, old).ids(id, id);
                self.stream.remove(call, indexed);
            }
            self.stream.set(
                call,
                &Prefix::pending(self.name, Some(pending.consumer)).id(id),
                &[],
            );
        }
        self.stream.set(
            call,
            &Prefix::pending(self.name, None).id(id),
            &pending.encode(),
        );
    }

    /// Returns whether the entry was pending.
    fn acknowledge(self, call: &mut Call<'_>, id: StreamId) -> bool {
        let Some(pending) = call
            .keyspace
            .stream(self.stream.addr)
            .pending(self.name, id)
        else {
            return false;
        };
        for prefix in
            [Some(pending.consumer), None].map(|consumer| Prefix::pending(self.name, consumer))
        {
            self.stream.remove(call, prefix.ids(id, id));
        }
        true
    }
}

/// The error of an `XGROUP` or `XINFO` request for a missing group.
fn no_such_group(call: &Call<'_>) -> CommandError {
    let [key, name] = [call.arg(2), call.arg(3)].map(String::from_utf8_lossy);
    CommandError::Coded(format!(
        "NOGROUP No such consumer group '{name:.128}' for key name '{key:.128}'"
    ))
}

/// The subcommand of a request. Each known one has its lowest and highest number of arguments.
fn subcommand(
    call: &Call<'_>,
    known: &[(&'static str, usize, usize)],
) -> Result<&'static str, Stop> {
    let &(name, min, max) = known
        .iter()
        .find(|it| call.arg_is(1, it.0))
        .ok_or_else(|| call.unknown_subcommand())?;
    if !(min..=max).contains(&call.args.len()) {
        let command = call.command.name;
        return Err(CommandError::other(format!(
            "wrong number of arguments for '{command}|{name}' command"
        ))
        .into());
    }
    Ok(name)
}

fn parse_ids(call: &Call<'_>, first: usize) -> Result<Vec<StreamId>, &'static str> {
    call.args.from(first).iter().map(StreamId::parse).collect()
}

/// Writes an entry. A deleted one has no fields.
fn reply_entry(reply: &mut Reply<'_>, id: StreamId, fields: Option<Fields<'_>>) {
    reply.array(2);
    id.reply(reply);
    let Some(fields) = fields else {
        return reply.null_array();
    };
    reply.array(fields.iter().count());
    fields.iter().for_each(|field| reply.bulk(field));
}

fn reply_entries<'e>(reply: &mut Reply<'_>, entries: impl Iterator<Item = StreamEntry<'e>>) {
    reply_array(reply, entries, |reply, (id, fields)| {
        reply_entry(reply, id, Some(fields))
    });
}

/// Writes an array whose length is known only at its end.
fn reply_array<T>(
    reply: &mut Reply<'_>,
    items: impl Iterator<Item = T>,
    write: impl Fn(&mut Reply<'_>, T),
) {
    let (start, mut count) = (reply.out.len(), 0);
    for item in items {
        write(reply, item);
        count += 1;
    }
    insert_header(reply, start, |reply| reply.array(count));
}

fn insert_header(reply: &mut Reply<'_>, at: usize, write: impl FnOnce(&mut Reply<'_>)) {
    let end = reply.out.len();
    write(reply);
    reply.out[at..].rotate_left(end - at);
}
