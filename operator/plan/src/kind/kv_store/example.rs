//! Example KvStore specs for the operator's conformance tests, which run over all CRDs.

use quorate_api::KvStoreSpec;
use quorate_api::kv_store::CASES;
use quorate_wire::kv_store::LIMITS;

use super::constants::VOTERS;
use crate::testing::{Example, PoolSize, defaults};

/// This kind's test fixture.
pub const EXAMPLE: Example = Example {
    pools: &[PoolSize {
        field: "replicas",
        members: &[3, 4, 5],
    }],
    extra_spec: "{}",
    voters: Some(VOTERS),
    leader_drains: false,
    limits: &LIMITS,
    defaults: defaults::<KvStoreSpec>,
    cases: CASES,
    golden: &[("full", include_str!("testdata/full.yaml"))],
};
