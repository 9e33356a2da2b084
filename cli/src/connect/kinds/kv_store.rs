//! The client ports and credentials of a KvStore.

use quorate_kind_clients::credentials::Credentials;

use crate::connect::profile::{Profile, Protocol, Service};

pub(super) const PROFILE: Profile = Profile {
    kind: "KvStore",
    services: &[
        Service::new("client", Protocol::Http(None)),
        Service::new("dynamodb", Protocol::DynamoDb),
    ],
    flags: &[],
    credentials: |access, _| Box::pin(Credentials::shared_password(access)),
    example_path: "/kv",
    has_grpc: false,
    cli_variables: Some(("QUORATE_KV_URL", "QUORATE_KV_PASSWORD")),
};
