//! The fixture for tests that run over all kinds.

use quorate_api::CacheSpec;
use quorate_api::cache::CASES;
use quorate_wire::cache::LIMITS;

use crate::testing::{Example, Size, defaults};

/// This kind's test fixture.
pub const EXAMPLE: Example = Example {
    pools: &[Size {
        field: "shards",
        members: &[1, 2, 3, 5],
    }],
    beside: "{}",
    voters: None,
    limits: &LIMITS,
    defaults: defaults::<CacheSpec>,
    cases: CASES,
    golden: &[
        ("secured", include_str!("testdata/secured.yaml")),
        ("cluster", include_str!("testdata/cluster.yaml")),
    ],
};
