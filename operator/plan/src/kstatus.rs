//! The status of a resource that the operator has not seen yet.
//!
//! kstatus, which Helm and Flux use, counts a resource without a status as ready. The CRD therefore
//! defaults the status to one that describes no generation.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSON,
};
use quorate_api::UNOBSERVED_GENERATION;
use serde_json::json;

/// Adds the default status to each version of a CRD.
pub(crate) fn with_default_status(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    let statuses = crd.spec.versions.iter_mut().filter_map(|version| {
        let schema = version.schema.as_mut()?.open_api_v3_schema.as_mut()?;
        schema.properties.as_mut()?.get_mut("status")
    });
    for status in statuses {
        status.default = Some(JSON(json!({ "observedGeneration": UNOBSERVED_GENERATION })));
    }
    crd
}
