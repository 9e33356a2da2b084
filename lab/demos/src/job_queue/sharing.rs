//! Demos of how jobs share a cluster: quotas, fair share, preemption and gangs.

use anyhow::Result;
use quorate_kind_clients::job_queue::client::path_of;
use quorate_kind_clients::job_queue::show::{JOBS, QUEUES, USAGE, details, list};
use quorate_net_client::http::status_of;
use serde_json::json;

use super::cluster::{FOREVER, Tenant};
use crate::harness::{Assertion, Harness};

pub(super) async fn tenants(harness: &Harness) -> Result<Vec<Assertion>> {
    let (red, blue, admin) = (
        Tenant::new(harness, Some("red")).await?,
        Tenant::new(harness, Some("blue")).await?,
        Tenant::new(harness, None).await?,
    );
    harness.say("red has a quota of one of the four CPUs, and submits two jobs; blue submits one");
    let jobs = red.submit_many(2, FOREVER).await?;
    blue.wait_state(&blue.submit("sleep 0.2", json!({})).await?, "Succeeded")
        .await?;
    let blocker = red.explain(&jobs[1]).await?;
    harness.say("blue lists its jobs, and tries to cancel red's");
    let listed = blue.show("jobs", JOBS).await?;
    let refusal = blue
        .change(&jobs[0], "cancel")
        .await
        .err()
        .and_then(|error| status_of(&error));
    harness.say("red cancels its first job, and the administrator reads the usage");
    red.wait_state(&red.change(&jobs[0], "cancel").await?, "Cancelled")
        .await?;
    let usage = admin.show("usage", USAGE).await?;
    Ok(vec![
        Assertion::new(
            blocker == "quota",
            "red's second job waited for quota while CPUs were free",
        ),
        Assertion::new(
            list(&listed).len() == 1 && refusal == Some(404),
            "blue could neither see nor cancel red's jobs",
        ),
        Assertion::new(
            usage[0]["attempts"] == 1 && usage[1]["attempts"] == 1,
            "each tenant is billed for one attempt",
        ),
    ])
}

pub(super) async fn fair_share(harness: &Harness) -> Result<Vec<Assertion>> {
    let admin = Tenant::new(harness, None).await?;
    let mut queues = json!([]);
    for (index, name, share) in [(0, "red", 4), (1, "blue", 3)] {
        harness.say(format!("{name} submits 20 jobs that never end"));
        Tenant::new(harness, Some(name))
            .await?
            .submit_many(20, FOREVER)
            .await?;
        admin
            .wait(
                "queues",
                &format!("/items/{index}/runningJobs"),
                json!(share),
            )
            .await?;
        harness.pause(15).await;
        queues = admin.show("queues", QUEUES).await?;
    }
    let usage = admin.client.get("usage").await?["items"].take();
    Ok(vec![
        Assertion::new(
            queues[0]["runningJobs"] == 1 && queues[1]["runningJobs"] == 3,
            "the shares are 1 to 3, as the weights",
        ),
        Assertion::new(
            list(&usage).len() == 1 && usage[0]["attempts"] == 3,
            "exactly three jobs were preempted",
        ),
    ])
}

pub(super) async fn preemption(harness: &Harness) -> Result<Vec<Assertion>> {
    let tenant = Tenant::new(harness, Some("default")).await?;
    harness.say("a low-priority job fills the quota; it saves a checkpoint on SIGTERM");
    let script = r#"test -n "$QUORATE_CHECKPOINT" && exit; trap 'echo step-7 >$QUORATE_CHECKPOINT_FILE' TERM; echo; sleep 3600 & wait"#;
    let low = tenant
        .submit(script, json!({ "name": "low", "priorityClass": "low" }))
        .await?;
    tenant.wait(&path_of(&low), "/logBytes", json!(1)).await?;
    tenant.show("jobs", JOBS).await?;
    harness.say("a high-priority job arrives in the same queue");
    let high = tenant
        .wait_state(
            &tenant
                .submit("true", json!({ "name": "high", "priorityClass": "high" }))
                .await?,
            "Succeeded",
        )
        .await?;
    let low = tenant.wait_state(&low, "Succeeded").await?;
    tenant.print(&details(&low, "quorate")).await;
    let first = &low["pastAttempts"][0];
    Ok(vec![
        Assertion::new(
            first["outcome"] == "Preempted"
                && first["finishedAt"].as_str() <= high["startedAt"].as_str(),
            "the urgent job started once its victim had stopped",
        ),
        Assertion::new(
            low["checkpoint"] == "step-7" && low["attempt"] == 2,
            "the victim resumed from its checkpoint",
        ),
    ])
}

pub(super) async fn gang(harness: &Harness) -> Result<Vec<Assertion>> {
    let tenant = Tenant::new(harness, Some("default")).await?;
    harness.say("one job holds a CPU for up to 10 minutes, and a gang needs all four");
    let first = tenant
        .submit(FOREVER, json!({ "name": "first", "timeoutSeconds": 600 }))
        .await?;
    let gang = tenant
        .submit(
            "echo $QUORATE_RANK",
            json!({ "name": "gang", "replicas": 4 }),
        )
        .await?;
    let blocker = tenant.explain(&gang).await?;
    harness.say("two small jobs follow, with timeouts of an hour and of a minute");
    let long = tenant
        .submit("true", json!({ "name": "long", "timeoutSeconds": 3600 }))
        .await?;
    let short = tenant
        .wait_state(
            &tenant
                .submit("true", json!({ "name": "short", "timeoutSeconds": 60 }))
                .await?,
            "Succeeded",
        )
        .await?;
    tenant.explain(&long).await?;
    tenant.show("jobs", JOBS).await?;
    harness.say("the first job is cancelled");
    tenant.change(&first, "cancel").await?;
    let order = [
        short,
        tenant.wait_state(&gang, "Succeeded").await?,
        tenant.wait_state(&long, "Succeeded").await?,
    ];
    let ranks = tenant
        .client
        .text(&format!("{}/logs", path_of(&gang)))
        .await?;
    Ok(vec![
        Assertion::new(
            blocker == "gang" && ranks.lines().count() == 4 && order[1]["attempt"] == 1,
            "the gang waited until all four ranks could start",
        ),
        Assertion::new(
            order.is_sorted_by_key(|job| job["startedAt"].as_str()),
            "the short job ran before the gang, and the long one after it",
        ),
    ])
}
