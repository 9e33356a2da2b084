//! Tells the Pods that another node would help from those that wait for quota.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::class::JobId;
use super::snapshot::Snapshot;

/// What a pending job waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// Its queue or tenant is at its limit once the jobs ahead of it run.
    Quota,
    /// It would start if there were room on a node.
    Capacity,
}

/// What each pending Kubernetes job waits for.
pub fn pod_waits(snapshot: &Snapshot) -> BTreeMap<JobId, Wait> {
    let (mut usage, mut waits) = (snapshot.active.accounts.clone(), BTreeMap::new());
    for (accounts, queue) in snapshot.queues() {
        let classes = queue.classes.iter().filter(|(class, _)| class.runs_pods());
        let mut jobs: Vec<_> = classes
            .flat_map(|(class, jobs)| jobs.iter().map(move |id| (*id, class)))
            .collect();
        jobs.sort_by_key(|(id, class)| (Reverse(class.priority), *id));
        for (id, class) in jobs {
            let has_quota = accounts.iter().all(|id| {
                let account = &snapshot.accounts[*id];
                account.is_configured && account.exceeded(&usage[*id], &class.total).is_none()
            });
            if has_quota {
                accounts.iter().for_each(|id| usage[*id].add(&class.total));
            }
            waits.insert(
                id,
                if has_quota {
                    Wait::Capacity
                } else {
                    Wait::Quota
                },
            );
        }
    }
    waits
}
