//! The JobQueue fixture for tests that run over all kinds.

use quorate_api::JobQueueSpec;
use quorate_api::job_queue::CASES;

use super::constants::GROUP;
use crate::testing::{Example, PoolSize, defaults};

/// This kind's test fixture.
pub const EXAMPLE: Example = Example {
    pools: &[
        PoolSize {
            field: "replicas",
            members: &[1, 3, 5],
        },
        PoolSize {
            field: "/workerPools/0/minReplicas",
            members: &[1, 2, 3, 4],
        },
    ],
    extra_spec: r#"{"workerPools": [{"name": "worker", "minReplicas": 1}]}"#,
    voters: Some(GROUP.voters),
    leader_drains: true,
    limits: &[],
    defaults: defaults::<JobQueueSpec>,
    cases: CASES,
    golden: &[("tenants", include_str!("testdata/tenants.yaml"))],
};
