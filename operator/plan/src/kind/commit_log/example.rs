//! The fixture for tests that run over all kinds.

use quorate_api::CommitLogSpec;
use quorate_api::commit_log::CASES;
use quorate_wire::commit_log::LIMITS;

use crate::Voters;
use crate::testing::{Example, Size, defaults};

/// This kind's test fixture.
pub const EXAMPLE: Example = Example {
    pools: &[Size {
        field: "brokers",
        members: &[3, 4, 5],
    }],
    beside: "{}",
    voters: Some(Voters::First(3)),
    limits: &LIMITS,
    defaults: defaults::<CommitLogSpec>,
    cases: CASES,
    golden: &[
        ("secured", include_str!("testdata/secured.yaml")),
        ("cluster", include_str!("testdata/cluster.yaml")),
    ],
};
