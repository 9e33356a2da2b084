//! The types of Kubernetes object that the operator creates for a resource, in apply order.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use strum::{EnumDiscriminants, IntoStaticStr};

use crate::{APPLICATION_TYPES, Action, ObjectType, PrometheusRule, Unstructured};

/// An object that the operator owns. Variants are in apply order: what a pod mounts or runs as exists before its StatefulSet.
#[derive(Clone, Debug, PartialEq, Serialize, IntoStaticStr, EnumDiscriminants)]
#[strum_discriminants(vis(pub(crate)))]
#[serde(untagged)]
#[expect(clippy::large_enum_variant, reason = "seven of them exist at a time")]
pub enum Object {
    /// The identity of the pods.
    ServiceAccount(ServiceAccount),
    /// The members' configuration files.
    ConfigMap(ConfigMap),
    /// The headless peer Service, or the client Service.
    Service(Service),
    /// Ingress rules for the members.
    NetworkPolicy(NetworkPolicy),
    /// How many members may be evicted.
    PodDisruptionBudget(PodDisruptionBudget),
    /// The members.
    StatefulSet(StatefulSet),
    /// A Deployment, or another object of an application.
    Unstructured(Unstructured),
    /// Recording and alerting rules.
    PrometheusRule(PrometheusRule),
}

impl Object {
    /// Parses an object by its `kind`. `None` for other kinds.
    pub fn of(value: Value) -> Option<Self> {
        fn parse<T: for<'de> Deserialize<'de>>(
            value: Value,
            variant: fn(T) -> Object,
        ) -> Option<Object> {
            serde_json::from_value(value).ok().map(variant)
        }
        match value["kind"].as_str()? {
            "ServiceAccount" => parse(value, Object::ServiceAccount),
            "ConfigMap" => parse(value, Object::ConfigMap),
            "Service" => parse(value, Object::Service),
            "NetworkPolicy" => parse(value, Object::NetworkPolicy),
            "PodDisruptionBudget" => parse(value, Object::PodDisruptionBudget),
            "StatefulSet" => parse(value, Object::StatefulSet),
            "PrometheusRule" => parse(value, Object::PrometheusRule),
            kind => {
                let object_type = APPLICATION_TYPES.iter().find(|it| it.kind == kind)?;
                let metadata = serde_json::from_value(value["metadata"].clone()).ok()?;
                Some(object_type.object(metadata, value))
            }
        }
    }

    /// The kind, such as `StatefulSet`.
    pub fn kind(&self) -> &'static str {
        match self {
            Object::Unstructured(object) => object.object_type.kind,
            typed => typed.into(),
        }
    }

    pub fn metadata(&self) -> &ObjectMeta {
        match self {
            Object::ServiceAccount(object) => &object.metadata,
            Object::ConfigMap(object) => &object.metadata,
            Object::Service(object) => &object.metadata,
            Object::NetworkPolicy(object) => &object.metadata,
            Object::PodDisruptionBudget(object) => &object.metadata,
            Object::StatefulSet(object) => &object.metadata,
            Object::Unstructured(object) => &object.metadata,
            Object::PrometheusRule(object) => &object.metadata,
        }
    }

    pub fn name(&self) -> &str {
        self.metadata().name.as_deref().unwrap_or_default()
    }

    /// The action that deletes this live object.
    pub(crate) fn deletion(&self) -> Action {
        let json = serde_json::to_value(self).unwrap_or_default();
        Action::DeleteObject {
            api_version: json["apiVersion"].as_str().unwrap_or_default().to_owned(),
            kind: self.kind(),
            name: self.name().to_owned(),
            uid: self.metadata().uid.clone().unwrap_or_default(),
        }
    }

    /// Its position in the apply order.
    pub fn order(&self) -> u8 {
        ObjectDiscriminants::from(self) as u8
    }
}

impl ObjectType {
    /// An object of this type. `body` has its `spec` and `status`.
    pub fn object(&'static self, metadata: ObjectMeta, mut body: Value) -> Object {
        Object::Unstructured(Unstructured {
            object_type: self,
            metadata,
            spec: body["spec"].take(),
            status: body["status"].take(),
        })
    }
}
