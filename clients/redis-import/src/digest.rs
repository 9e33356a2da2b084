//! The digest of a value. It is the same for all encodings and all orders of unordered elements.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use quorate_cache_formats::{Stream, Value};

pub(crate) fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

fn unordered(elements: impl Iterator<Item = impl Hash>) -> u64 {
    elements.map(hash).fold(0, u64::wrapping_add)
}

pub(crate) fn digest(value: &Value) -> u64 {
    let contents = match value {
        Value::String(string) => hash(string),
        Value::List(elements) => hash(elements),
        Value::Set(members) => unordered(members.iter()),
        Value::Hash(fields) => unordered(fields.iter()),
        Value::VolatileHash(fields) => unordered(fields.iter()),
        // Adding 0 turns -0 into 0. Redis keeps that sign in only one of its encodings.
        Value::SortedSet(all) => {
            unordered(all.iter().map(|(it, score)| (it, (score + 0.0).to_bits())))
        }
        Value::Stream(stream) => stream_digest(stream),
        Value::Unsupported(feature) => hash(feature),
    };
    hash((std::mem::discriminant(value), contents))
}

/// Leaves out what a primary does not replicate exactly: the times and counts of deliveries, the
/// counters of read and added entries, and consumers without pending entries.
fn stream_digest(stream: &Stream) -> u64 {
    let groups = stream.groups.iter().map(|group| {
        let pending = group.consumers.iter().flat_map(|consumer| {
            consumer
                .pending
                .iter()
                .map(|entry| (&consumer.name, entry.id))
        });
        (&group.name, group.last_delivered_id, unordered(pending))
    });
    hash((&stream.entries, stream.counters.last_id, unordered(groups)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use quorate_cache_formats::{Consumer, ConsumerGroup, PendingEntry};

    use super::*;

    fn words(text: &str) -> Vec<Vec<u8>> {
        text.split(' ').map(Vec::from).collect()
    }

    fn fields(text: &str) -> Value {
        let words = words(text);
        Value::Hash(
            words
                .chunks(2)
                .map(|it| (it[0].clone(), it[1].clone()))
                .collect(),
        )
    }

    fn score(score: f64) -> Value {
        Value::SortedSet(vec![("a".into(), score)])
    }

    fn stream(change: impl FnOnce(&mut Stream)) -> Value {
        let consumer = Consumer {
            name: "c".into(),
            seen_at_ms: 1,
            pending: vec![PendingEntry {
                id: 1,
                delivered_at_ms: 1,
                deliveries: 1,
            }],
        };
        let mut stream = Stream::default();
        stream.entries.push((1, words("f v")));
        stream.groups.push(ConsumerGroup {
            name: "g".into(),
            last_delivered_id: 1,
            entries_read: None,
            consumers: vec![consumer],
        });
        change(&mut stream);
        Value::Stream(stream)
    }

    #[test]
    fn only_equal_values_have_equal_digests() {
        let classes = [
            vec![Value::String("a".into())],
            vec![Value::List(words("a"))],
            vec![Value::Set(words("a"))],
            vec![Value::List(words("a b"))],
            vec![Value::List(words("b a"))],
            vec![Value::List(words("ab "))],
            vec![Value::Set(words("a b")), Value::Set(words("b a"))],
            vec![fields("a 1 b 2"), fields("b 2 a 1")],
            vec![fields("a 2 b 1")],
            vec![score(0.0), score(-0.0)],
            vec![score(f64::MIN_POSITIVE)],
            vec![
                stream(|_| {}),
                stream(|it| it.groups[0].consumers[0].pending[0].deliveries = 2),
            ],
            vec![stream(|it| it.entries[0].1 = words("f w"))],
            vec![stream(|it| it.counters.last_id = 2)],
            vec![stream(|it| it.groups[0].last_delivered_id = 2)],
            vec![stream(|it| it.groups[0].consumers[0].name = "d".into())],
            vec![stream(|it| it.groups[0].consumers[0].pending.clear())],
        ];
        let mut seen = BTreeSet::new();
        for class in classes {
            assert!(
                class.iter().all(|it| digest(it) == digest(&class[0])),
                "{class:?}"
            );
            assert!(seen.insert(digest(&class[0])), "{class:?}");
        }
    }
}
