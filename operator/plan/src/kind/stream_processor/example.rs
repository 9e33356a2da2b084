//! Example StreamProcessor specs for the operator's conformance tests, which run over all CRDs.

use quorate_api::stream_processor::{CASES, StreamProcessorSpec};
use quorate_wire::stream_processor::LIMITS;

use super::constants::GROUP;
use crate::testing::{Example, PoolSize, defaults};

/// This kind's test fixture.
pub const EXAMPLE: Example = Example {
    pools: &[PoolSize {
        field: "replicas",
        members: &[3, 4, 5],
    }],
    extra_spec: "{}",
    voters: Some(GROUP.voters),
    leader_drains: false,
    limits: &LIMITS,
    defaults: defaults::<StreamProcessorSpec>,
    cases: CASES,
    golden: &[("full", include_str!("testdata/full.yaml"))],
};
