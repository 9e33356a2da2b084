//! A leader that takes time to move the data off leaving members. The planner's fake members finish
//! at once, so they get a request with the current size first, and the real one later.

use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_dry_run::set_of;
use quorate_plan::testing::FakeMembers;
use quorate_statefulset_model::ordinal;
use quorate_wire::MemberRequest;

use crate::operator::cluster::{Cluster, NAME, replicas};

/// The field of each kind's request that holds the number of members.
const SIZE_FIELDS: [&str; 2] = ["brokers", "replicas"];

#[derive(Clone, Debug, Default)]
pub(super) struct Drain {
    /// The members below this ordinal hold data.
    pub needed: i64,
    /// The request in progress, with its end and its size.
    pending: Option<(i64, i64, MemberRequest)>,
    /// Whether the user may still change the StatefulSet by hand during a drain.
    pub is_disturbed: bool,
}

impl Drain {
    /// Handles a kind's own request. Returns whether the kind knows it.
    pub fn handle(
        &mut self,
        members: &mut FakeMembers,
        cluster: &mut Cluster,
        pod: &str,
        request: &MemberRequest,
    ) -> bool {
        let mut body = request.body.clone();
        let sized = SIZE_FIELDS
            .into_iter()
            .find_map(|field| Some((field, body[field].as_i64()?)));
        if let Some((field, size)) = sized {
            let current = i64::from(cluster.api.sets.get(set_of(pod)).map_or(0, replicas));
            self.needed = size;
            self.pending = None;
            if size < current && (self.is_disturbed || cluster.chance(750)) {
                cluster.record("slow drain", pod);
                self.needed = current;
                self.pending = Some((
                    cluster.now + cluster.rng.i64(500..8000),
                    size,
                    request.clone(),
                ));
                body[field] = current.into();
            }
        }
        members.handle_kind_request(&request.path, &body)
    }

    pub fn is_running(&self) -> bool {
        self.pending.is_some()
    }

    /// Whether this pod, or the claim of that name, holds data that has not moved yet.
    pub fn holds_data(&self, pod: &str) -> bool {
        ordinal(set_of(pod), pod).is_some_and(|it| i64::from(it) < self.needed)
    }

    pub fn step(&mut self, members: &mut FakeMembers, cluster: &mut Cluster) {
        let now = cluster.now;
        if let Some((end, size, _)) = &mut self.pending
            && self.is_disturbed
            && cluster.rng.u8(..4) == 0
        {
            self.is_disturbed = false;
            // The drain outlasts a pod that is deleted now, so the data is then only on its claim.
            *end += 8000;
            disturb(cluster, *size);
        }
        if let Some((_, size, request)) = self.pending.take_if(|(end, ..)| *end <= now) {
            self.needed = size;
            members.handle_kind_request(&request.path, &request.body);
        }
    }
}

/// Scales the StatefulSet to the size in the spec, or deletes it with `--cascade=orphan`.
fn disturb(cluster: &mut Cluster, size: i64) {
    let name = cluster.kind.set_names(NAME).swap_remove(0);
    let Some(mut set) = cluster
        .api
        .sets
        .get(&name)
        .filter(|it| has_one_revision(it))
        .cloned()
    else {
        return;
    };
    cluster.dirty = true;
    if cluster.rng.bool() {
        cluster.record("StatefulSet orphaned during a drain", &name);
        let pods = cluster.api.pods.values();
        cluster
            .orphans
            .extend(pods.filter_map(|it| it.metadata.uid.clone()));
        return cluster.api.orphan(&name);
    }
    cluster.record("StatefulSet scaled during a drain", &name);
    set.spec.get_or_insert_default().replicas = i32::try_from(size).ok();
    let (version, now) = (set.metadata.resource_version.clone(), cluster.timestamp());
    let applied = cluster.api.apply(set, version.as_deref(), now);
    applied.expect("the version is current");
}

fn has_one_revision(set: &StatefulSet) -> bool {
    let mut status = set.status.iter();
    status.any(|it| it.current_revision == it.update_revision)
}
