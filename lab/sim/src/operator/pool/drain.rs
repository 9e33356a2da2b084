//! A leader that takes time to move the data off leaving members. The planner's fake members finish
//! at once, so they get a request with the current size first, and the real one later.

use quorate_dry_run::set_of;
use quorate_plan::testing::FakeMembers;
use quorate_wire::MemberRequest;

use crate::operator::cluster::{Cluster, replicas};

/// The field of each kind's request that holds the number of members.
const SIZE_FIELDS: [&str; 2] = ["brokers", "replicas"];

#[derive(Clone, Debug, Default)]
pub(super) struct Drain {
    /// The members below this ordinal hold data.
    pub needed: i64,
    /// The request in progress, with its end and its size.
    pending: Option<(i64, i64, MemberRequest)>,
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
            if size < current && cluster.chance(750) {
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

    pub fn step(&mut self, members: &mut FakeMembers, now: i64) {
        if let Some((_, size, request)) = self.pending.take_if(|(end, ..)| *end <= now) {
            self.needed = size;
            members.handle_kind_request(&request.path, &request.body);
        }
    }
}
