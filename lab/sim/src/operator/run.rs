//! The operator simulation's main loop: advances time, injects faults and runs reconciles until the cluster converges.

use quorate_dry_run::block_on;
use quorate_engine::{Expectations, Key, ReconcileOutcome, reconcile};
use quorate_statefulset_model::is_terminating;

use super::cluster::{NAME, has_uid, is_owned_by};
use super::convergence::{CONVERGENCE_TIMEOUT, condition, divergence};
use super::host::SimHost;
use super::members::Members;
use super::world::World;
use super::{edits, faults, kubelet};

/// How long an unrecoverable group is watched for a second bootstrap.
const LOST_GROUP_WATCH_TIME: i64 = 15_000;

impl<M: Members> World<M> {
    /// Runs until the cluster has converged, and returns how long that took after the faults.
    pub fn run(&mut self) -> Result<i64, String> {
        let mut pauses_end: i64 = 0;
        loop {
            self.tick()?;
            let (members, cluster) = (&mut self.members, &mut self.cluster);
            pauses_end = pauses_end.max(cluster.pauses_end().min(cluster.now + 1));
            let elapsed = cluster.now - cluster.faults.end.max(pauses_end);
            if elapsed < 0 {
                continue;
            }
            let Some(divergence) = divergence(members, cluster) else {
                cluster.counters.add("converged");
                if members.begin_recovery(cluster) {
                    continue;
                }
                return Ok(elapsed);
            };
            if elapsed > LOST_GROUP_WATCH_TIME && members.is_lost(cluster) {
                cluster.counters.add("unrecoverable");
                return Ok(0);
            }
            // A change of TLS is three rollouts, and may have to wait for the end of another.
            let rollouts = if cluster.user.has_client { 4 } else { 1 };
            if elapsed > rollouts * CONVERGENCE_TIMEOUT {
                let progress = &condition(cluster, "Progressing")["message"];
                return Err(format!("it does not converge: {divergence} ({progress})"));
            }
        }
    }

    /// Advances by 200 ms. Returns the first violation.
    pub fn tick(&mut self) -> Result<(), String> {
        self.cluster.now += 200;
        self.collect_garbage();
        self.collect_dependents_of_sets();
        self.cluster.secrets.step(self.cluster.now);
        let serial = self.cluster.api.serial;
        edits::step(&mut self.members, &mut self.cluster);
        if self.cluster.api.serial != serial {
            // The user has changed the resource.
            self.next_reconcile = self.cluster.now;
        }
        faults::inject(&mut self.members, &mut self.cluster);
        kubelet::step(&mut self.members, &mut self.cluster);
        let now = self.cluster.now;
        for (_, request) in Vec::from_iter(self.duplicates.extract_if(.., |(due, _)| *due <= now)) {
            let _ = self.deliver(&request);
        }
        let cluster = &mut self.cluster;
        let lag = cluster.faults_allowed().then_some(&mut cluster.rng);
        if cluster.controller.is_due(cluster.dirty, now, lag) {
            if cluster.dirty || cluster.parameters.max_backoff == 0 {
                // A watch event requeues the resource.
                self.next_reconcile = self.next_reconcile.min(now + 400);
            }
            self.members.sync(cluster);
        }
        self.members.track(cluster);
        if now >= self.next_reconcile && cluster.violation.is_none() {
            self.reconcile();
        }
        self.cluster.violation.take().map_or(Ok(()), Err)
    }

    /// One pass of the resource's foreground deletion. Pods without an owner remain, and keep it from finishing.
    fn collect_garbage(&mut self) {
        let cluster = &mut self.cluster;
        if cluster.collect_at.is_none_or(|at| cluster.now < at) {
            return;
        }
        let sets = cluster.api.sets.values();
        let sets = sets.filter_map(|set| set.metadata.uid.as_deref());
        let owners: Vec<_> = sets.chain([cluster.resource_uid()]).collect();
        let garbage = cluster.api.pods.iter().filter(|(_, pod)| {
            let metadata = &pod.metadata;
            let is_owned = owners.iter().any(|uid| is_owned_by(metadata, uid));
            let is_orphan = metadata.owner_references.as_ref().is_none_or(Vec::is_empty)
                && cluster.orphans.iter().any(|uid| has_uid(metadata, uid));
            !is_terminating(pod) && (is_owned || is_orphan)
        });
        for pod in Vec::from_iter(garbage.map(|(name, _)| name.clone())) {
            self.members.terminate(cluster, &pod);
        }
        cluster.api.collect_garbage(cluster.timestamp());
    }

    /// Deletes the pods and the claims that a deleted StatefulSet owned.
    fn collect_dependents_of_sets(&mut self) {
        let cluster = &mut self.cluster;
        let now = cluster.now;
        for (_, set) in Vec::from_iter(cluster.deleted_sets.extract_if(.., |it| it.0 <= now)) {
            for (name, pod) in cluster.api.pods.clone() {
                if is_owned_by(&pod.metadata, &set) {
                    self.members.terminate(cluster, &name);
                }
            }
            for (name, claim) in cluster.api.claims.clone() {
                if is_owned_by(&claim.metadata, &set) {
                    cluster.delete_claim(&name, &claim.metadata.uid.unwrap_or_default());
                }
            }
        }
    }

    /// Runs one reconcile.
    pub fn reconcile(&mut self) {
        let mut expectations = std::mem::take(&mut self.expectations);
        let key = Key {
            namespace: "default".into(),
            name: NAME.into(),
        };
        let kind = self.cluster.kind;
        self.cluster.counters.add("reconcile");
        let mut host = SimHost::new(self);
        let outcome = block_on(reconcile(&mut host, kind, &key, &mut expectations));
        if host.killed {
            expectations = Expectations::default();
            self.stale = None;
            self.status_responses.clear();
            self.cluster.trace("the operator restarts");
        }
        self.expectations = expectations;
        let cluster = &mut self.cluster;
        let pause = match outcome {
            Ok(ReconcileOutcome::Done {
                requeue_after,
                refusals,
                ..
            }) => {
                for refused in &refusals {
                    cluster.counters.add(refused.refusal.name());
                }
                i64::try_from(requeue_after.as_millis()).unwrap_or(1000)
            }
            Ok(ReconcileOutcome::Gone) => 1000,
            Ok(ReconcileOutcome::Rejected(why)) => {
                cluster.check(Err(format!("a valid spec was rejected: {why}")));
                1000
            }
            Err(_) => 400,
        };
        let limit = (cluster.pauses_end() - cluster.now) / 8;
        let limit = limit.max(cluster.parameters.max_backoff);
        let backoff = (3 * (cluster.now - self.last_write)).min(limit);
        self.next_reconcile = cluster.now + pause.max(backoff) + cluster.rng.i64(0..200);
    }
}
