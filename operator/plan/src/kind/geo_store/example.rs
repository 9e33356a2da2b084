//! The GeoStore fixture for tests that run over all kinds.

use quorate_api::GeoStoreSpec;
use quorate_api::geo_store::CASES;

use crate::testing::{Example, PoolSize, defaults};

/// This kind's test fixture.
pub const EXAMPLE: Example = Example {
    pools: &[
        PoolSize {
            field: "/regions/0/members",
            members: &[1, 2, 3, 4],
        },
        PoolSize {
            field: "/regions/1/members",
            members: &[1],
        },
        PoolSize {
            field: "/regions/2/members",
            members: &[1],
        },
    ],
    extra_spec: r#"{"regions": [{"name": "eu", "members": 1}, {"name": "us", "members": 1}, {"name": "ap", "members": 1}]}"#,
    voters: None,
    leader_drains: false,
    limits: &[],
    defaults: defaults::<GeoStoreSpec>,
    cases: CASES,
    golden: &[("joined", include_str!("testdata/joined.yaml"))],
};
