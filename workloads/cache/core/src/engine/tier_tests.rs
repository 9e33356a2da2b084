//! Tests the second tier against a model, with a disk that corrupts data and writes that overtake reads.

use std::collections::BTreeMap;

use super::collection_tests::replicate;
use super::tests::Client;
use crate::{Eviction, Io, IoMode, Settings};

struct Member {
    client: Client,
    log: Vec<u8>,
}

impl Member {
    fn write_log(&mut self) {
        self.log.extend(self.client.engine.tier().take_write().1);
        self.client.engine.tier().on_written(self.log.len() as u64);
    }
}

#[test]
fn a_read_gives_the_latest_value_or_nothing_also_after_failovers() {
    for (eviction, name) in Eviction::ALL {
        let settings = Settings {
            memory: 4 << 20,
            tier_bytes: 3 << 20,
            journal: true,
            eviction,
            ..Settings::default()
        };
        let [mut primary, mut replica] = [(); 2].map(|()| Member {
            client: Client::new(settings.clone()),
            log: Vec::new(),
        });
        let (mut random, mut model) = (fastrand::Rng::with_seed(7), BTreeMap::new());
        for step in 0..12_000 {
            if step % 4000 == 0 {
                std::mem::swap(&mut primary, &mut replica);
                replica.client.engine.set_replica(true);
                primary.client.engine.set_replica(false);
            }
            let (key, client) = (random.u16(..1500).to_string(), &mut primary.client);
            client.now = replica.client.now.max(client.now) + 1;
            client.send(["get", &key]);
            let reads = client.engine.take_io();
            match random.u8(..10) {
                0 => {
                    client.send(["del", &key]);
                    model.remove(&key);
                }
                1..5 => {
                    let (value, ttl) = (
                        format!("{step:08}").repeat(random.usize(1..1000)),
                        random.u64(1..20_000),
                    );
                    assert_eq!(
                        client.send(["set", &key, &value, "px", &ttl.to_string()]).1,
                        b"+OK\r\n"
                    );
                    model.insert(key.clone(), (value, client.now + ttl));
                }
                _ => {}
            }
            if let [(_, Io::Promote(at))] = reads[..] {
                let mut value = primary.log[at.offset as usize..][..at.length as usize].to_vec();
                value[0] ^= u8::from(random.u8(..50) == 0);
                client
                    .engine
                    .promote(0, key.as_bytes(), at, &value, client.now);
            }
            // LFU may demote a new value at once.
            client.session.io = IoMode::Unavailable;
            let (found, expected) = (
                client.request(&format!("get {key}")),
                model.get(&key).filter(|(_, expiry)| *expiry > client.now),
            );
            assert!(
                found == "$-1"
                    || expected
                        .is_some_and(|(value, _)| found == format!("${} {value}", value.len())),
                "{name}: step {step}"
            );
            client.session.io = IoMode::Allowed;
            client.engine.tick(client.now);
            replicate(client, &mut replica.client);
            primary.write_log();
            replica.write_log();
        }
        let statistics = primary.client.engine.statistics();
        assert!(
            statistics.promoted > 300 && statistics.tier_errors > 0,
            "{name}: {statistics:?}"
        );
    }
}
