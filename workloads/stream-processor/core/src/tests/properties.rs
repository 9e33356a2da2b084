//! Seeded property tests of the overlay, the channel and the parsers.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use fastrand::Rng;
use prost::Message;
use quorate_multi_raft_core::conformance::assert_stops_at_command;
use quorate_store::MapStore;
use quorate_stream_processor_operators::{MemoryState, State};

use crate::checkpoint::records;
use crate::execution::channel::Channel;
use crate::metadata::Segment;
use crate::savepoint::Import;
use crate::state::load;
use crate::state::overlay::{self, Overlay};
use crate::{Config, GroupSet, Machine, MemoryCheckpoints, Metadata};

fn config() -> Config {
    Config {
        file_bytes: 64,
        ..Config::new("a-0".into(), "job".into(), 1)
    }
}

fn random_bytes(rng: &mut Rng, max_length: usize) -> Vec<u8> {
    (0..rng.usize(..=max_length)).map(|_| rng.u8(..4)).collect()
}

#[test]
fn the_overlay_equals_a_map_across_checkpoints() {
    // Ranges are evicted at once, evicted as they grow, too large to load, or always cached.
    for cache_bytes in [0, 2000, 25_000, 1 << 20] {
        compare_overlay_with_map(cache_bytes);
    }
}

#[test]
fn an_entry_that_lives_within_one_epoch_is_not_checkpointed() {
    let mut overlay = Overlay::new(Arc::new(MapStore::default()), 1 << 20, Default::default());
    overlay.select(0, 1).put(&[1, 7], b"timer");
    assert_eq!(overlay.scan(&[1], &[2], 9).unwrap().len(), 1);
    overlay.delete(&[1, 7]);
    assert_eq!(overlay.active_bytes(), 0);
    assert!(overlay.seal().is_empty());
}

fn compare_overlay_with_map(cache_bytes: usize) {
    let (mut rng, store) = (Rng::with_seed(1), MapStore::default());
    let mut overlay = Overlay::new(Arc::new(store.clone()), cache_bytes, Default::default());
    let mut models: [MemoryState; 4] = Default::default();
    for step in 0..20_000 {
        if step % 100 == 0 {
            overlay.seal();
        } else if step % 100 == 70 {
            load::apply(
                &store,
                GroupSet::ALL,
                overlay::encode(&overlay.release()),
                16,
            )
            .unwrap();
        }
        if step % 1013 == 0 {
            overlay.evict(rng.usize(..2));
        }
        let scope = rng.usize(..4);
        let (key, value, limit) = (
            random_bytes(&mut rng, 2),
            random_bytes(&mut rng, 3),
            rng.usize(..12),
        );
        let (operation, end) = (rng.u8(..3), [key.first().unwrap_or(&0) + rng.u8(1..4)]);
        let states: [&mut dyn State; 2] = [
            overlay.select(scope / 2, scope as u32 % 2),
            &mut models[scope],
        ];
        let [found, expected] = states.map(|state| {
            match operation {
                0 => state.put(&key, &value),
                1 => state.delete(&key),
                _ => {}
            }
            let mut read = Vec::new();
            (
                state.get(&key, &mut read),
                read,
                state.scan(&key, &end, limit),
            )
        });
        assert_eq!(found, expected, "step {step}");
    }
}

#[test]
fn a_channel_delivers_each_batch_once_and_in_order() {
    for seed in 0..20 {
        let (mut rng, mut now) = (Rng::with_seed(seed), Duration::ZERO);
        let mut ends = [(); 2].map(|()| Channel::new(&config(), now));
        let sent: Vec<Bytes> = (0..100)
            .map(|_| random_bytes(&mut rng, 30).into())
            .collect();
        sent.iter()
            .for_each(|batch| ends[0].push(2, batch.clone(), now));
        let (mut network, mut received) = (Vec::new(), Vec::new());
        while received.len() < sent.len() || ends[0].is_backlogged() {
            now += Duration::from_millis(5);
            assert!(now < Duration::from_secs(600), "seed {seed} is stuck");
            for (from, end) in ends.iter_mut().enumerate() {
                while let Some(frame) = end.next_frame(now) {
                    network.extend(std::iter::repeat_n((1 - from, frame), rng.usize(..3)));
                }
            }
            if !network.is_empty() {
                let (to, frame) = network.swap_remove(rng.usize(..network.len()));
                ends[to].on_frame(frame, now);
            }
            assert_eq!(ends[1].pop(1), None);
            received.extend(ends[1].pop(2));
        }
        assert_eq!(received, sent);
    }
}

#[test]
fn a_truncated_record_is_left_for_the_next_file() {
    let mut encoded = Vec::new();
    records::encode(b"key", Some(&[7; 300]), &mut encoded);
    for length in 0..=encoded.len() {
        let mut input = Bytes::copy_from_slice(&encoded[..length]);
        let is_decoded = records::decode(&mut input).is_some();
        assert_eq!(
            (is_decoded, input.len()),
            (length == encoded.len(), length % encoded.len())
        );
    }
}

#[test]
fn a_malformed_savepoint_is_refused_or_imports_valid_metadata() {
    let base = Segment {
        is_base: true,
        groups: GroupSet::ALL,
        files: 1,
        ..Segment::default()
    };
    let valid = Metadata {
        job: "{}".into(),
        segments: vec![base],
        ..Metadata::default()
    }
    .encode_to_vec();
    let (mut rng, store, mut refused) = (Rng::with_seed(1), MemoryCheckpoints::default(), 0);
    for _ in 0..2000 {
        let (mut bytes, mut import) = (valid.clone(), Import::new(&config()));
        bytes[rng.usize(..valid.len())] = rng.u8(..);
        let added = import
            .add(&store, b"checkpoint", &bytes)
            .and_then(|()| import.add(&store, b"file/00000000/00000000", &bytes));
        match added.and_then(|()| import.finish()) {
            Ok(pairs) => assert_eq!(Metadata::parse(&pairs[0].1).unwrap().version, 1),
            Err(_) => refused += 1,
        }
        load::apply(&MapStore::default(), GroupSet::ALL, bytes.into(), 16).unwrap();
    }
    assert!((1000..2000).contains(&refused), "{refused}");
}

#[test]
fn a_command_of_a_newer_version_stops_the_member() {
    let empty_field = |tag: u8| Bytes::from(vec![tag << 3 | 2, 0]);
    assert_stops_at_command(&Machine, &empty_field(3), &empty_field(15));
}
