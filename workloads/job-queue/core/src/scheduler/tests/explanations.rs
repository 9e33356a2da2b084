//! Why a job waits, when it is expected to start, and why it could never start.

use super::*;

#[test]
fn a_blocked_job_reports_the_free_capacity() {
    let affinity = "its affinity or antiAffinity excludes the nodes that have room";
    for (fields, blocker, message) in [
        (
            json!({ "resources": { "cpu": 4 } }),
            Blocker::Capacity,
            "it needs cpu=4 on one node, and no node has more than cpu=3 free",
        ),
        (
            json!({ "replicas": 6 }),
            Blocker::Gang,
            "all 6 replicas must start together, and there is room for 5 with cpu=1",
        ),
        (
            json!({ "replicas": 3, "antiAffinity": "g" }),
            Blocker::Gang,
            "all 3 replicas must start together, and there is room for 1 with cpu=1",
        ),
        (
            json!({ "replicas": 2, "antiAffinity": "g" }),
            Blocker::Affinity,
            affinity,
        ),
        (
            json!({ "replicas": 4, "affinity": "h" }),
            Blocker::Affinity,
            affinity,
        ),
        (
            json!({ "image": "x" }),
            Blocker::Capacity,
            "no Kubernetes node is available; see the JobQueue's conditions",
        ),
    ] {
        let mut cluster = cluster(2, json!({ "cpu": 4 }), json!({ "scoring": "Spread" }));
        cluster.add(1, "a", json!({ "antiAffinity": "g" }), HOUR);
        cluster.add(1, "a", json!({ "resources": { "cpu": 2 } }), HOUR);
        let id = cluster.add(1, "a", fields, HOUR)[0];
        cluster.run_until(SECOND);
        let why = cluster.why(id);
        assert_eq!(why.blocker, Some(blocker));
        assert_eq!(why.message.split("; it borrows").next(), Some(message));
    }
}

#[test]
fn a_reservation_is_named_only_to_its_own_tenant() {
    for (tenant, holder, start) in [("a", "job 2", 110), ("b", "another tenant's job", 100)] {
        let mut cluster = cluster(1, json!({ "cpu": 2 }), json!({ "preemption": false }));
        cluster.add(1, "b", json!({ "timeoutSeconds": 100 }), HOUR);
        cluster.add(1, "a", json!({ "replicas": 2, "timeoutSeconds": 10 }), HOUR);
        let id = cluster.add(1, tenant, json!({}), HOUR)[0];
        cluster.run_until(SECOND);
        let why = cluster.why(id);
        assert!(
            why.message.contains(&format!("reserved for {holder};")),
            "{why:?}"
        );
        assert_eq!(why.expected_start, Some(start * SECOND));
    }
}

#[test]
fn position_and_start_follow_priority_until_the_oldest_job_starves() {
    let tenants = json!([{ "name": "a", "quota": { "cpu": 1 } }]);
    let mut cluster = cluster(
        1,
        json!({ "cpu": 4 }),
        json!({ "tenants": tenants, "preemption": false, "starvationSeconds": 5 }),
    );
    cluster.add(1, "a", json!({ "timeoutSeconds": 100 }), HOUR);
    cluster.run_until(SECOND);
    let jobs = ["low", "high", "high"].map(|class| {
        let fields = json!({ "priorityClass": class, "timeoutSeconds": 10 });
        cluster.add(1, "a", fields, HOUR)[0]
    });
    for (now, expected) in [
        (5999, [(3, 120), (1, 100), (2, 110)]),
        (6000, [(1, 100), (2, 110), (3, 120)]),
    ] {
        cluster.run_until(now);
        let found = jobs
            .map(|id| cluster.why(id))
            .map(|why| (why.position.unwrap(), why.expected_start.unwrap() / SECOND));
        assert_eq!(found, expected);
    }
}

#[test]
fn a_job_past_its_estimate_is_expected_to_run_as_long_again_up_to_its_timeout() {
    let mut cluster = cluster(1, json!({ "cpu": 1 }), json!({}));
    let id = cluster.add(2, "a", json!({ "timeoutSeconds": 30 }), HOUR)[1];
    cluster.run_until(SECOND);
    for (now, start) in [(9, 10), (10, 10), (11, 22), (20, 30)] {
        let why = explain(&cluster.snapshot, now * SECOND, id, |_| Some(10 * SECOND));
        assert_eq!(why.unwrap().expected_start, Some(start * SECOND));
    }
}

#[test]
fn a_job_is_feasible_if_it_fits_on_idle_pools_of_maximum_size() {
    let settings = json!({
        "tenants": [{ "name": "a", "queues": [{ "quota": { "cpu": 9 } }] }, { "name": "b" }],
        "workerPools": [
            { "name": "w", "maxReplicas": 2, "capacity": { "cpu": 4 }, "tenant": "a" },
            { "name": "off", "maxReplicas": 0, "capacity": { "cpu": 64 } },
            { "name": "ssd", "maxReplicas": 1, "capacity": { "cpu": 64 }, "tenant": "a", "taints": { "ssd": "" } },
        ],
    });
    let mut cluster = cluster(0, json!({}), settings);
    for (tenant, fields, reason) in [
        ("a", json!({ "replicas": 8 }), None),
        (
            "a",
            json!({ "replicas": 9 }),
            Some("add a toleration for ssd"),
        ),
        (
            "a",
            json!({ "replicas": 10 }),
            Some("queue default has a quota limit of 9"),
        ),
        ("a", json!({ "replicas": 4, "affinity": "g" }), None),
        (
            "a",
            json!({ "replicas": 5, "affinity": "g", "nodeSelector": { "pool": "w" } }),
            Some("at most 4 fit"),
        ),
        (
            "a",
            json!({ "replicas": 4, "antiAffinity": "g" }),
            Some("at most 2 fit"),
        ),
        (
            "a",
            json!({ "resources": { "cpu": 5 } }),
            Some("add a toleration for ssd"),
        ),
        (
            "a",
            json!({ "resources": { "gpu": 1 } }),
            Some("the largest has cpu=4"),
        ),
        (
            "a",
            json!({ "resources": { "gpu": 1 }, "image": "x" }),
            None,
        ),
        (
            "a",
            json!({ "nodeSelector": { "pool": "ssd" } }),
            Some("such as ssd"),
        ),
        ("b", json!({}), Some("no worker is available to its tenant")),
    ] {
        let id = cluster.add(1, tenant, fields, HOUR)[0];
        match (
            check_feasible(&cluster.snapshot, &cluster.jobs[&id].class),
            reason,
        ) {
            (Err(message), Some(reason)) => assert!(message.ends_with(reason), "{message}"),
            (result, _) => assert_eq!(result.err().as_deref(), reason),
        }
    }
}

#[test]
fn a_filter_is_not_reported_as_a_lack_of_free_capacity() {
    let taint: fn(&mut Node) = |node| {
        let (key, value, effect) = ("big".into(), String::new(), "NoSchedule".into());
        node.taints.push(Taint { key, value, effect });
    };
    for (change, message) in [
        (taint, "add a toleration for big"),
        (|node| node.is_schedulable = false, "is cordoned"),
        (|node| node.mounts.clear(), "has mounted secret/s"),
        (
            |node| node.is_outdated = true,
            "waits for an upgraded worker",
        ),
    ] {
        let pools = [("small", 1), ("big", 4)].map(|(name, cpu)| json!({ "name": name, "minReplicas": 1, "capacity": { "cpu": cpu }, "tenant": "a" }));
        let mut cluster = cluster(0, json!({}), json!({ "workerPools": pools }));
        cluster.change_node(1, |node| _ = node.mounts.insert("secret/s".into()));
        cluster.change_node(1, change);
        let id = cluster.add(1, "a", json!({ "resources": { "cpu": 2 } }), HOUR)[0];
        cluster.class_mut(id).needs_upgraded_node = true;
        cluster.class_mut(id).ranks[0]
            .0
            .mounts
            .insert("secret/s".into());
        cluster.run_until(SECOND);
        let why = cluster.why(id);
        assert!(why.message.contains(message), "{why:?}");
    }
}
