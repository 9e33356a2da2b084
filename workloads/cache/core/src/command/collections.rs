//! What the commands for lists, sets and sorted sets share: creation, index ranges, length, removal, sampling and scans.

use quorate_resp::{Reply, Version, double, glob};

use super::scan_request::ScanRequest;
use super::{Call, CommandError, Done};
use crate::collection::{Collection, Derivation, ENCODED_OVERHEAD, Edit, ElementRef};
use crate::keyspace::Key;
use crate::memory::{EntryAddr, Kind};

/// The limit for a negative count of random members. With repetition, the set's size does not bound the reply.
const MAX_REPEATED: i64 = 1 << 20;
/// A scan returns a collection of up to this size whole, as Redis does. A packed one has another order, so it is whole too.
const MAX_WHOLE_SCAN: usize = 128;

impl Call<'_> {
    /// The type that the command works on.
    pub(super) fn kind(&self) -> Kind {
        match self.command.group {
            "list" => Kind::List,
            "set" => Kind::Set,
            _ => Kind::SortedSet,
        }
    }

    pub(super) fn len(&self, addr: Option<EntryAddr>) -> usize {
        addr.map_or(0, |addr| self.keyspace.collection(addr).len())
    }

    /// Checks that the journal has room for this many edits, each of which repeats the key.
    pub(super) fn check_edits(&self, key: &Key<'_>, count: usize) -> Done {
        Ok(self
            .keyspace
            .check_frame_size(|| count * (key.name.len() + ENCODED_OVERHEAD))?)
    }

    /// Checks that these elements can be added, and creates the collection if it is missing.
    pub(super) fn prepare<'e>(
        &mut self,
        key: &Key<'_>,
        found: Option<EntryAddr>,
        elements: impl IntoIterator<Item = &'e [u8]>,
    ) -> Result<EntryAddr, super::Stop> {
        let before = found.map_or(0, |addr| self.keyspace.collection(addr).encoded_bytes());
        // At the limit, existing members can still be updated. Without one, the lookups are saved.
        let limited = found.filter(|_| self.keyspace.max_collection_bytes.is_some());
        let (mut count, mut after) = (0, before);
        for element in elements {
            self.keyspace.check_growth(0, element.len())?;
            count += 1;
            if self.keyspace.score(limited, element).is_none() {
                after += element.len() + ENCODED_OVERHEAD;
            }
        }
        self.check_edits(key, count)?;
        self.keyspace.check_collection_limit(before, after)?;
        match found {
            Some(addr) => Ok(addr),
            None => Ok(self
                .keyspace
                .put_collection(key, Collection::new(self.kind()), None)?),
        }
    }

    /// Stores a command's result at its first key, and replies with its size. An empty result deletes the key.
    pub(super) fn store_result(&mut self, result: Collection) -> Done {
        self.store_result_at(1, result)
    }

    /// [`Self::store_result`] for the key in another argument.
    pub(super) fn store_result_at(&mut self, at: usize, result: Collection) -> Done {
        let key = self.key(at);
        self.reply.integer(result.len() as i64);

        if result.len() > 0 {
            self.keyspace.check_collection_size(result.view())?;
            self.keyspace.put_collection(&key, result, None)?;
        } else if let Some(addr) = self.keyspace.lookup_metadata(&key) {
            self.keyspace.delete(addr);
        }
        Ok(())
    }

    /// Computes a result, and stores it like [`Self::store_result`].
    pub(super) fn store_derived(&mut self, derivation: &Derivation<'_>) -> Done {
        let key = self.key(1);
        let result = self.keyspace.derive(key.database, derivation)?;
        if !self.keyspace.journals_derivation(&key, derivation, &result) {
            return self.store_result(result);
        }
        self.reply.integer(result.len() as i64);
        Ok(self.keyspace.put_derived(&key, derivation, result)?)
    }

    /// An integer argument of at least `min`. Anything else gives `error`.
    pub(super) fn at_least(&self, at: usize, min: i64, error: &str) -> Result<usize, CommandError> {
        let number = self.integer(at).ok().filter(|number| *number >= min);
        number
            .map(|number| number as usize)
            .ok_or_else(|| CommandError::other(error))
    }

    /// The optional count of a pop, which follows the key.
    pub(super) fn pop_count(&self) -> Result<Option<usize>, CommandError> {
        match self.args.len() {
            2 => Ok(None),
            3 => self
                .at_least(2, 0, "value is out of range, must be positive")
                .map(Some),
            _ if self.kind() == Kind::List => Err(CommandError::Arity(self.command.name)),
            _ => Err(CommandError::Syntax),
        }
    }

    /// Whether an argument is the second of two allowed words.
    pub(super) fn choice(&self, at: usize, words: [&str; 2]) -> Result<bool, CommandError> {
        let found = words.iter().position(|word| self.arg_is(at, word));
        found.map(|index| index == 1).ok_or(CommandError::Syntax)
    }
}

/// Positions, forwards or backwards.
pub(super) fn directed(
    mut positions: impl DoubleEndedIterator<Item = usize>,
    is_reversed: bool,
) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        if is_reversed {
            positions.next_back()
        } else {
            positions.next()
        }
    })
}

/// Replies with `count` members. With scores they are pairs in RESP3, and a flat array in RESP2.
pub(super) fn reply_members<'m>(
    reply: &mut Reply<'_>,
    count: usize,
    members: impl Iterator<Item = (ElementRef<'m>, f64)>,
    with_scores: bool,
) {
    let in_pairs = with_scores && reply.version == Version::Resp3;
    reply.array(if with_scores && !in_pairs {
        2 * count
    } else {
        count
    });
    for (member, score) in members {
        if in_pairs {
            reply.array(2);
        }
        reply.bulk(&member);
        if with_scores {
            double::reply(reply, Some(score));
        }
    }
}

/// LLEN, SCARD and ZCARD.
pub(super) fn len(call: &mut Call<'_>) -> Done {
    let found = call.read(&call.key(1), call.kind())?;
    call.reply.integer(call.len(found) as i64);
    Ok(())
}

/// SREM and ZREM.
pub(super) fn remove(call: &mut Call<'_>) -> Done {
    let (key, members) = (call.key(1), call.args.from(2));
    let mut removed = 0;
    if let Some(addr) = call.lookup(&key, call.kind())? {
        call.check_edits(&key, members.len())?;
        for member in members.iter() {
            if call.keyspace.score(Some(addr), member).is_some() {
                call.keyspace.edit(&key, addr, Edit::Remove(member));
                removed += 1;
            }
        }
        call.keyspace.delete_if_empty(addr);
    }
    call.reply.integer(removed);
    Ok(())
}

/// SRANDMEMBER and ZRANDMEMBER. A negative count allows repetition.
pub(super) fn random(call: &mut Call<'_>) -> Done {
    let with_scores = call.kind() == Kind::SortedSet && call.arg_is(3, "withscores");
    if call.args.len() > 3 + usize::from(with_scores) {
        return Err(CommandError::Syntax.into());
    }
    let count = (call.args.len() > 2).then(|| call.integer(2)).transpose()?;
    if count.is_some_and(|count| count < -MAX_REPEATED) {
        return Err(CommandError::other("value is out of range").into());
    }
    let found = call.read(&call.key(1), call.kind())?;
    let len = call.len(found);
    match (found.map(|addr| call.keyspace.collection(addr)), count) {
        (None, None) => call.reply.null(),
        (None, Some(_)) => call.reply.array(0),
        (Some(set), None) => call.reply.bulk(&set.get(call.random.usize(..len)).0),
        (Some(set), Some(count @ ..0)) => {
            let members = (count..0).map(|_| set.get(call.random.usize(..len)));
            reply_members(&mut call.reply, -count as usize, members, with_scores);
        }
        (Some(set), Some(count)) if count as usize >= len => {
            reply_members(&mut call.reply, len, set.iter(), with_scores)
        }
        (Some(set), Some(count)) => {
            let positions = set.shuffled(call.random).take(count as usize);
            let members = positions.map(|position| set.get(position));
            reply_members(&mut call.reply, count as usize, members, with_scores);
        }
    }
    Ok(())
}

/// SSCAN and ZSCAN. The cursor is the number of positions that remain.
pub(super) fn scan(call: &mut Call<'_>) -> Done {
    let request = ScanRequest::parse(call)?;
    let (scan, kind) = (request.options()?, call.kind());
    let found = call.read(&call.key(1), kind)?;
    let len = call.len(found);
    let set = found.map(|addr| call.keyspace.collection(addr));
    let is_whole = len <= MAX_WHOLE_SCAN || set.is_some_and(|it| it.heap().is_none());
    let end = match scan.cursor as usize {
        cursor @ 1.. if !is_whole => cursor.min(len),
        _ => len,
    };
    let start = if is_whole {
        0
    } else {
        end.saturating_sub(scan.count)
    };
    let mut members: Vec<_> = match set.map(|set| (set, set.as_sorted())) {
        Some((_, Some(sorted))) if end - start == len => sorted.at_ranks(0..len).collect(),
        Some((set, _)) => set.at(start..end).collect(),
        None => Vec::new(),
    };
    members.retain(|(member, _)| {
        scan.pattern
            .is_none_or(|pattern| glob::matches(pattern, member))
    });
    call.reply.array(2);
    call.reply.text(start);
    call.reply
        .array(members.len() * (1 + usize::from(request.has_values)));
    for (member, score) in members {
        call.reply.bulk(&member);
        if request.has_values {
            call.reply.bulk(double::format(score).as_bytes());
        }
    }
    Ok(())
}
