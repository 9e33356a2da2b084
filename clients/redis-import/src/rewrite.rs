//! Rewrites a value as commands. Unlike one `RESTORE`, they fit any collection into small requests,
//! and a GeoStore has them too.

use quorate_cache_formats::file::KeyValue;
use quorate_cache_formats::{Stream, StreamCounters, Value, encode, payload, types};
use quorate_resp::{Request, double};

/// Half of the lowest `limits.maxRequestBytes`. Only a single element makes a request larger.
pub(crate) const MAX_REQUEST_BYTES: usize = 32 << 10;
/// The most that RESP adds to an argument.
pub(crate) const ARGUMENT_OVERHEAD: usize = 16;

pub(crate) fn command(name: &str, key: &[u8], rest: &[&[u8]]) -> Request {
    Request::of([name.as_bytes(), key].iter().chain(rest))
}

pub(crate) fn wire_bytes(request: &Request) -> usize {
    request
        .args()
        .iter()
        .map(|it| it.len() + ARGUMENT_OVERHEAD)
        .sum()
}

/// The size of a key's name and contents.
pub(crate) fn data_bytes(entry: &KeyValue) -> usize {
    entry.key.len() + entry.value.strings().map(Vec::len).sum::<usize>()
}

pub(crate) fn stream_id(id: u128) -> Vec<u8> {
    format!("{}-{}", id >> 64, id as u64).into()
}

/// The commands that replace a key.
pub(crate) fn rewrite(entry: &KeyValue) -> Vec<Request> {
    let key = &entry.key[..];
    let expiry = entry.expires_at_ms.map(|at| at.max(1).to_string());
    let mut requests = match &entry.value {
        Value::String(value) => {
            return vec![match expiry {
                Some(at) => command("SET", key, &[value, b"PXAT", at.as_bytes()]),
                None => command("SET", key, &[value]),
            }];
        }
        Value::List(all) => chunks("RPUSH", key, all.iter().map(|it| [it])),
        Value::Set(all) => chunks("SADD", key, all.iter().map(|it| [it])),
        Value::Hash(all) => chunks("HSET", key, all.iter().map(|(name, value)| [name, value])),
        Value::VolatileHash(all) => {
            let mut requests = chunks(
                "HSET",
                key,
                all.iter().map(|(name, value, _)| [name, value]),
            );
            for (name, _, expiry) in all {
                requests.extend(expiry.map(|at| {
                    command(
                        "HPEXPIREAT",
                        key,
                        &[at.to_string().as_bytes(), b"FIELDS", b"1", name],
                    )
                }));
            }
            requests
        }
        Value::SortedSet(all) => {
            let members = all
                .iter()
                .map(|(it, score)| [double::format(*score).into(), it.clone()]);
            chunks("ZADD", key, members)
        }
        Value::Stream(stream) => rewrite_stream(key, stream),
        Value::Unsupported(_) => unreachable!("unsupported keys are skipped"),
    };
    requests.insert(0, command("DEL", key, &[]));
    // Last, so that the key cannot expire between two chunks.
    requests.extend(expiry.map(|at| command("PEXPIREAT", key, &[at.as_bytes()])));
    requests
}

fn chunks<W: AsRef<[u8]>, const N: usize>(
    name: &str,
    key: &[u8],
    elements: impl Iterator<Item = [W; N]>,
) -> Vec<Request> {
    let mut requests = Vec::new();
    let mut size = 0;
    for words in elements {
        // The Cache's journal repeats the key for each element.
        let more: usize = words
            .iter()
            .map(|it| key.len() + it.as_ref().len() + ARGUMENT_OVERHEAD)
            .sum();
        if requests.is_empty() || size + more > MAX_REQUEST_BYTES {
            requests.push(command(name, key, &[]));
            size = 0;
        }
        size += more;
        let request = requests.last_mut().expect("one was pushed");
        words.iter().for_each(|it| request.push(it.as_ref()));
    }
    requests
}

/// The `DUMP` payload of a stream without its entries. No other command can create a pending entry
/// whose message is deleted.
pub(crate) fn groups_payload(stream: &Stream) -> Vec<u8> {
    let mut out = vec![types::STREAM_2];
    encode::length(&mut out, 0);
    encode::stream_trailer(&mut out, &StreamCounters::default(), &stream.groups);
    payload::append_footer(&mut out);
    out
}

fn rewrite_stream(key: &[u8], stream: &Stream) -> Vec<Request> {
    let mut requests = vec![command("RESTORE", key, &[b"0", &groups_payload(stream)])];
    for (id, fields) in &stream.entries {
        let mut add = command("XADD", key, &[&stream_id(*id)]);
        fields.iter().for_each(|it| add.push(it));
        requests.push(add);
    }
    let last = stream_id(stream.counters.last_id);
    let added = stream.counters.entries_added.to_string();
    let deleted = stream_id(stream.counters.max_deleted_id);
    requests.push(command(
        "XSETID",
        key,
        &[
            &last,
            b"ENTRIESADDED",
            added.as_bytes(),
            b"MAXDELETEDID",
            &deleted,
        ],
    ));
    requests
}
