//! What the members that serve clients have loaded.

use k8s_openapi::api::core::v1::PodSpec;
use quorate_wire::MemberStatus;

use super::mount;
use crate::pool::is_ready;
use crate::{Observed, Pool, component};

pub(super) struct ServingMember<'a> {
    pub name: &'a str,
    pub pod: &'a PodSpec,
    is_ready: bool,
    status: Option<&'a MemberStatus>,
}

impl<'a> ServingMember<'a> {
    pub fn all(pools: &[Pool], observed: &'a Observed) -> Vec<Self> {
        let members = observed.pods.iter().filter_map(|(name, pod)| {
            let pool = component(&pod.metadata)?;
            pools
                .iter()
                .find(|it| *it.name.name == *pool)?
                .port("client")?;
            let response = observed.members.get(name);
            let response = response.filter(|it| pod.metadata.uid.as_ref() == Some(&it.pod_uid));
            Some(Self {
                name,
                pod: pod.spec.as_ref()?,
                is_ready: is_ready(pod),
                status: response.and_then(|it| it.status.as_ref().ok()),
            })
        });
        members.collect()
    }

    pub fn revision(&self) -> Option<i64> {
        self.status?.overlap_revision
    }

    /// A member that is down gets no requests, and reads the Secret when it starts. Waiting for it
    /// would run into the cap, which cuts the clients off.
    pub fn lags(&self, revision: i64) -> bool {
        let is_down = self.status.is_none() && !self.is_ready && mount::is_mounted(self.pod);
        !is_down && self.revision() != Some(revision)
    }
}
