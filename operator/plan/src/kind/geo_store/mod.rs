//! The GeoStore kind: regions of independent members that replicate CRDTs. Each region is one pool (StatefulSet).

mod backup;
mod binding;
mod constants;
mod decide;
#[cfg(feature = "testing")]
mod example;
#[cfg(test)]
mod exhaustive_tests;
mod isolation;
mod monitoring;
mod pools;
mod predicates;
mod regions;
mod status;
#[cfg(test)]
mod tests;
mod validate;

use jiff::Timestamp;
use quorate_api::{GeoStore, GeoStoreStatus, Status};
use quorate_wire::geo_store::{GeoStoreMemberStatus, Topology};
use serde_json::Value;

use crate::common::connect::{curl, data};
use crate::pool::{BackupSource, Durability, KindNames, Pool, PoolName};
use crate::slo::{AlertSpec, DiskReserve, Indicator, KindPanels, RequestClass};
use crate::{
    Decision, Desired, Env, Invalid, KindStatus, Observed, ObservedMembers, Refusal, Rules,
    StatefulKind, StoredObjects, Voters,
};

pub use constants::GeoStores;
use constants::{BINARY, DEFAULT_POOLS, NAMES, TOPOLOGY_FILE};
use regions::regions;
pub use validate::{ValidGeoStore, validate};

impl StatefulKind for GeoStores {
    type Resource = GeoStore;
    type Valid = ValidGeoStore;
    type Status = GeoStoreStatus;
    const RULES: &'static Rules<GeoStore> = &validate::RULES;
    const NAMES: KindNames = NAMES;
    const BINDING: &'static crate::BindingSpec = &binding::BINDING;
    const BINARY: &'static str = BINARY;
    const POOLS: &'static [PoolName] = &DEFAULT_POOLS;
    const VOLATILE: &'static [&'static str] = &[
        "divergence",
        "divergenceMs",
        "keys",
        "recoveringPartitions",
        "handoffPartitions",
        "unmigratedPartitions",
    ];
    const REFUSALS: &'static [Refusal] = &Refusal::OF_POOLS;
    const REQUESTS: &'static [&'static str] = &[];
    #[cfg(feature = "testing")]
    const EXAMPLE: &'static crate::testing::Example = &example::EXAMPLE;

    fn pool_names(resource: &GeoStore) -> Vec<PoolName> {
        regions(resource).iter().map(|region| region.pool).collect()
    }

    fn migrate(resource: &mut Value, objects: StoredObjects<'_>) {
        regions::restore_status(resource, objects);
    }

    fn convert_recorded_spec(spec: &mut Value) {
        isolation::convert_recorded_spec(spec);
    }

    fn former_defaults(_: &Value) -> Vec<crate::FormerDefault> {
        let path = "cacheSize";
        vec![crate::FormerDefault::new(path, Value::from("32Mi"))]
    }

    fn validate(resource: &GeoStore, env: &Env) -> Result<ValidGeoStore, Vec<Invalid>> {
        validate(resource, env)
    }

    fn warnings(resource: &GeoStore) -> Vec<String> {
        isolation::warnings(resource)
    }

    /// Members hand off their data before they leave.
    fn impacts(old: &GeoStore, new: &GeoStore) -> Vec<crate::Impact> {
        let refusals = isolation::new_refusals(&old.spec, &new.spec);
        let peers = pools::opened_bus(&old.spec, &new.spec);
        let [old, new] = [old, new].map(|it| it.spec.regions.iter().map(|it| &it.name));
        let regions = crate::impact::removed(old, new).map(|names| {
            let effect = format!("the volumes of these regions are deleted: {names}");
            crate::Impact::of_defaulted("spec.regions", effect)
        });
        regions.into_iter().chain(refusals).chain(peers).collect()
    }

    fn pools(valid: &ValidGeoStore) -> Vec<Pool> {
        pools::pools(valid)
    }

    fn voters(_: &ValidGeoStore) -> Option<Voters> {
        None
    }

    fn durability(valid: &ValidGeoStore) -> Durability {
        if !valid.spec.remote_regions.is_empty() {
            return Durability::NotOnVolumes;
        }
        let factors = valid.regions.iter().map(|it| it.spec.replication_factor);
        Durability::Copies {
            per_pool: factors.map(|it| it.unsigned_abs() as usize).collect(),
            id: |member| member.id().map(str::to_owned),
        }
    }

    fn backup_sources(resource: &GeoStore, pools: &[&ObservedMembers<'_>]) -> Vec<BackupSource> {
        backup::sources(resource, pools)
    }

    /// A fake member loads the topology and moves its data at once.
    fn fake_kind_status(request: Option<(&str, &Value)>) -> Option<Value> {
        let (_, file) = request.filter(|(name, _)| *name == TOPOLOGY_FILE)?;
        let topology: Topology = serde_json::from_str(file["content"].as_str()?).ok()?;
        let region = topology.region(file["pool"].as_str()?)?;
        let status = GeoStoreMemberStatus {
            region: region.name.clone(),
            ring_members: region.members,
            replication_factor: region.replication_factor,
            ..GeoStoreMemberStatus::default()
        };
        serde_json::to_value(status).ok()
    }

    fn classes() -> Vec<RequestClass> {
        monitoring::classes()
    }

    fn indicators() -> Vec<Indicator> {
        vec![monitoring::divergence()]
    }

    fn panels() -> KindPanels {
        monitoring::panels().with_backups()
    }

    fn disk_reserve(_: &ValidGeoStore) -> Option<DiskReserve> {
        Some(DiskReserve {
            metric: "quorate_geo_store_free_bytes",
            ..DiskReserve::GROUP
        })
    }

    fn alerts(_: &ValidGeoStore) -> Vec<AlertSpec> {
        monitoring::alerts()
    }

    fn decide(
        desired: &Desired<Self>,
        observed: &Observed,
        now: Timestamp,
    ) -> Decision<GeoStoreStatus> {
        decide::decide(desired, observed, now)
    }

    fn report_status(
        resource: &GeoStore,
        pools: &[&ObservedMembers<'_>],
        status: &mut GeoStoreStatus,
    ) {
        status::report(resource, pools, status);
    }

    /// An increment of one counter in each region, then its sum and the divergence, by curl. The endpoints come from the status.
    fn example_commands(resource: &GeoStore) -> Vec<String> {
        let body = data(&serde_json::json!({ "by": 5 }));
        vec![
            curl(resource, &body, "/v1/keys/visits/increment"),
            curl(resource, "", "/v1/keys/visits"),
            curl(resource, "", "/divergence"),
        ]
    }
}

impl KindStatus for GeoStoreStatus {
    fn common(&mut self) -> &mut Status {
        &mut self.common
    }

    fn backup(&mut self) -> Option<&mut Option<quorate_api::BackupStatus>> {
        Some(&mut self.backup)
    }

    /// A store serves before it is Ready if a member never starts.
    fn has_served(&mut self) -> bool {
        self.initialized || self.common.stable.is_some()
    }

    fn clear_observed(&mut self) {
        (self.divergence, self.diverged) = (None, None);
        for region in &mut self.regions {
            region.divergence_ms = None;
        }
    }
}
