//! Identifies the revision of a resource's StatefulSets, and restores the stable revision for a rollback.

use quorate_api::Status;

use super::{Pool, build};
use crate::planted::planted;
use crate::{Env, template_digest};

/// The joined template digests of all pools, as specified.
pub(crate) fn template(pools: &[Pool], env: &Env) -> String {
    let digests = pools.iter().map(|pool| {
        let set = build::stateful_set(pool, &pool.specified(), env);
        template_digest(&set)
    });
    digests.collect::<Vec<_>>().join("-")
}

/// The pools after a rollback: everything that affects the pod template comes from the stable spec. `read` builds pools
/// from a spec. If the stable spec is unusable, only its image is restored.
pub(crate) fn rolled_back_pools(
    pools: Vec<Pool>,
    stable: &Status,
    read: impl FnOnce(&str) -> Option<Vec<Pool>>,
) -> Vec<Pool> {
    if planted!(RollbackKeepsTemplate) {
        return pools;
    }
    let before = stable.internal.stable_spec.as_deref().and_then(read);
    let back = pools.into_iter().map(|pool| {
        let before = before.iter().flatten().find(|it| it.name == pool.name);
        let before = before.unwrap_or(&pool).clone();
        let release = stable.stable.clone();
        let release = release.unwrap_or_else(|| before.release.clone());
        pool.with_revision_of(before, release)
    });
    back.collect()
}
