//! Example CommitLog specs for the operator's conformance tests, which run over all CRDs.

use quorate_api::CommitLogSpec;
use quorate_api::commit_log::CASES;
use quorate_wire::commit_log::LIMITS;

use crate::Voters;
use crate::testing::{Example, PoolSize, defaults};

/// This kind's test fixture.
pub const EXAMPLE: Example = Example {
    pools: &[PoolSize {
        field: "brokers",
        members: &[3, 4, 5],
    }],
    extra_spec: "{}",
    voters: Some(Voters::First(3)),
    leader_drains: false,
    limits: &LIMITS,
    defaults: defaults::<CommitLogSpec>,
    cases: CASES,
    golden: &[
        ("secured", include_str!("testdata/secured.yaml")),
        ("cluster", include_str!("testdata/cluster.yaml")),
        ("auth", include_str!("testdata/auth.yaml")),
        ("listeners", include_str!("testdata/listeners.yaml")),
    ],
};
