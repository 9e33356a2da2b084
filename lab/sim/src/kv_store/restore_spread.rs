//! Tests that a large restore spreads over six members while it loads.

use fastrand::Rng;
use quorate_kv_store_core::placement;

use super::parameters::Parameters;
use super::state::{KvStore, World};
use crate::queue::ms;

const MEMBERS: usize = 6;

/// Restores about 200 ranges. Returns the most replicas that a member has had.
fn restore(ignores_placement: bool) -> (World, usize) {
    let mut rng = Rng::with_seed(1);
    let drawn = Parameters::draw(&mut rng);
    let parameters = Parameters {
        replication_factor: 3,
        members: MEMBERS,
        max_members: MEMBERS,
        zones: 3,
        clients: 0,
        has_backups: false,
        has_strong_requests: false,
        restored_keys: Some(800),
        placement: placement::Config {
            replication_factor: 3,
            split_bytes: 800,
            split_requests_per_second: 0,
            merge_bytes: 0,
            ..drawn.placement.clone()
        },
        ..drawn
    };
    let config = parameters.config();
    let mut world = World::without_faults(KvStore::with(parameters), config, rng);
    world.kind.restore.as_mut().unwrap().ignores_placement = ignores_placement;
    let mut peak_replicas = 0;
    while world.is_restoring() {
        assert!(world.now() < ms(300_000), "the restore does not end");
        let end = world.now() + ms(5);
        while world.now() < end {
            world.run_next_event();
        }
        let replicas = (0..MEMBERS).map(|at| world.range_ids(at).count());
        peak_replicas = replicas.fold(peak_replicas, usize::max);
    }
    (world, peak_replicas)
}

#[test]
fn no_member_gets_much_more_than_its_share_of_a_restore() {
    let (world, peak_replicas) = restore(false);
    let moves = world.kind.log.former_voters.len();
    assert!((3..60).contains(&moves), "{moves} moves for 200 ranges");
    let limit = world.kind.model.ranges.len() * 3 / MEMBERS + 20;
    assert!(peak_replicas <= limit, "{peak_replicas} > {limit}");

    let (_, unthrottled) = restore(true);
    assert!(unthrottled > limit, "the test has no effect");
}
