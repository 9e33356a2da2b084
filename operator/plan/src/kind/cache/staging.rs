//! The staging pod, which holds the keys of a Cache without persistence while its pods are replaced.
//!
//! It has a StatefulSet and a volume of its own. While that set exists, a file in the members'
//! ConfigMap tells the old members to upload their keys, and later the new ones to download them.
//! The objects are the only state, so the operator may restart at any step.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSetPersistentVolumeClaimRetentionPolicy;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use quorate_api::quantity;
use quorate_wire::cache::CacheMemberStatus;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::common::backup::BackupPlan;
use crate::common::check::Checked;
use crate::common::hosts::pod_host;
use crate::common::memory::MIB;
use crate::fake::merge_patch;
use crate::pool::repair::restart;
use crate::pool::{
    self, Member, Pool, PoolName, Port, Program, Step, VOLUME, View, with_consent_hint,
};
use crate::reason::Reason;
use crate::{Env, Object, Objects, Observed, PoolStage, Prepared, Stage, WaitLimit};

const POOL: PoolName = PoolName::new("staging", "staging");
const FILE: &str = "staging.json";
/// The pod only streams the keys to and from its volume.
const MEMORY: &str = "256Mi";

/// The field `staging` of a member's status.
#[derive(Deserialize)]
pub(super) struct UploadStatus {
    /// The UID of the staging claim that has all its keys. The member then takes no more writes.
    volume: Option<String>,
    pub error: Option<String>,
}

impl UploadStatus {
    /// `None` if the member has persistence.
    pub fn of(member: &Member<'_>) -> Option<Self> {
        Self::deserialize(member.status?.kind_status.as_ref()?.get("staging")?).ok()
    }

    /// Whether this [`volume`] has all the member's keys.
    pub fn is_on(&self, volume: Option<&str>) -> bool {
        volume.is_some() && self.volume.as_deref() == volume
    }
}

/// The staging pod's pool. It has the members' image, certificates, placement and storage class.
pub(super) fn pool_for(members: &Pool) -> Pool {
    let variables = members.program.environment.iter();
    let tls_mode = variables.filter(|(name, _)| *name == crate::tls_transition::MODE_VARIABLE);
    let program = Program {
        ports: vec![Port::HEALTH, Port::BUS],
        environment: tls_mode.cloned().collect(),
        secrets: Vec::new(),
        config: "staging: true\n".into(),
        live_file: None,
        ..members.program.clone()
    };
    let mut common = members.common.clone();
    common.backup = BackupPlan::default();
    let mut resources = (*common.resources).clone();
    for amounts in [&mut resources.requests, &mut resources.limits] {
        amounts.insert("memory".into(), Quantity(MEMORY.into()));
    }
    common.resources = Checked::new(resources);
    Pool {
        flags: members.flags.clone(),
        ..Pool::new(&common, POOL, 1, program)
    }
}

/// The UID of the staging pod's claim, unless it or its StatefulSet is being deleted.
pub(super) fn volume<'a>(staging: &View<'a>) -> Option<&'a str> {
    let (set, claim) = (&staging.set?.metadata, &staging.member(0).claim?.metadata);
    let stays = set.deletion_timestamp.is_none() && claim.deletion_timestamp.is_none();
    claim.uid.as_deref().filter(|_| stays)
}

/// The step that waits for the upload of a member, which may have reported an error.
pub(super) fn await_upload(member: &str, error: Option<String>, staging: &View<'_>) -> Step {
    let pod = staging.pod_name(0);
    let (mut message, error) = match staging.member(0).status {
        Some(status) => (
            format!("copying the keys of {member} to {pod}"),
            status
                .problems
                .first()
                .map(|it| it.message.clone())
                .or(error),
        ),
        None => (
            format!("waiting for {pod}, which holds the keys while {member} is replaced"),
            staging.denial.map(str::to_owned),
        ),
    };
    if let Some(error) = error {
        message = with_consent_hint(&format!("{message}; the latest attempt failed: {error}"));
    }
    Step::waits(Reason::UPGRADING, message).with_limit(WaitLimit::Long)
}

/// The stage that runs the staging pod, and leaves the old members alone.
pub(super) fn stage(members: &View<'_>, staging: &View<'_>) -> Stage {
    let statuses = members
        .members
        .values()
        .filter_map(|it| it.kind_status::<CacheMemberStatus>());
    // A snapshot also has the writes during it, and a repeated upload is written beside the first.
    let needed: u128 = statuses.map(|it| 3 * u128::from(it.budget_bytes)).sum();
    // A storage class may have a minimum size, which the specified one meets.
    let specified = staging
        .pool
        .storage
        .as_ref()
        .and_then(|it| quantity::whole(&it.size));
    let larger =
        (Some(needed) > specified).then(|| Quantity(format!("{}Mi", needed.div_ceil(MIB))));
    let size = staging.template_size().cloned().or(larger);
    let stage = PoolStage {
        claim_size: size.map(|size| quantity::canonical(&size).0),
        claim_metadata: staging.template_metadata(),
        ..staging.pool.specified()
    };
    Stage {
        pools: [(POOL.name.to_string(), stage)].into(),
    }
}

/// The objects to apply, given those that the spec asks for.
pub(super) fn build(
    specified: Objects<Prepared>,
    members: &Pool,
    stage: &Stage,
    env: &Env,
    observed: &Observed,
) -> Objects<Prepared> {
    let (mut objects, direction) = if let Some(stage) = stage.pools.get(&*POOL.name) {
        let peers = std::slice::from_ref(members);
        let mut objects = pool::build::build(&pool_for(members), peers, stage, env);
        objects.iter_mut().for_each(delete_claim_with_set);
        // An old member that restarts needs its old configuration.
        objects.extend(live_config(members, observed).map(|files| {
            Object::ConfigMap(ConfigMap {
                metadata: members.meta("-config"),
                data: Some(files.clone()),
                ..ConfigMap::default()
            })
        }));
        (objects, "Upload")
    } else if observed
        .stateful_sets
        .contains_key(&members.owner.set(POOL))
    {
        (Vec::from_iter(specified), "Download")
    } else {
        return specified;
    };
    for object in &mut objects {
        if let Object::ConfigMap(map) = object
            && map.metadata.name == members.meta("-config").name
            && let Some(content) = file(direction, members, env, observed)
        {
            map.data
                .get_or_insert_default()
                .insert(FILE.into(), content);
        }
    }
    Objects::prepared(objects)
}

/// Makes the claim a dependent of the StatefulSet from its creation. An owner reference that the
/// operator added later would be missing if the Cache were paused or deleted first.
fn delete_claim_with_set(object: &mut Object) {
    if let Object::StatefulSet(set) = object
        && let Some(spec) = &mut set.spec
    {
        spec.persistent_volume_claim_retention_policy =
            Some(StatefulSetPersistentVolumeClaimRetentionPolicy {
                when_deleted: Some("Delete".into()),
                when_scaled: Some("Retain".into()),
            });
    }
}

/// The files in the members' ConfigMap.
pub(super) fn live_config<'a>(
    members: &Pool,
    observed: &'a Observed,
) -> Option<&'a BTreeMap<String, String>> {
    let name = members.meta("-config").name;
    observed.objects.iter().find_map(|object| match object {
        Object::ConfigMap(map) if map.metadata.name == name => map.data.as_ref(),
        _ => None,
    })
}

/// The content of [`FILE`], once the staging pod has its claim.
fn file(direction: &str, members: &Pool, env: &Env, observed: &Observed) -> Option<String> {
    let set = members.owner.set(POOL);
    let claim = observed.claims.get(&format!("{VOLUME}-{set}-0"))?;
    let host = pod_host(&members.owner, POOL, env, &format!("{set}-0"));
    // The members' TLS may change after the staging pod has started.
    let template = &observed.stateful_sets.get(&set)?.spec.as_ref()?.template;
    let mut volumes = template.spec.as_ref()?.volumes.iter().flatten();
    let server_name = volumes.any(|volume| volume.name == "tls").then(|| {
        pod_host(
            &members.owner,
            members.name,
            env,
            &format!("{}-0", members.set),
        )
    });
    let content = json!({
        "direction": direction,
        "volume": claim.metadata.uid,
        "address": format!("{host}:{}", Port::BUS.number),
        "serverName": server_name,
    });
    Some(content.to_string())
}

/// Deletes the staging pod once every member is ready, and therefore has loaded its keys.
pub(super) fn clean_up(members: &View<'_>, staging: &View<'_>, observed: &Observed) -> Step {
    let is_ready = |ordinal| members.member(ordinal).status.is_some_and(|it| it.ready);
    match staging.set {
        Some(set) if (0..members.wanted()).all(is_ready) => {
            let message = "deleting the staging pod, because the members have loaded their keys";
            Step::with_actions([Object::StatefulSet(set.clone()).deletion()])
                .and(Step::event(Reason::UPGRADING, message))
        }
        Some(_) => Step::default(),
        None => Step::with_actions(restart(&staging.member(0)))
            .and(pool::prune(std::slice::from_ref(members.pool), observed)),
    }
}

/// A fake member has uploaded its keys as soon as it has the file.
pub(super) fn fake_status(request: Option<(&str, &Value)>) -> Option<Value> {
    let (_, body) = request.filter(|(name, _)| *name == FILE)?;
    let file: Value = serde_json::from_str(body["content"].as_str()?).ok()?;
    (file["direction"] == "Upload")
        .then(|| merge_patch(&json!({ "staging": { "volume": file["volume"] } })))
}
