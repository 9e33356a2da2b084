//! What the steps of one pass share.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use quorate_job_queue_core::scheduler::Node;
use quorate_wire::job_queue::Policy;

use crate::config::Config;
use crate::constraints::BoundAntiAffinity;
use crate::rights::Rights;

pub(crate) struct Context<'a> {
    pub client: &'a Client,
    pub config: &'a Config,
    pub policy: &'a Policy,
    pub rights: &'a Rights,
    /// The cached and the recently deleted Pods, by UID.
    pub pods: BTreeMap<&'a str, &'a Arc<Pod>>,
    pub nodes: &'a BTreeMap<String, Node>,
    pub bound: &'a BoundAntiAffinity,
}
