//! The paths, Secrets and volumes that a job may name.

use super::*;

fn settings(pool_owner: Option<&str>, secrets: &[&str]) -> Value {
    json!({
        "tenants": [{ "name": "a", "secrets": secrets, "volumes": ["data"] }, { "name": "b", "secrets": ["other"] }],
        "workerPools": [{ "name": "w", "minReplicas": 1, "maxReplicas": 1, "capacity": { "cpu": 8 }, "tenant": pool_owner }],
    })
}

#[test]
fn paths_and_grants_are_validated() {
    let variable = |name: &str, secret, key| json!({ name: { "secret": secret, "key": key } });
    let mut fixture = Fixture::with(settings(Some("a"), &["db"]));
    for (field, valid, invalid) in [
        (
            "workingDir",
            json!(["src", "/data"]),
            json!(["", "a/../..", "a\0"]),
        ),
        ("inputArchive", json!([]), json!(["", "../x"])),
        (
            "outputs",
            json!([[], ["out/**/*.csv"]]),
            json!([["/x"], ["../x"], ["["], [""]]),
        ),
        (
            "secrets",
            json!([["db"]]),
            json!([["other"], ["data"], ["db", "db"]]),
        ),
        ("volumes", json!([["data"]]), json!([["db"]])),
        (
            "secretEnv",
            json!([variable("A", "db", "tls.key")]),
            json!([
                variable("A", "other", "k"),
                variable("A", "db", "../other/k"),
                variable("QUORATE_TOKEN", "db", "k"),
                variable("PLAIN", "db", "k"),
            ]),
        ),
    ] {
        for (values, expected) in [(valid, None), (invalid, Some(field))] {
            for value in values.as_array().unwrap() {
                let result = fixture.submit(json!({ field: value, "env": { "PLAIN": "x" } }));
                assert_eq!(invalid_field(result).as_deref(), expected, "{value}");
            }
        }
    }
}

#[test]
fn a_secret_needs_a_dedicated_worker_that_has_mounted_it_and_a_current_grant() {
    let job = json!({ "secrets": ["db"] });
    let in_shared_pool = Fixture::with(settings(None, &["db"])).submit(job.clone());
    assert!(matches!(in_shared_pool, Err(Error::Unschedulable(_))));
    for (granted, stopping) in [(&["db"][..], None), (&[], Some("Failed"))] {
        let mut fixture = Fixture::with(settings(Some("a"), &["db"]));
        let id = fixture.submit(job.clone()).unwrap();
        assert_eq!(fixture.running(), []);
        fixture
            .state
            .set_policy(policy(settings(Some("a"), granted)));
        fixture.sync(|it| it.secrets = vec!["db".into()]).unwrap();
        fixture.wait(0);
        assert_fields(
            &fixture.job(id),
            json!({ "state": "Running", "stopping": stopping }),
        );
    }
}
