//! Table tests of a GeoStore's decisions and status, each on a single observation.

mod backup;
mod isolation;
mod scenario;

use serde_json::json;

use super::{GeoStores, Refusal, StatefulKind};
use scenario::{Scenario, parse};

/// A change to a scenario, for a row of a table.
type Edit = fn(&mut Scenario);

#[test]
fn a_pod_is_removed_only_after_its_handoff() {
    use Refusal::{MemberSilent, MembersMissing, RestartBlocked};
    let us_down: Edit = |it| {
        ["us-0", "us-1", "us-2"]
            .into_iter()
            .for_each(|pod| it.stop(pod))
    };
    let rows: [(&str, i32, Edit, Option<Refusal>); 12] = [
        ("drained", 2, |_| {}, None),
        (
            "old ring on the leaving member",
            2,
            |it| it.report("eu-2", "ringMembers", 3),
            Some(RestartBlocked),
        ),
        (
            "old ring on another member",
            2,
            |it| it.report("eu-0", "ringMembers", 3),
            Some(RestartBlocked),
        ),
        (
            "handoff",
            2,
            |it| it.report("eu-2", "handoffPartitions", 1),
            Some(RestartBlocked),
        ),
        (
            "a new owner is recovering",
            2,
            |it| it.report("eu-1", "recoveringPartitions", 1),
            Some(RestartBlocked),
        ),
        (
            "the leaving member is down",
            2,
            |it| it.stop("eu-2"),
            Some(MemberSilent),
        ),
        (
            "it is down and given up",
            2,
            |it| {
                it.stop("eu-2");
                it.ignore_blockers();
            },
            None,
        ),
        (
            "another member is down",
            2,
            |it| it.stop("eu-0"),
            Some(MembersMissing),
        ),
        ("another region is down", 2, us_down, None),
        ("the whole region is drained", 0, |_| {}, None),
        (
            "the only other region is down",
            0,
            us_down,
            Some(MembersMissing),
        ),
        (
            "the annotation keeps the last copy",
            0,
            |it| {
                it.stop("us-0");
                it.ignore_blockers();
            },
            Some(MembersMissing),
        ),
    ];
    for (case, members, edit, refusal) in rows {
        let mut scenario = Scenario::new();
        scenario.shrink_eu(members);
        edit(&mut scenario);
        assert_eq!(scenario.eu_ring(), members, "{case}");
        let decision = scenario.decide();
        assert_eq!(
            decision.refusals.first().map(|it| it.refusal),
            refusal,
            "{case}"
        );
        let replicas = decision.stage.unwrap().pools["eu"].replicas;
        assert_eq!(replicas, if refusal.is_some() { 3 } else { 2 }, "{case}");
    }
}

#[test]
fn an_upgrade_restarts_one_member_at_a_time_across_regions() {
    // The partitions of eu and us. With 2, the last pod may restart.
    let rows: [(&str, Edit, [i32; 2]); 8] = [
        ("the first region begins", |_| {}, [2, 3]),
        (
            "another region lacks a member",
            |it| it.stop("us-0"),
            [3, 3],
        ),
        ("a member that is down anyway", |it| it.stop("us-2"), [3, 2]),
        (
            "the missing member is given up",
            |it| {
                it.stop("us-0");
                it.ignore_blockers();
            },
            [2, 3],
        ),
        (
            "a scaled-in pod is still there",
            |it| it.start("us-3", "old"),
            [3, 3],
        ),
        ("the second region follows", Scenario::upgrade_eu, [0, 2]),
        (
            "the last restart is not over",
            |it| {
                it.upgrade_eu();
                it.stop("eu-0");
            },
            [0, 3],
        ),
        (
            "it has not caught up",
            |it| {
                it.upgrade_eu();
                it.report("eu-0", "recoveringPartitions", 1);
            },
            [0, 3],
        ),
    ];
    for (case, edit, partitions) in rows {
        let mut scenario = Scenario::new();
        scenario.begin_upgrade();
        edit(&mut scenario);
        let pools = scenario.decide().stage.unwrap().pools;
        assert_eq!(
            [pools["eu"].partition, pools["us"].partition],
            partitions,
            "{case}"
        );
    }
}

#[test]
fn scaling_waits_for_an_upgrade_unless_another_region_is_down() {
    let mut scenario = Scenario::new();
    scenario.begin_upgrade();
    scenario.resize_eu(5);
    let decision = scenario.decide();
    assert_eq!(decision.refusals[0].refusal, Refusal::UpgradeFirst);
    assert_eq!(decision.stage.unwrap().pools["eu"].replicas, 3);

    scenario.stop("us-0");
    let eu = &scenario.decide().stage.unwrap().pools["eu"];
    assert_eq!(
        (eu.replicas, eu.partition),
        (5, 5),
        "new pods start at the stable revision"
    );
}

#[test]
fn a_region_is_repaired_while_another_is_down() {
    let mut scenario = Scenario::new();
    scenario.begin_upgrade();
    scenario.start("us-1", "abandoned");
    for pod in ["eu-0", "eu-1", "eu-2", "us-1"] {
        scenario.stop(pod);
    }
    let actions = json!(scenario.decide().actions);
    assert_eq!(
        actions,
        json!([{ "DeletePod": { "name": "a-geo-us-1", "uid": "a-geo-us-1" } }])
    );
}

#[test]
fn only_the_claims_of_a_removed_region_are_deleted() {
    for (case, name, region, owner, is_deleted) in [
        ("a removed region", "data-a-geo-ap-0", "ap", "uid", true),
        ("a scaled-in member", "data-a-geo-eu-3", "eu", "uid", false),
        ("an edited label", "data-a-geo-eu-0", "ap", "uid", false),
        (
            "an earlier resource",
            "data-a-geo-ap-0",
            "ap",
            "other",
            false,
        ),
    ] {
        let mut scenario = Scenario::new();
        let labels = json!({ "app.kubernetes.io/component": region, crate::OWNER_UID: owner });
        let (mark, release) = crate::lost_status::DEFAULTS;
        let claim = parse(json!({ "metadata": {
            "name": name, "uid": "claim", "labels": labels, "annotations": { mark: release },
        } }));
        scenario.observed.claims.insert(name.to_owned(), claim);
        assert_eq!(
            scenario.decide().actions.len(),
            usize::from(is_deleted),
            "{case}"
        );
    }
}

#[test]
fn the_ring_grows_once_all_new_members_run() {
    let mut scenario = Scenario::new();
    scenario.resize_eu(5);
    let set = scenario.observed.stateful_sets.get_mut("a-geo-eu").unwrap();
    set.spec.as_mut().unwrap().replicas = Some(5);
    for (pod, ring) in [("eu-3", 3), ("eu-4", 5)] {
        scenario.start(pod, "old");
        scenario.resource["status"] = json!(scenario.decide().status);
        assert_eq!(scenario.eu_ring(), ring);
    }
    scenario.stop("eu-4");
    scenario.resource["status"] = json!(scenario.decide().status);
    assert_eq!(scenario.eu_ring(), 5, "a failure does not change the ring");
}

#[test]
fn the_status_shows_each_region_and_the_largest_divergence() {
    let mut scenario = Scenario::new();
    scenario.report(
        "eu-0",
        "divergence",
        json!([{ "from": "eu", "to": "us", "ageMs": 12_345 }]),
    );
    scenario.report(
        "eu-1",
        "divergence",
        json!([{ "from": "eu", "to": "us", "ageMs": 20 }]),
    );
    scenario.stop("us-2");
    let status = json!(scenario.decide().status);
    let columns =
        ["readyRegions", "readyMembers", "divergence", "diverged"].map(|field| &status[field]);
    assert_eq!(json!(columns), json!(["1/2", "5/6", "12s", true]));
    let us = json!({
        "name": "us", "ringMembers": 3, "replicas": 3, "readyReplicas": 2, "divergenceMs": 12_345,
        "endpoints": ["https://127.0.0.4:8082", "https://127.0.0.5:8082"],
    });
    assert_eq!(status["regions"][1], us);
    assert_eq!(status["regions"][0]["divergenceMs"], 0);
    assert_eq!(status["members"][3]["region"], "us");
}

#[test]
fn the_scale_subresource_describes_a_region_that_follows_replicas() {
    let mut scenario = Scenario::new();
    scenario.resource["spec"]["regions"][1] = json!({ "name": "us" });
    scenario.observed.pods.remove("a-geo-us-2");
    assert_eq!(scenario.desired().pools[0].set, "a-geo-us");
    assert_eq!(scenario.decide().status.common.replicas, 2);
}

#[test]
fn only_a_store_that_never_served_starts_without_unreachable_members() {
    for (was_ready, keys, expected) in [(false, 0, true), (true, 0, false), (false, 1, false)] {
        let mut it = Scenario::new();
        it.stop("us-0");
        it.report("eu-0", "unreachable", json!(["us-0"]));
        it.report("us-1", "keys", keys);
        let mut status = it.decide().status;
        status.initialized = false;
        status.common.stable = was_ready.then(|| it.desired().pools[0].release.clone());
        it.resource["status"] = json!(status);
        let file = it.desired().pools[0].program.live_file.clone().unwrap();
        assert_eq!(file.content.contains("bootstrap"), expected);
    }
}

#[test]
fn a_store_that_served_without_being_ready_is_not_bootstrapped_or_restored_again() {
    let backup = "demo-20261227-030000-5c1f09ab";
    let mut it = Scenario::new();
    it.resource["spec"]["restoreFrom"] =
        json!({ "name": backup, "volume": { "claimName": "backups" } });
    it.stop("us-0");
    it.report("eu-0", "unreachable", json!(["us-0"]));
    it.resource["status"]["stable"].take();
    let status = crate::AnyDesired::decide(&it.desired(), &it.observed, scenario::NOW)
        .status
        .json();
    assert!(status["stable"].is_null(), "{status}");
    assert_eq!(status["backup"]["restoredFrom"], backup);
    it.resource["status"] = status;
    let file = it.desired().pools[0].program.live_file.clone().unwrap();
    assert!(!file.content.contains("bootstrap"));
}
