//! Example RateLimiter specs for the operator's conformance tests, which run over all CRDs.

use quorate_api::RateLimiterSpec;
use quorate_api::rate_limiter::CASES;
use quorate_wire::rate_limiter::LIMITS;

use crate::testing::{Example, PoolSize, defaults};

/// This kind's test fixture.
pub const EXAMPLE: Example = Example {
    pools: &[PoolSize {
        field: "replicas",
        members: &[1, 2, 3, 5],
    }],
    extra_spec: r#"{"mode": "PerMember"}"#,
    voters: None,
    leader_drains: false,
    limits: &LIMITS,
    defaults: defaults::<RateLimiterSpec>,
    cases: CASES,
    golden: &[
        ("full", include_str!("testdata/full.yaml")),
        ("cluster", include_str!("testdata/cluster.yaml")),
    ],
};
