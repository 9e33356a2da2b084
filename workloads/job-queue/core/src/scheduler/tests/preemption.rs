//! The choice of victims.

use super::*;

fn job(class: &str, cpu: u32) -> Value {
    json!({ "priorityClass": class, "resources": { "cpu": cpu } })
}

/// Starts jobs 1, 2 and so on for tenant `a`, a second apart. Returns those that the preemptor's first round stops.
fn victims(cluster: &mut Replay, running: &[Value], tenant: &str, preemptor: Value) -> Vec<JobId> {
    for fields in running {
        cluster.add(1, "a", fields.clone(), HOUR);
        cluster.run_until(cluster.now + SECOND);
    }
    assert_eq!(cluster.attempts(), running.len());
    cluster.run_until(cluster.now + 5 * SECOND);
    cluster.add(1, tenant, preemptor, HOUR);
    cluster.run_until(cluster.now + 1);
    stopping(cluster)
}

fn stopping(cluster: &Replay) -> Vec<JobId> {
    let jobs = cluster.snapshot.running.iter();
    jobs.filter(|(_, job)| job.is_stopping)
        .map(|(id, _)| *id)
        .collect()
}

#[test]
fn victims_have_the_lowest_priority_lose_the_least_work_and_are_all_needed() {
    let [low, normal, high] = ["low", "normal", "high"].map(|class| move |cpu| job(class, cpu));
    let gpu = |class, gpu| json!({ "priorityClass": class, "resources": { "gpu": gpu } });
    let apart = |class, group| json!({ "priorityClass": class, "antiAffinity": group });
    let gang = json!({ "replicas": 2, "resources": { "cpu": 4 } });
    for (workers, running, preemptor, expected) in [
        (1, vec![low(2), normal(2)], high(2), vec![1]),
        (1, vec![low(2), low(2)], high(2), vec![2]),
        (1, vec![low(2), low(2)], high(3), vec![1, 2]),
        (1, vec![low(1), normal(3)], high(3), vec![2]),
        (1, vec![low(2), high(2)], high(3), vec![]),
        (1, vec![low(4)], high(5), vec![]),
        (3, vec![normal(4), low(4), normal(4)], high(4), vec![2]),
        (3, vec![low(4), high(4), low(4)], gang, vec![1, 3]),
        (
            1,
            vec![gpu("low", 0.6), gpu("low", 0.6), low(1)],
            gpu("high", 0.7),
            vec![2],
        ),
        (
            1,
            vec![apart("low", "g"), apart("low", "h")],
            apart("high", "g"),
            vec![1],
        ),
    ] {
        let mut cluster = cluster(workers, json!({ "cpu": 4, "gpu": 2 }), json!({}));
        assert_eq!(
            victims(&mut cluster, &running, "a", preemptor),
            expected,
            "{running:?}"
        );
    }
}

#[test]
fn a_share_is_reclaimed_if_it_is_over_a_tenth_larger_or_the_preemptor_is_guaranteed() {
    for (held, quota, preemption, expected) in [
        (55, 0, true, 0),
        (56, 0, true, 1),
        (56, 0, false, 0),
        (55, 50, true, 1),
    ] {
        let tenants = json!([{ "name": "a" }, { "name": "b", "quota": { "cpu": quota }, "borrowingLimit": { "cpu": 99 } }]);
        let mut cluster = cluster(
            1,
            json!({ "cpu": 100 }),
            json!({ "tenants": tenants, "preemption": preemption }),
        );
        assert_eq!(
            victims(&mut cluster, &[job("high", held)], "b", job("low", 50)).len(),
            expected,
            "{held}"
        );
    }
}

#[test]
fn a_guaranteed_job_is_safe_although_its_tenant_borrows_another_resource() {
    for (quota, expected) in [(4, vec![]), (3, vec![1])] {
        let tenants = json!([{ "name": "a", "quota": { "cpu": quota }, "borrowingLimit": { "cpu": 9 } }, { "name": "b" }]);
        let mut cluster = cluster(
            1,
            json!({ "cpu": 4, "gpu": 1 }),
            json!({ "tenants": tenants }),
        );
        let running = [job("low", 4), json!({ "resources": { "gpu": 1 } })];
        assert_eq!(
            victims(&mut cluster, &running, "b", job("low", 1)),
            expected
        );
    }
}

#[test]
fn a_job_that_was_preempted_twice_no_longer_preempts() {
    for (preemptions, may_preempt) in [(1, true), (2, false)] {
        let mut cluster = cluster(1, json!({ "cpu": 1 }), json!({}));
        cluster.add(1, "a", job("low", 1), HOUR);
        cluster.run_until(10 * SECOND);
        let id = cluster.add(1, "a", job("high", 1), HOUR)[0];
        let class = Class::clone(&cluster.jobs[&id].class).after_preemptions(preemptions);
        cluster.snapshot.add_pending(id, class.into(), Vec::new());
        assert_eq!(
            schedule(&cluster.snapshot, cluster.now, 0).is_empty(),
            !may_preempt
        );
    }
}

#[test]
fn a_nomination_ends_when_its_node_is_cordoned_or_another_has_room() {
    let start = Decision::Start(2, vec![Slot { node: 1, gpus: 0 }]);
    for (name, is_schedulable, expected) in [
        ("w-0", false, Decision::Nominate(2, Vec::new())),
        ("w-1", true, start),
    ] {
        let mut cluster = cluster(1, json!({ "cpu": 1 }), json!({}));
        assert_eq!(
            victims(&mut cluster, &[job("low", 1)], "a", job("high", 1)),
            [1]
        );
        assert_eq!(schedule(&cluster.snapshot, cluster.now, 0), []);
        let node = Node {
            name: name.into(),
            is_schedulable,
            ..cluster.snapshot.nodes()[0].clone()
        };
        cluster.snapshot.set_node(node);
        assert_eq!(schedule(&cluster.snapshot, cluster.now, 0), [expected]);
    }
}

#[test]
fn a_round_stops_after_64_preemptors_or_a_queues_fourth_failed_search() {
    for (hopeless, expected) in [(3, 64), (4, 0)] {
        let mut cluster = cluster(1, json!({ "cpu": 80 }), json!({ "minRunSeconds": 0 }));
        cluster.add(1, "a", job("high", 10), HOUR);
        cluster.add(70, "a", job("low", 1), HOUR);
        cluster.run_until(SECOND);
        // A job that exceeds every node causes no search.
        cluster.add(1, "a", job("high", 81), HOUR);
        for more in 0..hopeless {
            cluster.add(1, "a", job("high", 71 + more), HOUR);
        }
        cluster.add(70, "a", job("high", 1), HOUR);
        cluster.run_until(SECOND + 1);
        assert_eq!(stopping(&cluster).len(), expected);
    }
}
