//! The Service Binding of a KvStore.

use crate::binding::{BindingSpec, Protocol};

pub(super) const BINDING: BindingSpec = BindingSpec {
    ports: &[("client", Protocol::Http), ("dynamodb", Protocol::DynamoDb)],
    ..BindingSpec::HTTP
};
