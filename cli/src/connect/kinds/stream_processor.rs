//! The client port and credentials of a StreamProcessor.

use quorate_kind_clients::credentials::Credentials;

use crate::connect::profile::{Profile, Protocol, Service};

pub(super) const PROFILE: Profile = Profile {
    kind: "StreamProcessor",
    services: &[Service::new("client", Protocol::Http(None))],
    flags: &[],
    credentials: |access, _| Box::pin(Credentials::shared_password(access)),
    example_path: "/v1/job",
    has_grpc: false,
    cli_variables: None,
};
