//! Dry runs of changes to a CommitLog with an external listener.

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
                next["spec"]["listeners"] =
                    json!({ "external": { "type": type_, "allowUnauthenticated": true } });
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
