//! Assigns addresses to the Services of single members in a dry run, as Kubernetes would. A scale-out may wait for them.

use k8s_openapi::api::core::v1::{Service, ServiceStatus};
use quorate_plan::Object;
use serde_json::json;

const NODE_PORT: i32 = 30000;
const LOAD_BALANCER: &str = "to-be-assigned";

/// Keeps the addresses of the `live` Service if it has the same type, and otherwise sets placeholders.
pub(crate) fn assign_addresses(service: &mut Service, live: Option<&Object>) -> Option<()> {
    let spec = service.spec.as_mut()?;
    let port = spec.ports.as_mut()?.first_mut()?;
    match (live, spec.type_.as_deref()?) {
        (Some(Object::Service(live)), _) if live.spec.as_ref()?.type_ == spec.type_ => {
            port.node_port = live.spec.as_ref()?.ports.as_ref()?.first()?.node_port;
            service.status.clone_from(&live.status);
        }
        (_, "NodePort") => port.node_port = Some(NODE_PORT),
        (_, "LoadBalancer") => {
            let status = json!({ "loadBalancer": { "ingress": [{ "hostname": LOAD_BALANCER }] } });
            service.status = serde_json::from_value::<ServiceStatus>(status).ok();
        }
        _ => {}
    }
    Some(())
}
