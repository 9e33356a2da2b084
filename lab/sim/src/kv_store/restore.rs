//! Restores a backup into six members, as the server's loader does, while processes crash.

use std::collections::BTreeMap;

use bytes::Bytes;
use fastrand::Rng;
use prost::Message as _;
use quorate_kv_store_core::api::Error;
use quorate_kv_store_core::keys::{Class, table_key};
use quorate_kv_store_core::node::Input;
use quorate_kv_store_core::placement::{self, finish_restore};
use quorate_kv_store_core::range::{Op, Outcome, Record, Response, RestoreBatch};
use quorate_kv_store_core::restore::{Batcher, RestorePlan, RestoreStatus};
use quorate_kv_store_core::{Machine, level};
use quorate_multi_raft_core::Import;

use super::parameters::Parameters;
use super::state::{KvStore, World};
use crate::harness::GROUP;
use crate::queue::ms;

const MEMBERS: usize = 6;
const RANGE_BYTES: u64 = 400;
const BLOCK_RECORDS: usize = 10;
const VERSION: u64 = 1_000;

/// The results of the loader's calls, by token.
pub(super) type CallResults = BTreeMap<u64, Result<Response, Error>>;

/// A restore in progress.
struct Restore {
    world: World,
    backup: Vec<(Bytes, Bytes)>,
    has_faults: bool,
    /// The most replicas that a member has had.
    peak_replicas: usize,
}

impl Restore {
    fn start(seed: u64, keys: usize, has_faults: bool) -> Self {
        let mut rng = Rng::with_seed(seed);
        let drawn = Parameters::draw(&mut rng);
        let parameters = Parameters {
            replication_factor: 3,
            members: MEMBERS,
            max_members: MEMBERS,
            zones: 3,
            clients: 0,
            has_backups: false,
            has_strong_requests: false,
            placement: placement::Config {
                replication_factor: 3,
                split_bytes: 2 * RANGE_BYTES,
                split_requests_per_second: 0,
                merge_bytes: 0,
                ..drawn.placement.clone()
            },
            ..drawn
        };
        let config = parameters.config();
        let mut kind = KvStore::with(parameters);
        kind.restore = Some(CallResults::new());
        let record = |at: usize| {
            let record = Record {
                value: Some(format!("{at:0100}").into()),
                version: 1,
                ..Record::default()
            };
            let key = table_key(Class::Strong, "t", format!("{at:05}").as_bytes());
            (key, Bytes::from(record.encode_to_vec()))
        };
        let mut restore = Self {
            world: World::without_faults(kind, config, rng),
            backup: (0..keys).map(record).collect(),
            has_faults,
            peak_replicas: 0,
        };
        restore.import();
        restore
    }

    /// Creates the empty store on the first member, before the harness bootstraps another.
    fn import(&mut self) {
        let world = &mut self.world;
        while world.nodes[0].disk.raft.identity.is_none() {
            world.run_next_event();
        }
        world.kill(0);
        let mut plan = RestorePlan::new(RANGE_BYTES, VERSION);
        plan.check(self.backup.clone()).unwrap();
        let disk = &world.nodes[0].disk.raft;
        let mut import = Import::begin(&disk.store, &Machine, GROUP, level::LATEST, 0).unwrap();
        import.start_at_level(level::REPLICATED_RESTORE).unwrap();
        for (group, rows) in plan.finish("backup".into()) {
            import.write_group(group, rows).unwrap();
        }
        import
            .commit(disk.identity.unwrap(), world.member_address(0))
            .unwrap();
        world.start_after(ms(1), 0);
    }

    fn status(&self, at: usize) -> Option<RestoreStatus> {
        self.world.nodes[at].process.as_ref()?.node.status().restore
    }

    fn step(&mut self) {
        let world = &mut self.world;
        assert!(world.now() < ms(300_000), "the restore does not end");
        let end = world.now() + ms(5);
        while world.now() < end {
            world.run_next_event();
        }
        let replicas = (0..MEMBERS).map(|at| world.range_ids(at).count());
        self.peak_replicas = replicas.fold(self.peak_replicas, usize::max);
    }

    /// `None` if the call fails, or its member dies.
    fn call(&mut self, at: usize, batch: RestoreBatch) -> Option<Outcome> {
        let world = &mut self.world;
        let token = world.kind.next_token();
        let generation = world.nodes[at].generation;
        let request = Op::Restore(batch).into();
        world.push_node_input(at, Input::Call { token, request });
        if self.has_faults && world.rng.u8(..8) == 0 {
            self.step();
            let world = &mut self.world;
            let victim = world.rng.usize(..MEMBERS);
            match world.rng.u8(..4) {
                0 => world.crash(at),
                1 => world.power_loss(victim),
                2 => world.pause(at),
                _ => world.outage(victim),
            }
        }
        while self.world.is_running(at, generation) {
            let results = self.world.kind.restore.as_mut().unwrap();
            if let Some(result) = results.remove(&token) {
                return result.ok()?.outcome;
            }
            self.step();
        }
        None
    }

    /// Loads from the last range's position, until something interrupts it.
    fn load(&mut self, at: usize, awaits_placement: bool) -> Option<()> {
        let Outcome::Restoring(state) = self.call(at, RestoreBatch::default())? else {
            self.world.admin_request(at, GROUP, finish_restore());
            return Some(());
        };
        let mut batcher = Batcher::new(&state);
        let mut batches = Vec::new();
        let blocks = (0..).zip(self.backup.chunks(BLOCK_RECORDS));
        for (offset, block) in blocks.skip(state.position.offset as usize) {
            batches.extend(batcher.push(offset, block.to_vec()).unwrap());
        }
        batches.push(batcher.finish());
        for batch in batches {
            while !self.status(at).filter(|it| it.is_loader)?.may_load && awaits_placement {
                self.step();
            }
            let end = batch.end.key.clone();
            match self.call(at, batch)? {
                Outcome::Restoring(state) if state.position.key == end => {}
                _ => return None,
            }
        }
        Some(())
    }

    fn run(&mut self, awaits_placement: bool) {
        let serves =
            |restore: &Self, at| restore.world.is_ready(at) && restore.status(at).is_none();
        while !(0..MEMBERS).all(|at| serves(self, at)) {
            let is_loader = |at: &usize| self.status(*at).is_some_and(|it| it.is_loader);
            if let Some(at) = (0..MEMBERS).find(is_loader) {
                self.load(at, awaits_placement);
            }
            self.step();
        }
    }

    /// Waits until the ranges are balanced, and checks that each key is on exactly three members.
    /// Returns the number of ranges.
    fn check(&mut self) -> usize {
        let ranges = loop {
            (0..200).for_each(|_| self.step());
            if let Some(it) = self.world.placement()
                && it.moving_ranges + it.under_replicated_ranges == 0
                && (0..MEMBERS).flat_map(|at| self.world.range_ids(at)).count() as u64
                    == 3 * it.ranges
            {
                break it.ranges as usize;
            }
        };
        let mut copies = BTreeMap::<_, Vec<_>>::new();
        for at in 0..MEMBERS {
            for group in self.world.range_ids(at) {
                assert!(self.world.range_state(at, group).unwrap().restore.is_none());
                for (key, record) in self.world.records(at, group) {
                    copies.entry(key).or_default().push(record);
                }
            }
        }
        let expected = self.backup.iter().map(|(key, value)| {
            let mut record = Record::decode(value.clone()).unwrap();
            record.version = VERSION;
            (key.clone(), vec![record; 3])
        });
        assert!(copies.into_iter().eq(expected), "the keys differ");
        ranges
    }
}

#[test]
fn a_restore_continues_after_crashes_pauses_and_power_losses() {
    for seed in 0..4 {
        let mut restore = Restore::start(seed, 160, true);
        restore.run(true);
        assert!(restore.check() > 30, "seed {seed}");
    }
}

#[test]
fn no_member_gets_much_more_than_its_share_of_a_restore() {
    let mut restore = Restore::start(1, 800, false);
    restore.run(true);
    let moves = restore.world.kind.log.former_voters.len();
    assert!((3..60).contains(&moves), "{moves} moves for 200 ranges");
    let share = restore.check() * 3 / MEMBERS;
    let limit = share + 20;
    assert!(
        restore.peak_replicas <= limit,
        "{} > {limit}",
        restore.peak_replicas
    );

    let mut unthrottled = Restore::start(1, 800, false);
    unthrottled.run(false);
    assert!(unthrottled.peak_replicas > limit, "the test has no effect");
}
