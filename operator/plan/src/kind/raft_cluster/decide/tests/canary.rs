//! Tests of a RaftCluster's canary rollouts: steps, analysis and rollback.

use jiff::{SignedDuration, Timestamp};
use quorate_wire::{LeadershipDeficit, RECOVERY_STALLED, RecoveryProgress};
use serde_json::{Value, json};

use super::scenario::Scenario;
use crate::{ErrorBudget, ROLLOUT, Refusal};

pub(super) const ANALYSED: &str =
    r#"{ "rollout": { "steps": [{ "members": 1, "analyseSeconds": 60 }] } }"#;

/// A new revision is published, and no member has it.
fn published(spec: &str) -> Scenario {
    let mut published = Scenario::formed_of(3, serde_json::from_str(spec).unwrap());
    published.resource["status"]["stable"] = json!({ "image": "member:0" });
    published.outdate([0, 1, 2]);
    published.set_partition(3);
    published
}

/// The highest ordinal runs the new revision.
pub(super) fn upgraded(spec: &str) -> Scenario {
    let mut upgraded = published(spec);
    upgraded.write_status();
    upgraded.outdate([0, 1]);
    upgraded.set_partition(2);
    upgraded
}

impl Scenario {
    pub(super) fn progress(&self) -> &Value {
        &self.resource["status"]["rollout"]["progress"]
    }

    /// Writes the decided status until the rollout reaches this phase.
    pub(super) fn advance_to(&mut self, phase: &str) {
        for _ in 0..3 {
            self.write_status();
            if self.progress()["phase"] == phase {
                return;
            }
        }
        panic!("{phase} is not reached: {}", self.progress());
    }

    /// Moves the rollout's timestamps into the past.
    pub(super) fn advance_time(&mut self, seconds: i64) {
        let progress = &mut self.resource["status"]["rollout"]["progress"];
        for field in ["startedAt", "since", "unhealthySince"] {
            if let Some(time) = progress[field].as_str() {
                let time: Timestamp = time.parse().unwrap();
                progress[field] = json!((time - SignedDuration::from_secs(seconds)).to_string());
            }
        }
    }

    /// Sets each member's counts of requests and failures.
    pub(super) fn set_request_counts(&mut self, counts: [(u64, u64); 3]) {
        let slo = self.slo();
        for (ordinal, (requests, missed)) in counts.into_iter().enumerate() {
            let shown = slo.fake_metrics(requests, missed);
            let pod = format!("demo-rcl-{ordinal}");
            self.observed.metrics.insert(pod, shown);
        }
    }

    fn command(&mut self, word: &str) {
        let since = self.progress()["since"].as_str().unwrap();
        let command = format!("{word} {since}");
        self.resource["metadata"]["annotations"] = json!({ ROLLOUT: command });
    }

    pub(super) fn phase(&self) -> Value {
        self.decided_status()["rollout"]["progress"]["phase"].clone()
    }
}

#[test]
fn only_the_canary_is_updated_during_analysis() {
    let mut begins = published(ANALYSED);
    assert_eq!(begins.step(), "replicas 3 partition 3");
    assert_eq!(
        begins.write_status()["rollout"]["progress"]["phase"],
        "Updating"
    );
    assert_eq!(begins.step(), "replicas 3 partition 2");

    let mut first = upgraded(ANALYSED);
    assert_eq!(first.step(), "replicas 3 partition 2");
    first.advance_to("Analysing");
    assert_eq!(first.step(), "replicas 3 partition 2");
    assert_eq!(first.condition("Progressing").1, "Analysing");
    // Without it the next member would be updated.
    first.resource["spec"]["rollout"] = json!(null);
    assert_eq!(first.step(), "replicas 3 partition 1");
}

#[test]
fn the_canary_is_analysed_again_as_leader() {
    let mut first = upgraded(ANALYSED);
    first.advance_to("Analysing");
    first.set_request_counts([(5000, 0); 3]);
    first.write_status();
    assert_eq!(first.progress()["baseline"].as_array().unwrap().len(), 3);
    first.set_request_counts([(5500, 0); 3]);
    assert_eq!(
        first.decided_status()["rollout"]["progress"],
        *first.progress()
    );
    first.advance_time(70);
    assert_eq!(first.write_status()["rollout"]["progress"]["leads"], true);
    assert_eq!(
        first.step(),
        "replicas 3 partition 2, TransferLeader by demo-rcl-0"
    );
    first.lead(2);
    first.write_status();
    first.set_request_counts([(6000, 0); 3]);
    first.advance_time(70);
    first.advance_to("Updating");
    assert_eq!(first.progress()["step"], 1);
    assert_eq!(first.step(), "replicas 3 partition 1");
}

#[test]
fn a_failing_canary_is_rolled_back_early() {
    let mut bad = upgraded(ANALYSED);
    bad.advance_to("Analysing");
    bad.set_request_counts([(5000, 0); 3]);
    bad.write_status();
    // Too few requests for a verdict.
    bad.set_request_counts([(5040, 0), (5040, 0), (5040, 8)]);
    assert_eq!(bad.phase(), "Analysing");
    bad.set_request_counts([(5200, 0), (5200, 0), (5200, 40)]);
    bad.budget_burns();
    bad.advance_to("RolledBack");
    // The stable template is restored in the same write that raises the partition.
    assert_eq!(bad.step(), "replicas 3 partition 3");
    assert_eq!(bad.image(), "member:0");
    assert_eq!(
        bad.condition("Degraded"),
        ("True".into(), "RolledBack".into())
    );
    assert_eq!(bad.condition("Stalled"), bad.condition("Degraded"));
    let retry = "`kubectl quorate rollout retry raftcluster/demo -n default`";
    assert!(bad.message("Stalled").contains(retry));
    // An unrelated spec change does not retry the revision.
    bad.resource["metadata"]["generation"] = json!(2);
    bad.resource["spec"]["slo"] = json!({ "windowDays": 7 });
    bad.write_status();
    assert_eq!(
        (bad.image(), bad.phase()),
        ("member:0".into(), json!("RolledBack"))
    );
    // `retry` or a new image does.
    bad.command("retry");
    assert_eq!(bad.image(), "member:1");
    bad.resource["metadata"]["annotations"] = json!(null);
    bad.resource["spec"]["image"] = json!("member:2");
    bad.resource["metadata"]["generation"] = json!(3);
    assert_eq!(bad.image(), "member:2");
    assert!(!bad.write_status().to_string().contains("Stalled"));
}

#[test]
fn a_rollback_names_the_changed_field_and_not_the_unchanged_image() {
    let mut bad = upgraded(ANALYSED);
    // The whole decision records the applied spec.
    bad.reconcile_after(0);
    let status = &mut bad.resource["status"];
    let internal = &mut status["internal"];
    let applied = internal["appliedSpec"].as_str().unwrap();
    let mut stable: Value = serde_json::from_str(applied).unwrap();
    stable["limits"]["requestTimeoutMs"] = json!(1234);
    internal["stableSpec"] = json!(stable.to_string());
    status["stable"]["image"] = json!("member:1");
    bad.advance_to("Analysing");
    bad.command("abort");
    bad.advance_to("RolledBack");
    let message = bad.message("Degraded");
    let cause = "the revision that changes spec.limits.requestTimeoutMs was rolled back: the user";
    assert!(message.starts_with(cause), "{message}");
}

#[test]
fn a_canary_without_metrics_is_rolled_back_only_if_the_others_have_them() {
    for (has_baseline, unreadable, phase) in [
        (false, 2..3, "RolledBack"),
        (true, 2..3, "RolledBack"),
        (false, 0..3, "Paused"),
        (true, 0..3, "Paused"),
    ] {
        let mut silent = upgraded(ANALYSED);
        silent.advance_to("Analysing");
        silent.set_request_counts([(5000, 0); 3]);
        if has_baseline {
            silent.write_status();
        }
        for ordinal in unreadable {
            silent
                .observed
                .metrics
                .remove(&format!("demo-rcl-{ordinal}"));
        }
        silent.advance_time(70);
        assert_ne!(silent.phase(), "RolledBack");
        silent.advance_time(60);
        assert_eq!(silent.phase(), phase, "{has_baseline}");
    }
}

#[test]
fn a_failing_canary_without_a_stable_revision_pauses_and_offers_no_abort() {
    let mut bad = upgraded(ANALYSED);
    bad.resource["status"]["stable"] = json!(null);
    bad.advance_to("Analysing");
    bad.set_request_counts([(5000, 0); 3]);
    bad.write_status();
    bad.set_request_counts([(5200, 0), (5200, 0), (5200, 40)]);
    bad.advance_to("Paused");
    let message = bad.progress()["message"].as_str().unwrap();
    assert!(message.contains("change the spec"), "{message}");
    assert!(!message.contains("abort"), "{message}");
}

/// Sets each member's memory use, with a limit of 256 MiB.
fn set_memory_use(situation: &mut Scenario, mebibytes: [u64; 3]) {
    for (ordinal, taken) in mebibytes.into_iter().enumerate() {
        let pod = format!("demo-rcl-{ordinal}");
        let limits = json!({ "limits": { "memory": "256Mi" } });
        let containers = json!({ "containers": [{ "name": "member", "resources": limits }] });
        let observed = situation.observed.pods.get_mut(&pod).unwrap();
        observed.spec = serde_json::from_value(containers).unwrap();
        let line = format!("process_resident_memory_bytes {}\n", taken << 20);
        situation
            .observed
            .metrics
            .get_mut(&pod)
            .unwrap()
            .push_str(&line);
    }
}

#[test]
fn a_canary_near_its_memory_limit_is_rolled_back_without_traffic() {
    for (taken, is_over, phase) in [
        ([100, 100, 230], false, "Analysing"),
        ([100, 100, 231], false, "RolledBack"),
        // The stable members do no better.
        ([100, 240, 240], false, "Analysing"),
        ([100, 240, 240], true, "Paused"),
    ] {
        let mut high_memory = upgraded(ANALYSED);
        high_memory.advance_to("Analysing");
        high_memory.set_request_counts([(5000, 0); 3]);
        high_memory.write_status();
        if is_over {
            high_memory.set_request_counts([(5500, 0); 3]);
            high_memory.advance_time(70);
        }
        set_memory_use(&mut high_memory, taken);
        assert_eq!(high_memory.phase(), phase, "{taken:?}");
    }
}

#[test]
fn the_feature_level_is_raised_once_the_revision_is_stable() {
    let know = |situation: &mut Scenario, levels: [u32; 3]| {
        for (ordinal, level) in levels.into_iter().enumerate() {
            let response = situation
                .observed
                .members
                .get_mut(&format!("demo-rcl-{ordinal}"));
            response.unwrap().status.as_mut().unwrap().feature_level = level;
        }
    };
    let mut stays = Scenario::formed_of(3, json!({}));
    stays.write_status();
    for (levels, raised) in [([1; 3], false), ([2, 2, 1], false), ([3, 2, 2], true)] {
        know(&mut stays, levels);
        assert_eq!(stays.step().contains("RaiseLevel"), raised, "{levels:?}");
    }
    // A restored resource has the CRD's default status, which does not make it a new one.
    stays.resource["status"] = json!({ "observedGeneration": -1 });
    assert!(!stays.step().contains("RaiseLevel"));
    let mut tried = upgraded(ANALYSED);
    know(&mut tried, [2; 3]);
    assert!(!tried.step().contains("RaiseLevel"));
    tried.advance_to("Analysing");
    assert!(!tried.step().contains("RaiseLevel"));
}

#[test]
fn an_inconclusive_analysis_awaits_approval() {
    let all_fail = [(5500, 50); 3];
    let low_traffic = [(5010, 0); 3];
    for (counts, why) in [
        (all_fail, "may not be the cause"),
        (low_traffic, "fewer than 200"),
    ] {
        let mut unclear = upgraded(ANALYSED);
        unclear.advance_to("Analysing");
        unclear.set_request_counts([(5000, 0); 3]);
        unclear.write_status();
        unclear.set_request_counts(counts);
        unclear.advance_time(70);
        unclear.advance_to("Paused");
        let text = unclear.message("Progressing");
        assert!(
            text.contains(why)
                && text.contains("`kubectl quorate rollout promote raftcluster/demo -n default`"),
            "{text}"
        );
        assert_eq!(unclear.step(), "replicas 3 partition 2");
        for (word, phase) in [
            ("retry", "Analysing"),
            ("abort", "RolledBack"),
            ("promote", "Updating"),
        ] {
            unclear.command(word);
            assert_eq!(unclear.phase(), phase, "{word}");
        }
        // A command for one pause does not apply to the next.
        unclear.advance_time(-5);
        assert_eq!(unclear.phase(), "Paused");
    }
}

#[test]
fn a_canary_that_fails_to_start_is_rolled_back() {
    let mut broken = upgraded("{}");
    broken.crash_loop(2);
    broken.write_status();
    assert!(broken.progress()["unhealthySince"].is_string());
    assert_eq!(
        broken.progress()["unhealthySince"],
        broken.progress()["unhealthySince"]
    );
    assert_eq!(broken.phase(), "Updating");
    assert_eq!(broken.refusals(), [Refusal::PreviousNotReady]);
    broken.advance_time(30);
    broken.advance_to("RolledBack");
    assert_eq!(broken.image(), "member:0");
    // Unless the spec says that it stays.
    let mut stays = upgraded(r#"{ "rollout": { "rollback": "Never" } }"#);
    stays.crash_loop(2);
    stays.write_status();
    stays.advance_time(30);
    assert_eq!(stays.phase(), "Updating");
    assert_eq!(stays.condition("Degraded").1, "UpgradeStopped");
}

#[test]
fn a_canary_is_rolled_back_only_once_its_recovery_stalls() {
    let mut slow = upgraded(r#"{ "rollout": {} }"#);
    slow.start(2, 600);
    slow.lag(2);
    slow.unready(2);
    let work = RecoveryProgress::new("receiving a snapshot", "bytes", 3 << 20, Some(9 << 20));
    slow.status(2).recovery = vec![work];
    slow.status(2).is_recovering = true;
    slow.write_status();
    slow.advance_time(60);
    assert_eq!(
        slow.write_status()["recovery"],
        json!([{
            "pod": "demo-rcl-2", "activity": "receiving a snapshot", "amountDone": "3 of 9 MiB",
        }])
    );
    assert_eq!(slow.phase(), "Updating");
    assert_eq!(slow.condition("Degraded").0, "False");

    slow.status(2).is_recovering = false;
    slow.report_problem(2, RECOVERY_STALLED);
    slow.write_status();
    slow.advance_time(30);
    slow.advance_to("RolledBack");
}

#[test]
fn a_stalled_recovery_degrades_the_resource() {
    let mut stalled = Scenario::formed(3);
    stalled.report_problem(2, RECOVERY_STALLED);
    assert_eq!(stalled.condition("Degraded").1, "RecoveryStalled");
    // The leader still writes the snapshot.
    stalled.status(0).is_recovering = true;
    assert_eq!(stalled.condition("Degraded").0, "False");
}

/// The repair may be waiting for the quorum that the canary breaks.
#[test]
fn a_canary_that_fails_to_start_is_rolled_back_while_a_repair_waits() {
    let mut broken = upgraded(r#"{ "rollout": {} }"#);
    broken.crash_loop(2);
    broken.write_status();
    broken.damage(1);
    broken.lose_leader();
    broken.write_status();
    assert_eq!(broken.condition("Progressing").1, "Repairing");
    broken.advance_time(30);
    broken.advance_to("RolledBack");
    assert_eq!(broken.image(), "member:0");
}

#[test]
fn a_repair_waits_for_no_analysis() {
    let mut damaged = upgraded(ANALYSED);
    damaged.advance_to("Analysing");
    damaged.damage(1);
    assert_eq!(
        damaged.step(),
        "replicas 3 partition 2, delete claim data-demo-rcl-1, delete pod demo-rcl-1"
    );
}

impl Scenario {
    fn budget_burns(&mut self) {
        self.observed.budget = Some(ErrorBudget {
            remaining: Some(0.1),
            is_burning: Some(true),
        });
    }
}

#[test]
fn a_burning_budget_does_not_block_analysis() {
    let mut first = upgraded(&ANALYSED.replace(r#""members": 1"#, r#""members": 2"#));
    assert_eq!(first.step(), "replicas 3 partition 1");
    first.observed.budget = Some(ErrorBudget {
        remaining: Some(0.5),
        is_burning: Some(true),
    });
    first.advance_to("Analysing");
    first.set_request_counts([(5000, 0); 3]);
    first.write_status();
    first.set_request_counts([(5500, 0); 3]);
    first.advance_time(70);
    first.write_status();
    first.lead(2);
    first.write_status();
    first.set_request_counts([(6000, 0); 3]);
    first.advance_time(70);
    // The canary is not the cause, so the same step continues.
    first.advance_to("Updating");
    assert_eq!(first.progress()["step"], 0);
}

#[test]
fn analysis_waits_until_the_canary_has_its_share_of_load() {
    let lacking = |held_by: Option<&str>| {
        let mut first = upgraded(ANALYSED);
        first.advance_to("Analysing");
        first.set_request_counts([(5000, 0); 3]);
        let response = first.observed.members.get_mut("demo-rcl-2").unwrap();
        response.status.as_mut().unwrap().leadership_deficit = Some(LeadershipDeficit {
            message: "it leads nothing".into(),
            held_by: held_by.map(str::to_owned),
        });
        first
    };
    for (held_by, step) in [
        (
            Some("demo-rcl-1"),
            "replicas 3 partition 2, GiveWay by demo-rcl-1",
        ),
        (None, "replicas 3 partition 2"),
    ] {
        let mut first = lacking(held_by);
        assert_eq!(first.step(), step);
        first.write_status();
        assert!(first.progress()["baseline"].is_null());
        first.advance_time(130);
        first.advance_to("Paused");
        let text = first.message("Progressing");
        assert!(text.contains("demo-rcl-2: it leads nothing"), "{text}");
    }
    // One canary does not take load from another.
    let mut both = lacking(Some("demo-rcl-1"));
    both.outdate([0]);
    both.write_status();
    assert!(both.progress()["baseline"].is_array());
}

#[test]
fn a_leading_canary_needs_enough_requests_of_its_own() {
    let mut first = upgraded(ANALYSED);
    first.lead(2);
    first.advance_to("Analysing");
    first.set_request_counts([(5000, 0); 3]);
    first.write_status();
    first.set_request_counts([(6000, 0), (6000, 0), (5010, 0)]);
    first.advance_time(70);
    assert_eq!(first.phase(), "Paused");
}
