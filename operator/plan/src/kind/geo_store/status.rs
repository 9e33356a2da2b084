//! Writes the status of a GeoStore: its regions, its members and the divergence between regions.

use std::net::SocketAddr;

use k8s_openapi::api::core::v1::Service;
use quorate_api::{
    GeoStore, GeoStoreMember, GeoStoreRegionStatus, GeoStoreStatus, ServiceType, Status,
};
use quorate_wire::geo_store::{GeoStoreMemberStatus, RegionDivergence};

use super::isolation;
use super::regions::regions;
use super::validate::ValidGeoStore;
use crate::health::{Health, Readiness};
use crate::pool::{self, ObservedMembers, Port, View, saturating};
use crate::{Object, Observed, Platform, health_address};

/// Records the regions and their rings, from which the next reconcile builds the topology. A removed region is forgotten once
/// its pods are gone, which lets the operator delete its objects.
pub(super) fn record_regions(
    valid: &ValidGeoStore,
    views: &[View<'_>],
    observed: &Observed,
    status: &mut GeoStoreStatus,
) {
    let is_gone = |view: &View<'_>| view.pods() == 0 && view.replicas().unwrap_or(0) == 0;
    let regions = valid.regions.iter().zip(views);
    let regions = regions.filter(|(region, view)| !(region.is_removed && is_gone(view)));
    let regions = regions.map(|(region, view)| {
        let mut new_members = region.ring_members..region.members;
        let have_started = view
            .replicas()
            .is_some_and(|replicas| replicas >= region.members)
            && new_members.all(|ordinal| view.member(ordinal).status.is_some());
        let ring_members = if have_started {
            region.members
        } else {
            region.ring_members
        };
        let endpoints =
            (0..ring_members).map(|ordinal| replication_endpoint(view, ordinal, observed));
        GeoStoreRegionStatus {
            name: region.spec.name.clone(),
            ring_members: Some(ring_members),
            replication_endpoints: endpoints.collect::<Option<_>>().unwrap_or_default(),
            ..GeoStoreRegionStatus::default()
        }
    });
    status.regions = regions.collect();
}

/// The address at which other resources reach a member. The embedded host has no Service proxy, so there it is the pod's own.
fn replication_endpoint(view: &View<'_>, ordinal: i32, observed: &Observed) -> Option<String> {
    let (spec, name) = (view.pool.member_service()?, view.pod_name(ordinal));
    let port = u16::try_from(Port::BUS.number).ok()?;
    if view.env.platform == Platform::Local {
        let address = health_address(view.member(ordinal).pod?)?;
        return Some(SocketAddr::new(address.ip(), port).to_string());
    }
    match spec.type_ {
        ServiceType::ClusterIP => {
            let (namespace, domain) = (view.pool.owner.namespace(), &view.env.cluster_domain);
            Some(format!("{name}.{namespace}.svc.{domain}:{port}"))
        }
        ServiceType::NodePort => None,
        ServiceType::LoadBalancer => observed.objects.iter().find_map(|object| match object {
            Object::Service(service) if object.name() == name => load_balancer(service, port),
            _ => None,
        }),
    }
}

fn load_balancer(service: &Service, port: u16) -> Option<String> {
    let balancer = service.status.as_ref()?.load_balancer.as_ref()?;
    let ingress = balancer.ingress.as_ref()?.first()?;
    match &ingress.hostname {
        Some(host) => Some(format!("{host}:{port}")),
        None => Some(SocketAddr::new(ingress.ip.as_ref()?.parse().ok()?, port).to_string()),
    }
}

/// Writes the fields that depend only on the observation. It adds no region, because the spec may be invalid.
pub(super) fn report(
    resource: &GeoStore,
    pools: &[&ObservedMembers<'_>],
    status: &mut GeoStoreStatus,
) {
    let is_tls = crate::tls_transition::clients_use_tls(&resource.spec.tls, &status.common);
    let scheme = if is_tls { "https" } else { "http" };
    pool::report_status(pools, scheme, &mut status.common);
    let members = pools.iter().flat_map(|pool| pool.members.values());
    let reported = members.filter_map(|member| member.kind_status::<GeoStoreMemberStatus>());
    let reported: Vec<_> = reported.collect();
    let max_age_ms = |is_selected: &dyn Fn(&&RegionDivergence) -> bool| {
        let pairs = reported.iter().flat_map(|member| &member.divergence);
        let oldest = pairs.filter(is_selected).map(|pair| pair.age_ms).max();
        (!reported.is_empty()).then(|| saturating(oldest.unwrap_or(0)))
    };
    let divergence = max_age_ms(&|_| true);
    status.divergence = divergence.map(format_age);
    status.diverged = divergence.map(|age| age > resource.spec.divergence_objective_ms);

    status.hash_tags = isolation::observed_state(resource.status.as_ref(), &reported);

    status.members.clear();
    let (mut pods, mut ready_pods, mut wanted_regions, mut ready_regions) = (0, 0, 0, 0);
    for (region, pool) in regions(resource).iter().zip(pools) {
        let name = &region.spec.name;
        let mut own = Status::default();
        pool::report_status(&[pool], scheme, &mut own);
        pods += own.replicas;
        ready_pods += own.ready_replicas;
        if region.members > 0 {
            wanted_regions += 1;
            ready_regions += i32::from(own.ready_replicas >= region.members);
        }
        if let Some(entry) = status.regions.iter_mut().find(|entry| entry.name == *name) {
            entry.replicas = own.replicas;
            entry.ready_replicas = own.ready_replicas;
            entry.endpoints = own.endpoints.client;
            entry.divergence_ms = max_age_ms(&|pair| pair.to == *name);
        }
        status.members.extend(members_of(name, pool));
    }
    // A running member that is not ready may still need the bootstrap flag or the backup.
    let running = pools.iter().flat_map(|pool| pool.statuses()).count();
    let was_initialized = resource.status.as_ref().is_some_and(|old| old.initialized);
    status.initialized =
        was_initialized || usize::try_from(ready_pods).is_ok_and(|ready| ready >= running.max(1));
    status.ready_regions = Some(format!("{ready_regions}/{wanted_regions}"));
    status.ready_members = Some(format!("{ready_pods}/{pods}"));
}

fn members_of(region: &str, pool: &ObservedMembers<'_>) -> Vec<GeoStoreMember> {
    pool::member_entries(&[pool], |common, member| {
        let own = member.kind_status::<GeoStoreMemberStatus>();
        GeoStoreMember {
            common,
            region: region.to_owned(),
            keys: own.as_ref().map(|own| saturating(own.keys)),
            owned_partitions: own.as_ref().map(|own| own.owned_partitions.into()),
            recovering_partitions: own.as_ref().map(|own| own.recovering_partitions.into()),
            handoff_partitions: own.as_ref().map(|own| own.handoff_partitions.into()),
            unmigrated_partitions: own
                .as_ref()
                .and_then(|own| own.unmigrated_partitions)
                .filter(|count| *count > 0)
                .map(i64::from),
            unreachable: own.map(|own| own.unreachable).unwrap_or_default(),
        }
    })
}

/// Replaces the message of a true Ready condition, which has one clause per pool, by one that names the regions.
pub(super) fn summarize_ready(views: &[View<'_>], health: &mut Health) {
    if let Readiness::Ready((_, message)) = &mut health.readiness {
        let regions = views.iter();
        let regions = regions.map(|view| format!("{} in {}", view.wanted(), &*view.pool.name.name));
        *message = format!(
            "members are serving: {}",
            regions.collect::<Vec<_>>().join(", ")
        );
    }
}

fn format_age(milliseconds: i64) -> String {
    match milliseconds {
        ..10_000 => format!("{milliseconds}ms"),
        10_000..600_000 => format!("{}s", milliseconds / 1000),
        _ => format!("{}m", milliseconds / 60_000),
    }
}
