//! GeoStore scenarios on Kubernetes: the example's three regions under continuous load. A node fault cuts off or kills a region.

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_testkit::geo_store::GeoWorkload;
use serde_json::{Value, json};

use crate::cluster::{Cluster, wait};
use crate::install::delete_with_data;
use crate::kind_fixture::{IdleFixture, KindHooks};
use crate::resource::Resource;

pub const NAMESPACE: &str = "geo-store";

/// Creates the example, and increments one counter in each region.
pub fn create(cluster: &Cluster) -> Result<IdleFixture> {
    let demo = Resource {
        cluster: cluster.create_namespace(NAMESPACE)?,
        kind: "geostore",
        name: "demo",
    };
    let retention = json!({ "retention": { "whenScaled": "Delete", "whenDeleted": "Delete" } });
    let demo =
        demo.create_from_example("examples/geo-store.yaml", json!({ "storage": retention }))?;
    for (url, by) in demo.served_by(3)?.iter().zip([5, 3, 7]) {
        let body = json!({ "by": by }).to_string();
        demo.curl(
            &format!("{url}/v1/keys/visits/increment"),
            &["--data", &body],
        )?;
    }
    check_counter(&demo)?;
    add_and_remove_region(&demo)?;
    let hooks = KindHooks {
        // Each region has its own disruption budget, so a lagging region does not hold up a drain.
        program: None,
        sizes: [(2, 6), (1, 3)],
        run_own_faults: |demo| check_counter(&demo.resource),
        delete: |it| delete_with_data(&it.cluster, it.kind, it.name),
    };
    let workload = GeoWorkload {
        clients: 4,
        // The clients share two cores with the cluster.
        pause: Duration::from_millis(150),
        ..GeoWorkload::default()
    };
    Ok(IdleFixture::new(demo, hooks, workload))
}

/// Checks that the operator deletes all objects of a removed region. The region has no members, so no pod has to start.
fn add_and_remove_region(demo: &Resource) -> Result<()> {
    let regions = demo.resource()?["spec"]["regions"].take();
    let mut more = regions.as_array().cloned().unwrap_or_default();
    more.push(json!({ "name": "sa", "members": 0 }));
    let kinds =
        "statefulsets,services,configmaps,serviceaccounts,networkpolicies,poddisruptionbudgets";
    for (regions, objects) in [(json!(more), 7), (regions, 0)] {
        demo.patch(&json!({ "regions": regions }))?;
        wait(&format!("region sa has {objects} objects"), || {
            let selector = "app.kubernetes.io/component=sa";
            let names = demo
                .cluster
                .kubectl(&["get", kinds, "-l", selector, "-o", "name"])?;
            Ok((names.lines().count() == objects).then_some(()))
        })?;
    }
    demo.wait_ready()
}

/// Checks that every member reads the sum of the three regions' increments.
pub fn check_counter(demo: &Resource) -> Result<()> {
    wait("every region reads 15", || {
        for url in demo.served_by(3)? {
            let item: Value =
                serde_json::from_str(&demo.curl(&format!("{url}/v1/keys/visits"), &[])?)?;
            ensure!(item["value"] == 15, "{url}: {item}");
        }
        Ok(Some(()))
    })
}
