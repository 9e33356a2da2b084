//! The system under test.

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::external::ExternalNode;

/// The `target` of a plan.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Fields")]
pub enum Target {
    /// A resource of one of our kinds.
    Resource {
        /// The kind, as in a manifest.
        kind: String,
        /// The `spec` of the manifest. Always an object.
        spec: Value,
        /// The `spec` of the resource that this kind needs, such as its brokers.
        dependency: Option<Value>,
        /// A protocol that the clients use instead of the kind's own API.
        protocol: Option<Protocol>,
    },
    /// Another system, whose nodes the lab starts as local processes.
    External {
        /// The protocol of its clients.
        protocol: Protocol,
        /// How to start the nodes.
        nodes: Vec<ExternalNode>,
    },
}

/// The client protocol of another system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, strum::IntoStaticStr)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Protocol {
    /// The gRPC API of etcd v3.
    Etcd,
    /// RESP.
    Redis,
    Kafka,
}

impl Target {
    /// The kind, or the protocol of another system.
    pub fn name(&self) -> &str {
        match self {
            Self::Resource { kind, .. } => kind,
            Self::External { protocol, .. } => protocol.into(),
        }
    }

    /// The protocol that replaces a kind's own API. The members' port has the same name.
    pub fn other_protocol(&self) -> Option<&'static str> {
        match self {
            Self::Resource { protocol, .. } => protocol.map(Into::into),
            Self::External { .. } => None,
        }
    }
}

#[derive(Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = "a kind, or a map with `kind` or `protocol`"
)]
struct Fields {
    kind: Option<String>,
    spec: Option<Map<String, Value>>,
    dependency: Option<Map<String, Value>>,
    protocol: Option<Protocol>,
    nodes: Option<Vec<ExternalNode>>,
}

impl TryFrom<Fields> for Target {
    type Error = &'static str;

    fn try_from(fields: Fields) -> Result<Self, Self::Error> {
        match (fields.kind, fields.spec, fields.protocol, fields.nodes) {
            (Some(kind), spec, protocol @ (None | Some(Protocol::Etcd)), None) => {
                let spec = Value::Object(spec.unwrap_or_default());
                Ok(Self::Resource {
                    kind,
                    protocol,
                    spec,
                    dependency: fields.dependency.map(Value::Object),
                })
            }
            (None, None, Some(protocol), Some(nodes))
                if !nodes.is_empty() && fields.dependency.is_none() =>
            {
                Ok(Self::External { protocol, nodes })
            }
            _ => Err(
                "give either `kind` with an optional `spec` and `protocol: etcd`, or `protocol` with `nodes`",
            ),
        }
    }
}
