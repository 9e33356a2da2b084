//! Tests of reconciles and polls, with a fake kind and a fake host.

use std::future::Future;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use quorate_api::Status;
use quorate_plan::slo::Slo;
use quorate_plan::{
    Action, AnyDesired, AnyKind, AnyStatus, Applied, Decision, Env, Event, Health, Invalid,
    KindNames, Names, Object, Objects, Observed, Prepared, Reason, Refusal, Rejected, Stage,
    StatusResponse, Voters, kinds,
};
use quorate_wire::MemberStatus;
use serde_json::{Value, json};

use crate::{
    Expectations, Host, HostError, Key, REPORT_DELAY, ReconcileOutcome, Snapshot, poll, reconcile,
};

/// A kind that waits until a given time, and from then on always deletes a pod. With a member it
/// is idle, and reports that member's `hits`.
#[derive(Clone, Default)]
struct Deletes(ObjectMeta, Timestamp);

const BUSY: Duration = Duration::from_millis(500);
const IDLE: Duration = Duration::from_secs(5);
static KEY: Key = Key {
    namespace: String::new(),
    name: String::new(),
};

fn complete<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("this host never waits"),
    }
}

impl AnyKind for Deletes {
    fn has_members(&self) -> bool {
        true
    }

    fn names(&self) -> &Names {
        kinds()[0].names()
    }

    fn impacts(&self, _: &Value, _: &Value) -> Vec<quorate_plan::Impact> {
        Vec::new()
    }

    fn crd(&self) -> CustomResourceDefinition {
        kinds()[0].crd()
    }

    fn validate(&self, _: &Value, _: &Env) -> Result<Box<dyn AnyDesired>, Rejected> {
        Ok(Box::new(self.clone()))
    }

    fn kind_names(&self) -> KindNames {
        kinds()[0].kind_names()
    }

    fn set_names(&self, _: &str) -> Vec<String> {
        Vec::new()
    }

    fn set_names_of(&self, _: &Value) -> Vec<String> {
        Vec::new()
    }

    fn migrate(&self, _: &mut Value, _: quorate_plan::StoredObjects<'_>) {}

    fn invalid_status(
        &self,
        _: &Value,
        _: &[Invalid],
        _: &Observed,
        _: Timestamp,
    ) -> Option<(Box<dyn AnyStatus>, Health)> {
        None
    }

    fn without_observed(&self, status: &Value) -> Value {
        status.clone()
    }

    fn refusals(&self) -> &'static [Refusal] {
        &[]
    }

    fn requests(&self) -> &'static [&'static str] {
        &[]
    }

    fn validate_update(&self, _: &Value, _: &Value) -> Result<(), Vec<Invalid>> {
        Ok(())
    }

    fn fake_kind_status(&self, _: Option<(&str, &Value)>) -> Option<Value> {
        None
    }

    fn example_commands(&self, _: &Value, _: &str) -> Vec<String> {
        Vec::new()
    }

    fn volatile(&self) -> &'static [&'static str] {
        &["replicas"]
    }

    fn member_counters(&self) -> &'static [&'static str] {
        &["hits"]
    }

    fn example(&self) -> &'static quorate_plan::testing::Example {
        kinds()[0].example()
    }
}

impl AnyDesired for Deletes {
    fn isolate(&self, objects: Objects<Prepared>, _: &Observed) -> Objects<Prepared> {
        objects
    }

    fn token_secrets(&self) -> Vec<quorate_plan::TokenSecret> {
        Vec::new()
    }

    fn undo_patch(&self) -> Option<Value> {
        None
    }

    fn metadata(&self) -> &ObjectMeta {
        &self.0
    }

    fn decide(&self, observed: &Observed, now: Timestamp) -> Decision<Box<dyn AnyStatus>> {
        let member = observed.members.get("a-0");
        let own = member.and_then(|it| it.status.as_ref().ok()?.kind_status.clone());
        let own = own.unwrap_or(json!({ "busy": true }));
        let is_due = now.as_second() >= own["deleteAt"].as_i64().unwrap_or(self.1.as_second());
        let action = Action::DeletePod {
            name: "a-0".into(),
            uid: "p".into(),
        };
        let event = Event {
            warning: false,
            reason: Reason::REPAIRING,
            message: String::new(),
        };
        Decision {
            wait_limit: quorate_plan::WaitLimit::Short,
            remaining_work: None,
            leadership: None,
            // This kind reads no stored conditions, from which `Health` takes the transition times.
            health: Health::new(&[], None, Timestamp::UNIX_EPOCH),
            stage: None,
            actions: Vec::from_iter(is_due.then_some(action)),
            analysis: None,
            refusals: Vec::new(),
            events: Vec::from_iter(is_due.then_some(event)),
            status: Box::new(Status {
                replicas: own["hits"].as_i64().unwrap_or(0).try_into().unwrap(),
                ..Status::default()
            }),
            requeue_after: if own["busy"] == true { BUSY } else { IDLE },
        }
    }

    fn voters(&self) -> Option<Voters> {
        None
    }

    fn build(&self, _: &Stage) -> Objects<Prepared> {
        Objects::prepared(Vec::new())
    }

    fn slo(&self) -> Slo {
        unreachable!("it is not watched")
    }

    fn finish_status(&self, _: &Objects<Applied>, _: &mut Status, _: &mut Health) {}
}

/// A host that records its calls in order, and returns `action_result` for every action.
struct RecordingHost {
    done: Vec<&'static str>,
    action_result: Result<(), HostError>,
    drift: Result<(), HostError>,
    now: Timestamp,
    observed: Observed,
    observations: u64,
    status: Value,
}

impl RecordingHost {
    fn new() -> Self {
        Self {
            done: Vec::new(),
            action_result: Ok(()),
            drift: Ok(()),
            now: Timestamp::UNIX_EPOCH,
            observed: Observed::default(),
            observations: 0,
            status: Status::default().json(),
        }
    }

    fn reconcile(
        &mut self,
        kind: &Deletes,
        expectations: &mut Expectations,
    ) -> Result<ReconcileOutcome, HostError> {
        complete(reconcile(self, kind, &KEY, expectations))
    }

    /// Reconciles once, and advances the clock by the requeue delay, which it returns.
    fn step(&mut self, kind: &Deletes, expectations: &mut Expectations) -> Duration {
        let Ok(ReconcileOutcome::Done { requeue_after, .. }) = self.reconcile(kind, expectations)
        else {
            panic!("the reconcile failed");
        };
        self.now += requeue_after;
        requeue_after
    }
}

impl Host for RecordingHost {
    fn env(&self) -> Env {
        Env {
            cluster_domain: String::new(),
            default_image: String::new(),
            is_ipv6: false,
            operator_namespace: None,
            platform: quorate_plan::Platform::Kubernetes,
        }
    }

    fn now(&self) -> Timestamp {
        self.now
    }

    async fn observe(&mut self, _: &dyn AnyKind, _: &Key) -> Result<Option<Snapshot>, HostError> {
        self.observations += 1;
        Ok(Some(Snapshot {
            resource: json!({ "status": self.status }),
            observed: self.observed.clone(),
        }))
    }

    fn check_repeated_drift(&mut self) -> Result<(), HostError> {
        self.drift.clone()
    }

    async fn apply(&mut self, object: Object) -> Result<Object, HostError> {
        Ok(object)
    }

    async fn run_action(&mut self, action: &Action) -> Result<(), HostError> {
        self.done.push(action.name());
        self.action_result.clone()
    }

    async fn emit(&mut self, event: &Event) -> Result<(), HostError> {
        self.done.push(event.reason.name());
        Ok(())
    }

    async fn write_status(&mut self, status: Value) -> Result<String, HostError> {
        self.status = status;
        Ok(String::new())
    }
}

#[test]
fn an_event_precedes_its_action_and_is_not_repeated_on_retry() {
    let refuses = || Err(HostError::Refused("no".into()));
    let passes = || Err(HostError::Conflict("pod a-0".into()));
    let mut host = RecordingHost::new();
    let mut expectations = Expectations::default();
    for (action_result, done) in [
        (refuses(), &["Repairing", "DeletePod", "MemberRefused"][..]),
        (refuses(), &["DeletePod"]),
        (passes(), &["DeletePod"]),
        (refuses(), &["DeletePod", "MemberRefused"]),
        (Ok(()), &["DeletePod"]),
        (Ok(()), &["Repairing", "DeletePod"]),
    ] {
        host.action_result = action_result;
        host.done.clear();
        let _ = host.reconcile(&Deletes::default(), &mut expectations);
        assert_eq!(host.done, done);
    }
}

#[test]
fn only_a_lasting_error_changes_the_status_and_a_restart_keeps_it() {
    let (kind, mut host) = (due_at(0), RecordingHost::new());
    let mut expectations = Expectations::default();
    let healthy = host.status.clone();
    host.action_result = Err(HostError::Unavailable("unheard of".into()));
    while host.now < Timestamp::UNIX_EPOCH + REPORT_DELAY {
        host.step(&kind, &mut expectations);
        assert_eq!(host.status, healthy);
    }
    host.step(&kind, &mut expectations);
    let degraded = host.status.clone();
    let condition = &degraded["conditions"][0];
    assert_eq!(condition["type"], "Degraded");
    assert_eq!(condition["reason"], "RequestFailed");
    assert_eq!(condition["message"], "DeletePod: unheard of");

    expectations = Expectations::default();
    host.done.clear();
    for _ in 0..100 {
        host.step(&kind, &mut expectations);
        assert_eq!(host.status, degraded);
    }
    let count = |name| host.done.iter().filter(|it| **it == name).count();
    assert_eq!(count("RequestFailed"), 1);
    assert!(count("DeletePod") < 40, "retries back off");

    host.action_result = Ok(());
    host.now += REPORT_DELAY;
    host.step(&kind, &mut expectations);
    assert_eq!(host.status, healthy);
}

#[test]
fn repeated_drift_is_degraded_until_it_ends_and_stops_no_action() {
    let (mut host, mut expectations) = (RecordingHost::new(), Expectations::default());
    let healthy = host.status.clone();
    host.drift = Err(HostError::RepeatedDrift("an autoscaler".into()));
    host.step(&due_at(0), &mut expectations);
    let degraded = &host.status["conditions"][0];
    assert_eq!(degraded["type"], "Degraded");
    assert_eq!(degraded["reason"], "RepeatedDrift");
    assert_eq!(degraded["message"], "an autoscaler");
    assert_eq!(host.done, ["Repairing", "DeletePod", "RepeatedDrift"]);
    // No watch event marks its end.
    host.step(&due_at(86_400), &mut expectations);
    assert!(!expectations.is_settled(host.now));
    host.drift = Ok(());
    host.step(&due_at(86_400), &mut expectations);
    assert_eq!(host.status, healthy);
}

#[test]
fn a_denial_is_reported_at_once_and_outlasts_a_reconcile_without_an_attempt() {
    let (mut host, mut expectations) = (RecordingHost::new(), Expectations::default());
    let healthy = host.status.clone();
    host.action_result = Err(HostError::Denied("no label".into()));
    host.step(&due_at(0), &mut expectations);
    let denied = host.status.clone();
    assert_eq!(denied["conditions"][0]["reason"], "RequestDenied");
    host.step(&due_at(86_400), &mut expectations);
    assert_eq!(host.status, denied);
    host.now += IDLE;
    host.step(&due_at(86_400), &mut expectations);
    assert_eq!(host.status, healthy);
}

fn due_at(second: i64) -> Deletes {
    Deletes(
        ObjectMeta::default(),
        Timestamp::from_second(second).unwrap(),
    )
}

#[test]
fn a_stuck_resource_backs_off_until_an_object_changes() {
    let (kind, mut host, mut expectations) = (
        due_at(86_400),
        RecordingHost::new(),
        Expectations::with_backoff(),
    );
    let delays: Vec<_> = (0..20)
        .map(|_| host.step(&kind, &mut expectations))
        .collect();
    assert_eq!(delays[..5], [BUSY; 5], "a short wait is not prolonged");
    assert_eq!(delays[19], Duration::from_secs(5));
    assert!(expectations.is_settled(host.now + Duration::from_mins(4)));
    assert!(!expectations.is_settled(host.now + Duration::from_mins(5)));

    let pod = serde_json::from_value(json!({ "metadata": { "resourceVersion": "2" } }));
    host.observed.pods.insert("a-0".into(), pod.unwrap());
    assert_eq!(host.step(&kind, &mut expectations), BUSY);
    assert!(!expectations.is_settled(host.now));
}

#[test]
fn backoff_does_not_delay_a_timeout() {
    for second in [5, 30, 61, 1000] {
        let (kind, mut host, mut expectations) = (
            due_at(second),
            RecordingHost::new(),
            Expectations::with_backoff(),
        );
        let mut delay = BUSY;
        while host.now < kind.1 {
            if expectations.is_settled(host.now) {
                delay = expectations.next_delay(delay, host.now);
                host.now += delay;
            } else {
                delay = host.step(&kind, &mut expectations);
            }
        }
        assert!(host.now <= kind.1 + BUSY, "{second}: {}", host.now);
        assert!(!expectations.is_settled(host.now), "{second}");
    }
}

#[test]
fn a_reconcile_that_acts_is_never_skipped() {
    let (kind, mut host, mut expectations) = (
        due_at(0),
        RecordingHost::new(),
        Expectations::with_backoff(),
    );
    for _ in 0..20 {
        host.step(&kind, &mut expectations);
        assert!(!expectations.is_settled(host.now));
    }
}

/// A resource with one member, in steady state.
struct Settled {
    kind: Deletes,
    host: RecordingHost,
    expectations: Expectations,
}

impl Settled {
    fn new(kind_status: Value) -> Self {
        let group = json!({
            "group": 1, "role": "Leader", "term": 1, "last": 1, "commit": 1, "applied": 1,
            "caughtUp": true,
            "configuration": { "index": 1, "committed": true, "joint": false, "members": [] },
        });
        let mut host = RecordingHost::new();
        let response = StatusResponse {
            pod_uid: "p".into(),
            at: host.now,
            status: Ok(MemberStatus {
                groups: vec![serde_json::from_value(group).unwrap()],
                kind_status: Some(kind_status),
                ..quorate_plan::testing::healthy_member()
            }),
        };
        host.observed.members.insert("a-0".into(), response);
        let kind = due_at(86_400);
        let mut expectations = Expectations::with_backoff();
        for _ in 0..2 {
            host.reconcile(&kind, &mut expectations).unwrap();
        }
        assert!(expectations.is_settled(host.now));
        host.observations = 0;
        Self {
            kind,
            host,
            expectations,
        }
    }

    /// Polls five seconds later, after this change of the member.
    fn poll(&mut self, change: impl FnOnce(&mut MemberStatus)) -> bool {
        self.host.now += IDLE;
        let response = self.host.observed.members.get_mut("a-0").unwrap();
        response.at = self.host.now;
        change(response.status.as_mut().unwrap());
        let members = self.host.observed.members.clone();
        let Self {
            kind,
            host,
            expectations,
        } = self;
        complete(poll(host, &*kind, &KEY, expectations, &members)).unwrap()
    }

    fn poll_with(&mut self, kind_status: Value) -> bool {
        self.poll(|member| member.kind_status = Some(kind_status))
    }
}

#[test]
fn counters_reach_the_status_every_30_seconds_until_the_resync() {
    let mut resource = Settled::new(json!({ "hits": 1 }));
    for second in (5..300_u64).step_by(5) {
        assert!(resource.poll(|member| {
            member.kind_status = Some(json!({ "hits": 1 + second }));
            member.groups[0].last += 9;
            member.groups[0].applied += 9;
        }));
        assert_eq!(resource.host.observations, second / 30);
        assert_eq!(resource.host.status["replicas"], 1 + second / 30 * 30);
    }
    assert!(!resource.poll(|_| {}));
}

#[test]
fn a_deferred_counter_is_written_after_the_member_stops_changing() {
    let mut resource = Settled::new(json!({ "hits": 1 }));
    for second in (5..100).step_by(5) {
        assert!(resource.poll_with(json!({ "hits": 2, "other": true })));
        let expected = if second < 30 { 1 } else { 2 };
        assert_eq!(resource.host.status["replicas"], expected);
    }
    assert_eq!(resource.host.observations, 2);
}

#[test]
fn a_change_that_matters_ends_the_steady_state_at_the_next_poll() {
    let idle = || Settled::new(json!({ "hits": 1 }));
    assert!(!idle().poll(|member| member.groups[0].caught_up = false));
    assert!(!idle().poll(|member| member.overlap_revision = Some(1)));
    assert!(!idle().poll_with(json!({ "deleteAt": 0 })), "an action");
    assert!(!idle().poll_with(json!({ "deleteAt": 60 })), "a timeout");
    assert!(!idle().poll_with(json!({ "busy": true })));

    let mut busy = Settled::new(json!({ "hits": 1, "busy": true }));
    assert!(busy.poll(|_| {}));
    assert!(!busy.poll_with(json!({ "hits": 2, "busy": true })));
}

#[test]
fn a_decision_on_a_stale_response_is_repeated() {
    let Settled {
        kind,
        mut host,
        mut expectations,
    } = Settled::new(json!({}));
    host.now += 2 * IDLE;
    host.reconcile(&kind, &mut expectations).unwrap();
    assert!(!expectations.is_settled(host.now));
}
