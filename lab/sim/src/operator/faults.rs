//! Fault injection. Permanent faults are limited to what the group survives, unless the run is marked `beyond_survival`.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::PodStatus;
use quorate_plan::INCARNATION;
use quorate_plan::testing::group::{Id, format_id};
use quorate_wire::MemberState;
use serde_json::Value;

use super::SET;
use super::nodes::{BROKEN, PodFaults, timestamp};
use super::world::World;

impl World {
    /// Injects at most one random fault.
    pub(super) fn fault(&mut self) {
        if self.rng.u8(..) > 40 {
            return;
        }
        match self.rng.u8(0..32) {
            0..4 => self.crash(),
            4..8 => self.evict(),
            8 => self.fail_pod(),
            9..12 => self.lose_disk(),
            12..14 => self.wipe_disk(),
            14..17 => self.damage(),
            17..20 => self.degrade("member silent", |faults, until| faults.silent = until),
            20 => self.silence_all(),
            21..23 => self.isolate(),
            23..26 => self.degrade("member slow", |faults, until| faults.slow = until),
            26..28 => self.degrade("member busy", |faults, until| faults.busy = until),
            28 => self.lose_status(),
            29 => self.scale_externally(),
            30 => self.add_learner_externally(),
            31 => self.orphan_externally(),
            _ => {}
        }
    }

    /// Interleaves events between two effects of the operator: a controller sync, a transient fault, or the loss of a new group.
    pub(super) fn interfere(&mut self) {
        if self.faults_allowed() && self.api.dirty && self.rng.u8(..) < 24 {
            self.counters.add("controller between two effects");
            self.control();
        }
        if self.faults_allowed() && self.rng.u32(..1000) < 20 {
            self.lose_new_group();
        }
        if self.faults_allowed() && self.rng.u32(..1000) < 6 {
            if self.rng.bool() {
                self.crash()
            } else {
                self.evict()
            }
        }
    }

    fn any_pod(&mut self) -> Option<String> {
        let pods: Vec<&String> = self.api.pods.keys().collect();
        self.rng.choice(pods).cloned()
    }

    fn crash(&mut self) {
        let Some(pod) = self.any_pod() else { return };
        if self.nodes.crash(&pod, self.now, &mut self.rng) {
            self.counters.add("crash");
            self.trace(|| format!("{pod} crashes"));
        }
    }

    fn evict(&mut self) {
        let Some(pod) = self.any_pod() else { return };
        self.counters.add("eviction");
        self.trace(|| format!("{pod} is evicted"));
        self.stop_pod(&pod);
    }

    fn fail_pod(&mut self) {
        let Some(name) = self.any_pod() else { return };
        self.nodes.crash(&name, self.now + 3_600_000, &mut self.rng);
        if let Some(pod) = self.api.pods.get_mut(&name) {
            pod.status = Some(PodStatus {
                phase: Some("Failed".into()),
                ..PodStatus::default()
            });
            self.api.dirty = true;
            self.counters.add("pod failed");
            self.trace(|| format!("{name} has failed"));
        }
    }

    fn degrade(&mut self, what: &'static str, set: impl FnOnce(&mut PodFaults, i64)) {
        let Some(pod) = self.any_pod() else { return };
        let time = self.rng.i64(500..9000);
        let until = self.now + time;
        set(self.nodes.faults.entry(pod.clone()).or_default(), until);
        self.counters.add(what);
        self.trace(|| format!("{what}: {pod}, for {time} ms"));
    }

    fn isolate(&mut self) {
        let Some(pod) = self.any_pod() else { return };
        let time = self.rng.i64(500..9000);
        self.nodes
            .isolate(&pod, &self.group, self.now, self.now + time);
        self.counters.add("member cut off");
        self.trace(|| format!("member cut off: {pod}, for {time} ms"));
    }

    /// Sometimes isolates a learner as soon as it is added.
    pub(super) fn isolate_learner(&mut self, name: &str) {
        if self.faults_allowed() && self.rng.u8(..) < 32 {
            let until = self.now + self.rng.i64(1000..9000);
            self.nodes.isolate(name, &self.group, self.now, until);
            self.counters.add("learner cut off when it was added");
            self.trace(|| format!("{name} is cut off, though it was added"));
        }
    }

    /// Makes the group's members unreachable for the operator, while empty members still respond.
    fn silence_group(&mut self) {
        let until = self.now + self.rng.i64(1000..6000);
        let nodes = &mut self.nodes;
        for pod in self.api.pods.keys() {
            if nodes
                .disk_of(pod)
                .is_some_and(|disk| disk.content == MemberState::Running)
            {
                nodes.faults.entry(pod.clone()).or_default().silent = until;
            }
        }
        self.counters.add("status lost while the group is silent");
    }

    fn silence_all(&mut self) {
        let until = self.now + self.rng.i64(1000..6000);
        for pod in self.api.pods.keys() {
            self.nodes.faults.entry(pod.clone()).or_default().silent = until;
        }
        self.counters.add("all members silent");
        self.trace(|| "all members are silent for a while".into());
    }

    /// Whether enough healthy disks remain for a quorum without this identity, in both halves of a joint configuration.
    /// Before the bootstrap only the founder's disk matters, because it may just have become the group.
    fn survives_without(&mut self, id: Id) -> bool {
        let Some(configuration) = self.group.configuration() else {
            return self.survives_without_founder(id);
        };
        if configuration.member(id).is_none() {
            return true;
        }
        let disks = self.nodes.disks.values();
        let healthy: BTreeSet<Id> = disks
            .filter(|disk| disk.content == MemberState::Running && disk.id != id)
            .map(|disk| disk.id)
            .collect();
        // They must elect a leader by what each knows, and then commit by the newest configuration.
        let commits = configuration.is_quorum(|member| healthy.contains(&member));
        commits && !self.group.electable(&healthy).is_empty()
    }

    /// False if this is a founder that may have got the bootstrap request. Without status, only its claim shows that.
    fn survives_without_founder(&self, id: Id) -> bool {
        match self.group_in_status() {
            Some(group) => group["incarnation"] != format_id(id) || group["asked"] != true,
            None => !self.is_marked(id),
        }
    }

    fn group_in_status(&self) -> Option<&Value> {
        self.api.resource.as_ref()?.pointer("/status/group")
    }

    fn is_marked(&self, id: Id) -> bool {
        let mut claims = self.api.claims.values();
        claims.any(|claim| {
            let annotations = claim.metadata.annotations.iter().flatten();
            annotations
                .into_iter()
                .any(|(_, value)| *value == format_id(id))
        })
    }

    /// Whether more was lost than the group survives.
    pub(super) fn is_lost(&self) -> bool {
        self.beyond_survival || self.founder_is_gone()
    }

    /// Whether a founder lost its disk after the bootstrap request. It may have been the only voter and accepted writes, so
    /// the operator leaves recovery to the user.
    fn founder_is_gone(&self) -> bool {
        let requested = self
            .group_in_status()
            .filter(|group| group["asked"] == true);
        let mut disks = self.nodes.disks.values();
        self.group.configuration().is_none()
            && requested
                .is_some_and(|group| !disks.any(|disk| group["incarnation"] == format_id(disk.id)))
    }

    /// Whether a claim names a founder whose disk is gone. Only status shows that it was never bootstrapped, so losing status
    /// now makes the group unrecoverable.
    fn has_claim_of_lost_founder(&self) -> bool {
        let mut claims = self.api.claims.values();
        let marked = claims.any(|claim| {
            let mut annotations = claim.metadata.annotations.iter().flatten();
            annotations.any(|(key, value)| {
                let mut disks = self.nodes.disks.values();
                key == INCARNATION && !disks.any(|disk| format_id(disk.id) == *value)
            })
        });
        self.group.configuration().is_none() && marked
    }

    /// A pod whose disk the group can do without, with the disk's claim.
    fn victim(&mut self) -> Option<(String, String, Id)> {
        let pod = self.any_pod()?;
        let claim = self.nodes.processes.get(&pod)?.claim_uid.clone();
        let id = self.nodes.disks.get(&claim)?.id;
        if self.survives_without(id) {
            return Some((pod, claim, id));
        }
        // Occasionally lose the founder's disk. No second group may be bootstrapped afterwards.
        let founder = self
            .group
            .configuration()
            .is_none_or(|configuration| configuration.members.len() == 1);
        if founder && self.user.members > 1 && self.rng.u8(..) < 10 {
            self.counters.add("founder's disk lost");
            self.beyond_survival = true;
            return Some((pod, claim, id));
        }
        None
    }

    /// Loses the founder's disk before status records the bootstrap. No second group may be bootstrapped afterwards.
    fn lose_new_group(&mut self) {
        let is_unrecorded = self
            .group_in_status()
            .is_some_and(|group| group["formed"] == false);
        let Some(group_member) = self
            .group
            .configuration()
            .and_then(|current| {
                current
                    .members
                    .first()
                    .filter(|_| current.members.len() == 1)
            })
            .filter(|_| is_unrecorded)
        else {
            return;
        };
        let (pod, id) = (group_member.name.clone(), group_member.id);
        let Some(process) = self.nodes.processes.get(&pod) else {
            return;
        };
        let claim = process.claim_uid.clone();
        self.counters.add("founder's disk lost");
        self.beyond_survival = true;
        self.lose_disk_of(pod, claim, id);
    }

    fn lose_disk(&mut self) {
        if let Some((pod, claim, id)) = self.victim() {
            self.lose_disk_of(pod, claim, id);
        }
    }

    fn lose_disk_of(&mut self, pod: String, claim: String, id: Id) {
        self.counters.add("disk lost");
        self.trace(|| format!("the node of {pod} is lost with its disk"));
        self.nodes.disks.remove(&claim);
        self.group.forget(id);
        self.nodes.crash(&pod, self.now + 3_600_000, &mut self.rng);
        self.api
            .delete_claim(&format!("data-{pod}"), &claim, timestamp(self.now));
        self.stop_pod(&pod);
    }

    fn wipe_disk(&mut self) {
        let Some((pod, _, _)) = self.victim() else {
            return;
        };
        self.counters.add("disk wiped under its claim");
        self.trace(|| format!("{pod} is killed and its folder deleted"));
        self.nodes.wipe(&pod, &mut self.group);
    }

    fn damage(&mut self) {
        let Some((pod, claim, id)) = self.victim() else {
            return;
        };
        let Some(disk) = self
            .nodes
            .disks
            .get_mut(&claim)
            .filter(|disk| disk.content == MemberState::Running)
        else {
            return;
        };
        disk.content = MemberState::Damaged;
        disk.can_quarantine = self.rng.bool();
        self.group.forget(id);
        self.counters.add("disk damaged");
        self.trace(|| format!("the disk of {pod} is damaged"));
    }

    fn lose_status(&mut self) {
        self.beyond_survival |= self.has_claim_of_lost_founder();
        self.counters.add("status lost");
        self.trace(|| "the resource's status is lost".into());
        if self.rng.bool() {
            self.silence_group();
        }
        // The rollback target is lost with the status.
        self.user.relies_on_rollback = false;
        self.status_lost = true;
        self.api.set_status(Value::Null);
        if let Some(resource) = self.api.resource.as_mut().and_then(Value::as_object_mut) {
            resource.remove("status");
        }
    }

    pub(super) fn newest_is_broken(&self) -> bool {
        let spec = self.api.set.as_ref().and_then(|set| set.spec.as_ref());
        let pod = spec.and_then(|spec| spec.template.spec.as_ref());
        let image = pod.and_then(|pod| pod.containers.first()?.image.as_deref());
        image.is_some_and(|image| image.ends_with(BROKEN))
    }

    fn scale_externally(&mut self) {
        let replicas = self.rng.i32(0..8);
        self.counters.add("StatefulSet scaled externally");
        self.trace(|| format!("an external change scales the StatefulSet to {replicas}"));
        // Without pods, the controller makes the newest revision current. If that is broken, no good one is left.
        self.beyond_survival |= replicas == 0 && self.newest_is_broken();
        self.api.scale_set_externally(replicas);
    }

    /// Deletes the StatefulSet externally and orphans its pods.
    fn orphan_externally(&mut self) {
        let set = self.api.set.as_ref();
        let Some(uid) = set.and_then(|set| set.metadata.uid.clone()) else {
            return;
        };
        self.counters.add("StatefulSet orphaned externally");
        self.trace(|| "an external change orphans the pods".into());
        self.api.orphan_set_externally(&uid);
    }

    /// Adds a nonexistent learner externally, possibly under the name of a real member.
    fn add_learner_externally(&mut self) {
        let index = self.group.configuration().map(|current| current.index);
        let (Some(leader), Some(index)) = (self.group.leader, index) else {
            return;
        };
        let name = match self.rng.i32(0..9) {
            8 => "stranger".to_owned(),
            ordinal => format!("{}-{ordinal}", *SET),
        };
        let id = self.rng.u64(..);
        if self.group.add_learner(leader, index, id, &name).is_ok() {
            self.counters.add("learner added externally");
            self.trace(|| format!("an external change adds {name} as a learner"));
        }
    }
}
