//! Tests the cluster simulator with a minimal workload: a grow-only set that nodes store on disk and spread by gossip.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use fastrand::Rng;
use quorate_store::FileSystem;

use super::{Config, DataShape, FaultRates, Guarantee, Kind, MAX_COPIES, Phase, World, metered};
use crate::queue::ms;
use crate::{Simulation, run_seeds};

const NO_BUG: u8 = 0;
const SKIPS_SYNC: u8 = 1;
const SKIPS_RECOVERY: u8 = 2;
const COPIES_PER_ELEMENT: u8 = 3;
const RESENDS: u8 = 4;
const STARVES_GOSSIP: u8 = 5;

const GOSSIP: &str = "faults aimed at gossip";

/// Every acknowledged element must reach every node.
#[derive(Default)]
struct GrowOnlySet<const BUG: u8> {
    acknowledged: BTreeSet<String>,
}

impl<const BUG: u8> Kind for GrowOnlySet<BUG> {
    const NAME: &str = "set";
    const COVERAGE: &[&str] = &["power losses", "partitions", "messages lost"];
    const OPERATIONS: &[&str] = &[GOSSIP];
    const GUARANTEES: &[Guarantee] = &[];
    type Process = BTreeSet<String>;
    type Message = BTreeSet<String>;
    /// A client adds an element.
    type Event = ();

    fn new(_: DataShape, rng: &mut Rng) -> (Self, Config<Self>) {
        let mut config = Config::default();
        config.nemesis.faults = vec![
            (2, rng.bool(), World::power_loss),
            (1, rng.bool(), World::partition),
            (1, rng.bool(), World::pause),
            (1, rng.bool(), World::delay_one_way),
        ];
        config.network = FaultRates::draw(rng, 50, 50, 50);
        (Self::default(), config)
    }

    fn begin(world: &mut World<Self>) {
        world.after(0, ());
    }

    fn start(world: &mut World<Self>, at: usize) -> Self::Process {
        let files = world.nodes[at].disk.fs.list(Path::new("")).unwrap();
        files
            .into_iter()
            .filter(|_| BUG != SKIPS_RECOVERY)
            .collect()
    }

    fn wake(world: &mut World<Self>, at: usize) {
        let to = world.rng.usize(..world.nodes.len());
        let set = world.nodes[at].process.as_ref().unwrap();
        let message = metered(|| match BUG {
            COPIES_PER_ELEMENT => set.iter().flat_map(|_| set.clone()).collect(),
            STARVES_GOSSIP if world.phase < Phase::Draining => BTreeSet::new(),
            _ => set.clone(),
        });
        for _ in 0..if BUG == RESENDS { MAX_COPIES + 1 } else { 1 } {
            world.count_copy(to, "the set of node", at as u64);
            world.send(at, to, message.clone());
        }
        world.in_progress(GOSSIP, [at, to]);
        world.wake_at(at, world.now() + ms(100));
    }

    fn receive(world: &mut World<Self>, at: usize, _: usize, set: Self::Message) {
        world.nodes[at].process.as_mut().unwrap().extend(set);
    }

    fn handle(world: &mut World<Self>, (): ()) {
        let element = world.now().to_string();
        let node = &mut world.nodes[world.rng.usize(..3)];
        if let Some(set) = &mut node.process {
            node.disk.fs.create(Path::new(&element)).unwrap();
            if BUG != SKIPS_SYNC {
                node.disk.fs.sync_dir(Path::new("")).unwrap();
            }
            set.insert(element.clone());
            world.kind.acknowledged.insert(element);
        }
        if world.phase < Phase::Draining {
            world.after(ms(50), ());
        }
    }

    fn lagging(world: &World<Self>) -> Option<String> {
        let first = world.kind.acknowledged.first()?;
        let behind = world
            .nodes
            .iter()
            .find(|node| node.process.as_ref().is_none_or(|set| !set.contains(first)));
        behind.map(|node| format!("{} lacks an element", node.name))
    }

    fn audit(world: &mut World<Self>, at: usize) {
        let node = &world.nodes[at];
        for file in node.disk.fs.list(Path::new("")).unwrap() {
            assert!(
                node.process.as_ref().unwrap().contains(&file),
                "{file} is only on disk"
            );
        }
    }

    fn max_step_bytes(&self) -> usize {
        16 << 10
    }

    fn check(world: &mut World<Self>) -> Option<String> {
        if world.phase == Phase::Healing {
            return None;
        }
        let mut nodes = world.nodes.iter();
        let behind = nodes.find(|node| node.process.as_ref() != Some(&world.kind.acknowledged));
        behind.map(|node| format!("{} lacks an element", node.name))
    }
}

#[test]
fn correct_kind_passes_under_every_fault() {
    let report = run_seeds::<GrowOnlySet<NO_BUG>>(0..20, 1, Duration::MAX, &|_| ()).unwrap();
    assert_eq!(GrowOnlySet::<NO_BUG>::missing(&report.counters), [""; 0]);
}

fn assert_found<const BUG: u8>(expected: &str) {
    let failure = run_seeds::<GrowOnlySet<BUG>>(0..20, 1, Duration::MAX, &|_| ()).unwrap_err();
    assert!(failure.what.contains(expected), "{failure:?}");
}

#[test]
fn missing_sync_is_found() {
    assert_found::<SKIPS_SYNC>("lacks an element");
}

#[test]
fn state_that_differs_from_the_disk_is_found() {
    assert_found::<SKIPS_RECOVERY>("only on disk");
}

#[test]
fn quadratic_copy_is_found() {
    assert_found::<COPIES_PER_ELEMENT>("unbounded work");
}

#[test]
fn repeated_copy_is_found() {
    assert_found::<RESENDS>("repeated work");
}

#[test]
fn starvation_under_load_is_found() {
    assert_found::<STARVES_GOSSIP>("under load");
}
