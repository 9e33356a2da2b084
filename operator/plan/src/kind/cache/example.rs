//! Example Cache specs for the operator's conformance tests, which run over all CRDs.

use quorate_api::CacheSpec;
use quorate_api::cache::CASES;
use quorate_wire::cache::LIMITS;

use crate::testing::{Example, PoolSize, defaults};

/// This kind's test fixture.
pub const EXAMPLE: Example = Example {
    pools: &[PoolSize {
        field: "shards",
        members: &[1, 2, 3, 5],
    }],
    extra_spec: r#"{"sharding": "Client"}"#,
    voters: None,
    leader_drains: false,
    limits: &LIMITS,
    defaults: defaults::<CacheSpec>,
    cases: CASES,
    golden: &[
        ("secured", include_str!("testdata/secured.yaml")),
        ("replicated", include_str!("testdata/replicated.yaml")),
        ("cluster", include_str!("testdata/cluster.yaml")),
    ],
};
