//! Dry runs of changes to a CommitLog.

use super::*;

#[test]
fn broker_services_follow_the_brokers_and_the_listener() {
    let kind = all().find(|kind| kind.names().kind == "CommitLog").unwrap();
    for change in [
        [(1, Some("NodePort")), (1, None)],
        [(3, Some("LoadBalancer")), (4, Some("LoadBalancer"))],
        [(4, Some("NodePort")), (3, Some("NodePort"))],
    ] {
        let (mut status, mut state) = (Value::Null, InitialState::default());
        for (generation, (brokers, type_)) in (1..).zip(change) {
            let mut next = resource(kind, &[brokers], generation);
            next["status"] = status;
            next["metadata"]["resourceVersion"] = json!((generation * 10_000).to_string());
            if type_.is_some() {
                next["spec"]["listeners"] = json!({ "external": { "type": type_ } });
            }
            (status, state) = settled(kind, next, state);
            let services = state
                .observed
                .objects
                .iter()
                .filter(|object| quorate_plan::is_member_service(object));
            let brokers = brokers as usize;
            assert_eq!(
                (state.observed.pods.len(), services.count()),
                (brokers, type_.map_or(0, |_| brokers)),
                "{change:?}: {status}"
            );
        }
    }
}

#[test]
fn a_scale_in_that_waits_for_a_broker_is_not_ready() {
    let kind = all().find(|kind| kind.names().kind == "CommitLog").unwrap();
    let (status, mut state) = running(kind, &[7]);
    let mut next = resource(kind, &[6], 2);
    next["status"] = status;
    let silent = state.observed.members.values_mut().nth(5).unwrap();
    silent.status = Err("timeout".into());
    let now = silent.at;
    let desired = kind.validate(&next, &env()).unwrap();
    let mut status = desired.decide(&state.observed, now).status;
    let mut conditions = status.common().conditions.iter();
    let ready = conditions.find(|it| it.type_ == "Ready").unwrap();
    assert_eq!(
        (ready.status.as_str(), ready.message.as_str()),
        ("False", "waiting for the remaining brokers to respond")
    );
}

#[test]
fn a_single_broker_grows_into_a_cluster() {
    let kind = all().find(|kind| kind.names().kind == "CommitLog").unwrap();
    let (status, mut state) = running(kind, &[1]);
    // Both dry runs have the same seed, so a new broker would get this one's identity.
    let broker = state.observed.members.values_mut().next().unwrap();
    broker.status.as_mut().unwrap().incarnation = "00000000000000aa".into();
    let mut next = resource(kind, &[3], 2);
    next["status"] = status;
    let result = dry_run(kind, next, state, env(), Timestamp::now()).unwrap();
    assert!(result.final_state.is_ready, "{:?}", result.actions);
}
