//! The consistency levels that span regions.

use super::*;
use crate::node::partition::Recovery;

fn three_regions() -> Cluster {
    Cluster::of(&[("eu", 1, 1), ("us", 3, 3), ("ap", 1, 1)])
}

#[test]
fn a_write_needs_a_quorum_in_enough_regions() {
    use WriteLevel::{AllRegions, MajorityRegions};
    for (isolated, write, succeeds) in [
        (vec![1], AllRegions, true),
        (vec![1, 2], AllRegions, false),
        (vec![1, 4], MajorityRegions, true),
        (vec![1, 2, 4], MajorityRegions, false),
    ] {
        let mut cluster = three_regions();
        cluster.isolated = isolated;
        let request = Request {
            write,
            ..request(add("x"))
        };
        let (result, millis) = cluster.send(0, request.clone());
        if succeeds {
            assert!(result.is_ok() && millis == 0 && cluster.has_key(2) && cluster.has_key(3));
        } else {
            assert!(matches!(result, Err(Error::Timeout(_))));
            cluster.wait(2000);
            assert_unavailable(cluster.send(0, request), "regions", 0);
        }
    }
}

#[test]
fn a_majority_read_sees_a_majority_write_that_its_region_has_missed() {
    let mut cluster = three_regions();
    cluster.isolated = vec![4];
    cluster.write(0, WriteLevel::MajorityRegions, add("x"));
    cluster.isolated = vec![0];
    assert!(!cluster.has_key(4));
    assert_eq!(
        cluster.read(4, ReadLevel::MajorityRegions, Count(DataType::OrSet)),
        Outcome::Count(1)
    );
    cluster
        .call(4, WriteLevel::One, ReadLevel::AllRegions, Describe)
        .unwrap_err();
}

#[test]
fn a_new_topology_suspends_sessions_only_in_the_partitions_that_a_member_loses() {
    let mut cluster = Cluster::two_regions();
    let regions = [("eu", 1, 1), ("us", 0, 1)];
    for (at, expected) in [(0, Recovery::Done), (1, Recovery::Collecting)] {
        assert_eq!(cluster.nodes[at].0.state(0).global_recovery, Recovery::Done);
        cluster.step(at, Input::Topology(topology(&regions)));
        assert_eq!(cluster.nodes[at].0.state(0).global_recovery, expected);
    }
}
