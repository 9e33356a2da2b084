//! Where a Cache's keys are: in a member's memory, on its volume, or on the staging pod's volume.
//! Members follow their mounted files as the server's `staging` module does.
//!
//! A crash, an eviction or a restart that the spec permits loses the keys that have no other copy.
//! Any other loss of an acknowledged key is a violation.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use quorate_dry_run::set_of;
use quorate_statefulset_model::{is_terminating, ordinal};
use serde_json::{Value, json};

use super::endpoint::Endpoint;
use super::mounts::Mounts;
use crate::operator::cluster::Cluster;

const STAGING_POD: &str = "a-che-staging-0";

/// Each key is written once. It stands for all writes since its member last started or uploaded.
type Keys = BTreeSet<u32>;

/// A bug of the Cache server, which this model stands in for.
#[cfg(feature = "planted-bugs")]
#[derive(Clone, Copy, Debug)]
pub(in crate::operator) enum MemberBug {
    /// An old member that restarts does not download first, and uploads over its staged keys.
    OverwritesStagedKeys,
}

#[cfg(feature = "planted-bugs")]
thread_local! {
    pub(in crate::operator) static MEMBER_BUG: std::cell::Cell<Option<MemberBug>> = const { std::cell::Cell::new(None) };
}

#[derive(Clone, Debug)]
struct Member {
    shard: i32,
    is_replicated: bool,
    /// The claim to which it saves every write, if it has persistence.
    volume: Option<String>,
    /// `None` while it loads.
    memory: Option<Keys>,
    has_written: bool,
    /// The staging claim that has its keys. It then takes no writes.
    uploaded: Option<String>,
    /// The operator has chosen to end it, so its end must lose nothing.
    is_replaced: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Keyspace {
    /// The acknowledged keys that must still exist, by shard.
    promised: BTreeMap<i32, Keys>,
    /// The running members, by pod name.
    members: BTreeMap<String, Member>,
    /// The members' volumes and the staging volume, by claim UID and shard.
    stored: BTreeMap<(String, i32), Keys>,
    last_key: u32,
    /// The pod that has just uploaded its keys.
    pub last_upload: Option<String>,
}

pub(super) fn is_staging_set(set: &str) -> bool {
    set == set_of(STAGING_POD)
}

impl Keyspace {
    pub fn start(&mut self, cluster: &mut Cluster, pod: &str, mounts: &Mounts) {
        if pod == STAGING_POD {
            return;
        }
        let config = mounts.file("QUORATE_CONFIG").expect("it is mounted");
        let is_replicated = config.contains("mode: Replicated");
        let process = cluster.processes.get_mut(pod).expect("it is starting");
        process.lacks_data = true;
        let is_persistent = config.contains("snapshotIntervalSeconds");
        let shard = ordinal(set_of(pod), pod).filter(|_| !is_replicated);
        let member = Member {
            shard: shard.unwrap_or(0),
            is_replicated,
            volume: is_persistent.then(|| process.disk.clone()),
            memory: None,
            has_written: false,
            uploaded: None,
            is_replaced: false,
        };
        self.members.insert(pod.to_owned(), member);
    }

    pub fn stop(&mut self, pod: &str) {
        let Some(member) = self.members.remove(pod).filter(|it| !it.is_replaced) else {
            return;
        };
        let lost = self.only_in(&member, |_| true);
        let promised = self.promised.entry(member.shard).or_default();
        promised.retain(|key| !lost.contains(key));
    }

    pub fn lose_disk(&mut self, disk: &str) {
        self.stored.retain(|(claim, _), _| claim != disk);
    }

    /// The copies of a shard on volumes, and in the memory of the pods that count.
    fn copies(&self, shard: i32, counts: impl Fn(&str) -> bool) -> Keys {
        let members = self.members.iter();
        let members = members.filter(|(pod, it)| it.shard == shard && counts(pod));
        let in_memory = members.filter_map(|(_, it)| it.memory.as_ref());
        let stored = self.stored.iter().filter(|((_, own), _)| *own == shard);
        let copies = in_memory.chain(stored.map(|(_, keys)| keys));
        copies.flatten().copied().collect()
    }

    /// The promised keys in a member's memory that have no copy on a volume or in a pod that counts.
    fn only_in(&self, member: &Member, counts: impl Fn(&str) -> bool) -> Keys {
        let (Some(own), Some(promised)) = (&member.memory, self.promised.get(&member.shard)) else {
            return Keys::new();
        };
        &(own & promised) - &self.copies(member.shard, counts)
    }

    /// Checks a restart that the operator permits or makes.
    pub fn check_restart(&self, cluster: &Cluster, pod: &str) -> Result<()> {
        let user = &cluster.user;
        let keeps_keys =
            !crate::operator::settings::is_volatile(user) || user.example.voters.is_some();
        let stays = |pod: &str| !is_terminating(&cluster.api.pods[pod]);
        if let Some(member) = self.members.get(pod).filter(|_| keeps_keys && stays(pod)) {
            let lost = self.only_in(member, |other| other != pod && stays(other));
            ensure!(lost.is_empty(), "{pod} restarts with the only copy of keys");
        }
        Ok(())
    }

    /// Records that the operator deletes a StatefulSet. A process that starts later was down when
    /// the operator looked, so its writes share the fate of those before its crash.
    pub fn delete_set(&mut self, cluster: &Cluster, set: &str) {
        if is_staging_set(set) {
            let claim = cluster.api.claims.get(&format!("data-{STAGING_POD}"));
            if let Some(uid) = claim.and_then(|it| it.metadata.uid.as_ref()) {
                self.lose_disk(uid);
            }
            return;
        }
        for (pod, member) in &mut self.members {
            member.is_replaced = !is_terminating(&cluster.api.pods[pod]);
        }
    }

    /// Advances by one tick. Replicas follow a primary only while `has_leader`.
    pub fn step(
        &mut self,
        cluster: &mut Cluster,
        mounts: &BTreeMap<String, Mounts>,
        has_leader: bool,
    ) -> Result<()> {
        // The keys of a removed shard are dropped, and those of a deleted resource.
        let shards = cluster.api.resource["spec"]["shards"].as_i64();
        let is_kept = |shard: i32| shards.is_some_and(|it| i64::from(shard) < it);
        self.promised.retain(|shard, _| is_kept(*shard));
        if cluster.api.is_deleting() {
            return Ok(());
        }
        let mut active = Vec::from_iter(self.members.keys().cloned());
        active.retain(|pod| !cluster.is_paused(pod));
        for pod in &active {
            self.transfer(cluster, mounts, pod);
        }
        if has_leader && cluster.rng.bool() {
            self.replicate(&active);
        }
        for pod in &active {
            let member = &self.members[pod];
            let promised = self.promised.get(&member.shard);
            let is_complete = |keys: &Keys| promised.is_none_or(|it| it.is_subset(keys));
            // The controller, which `quorate-sim cache` checks, lets only a complete copy serve.
            let serves = member
                .memory
                .as_ref()
                .is_some_and(|keys| !member.is_replicated || has_leader && is_complete(keys));
            ensure!(
                !serves || member.memory.iter().all(is_complete),
                "{pod} serves without acknowledged keys"
            );
            let process = cluster.processes.get_mut(pod).expect("it runs");
            process.lacks_data = !serves;
            if serves && is_kept(member.shard) && !member.has_written && member.uploaded.is_none() {
                self.write(pod, &active);
            }
        }
        for (shard, promised) in &self.promised {
            ensure!(
                promised.is_subset(&self.copies(*shard, |_| true)),
                "acknowledged keys of shard {shard} are lost"
            );
        }
        Ok(())
    }

    /// Loads a starting member's keys, or uploads those of an old one.
    fn transfer(&mut self, cluster: &mut Cluster, mounts: &BTreeMap<String, Mounts>, pod: &str) {
        let member = self.members.get_mut(pod).expect("it runs");
        let file = mounts[pod].volume("config");
        let file = file.and_then(|it| serde_json::from_str::<Value>(it.get("staging.json")?).ok());
        let asks_upload = file.as_ref().filter(|it| it["direction"] == "Upload");
        let target = asks_upload.and_then(|it| it["volume"].as_str());
        let Some(memory) = &member.memory else {
            let own = member.volume.clone().map(|claim| (claim, member.shard));
            let saved = own.as_ref().and_then(|it| self.stored.get(it));
            let keys = match (saved, &file) {
                (Some(saved), _) => saved.clone(),
                (None, None) => Keys::new(),
                #[cfg(feature = "planted-bugs")]
                _ if target.is_some() && MEMBER_BUG.get().is_some() => Keys::new(),
                (None, Some(file)) => {
                    let Some(claim) = reach_staging(cluster, mounts, pod, file) else {
                        return;
                    };
                    cluster.record("keys downloaded", pod);
                    let staged = self.stored.get(&(claim, member.shard));
                    staged.cloned().unwrap_or_default()
                }
            };
            self.stored.extend(own.map(|it| (it, keys.clone())));
            member.memory = Some(keys);
            return;
        };
        if !member.can_upload() || member.uploaded.as_deref() == target {
            return;
        }
        member.has_written &= member.uploaded.take().is_none();
        if let Some(claim) = asks_upload.and_then(|it| reach_staging(cluster, mounts, pod, it)) {
            self.stored.insert((claim, member.shard), memory.clone());
            member.uploaded = target.map(str::to_owned);
            cluster.record("keys uploaded", pod);
            self.last_upload = Some(pod.to_owned());
        }
    }

    /// Gives each loaded member of a replicated shard the keys of the others.
    fn replicate(&mut self, active: &[String]) {
        let is_replica = |pod: &&String| self.members[*pod].is_replicated;
        let replicas = Vec::from_iter(active.iter().filter(is_replica));
        let copies = replicas.iter().flat_map(|pod| &self.members[*pod].memory);
        let keys: Keys = copies.flatten().copied().collect();
        for pod in replicas {
            self.store(pod, &keys);
        }
    }

    fn write(&mut self, pod: &str, active: &[String]) {
        self.last_key += 1;
        let member = self.members.get_mut(pod).expect("it runs");
        member.has_written = true;
        let promised = self.promised.entry(member.shard).or_default();
        promised.insert(self.last_key);
        self.store(pod, &[self.last_key].into());
        self.replicate(active);
    }

    fn store(&mut self, pod: &str, keys: &Keys) {
        let member = self.members.get_mut(pod).expect("it runs");
        if let Some(memory) = member.memory.as_mut().filter(|it| !keys.is_subset(it)) {
            memory.extend(keys);
            let own = member.volume.clone().map(|claim| (claim, member.shard));
            self.stored.extend(own.map(|it| (it, memory.clone())));
        }
    }

    /// Adds a member's keys, role and upload to its status.
    pub fn report(&self, pod: &str, status: &mut Value) {
        let Some(member) = self.members.get(pod) else {
            return;
        };
        status["keys"] = json!(member.memory.as_ref().map_or(0, Keys::len));
        status["dataId"] = json!(member.volume);
        if member.can_upload() {
            status["staging"] = json!({ "volume": member.uploaded });
        }
        if member.is_replicated {
            let first = self.members.iter().find(|(_, it)| it.has_written);
            let is_primary = first.is_some_and(|(name, _)| name == pod);
            status["assignment"] = json!({ "shard": 0, "isPrimary": is_primary });
        }
    }
}

impl Member {
    fn can_upload(&self) -> bool {
        !self.is_replicated && self.volume.is_none()
    }
}

/// The staging pod's claim, if a member completes a transfer in this tick.
fn reach_staging(
    cluster: &mut Cluster,
    mounts: &BTreeMap<String, Mounts>,
    pod: &str,
    file: &Value,
) -> Option<String> {
    let claim = cluster.running(STAGING_POD)?.disk.clone();
    let is_deleted = !cluster.api.sets.contains_key(set_of(STAGING_POD));
    if is_deleted || cluster.is_paused(STAGING_POD) || cluster.rng.u8(..4) > 0 {
        return None;
    }
    let mut own = Endpoint::of(&mounts[pod]);
    own.dials_tls &= !file["serverName"].is_null();
    let connected = own.connect_as_peer(&Endpoint::of(&mounts[STAGING_POD]));
    let connected = connected.with_context(|| format!("{pod} cannot connect to {STAGING_POD}"));
    connected
        .inspect_err(|why| cluster.trace(&format!("{why:#}")))
        .ok()?;
    Some(claim)
}
