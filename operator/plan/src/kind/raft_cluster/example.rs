//! Example RaftCluster specs for the operator's conformance tests, which run over all CRDs.

use quorate_api::RaftClusterSpec;
use quorate_api::raft_cluster::CASES;
use quorate_wire::raft_cluster::LIMITS;

use crate::Voters;
use crate::testing::{Example, PoolSize, defaults};

/// This kind's test fixture.
pub const EXAMPLE: Example = Example {
    pools: &[PoolSize {
        field: "members",
        members: &[1, 3, 5, 7],
    }],
    extra_spec: "{}",
    voters: Some(Voters::All),
    leader_drains: false,
    limits: &LIMITS,
    defaults: defaults::<RaftClusterSpec>,
    cases: CASES,
    golden: &[
        ("backup", include_str!("testdata/backup.yaml")),
        ("full", include_str!("testdata/full.yaml")),
        ("single", include_str!("testdata/single.yaml")),
        ("tls", include_str!("testdata/tls.yaml")),
    ],
};
