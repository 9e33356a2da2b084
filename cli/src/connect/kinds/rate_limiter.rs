//! The client ports and credentials of a RateLimiter.

use quorate_kind_clients::credentials::Credentials;

use crate::connect::profile::{Profile, Protocol, Service};

pub(super) const PROFILE: Profile = Profile {
    kind: "RateLimiter",
    services: &[
        Service::new("client", Protocol::Http(None)),
        Service::new("redis", Protocol::Redis),
    ],
    flags: &[],
    credentials: |access, _| Box::pin(Credentials::shared_password(access)),
    example_path: "/openapi.json",
    has_grpc: true,
    cli_variables: None,
};
