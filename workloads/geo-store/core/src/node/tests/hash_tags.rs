//! Hash tags: the isolation of scripts and transactions in a large region, and the migration of
//! stores that were written without them.

use std::collections::BTreeSet;

use super::*;
use crate::api::{Command, Context, Value};
use crate::causal::Dependencies;
use crate::node::backup::{export, import, import_migrated, import_moved};
use crate::partition_set::PartitionSet;
use crate::redis::{Pipeline, Replies, Watch};
use crate::replica::{Layout, Replica, ReplicaError};

const EIGHT: Layout = Layout {
    partition_bits: 3,
    leaf_bits: 4,
};
const BUY: &str = "if tonumber(redis.call('get', KEYS[1]) or 0) >= 1 then return 0 end \
                   redis.call('incr', KEYS[1]) return redis.call('sadd', KEYS[2], ARGV[1])";

/// Keys that leave their partition.
fn moving_keys() -> impl Iterator<Item = String> {
    let keys = (0..).map(|number| format!("{{tag-{}}}{number}", number % 5));
    keys.filter(|key| {
        let (source, _) = EIGHT.locate(&command(key, []), PartitionSet::default());
        source != EIGHT.partition_of(key.as_bytes())
    })
}

fn words(words: &[&str]) -> Pipeline {
    Pipeline::default().with(&words.iter().map(|it| it.as_bytes()).collect::<Vec<_>>())
}

fn request_of(command: Command) -> Request {
    Request {
        command,
        ..request(Describe)
    }
}

impl Cluster {
    /// A store of eight partitions that places keys as release 4 did.
    fn unmigrated(regions: &[(&str, u32, u32)]) -> Self {
        let mut cluster = Self::of(regions);
        for at in 0..cluster.nodes.len() {
            cluster.nodes[at].0.config.replica.layout = EIGHT;
            cluster.replace_store(at, MapStore::default());
        }
        cluster.wait(3000);
        cluster
    }

    fn replace_store(&mut self, at: usize, store: MapStore) {
        self.nodes[at].1 = store;
        self.restart(at);
    }

    fn copy_store(&self, at: usize) -> MapStore {
        let mut writes = Vec::new();
        let visit = &mut |key: &[u8], value: &[u8]| {
            writes.push(quorate_store::BatchWrite::Put(bytes(key), bytes(value)));
            true
        };
        quorate_store::Read::scan(&self.nodes[at].1, &[], &[0xff; 8], visit).unwrap();
        let copy = MapStore::default();
        copy.write(quorate_store::Batch { writes }).unwrap();
        copy
    }

    fn allow(&mut self, members: impl IntoIterator<Item = usize>) {
        for at in members {
            let topology = Topology {
                hash_tags: true,
                ..self.nodes[at].0.topology.clone()
            };
            self.step(at, Input::Topology(topology));
        }
    }

    fn migrate(&mut self) {
        self.allow(0..self.nodes.len());
        self.wait(5000);
        for at in 0..self.nodes.len() {
            let status = self.status(at);
            assert_eq!(status.unmigrated_partitions + status.handoff_partitions, 0);
        }
    }

    /// Lets the first of two members move its keys, just after the link to the other has failed.
    fn move_alone(&mut self) {
        self.allow([1]);
        self.wait(500);
        self.isolated = vec![1];
        self.allow([0]);
        while self.nodes[0].0.replica.moved().is_empty() {
            self.advance();
        }
    }

    fn on_key(&mut self, at: usize, key: &str, operation: Operation) -> Outcome {
        let (response, _) = self.send(at, request_of(command(key, [operation])));
        response.unwrap().outcomes.remove(0)
    }

    fn value(&mut self, at: usize, key: &str) -> String {
        shown(&self.on_key(at, key, get(None)))
    }

    fn pipeline(&mut self, at: usize, pipeline: Pipeline) -> Replies {
        Replies::of(
            self.send(at, request_of(pipeline.into()))
                .0
                .unwrap()
                .outcomes,
        )
        .unwrap()
    }

    /// The reply of a pipeline that must run on one replica.
    fn isolated(&mut self, at: usize, pipeline: Pipeline) -> String {
        let replies = self.pipeline(at, pipeline);
        assert!(!replies.is_remote);
        String::from_utf8(replies.output).unwrap()
    }

    fn number(&mut self, at: usize, key: &str) -> i64 {
        let reply = self.isolated(at, words(&["get", key]));
        reply.lines().nth(1).unwrap().parse().unwrap()
    }
}

fn shown(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Value(Some(item)) => show(&item.value),
        _ => "absent".into(),
    }
}

#[test]
fn four_members_sell_ten_seats_and_keep_a_total_of_400() {
    let mut cluster = Cluster::unmigrated(&[("eu", 4, 3)]);
    let accounts = ["{bank}0", "{bank}1", "{bank}2", "{bank}3"];
    for account in accounts {
        cluster.isolated(0, words(&["set", account, "100"]));
    }
    let read_all = words(&[&["mget"], &accounts[..]].concat());
    let before = cluster.pipeline(0, read_all.clone());
    assert!(before.is_remote && before.is_temporary);
    cluster.migrate();
    cluster.isolated(0, read_all);

    let mut seats = 0;
    for event in 0..10 {
        let [sold, buyers] = ["sold", "buyers"].map(|name| format!("{{{event}}}:{name}"));
        for client in 0..6 {
            let buy = words(&["eval", BUY, "2", &sold, &buyers, &client.to_string()]);
            cluster.step(client % 4, Input::Request(0, request_of(buy.into())));
        }
        cluster.wait(200);
        cluster.response = None;
        assert_eq!(cluster.isolated(1, words(&["scard", &buyers])), ":1\r\n");
        seats += cluster.number(2, &sold);
    }
    assert_eq!(seats, 10);

    // All four clients read their two accounts before any of them commits.
    for round in 1..=6 {
        let transfers = [0, 1, 2, 3].map(|client| {
            let mut transfer = Pipeline::default();
            for (account, by) in [(client, -7), ((client + 1 + round % 3) % 4, 7)] {
                let key = accounts[account];
                let version = cluster.pipeline(client, words(&["keyversion", key])).output;
                let balance = (cluster.number(client, key) + by).to_string();
                transfer = transfer.with(&["set", key, &balance].map(str::as_bytes));
                let key = key.into();
                transfer.watches.push(Watch { key, version });
            }
            transfer.is_transaction = true;
            request_of(transfer.into())
        });
        for (client, transfer) in transfers.into_iter().enumerate().skip(round % 2) {
            cluster.step(client, Input::Request(0, transfer));
        }
        cluster.wait(200);
        cluster.response = None;
    }
    let balances = accounts.map(|key| cluster.number(3, key));
    assert_ne!(balances, [100; 4]);
    assert_eq!(balances.iter().sum::<i64>(), 400);
}

#[test]
fn what_spans_members_is_refused_unless_it_has_no_keys() {
    let mut cluster = Cluster::unmigrated(&[("eu", 4, 3)]);
    let mset = words(&["mset", "a", "1", "b", "1", "c", "1", "d", "1", "e", "1"]);
    let refusal = |cluster: &mut Cluster, pipeline: &Pipeline| {
        let replies = cluster.pipeline(0, pipeline.clone());
        assert!(replies.is_remote);
        replies.refusal(pipeline).map(|it| text(&it.output.into()))
    };
    assert!(
        refusal(&mut cluster, &mset)
            .unwrap()
            .starts_with("-TRYAGAIN")
    );
    cluster.migrate();
    assert!(
        refusal(&mut cluster, &mset)
            .unwrap()
            .starts_with("-CROSSSLOT")
    );
    assert_eq!(cluster.value(0, "a"), "absent");
    assert_eq!(refusal(&mut cluster, &words(&["dbsize"])), None);
}

#[test]
fn nothing_moves_until_every_member_allows_it() {
    let mut cluster = Cluster::unmigrated(&[("eu", 2, 1), ("us", 1, 1)]);
    cluster.allow([0, 1]);
    cluster.wait(3000);
    assert!(
        cluster
            .nodes
            .iter()
            .all(|it| it.0.replica.moved().is_empty())
    );
    assert_eq!(cluster.status(0).unmigrated_partitions, 8);
    cluster.allow([2]);
    cluster.migrate();
}

#[test]
fn values_expiries_and_idempotency_keys_survive_the_move() {
    let mut cluster = Cluster::unmigrated(&[("eu", 4, 2), ("us", 1, 1)]);
    let keys: Vec<_> = moving_keys().take(40).collect();
    for (at, key) in (0..5).cycle().zip(&keys) {
        cluster.on_key(at, key, increment_once(5, "first"));
        cluster.on_key(4 - at, key, increment(2));
        cluster.on_key(at, &format!("{key}-set/field"), add("a b"));
        cluster.wait(0);
        cluster.on_key(4 - at, &format!("{key}-set/field"), remove("a"));
        cluster.on_key(at, key, Expire(Some(START_MS + 5000)));
    }
    cluster.isolated(0, words(&["zadd", "{tag-1}z", "2", "a", "1", "b"]));
    cluster.wait(1000);
    let rows = |it: &Cluster| (0..5).map(|at| it.status(at).replica.keys).sum::<u64>();
    let before = rows(&cluster);
    cluster.migrate();
    assert_eq!(rows(&cluster), before);
    cluster.restart(1);
    for (at, key) in (0..5).cycle().zip(&keys) {
        cluster.on_key(at, key, increment_once(5, "first"));
        assert_eq!(cluster.value(at, key), "7");
        assert_eq!(cluster.value(at, &format!("{key}-set/field")), "[b]");
    }
    assert_eq!(
        cluster.isolated(2, words(&["zrank", "{tag-1}z", "a"])),
        ":1\r\n"
    );
    cluster.now.unix_ms += 5000;
    assert_eq!(cluster.value(0, &keys[0]), "absent");
}

#[test]
fn a_region_that_is_cut_off_during_the_move_keeps_serving_and_merges() {
    let mut cluster = Cluster::unmigrated(&[("eu", 1, 1), ("us", 1, 1)]);
    let [counter, deleted] = [0, 1].map(|at| moving_keys().nth(at).unwrap());
    cluster.on_key(0, &counter, increment(1));
    cluster.on_key(0, &deleted, set("old"));
    cluster.move_alone();
    cluster.on_key(1, &counter, increment(10));
    cluster.on_key(1, &deleted, Delete);
    let (written, _) = cluster.send(
        0,
        Request {
            session: Some(Dependencies::default()),
            ..request_of(command(&counter, [increment(100)]))
        },
    );
    let read = Request {
        session: written.unwrap().session,
        ..request_of(command(&counter, [get(None)]))
    };
    assert!(cluster.nodes[1].0.replica.moved().is_empty());
    assert_eq!(cluster.send(1, read.clone()).0, Err(Error::SessionTimeout));
    assert_eq!(cluster.status(0).unmigrated_partitions, 8);

    cluster.isolated.clear();
    assert_eq!(shown(&cluster.send(1, read).0.unwrap().outcomes[0]), "111");
    cluster.migrate();
    for at in 0..2 {
        assert_eq!(cluster.value(at, &counter), "111");
        assert_eq!(cluster.value(at, &deleted), "absent");
    }
}

#[test]
fn a_disk_from_before_the_migration_brings_back_no_deleted_key() {
    let mut cluster = Cluster::unmigrated(&[("eu", 1, 1), ("us", 1, 1)]);
    let [deleted, kept] = [0, 1].map(|at| moving_keys().nth(at).unwrap());
    cluster.on_key(0, &deleted, set("old"));
    cluster.on_key(0, &kept, increment(1));
    cluster.wait(1000);
    let snapshot = cluster.copy_store(1);
    cluster.on_key(0, &deleted, Delete);
    cluster.wait(3000);
    assert_eq!(cluster.status(0).replica.tombstones, 0);
    cluster.migrate();

    cluster.isolated = vec![1];
    cluster.replace_store(1, snapshot);
    cluster.wait(3000);
    cluster.on_key(1, &kept, increment(10));
    cluster.isolated.clear();
    cluster.migrate();
    for at in 0..2 {
        assert_eq!(cluster.value(at, &deleted), "absent");
        assert_eq!(cluster.value(at, &kept), "11");
    }
}

#[test]
fn a_context_from_before_the_move_replaces_only_what_it_has_seen() {
    let mut cluster = Cluster::unmigrated(&[("eu", 1, 1)]);
    let key = moving_keys().next().unwrap();
    let context = |cluster: &mut Cluster| match cluster.on_key(0, &key, get(None)) {
        Outcome::Value(Some(item)) => match item.value {
            Value::Siblings(values, context) => (values, context),
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    };
    cluster.on_key(0, &key, set_sibling("a", Context::default()));
    let (_, old) = context(&mut cluster);
    cluster.migrate();
    // This sibling has the same dot in the destination as the first one had in the source.
    cluster.on_key(0, &key, set_sibling("b", Context::default()));
    cluster.on_key(0, &key, set_sibling("c", old));
    let (values, new) = context(&mut cluster);
    assert_eq!(BTreeSet::from_iter(values), [bytes("b"), bytes("c")].into());
    cluster.on_key(0, &key, set_sibling("d", new));
    assert_eq!(context(&mut cluster).0, [bytes("d")]);
}

#[test]
fn a_scan_that_spans_the_move_misses_no_key() {
    let mut cluster = Cluster::unmigrated(&[("eu", 1, 1)]);
    let mut missing: BTreeSet<_> = moving_keys().take(60).collect();
    for key in &missing {
        cluster.on_key(0, key, set("v"));
    }
    let mut next = Some(0);
    while let Some(cursor) = next {
        let (response, _) = cluster.send(0, request_of(Command::Scan { cursor, limit: 5 }));
        let Outcome::Keys { keys, cursor } = response.unwrap().outcomes.remove(0) else {
            panic!("a scan returns keys");
        };
        missing.retain(|key| keys.iter().all(|(found, _)| found != key));
        next = (cursor != 0).then_some(cursor);
        if missing.len() < 30 && cluster.nodes[0].0.replica.moved().is_empty() {
            cluster.migrate();
        }
    }
    assert_eq!(missing, BTreeSet::new());
}

#[test]
fn a_restore_merges_parts_from_both_sides_of_the_move() {
    let mut cluster = Cluster::unmigrated(&[("eu", 1, 1), ("us", 1, 1)]);
    let [counter, deleted] = [0, 1].map(|at| moving_keys().nth(at).unwrap());
    let part = |cluster: &mut Cluster, at: usize| {
        let mut records = Vec::new();
        let sink = |key: &[u8], value: &[u8]| {
            records.push((bytes(key), bytes(value)));
            Ok::<_, ReplicaError>(())
        };
        export(&mut cluster.nodes[at].0.replica, EIGHT, sink).unwrap();
        records
    };
    cluster.on_key(0, &counter, increment(1));
    cluster.on_key(0, &deleted, set("old"));
    cluster.move_alone();
    cluster.on_key(0, &counter, increment(10));
    cluster.on_key(0, &deleted, Delete);
    cluster.on_key(1, &counter, increment(100));
    let records = [part(&mut cluster, 0), part(&mut cluster, 1)].concat();

    let store = MapStore::default();
    let mut replica = Replica::open(store.clone(), config(77, EIGHT)).unwrap();
    let passes = records
        .iter()
        .map(|(key, value)| import(&mut replica, key, value.clone(), START_MS).unwrap());
    assert_eq!(BTreeSet::from_iter(passes), [false, true].into());
    for (key, value) in &records {
        import_moved(&mut replica, key, value.clone(), START_MS, |_| Ok(())).unwrap();
    }
    store.write(replica.take_batch()).unwrap();
    let mut restored = Cluster::unmigrated(&[("eu", 1, 1)]);
    restored.replace_store(0, store);
    assert_eq!(restored.value(0, &counter), "111");
    assert_eq!(restored.value(0, &deleted), "absent");
    assert_eq!(restored.status(0).unmigrated_partitions, 0);
}

#[test]
fn only_the_backup_of_a_migrated_store_is_restored_in_one_pass() {
    let key = moving_keys().next().unwrap();
    for is_migrated in [false, true] {
        let mut cluster = Cluster::unmigrated(&[("eu", 1, 1)]);
        cluster.on_key(0, &key, increment(1));
        if is_migrated {
            cluster.nodes[0].0.allow_migration();
            cluster.wait(10_000);
        }
        let store = MapStore::default();
        let mut replica = Replica::open(store.clone(), config(77, EIGHT)).unwrap();
        let sink = |key: &[u8], value: &[u8]| {
            let is_merged = import_migrated(&mut replica, key, bytes(value), START_MS)?;
            assert_eq!(is_merged, is_migrated);
            Ok::<_, ReplicaError>(())
        };
        export(&mut cluster.nodes[0].0.replica, EIGHT, sink).unwrap();
        store.write(replica.take_batch()).unwrap();
        cluster.replace_store(0, store);
        let expected = if is_migrated { "1" } else { "absent" };
        assert_eq!(cluster.value(0, &key), expected);
    }
}
