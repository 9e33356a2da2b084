//! Tests of the start of the migration to hash tags, and of `strictIsolation`.

use serde_json::{Value, json};

use super::scenario::{NOW, Scenario, parse};
use super::{Edit, GeoStores, StatefulKind};

fn report_unmigrated(it: &mut Scenario, count: u32) {
    for pod in ["eu-0", "eu-1", "eu-2", "us-0", "us-1", "us-2"] {
        it.report(pod, "unmigratedPartitions", count);
    }
}

/// A store that has been Ready at its current revision, and has moved no key.
fn upgraded() -> Scenario {
    let mut it = Scenario::new();
    it.resource["status"]["stable"] = json!(it.desired().pools[0].release);
    report_unmigrated(&mut it, 64);
    it
}

/// Stores the next status. Returns its state, and whether the topology then allows the migration.
fn reconcile(it: &mut Scenario) -> (Value, bool) {
    it.resource["status"] = json!(it.decide().status);
    let file = it.desired().pools[0].program.live_file.clone().unwrap();
    let state = it.resource["status"]["hashTags"].clone();
    (state, file.content.contains("hashTags"))
}

#[test]
fn the_migration_waits_until_no_rollback_is_possible() {
    let rows: [(&str, Edit); 5] = [
        ("an old member", |it| {
            it.report("us-2", "unmigratedPartitions", Value::Null)
        }),
        ("a silent member", |it| it.stop("us-2")),
        ("a rollout", |it| {
            it.begin_upgrade();
            it.upgrade_eu();
            report_unmigrated(it, 64);
        }),
        ("a join", |it| {
            it.resource["spec"]["memberService"] = json!({ "type": "ClusterIP" });
            it.resource["spec"]["tls"] = json!({ "secretName": "tls" });
            it.resource["status"]["stable"] = json!(it.desired().pools[0].release);
        }),
        ("a backup", |it| {
            let operation =
                json!({ "request": "create", "name": "b", "startTime": NOW.to_string() });
            it.resource["status"]["backup"] = json!({ "scheduled": operation });
        }),
    ];
    for (name, edit) in rows {
        let mut it = upgraded();
        edit(&mut it);
        assert_eq!(reconcile(&mut it), (json!("Pending"), false), "{name}");
    }
}

#[test]
fn the_status_shows_the_migration_until_every_member_has_completed_it() {
    let mut it = upgraded();
    assert_eq!(reconcile(&mut it), (json!("Migrating"), true));
    report_unmigrated(&mut it, 0);
    it.report("eu-0", "unmigratedPartitions", 5);
    assert_eq!(reconcile(&mut it), (json!("Migrating"), true));
    assert_eq!(
        it.resource["status"]["members"][0]["unmigratedPartitions"],
        5
    );
    report_unmigrated(&mut it, 0);
    assert_eq!(reconcile(&mut it), (json!("Active"), true));
}

#[test]
fn a_region_beyond_its_replication_factor_is_strict_or_gets_a_warning() {
    for (members, is_strict, warnings) in [(3, false, 0), (4, false, 1), (4, true, 0)] {
        let mut it = Scenario::new();
        it.resize_eu(members);
        it.resource["spec"]["strictIsolation"] = json!(is_strict);
        let found = GeoStores::warnings(&parse(it.resource.clone()));
        assert_eq!(found.len(), warnings, "{found:?}");
        assert!(found.iter().all(|text| text.contains(" in eu, so")));
        let config = it.desired().pools[0].program.config.clone();
        assert_eq!(config.contains("strictIsolation"), is_strict);
    }
}

#[test]
fn members_refuse_by_default_what_a_store_of_an_earlier_release_keeps_running() {
    let refusals = |it: &Scenario| {
        let config = it.desired().pools[0].program.config.clone();
        ["strictIsolation: true", "singleWinner: true"].map(|line| config.contains(line))
    };
    let (new, mut old) = (Scenario::new(), Scenario::new());
    assert_eq!(refusals(&new), [true, true]);
    GeoStores::convert_recorded_spec(&mut old.resource["spec"]);
    assert_eq!(refusals(&old), [false, false]);
    let edit = GeoStores::impacts(&parse(old.resource), &parse(new.resource));
    assert_eq!(edit.len(), 2, "{edit:?}");
}
