//! When a slow start or a refused route makes a WebApp `Degraded`.

use serde_json::json;

use super::{Scenario, time};

#[test]
fn a_start_is_degraded_only_a_minute_after_the_time_that_the_probes_allow() {
    let probe =
        |delay: i32| json!({ "tcpSocket": { "port": "http" }, "initialDelaySeconds": delay });
    for (spec, allowed) in [
        (json!({}), 0),
        (json!({ "readinessProbe": probe(90) }), 90 + 10),
        (json!({ "startupProbe": probe(700) }), 700 + 3 * 10),
    ] {
        let mut it = Scenario::new(spec);
        it.app["spec"]["replicas"] = json!(1);
        it.settle();
        let deployment = it.object("Deployment", "shop-web");
        assert_eq!(deployment["spec"]["progressDeadlineSeconds"], 600 + allowed);
        let container = json!({
            "name": "app", "started": true, "restartCount": 0,
            "state": { "running": { "startedAt": time(0) } },
        });
        let pod = json!({ "status": { "phase": "Running", "containerStatuses": [container] } });
        let pod = serde_json::from_value(pod).unwrap();
        it.observed.pods.insert("slow".into(), pod);
        for second in (0..allowed + 60).step_by(10) {
            it.decide_at(second);
            it.assert_condition("Degraded", "False Healthy");
        }
        it.decide_at(allowed + 60);
        it.assert_condition("Degraded", "True PodNotReady");
    }
}

#[test]
fn a_route_that_its_gateway_refuses_is_degraded() {
    let refused = "True RouteRefused: Gateway public refuses the HTTPRoute shop-web with Why: text";
    for (type_, status, generation, second, expected) in [
        ("Accepted", "False", 1, 30, refused),
        ("ResolvedRefs", "False", 1, 30, refused),
        ("Accepted", "True", 1, 30, "False Healthy"),
        ("Accepted", "False", 1, 29, "False Healthy"),
        ("Accepted", "False", 0, 30, "False Healthy"),
    ] {
        let mut it =
            Scenario::new(json!({ "httpRoute": { "parentRefs": [{ "name": "public" }] } }));
        it.expect("AsSpecified");
        let condition = json!({
            "type": type_, "status": status, "reason": "Why", "message": "text",
            "observedGeneration": generation, "lastTransitionTime": time(0),
        });
        let parent = json!({ "parentRef": { "name": "public" }, "conditions": [condition] });
        it.set_status("HTTPRoute", json!({ "parents": [parent] }));
        it.decide_at(second);
        it.assert_condition("Degraded", expected);
        it.assert_condition("Ready", "True AsSpecified");
    }
}
