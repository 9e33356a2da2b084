//! Members that start on an empty or damaged disk.

use super::*;

impl Cluster {
    pub(super) fn erase(&mut self, at: usize) {
        self.nodes[at].1 = MapStore::default();
        self.restart(at);
    }

    /// Lets all timeouts pass, and checks that the member does not serve.
    #[track_caller]
    fn assert_loading(&mut self, at: usize) {
        self.wait(40_000);
        for operation in [Describe, Delete] {
            assert_eq!(self.send(at, request(operation)).0, Err(Error::Loading));
        }
        let status = self.status(at);
        assert_eq!(
            (
                status.loading_partitions,
                status.recovering_partitions,
                status.recovered
            ),
            (1, 1, vec![])
        );
    }
}

#[test]
fn an_empty_member_serves_only_a_complete_copy_even_after_a_restart() {
    let mut cluster = Cluster::two_regions();
    cluster.write(0, WriteLevel::One, add_many(10_000));
    cluster.wait(1000);
    cluster.erase(1);
    cluster.isolated = vec![1];
    cluster.assert_loading(1);

    cluster.isolated.clear();
    while cluster.status(1).replica.rows == 0 {
        cluster.advance();
    }
    cluster.isolated = vec![1];
    cluster.assert_loading(1);
    cluster.restart(1);
    cluster.assert_loading(1);

    cluster.isolated.clear();
    cluster.wait(1000);
    cluster.isolated = vec![1];
    cluster.restart(1);
    assert_eq!(
        cluster.read(1, ReadLevel::One, Count(DataType::OrSet)),
        Outcome::Count(10_000)
    );
}

#[test]
fn empty_members_wait_for_a_silent_one_unless_the_store_is_new() {
    let regions = [("eu", 3, 3), ("us", 1, 1)];
    let mut cluster = Cluster::of(&regions);
    (0..3).for_each(|at| cluster.erase(at));
    cluster.isolated = vec![3];
    cluster.assert_loading(0);
    cluster.step(
        0,
        Input::Topology(Topology {
            bootstrap: true,
            ..topology(&regions)
        }),
    );
    cluster.wait(1000);
    cluster.write(1, WriteLevel::All, set("v"));
}

#[test]
fn a_store_without_a_record_of_its_first_copy_is_complete() {
    let mut cluster = Cluster::two_regions();
    cluster.write(1, WriteLevel::One, set("v"));
    let (node, store) = &mut cluster.nodes[1];
    node.replica.set_local_state(Bytes::new());
    store.write(node.replica.take_batch()).unwrap();
    cluster.isolated = vec![1];
    cluster.restart(1);
    assert!(cluster.has_key(1));
}

#[test]
fn damaged_members_do_not_repair_each_other_until_one_is_erased() {
    let mut cluster = Cluster::two_regions();
    cluster.write(0, WriteLevel::One, set("v"));
    for at in 0..2 {
        cluster.restart(at);
        cluster.nodes[at].0.require_repair();
    }
    cluster.assert_loading(0);
    cluster.erase(1);
    cluster.wait(3000);
    assert!(cluster.has_key(0) && cluster.has_key(1));
}
