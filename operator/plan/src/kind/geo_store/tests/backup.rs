//! Tests of the choice and the marking of a backup's source, and of backups under an invalid spec.

use jiff::Timestamp;
use quorate_wire::{BackupProgress, is_suspect_backup};
use serde_json::{Value, json};

use super::Edit;
use super::scenario::{Scenario, parse};
use crate::{AnyDesired, BACKUP, Object, Stage};

const NOW: Timestamp = Timestamp::UNIX_EPOCH;

fn report(it: &mut Scenario, region: &str, field: &str, value: impl Into<Value> + Clone) {
    for ordinal in 0..3 {
        it.report(&format!("{region}-{ordinal}"), field, value.clone());
    }
}

fn report_progress(it: &mut Scenario, progress: &BackupProgress) {
    for response in it.observed.members.values_mut() {
        response.status.as_mut().unwrap().backup = Some(progress.clone());
    }
}

/// A store of 1,523 keys with one good backup, and a request for another.
fn requested() -> Scenario {
    let mut it = Scenario::new();
    it.resource["spec"]["backup"] = json!({ "keep": 1, "volume": { "claimName": "backups" } });
    it.resource["metadata"]["annotations"] = json!({ BACKUP: "create 1" });
    it.resource["status"]["backup"] =
        json!({ "backups": [{ "name": "old", "time": NOW.to_string(), "bytes": 121_601 }] });
    report_progress(&mut it, &BackupProgress::default());
    for region in ["eu", "us"] {
        report(&mut it, region, "keys", 1523);
        report(&mut it, region, "replicationFactor", 3);
    }
    it
}

fn cut(it: &mut Scenario, eu_keys: u64) {
    report(it, "eu", "keys", eu_keys);
    report(it, "eu", "unreachable", ["us-0", "us-1", "us-2"]);
    report(it, "us", "unreachable", ["eu-0", "eu-1", "eu-2"]);
}

/// Stores the next status, and returns its `backup`.
fn reconcile(it: &mut Scenario) -> Value {
    it.resource["status"] = it.desired().decide(&it.observed, NOW).status.json();
    it.resource["status"]["backup"].clone()
}

#[test]
fn a_backup_comes_from_a_region_that_holds_the_data_or_fails() {
    // The outcome with both regions ready, and with only eu.
    let cases: [(&str, Edit, [&str; 2]); 10] = [
        ("healthy", |_| {}, ["eu", "eu"]),
        (
            "keys move between the members of eu",
            |it| {
                it.resource["status"]["hashTags"] = json!("Migrating");
                report(it, "eu", "unmigratedPartitions", 7);
                report(it, "eu", "replicationFactor", 2);
                report(it, "eu", "keys", 1015);
            },
            ["us", "eu, suspect"],
        ),
        (
            "cut off and empty",
            |it| cut(it, 0),
            ["us, suspect", "fails"],
        ),
        (
            "emptied, then written to",
            |it| cut(it, 9),
            ["us, suspect", "fails"],
        ),
        (
            "cut off and behind",
            |it| cut(it, 1022),
            ["us, suspect", "eu, suspect"],
        ),
        (
            "reconnected and empty",
            |it| report(it, "eu", "keys", 0),
            ["us", "fails"],
        ),
        (
            "refilling",
            |it| report(it, "eu", "keys", 1022),
            ["us", "eu, suspect"],
        ),
        (
            "recovering",
            |it| it.report("eu-1", "recoveringPartitions", 1),
            ["us", "fails"],
        ),
        (
            "lagging",
            |it| {
                report(
                    it,
                    "us",
                    "divergence",
                    json!([{ "from": "us", "to": "eu", "ageMs": 9000 }]),
                )
            },
            ["us", "eu, suspect"],
        ),
        (
            "all volumes lost",
            |it| {
                report(it, "eu", "keys", 0);
                report(it, "us", "keys", 0);
            },
            ["eu, suspect", "eu, suspect"],
        ),
    ];
    for (case, edit, expected) in cases {
        let found = [true, false].map(|is_us_ready| {
            let mut it = requested();
            edit(&mut it);
            if !is_us_ready {
                it.stop("us-2");
            }
            let operation = reconcile(&mut it)["requested"].take();
            let region = operation["members"][0]
                .as_str()
                .unwrap()
                .split('-')
                .nth(2)
                .unwrap();
            if operation["error"].is_string() {
                "fails".into()
            } else if is_suspect_backup(operation["name"].as_str().unwrap()) {
                format!("{region}, suspect")
            } else {
                region.into()
            }
        });
        assert_eq!(found, expected, "{case}");
    }
}

#[test]
fn a_scale_out_whose_pods_do_not_start_stops_no_backup() {
    let mut it = requested();
    it.resource["spec"]["regions"][0]["members"] = json!(5);
    let operation = reconcile(&mut it)["requested"].take();
    let ring = json!(["a-geo-eu-0", "a-geo-eu-1", "a-geo-eu-2"]);
    assert_eq!(operation["members"], ring);
    assert!(operation["error"].is_null() && operation["warning"].is_null());
}

#[test]
fn a_source_that_is_emptied_after_it_was_chosen_is_replaced() {
    let mut it = requested();
    assert_eq!(reconcile(&mut it)["requested"]["members"][0], "a-geo-eu-0");
    cut(&mut it, 0);
    let decision = it
        .desired()
        .decide(&it.observed, Timestamp::from_second(1).unwrap());
    assert_eq!(decision.actions, []);
    assert_eq!(
        decision.status.json()["backup"]["requested"]["members"][0],
        "a-geo-us-0"
    );
}

#[test]
fn a_failed_verification_is_recorded() {
    let mut it = requested();
    let backups = it.resource["status"]["backup"]["backups"]
        .as_array_mut()
        .unwrap();
    backups.push(json!({ "name": "new", "time": NOW.to_string(), "bytes": 99 }));
    it.resource["metadata"]["annotations"][BACKUP] = json!("verify new 1");
    reconcile(&mut it);
    report_progress(
        &mut it,
        &parse(json!({ "request": "new@0", "error": "part 0 is corrupt" })),
    );
    assert_eq!(reconcile(&mut it)["backups"][1]["failedVerification"], true);
}

#[test]
fn a_failed_deletion_is_reported_and_the_backup_counts() {
    let mut it = requested();
    let name = reconcile(&mut it)["requested"]["name"].take();
    let (request, backups) = (
        format!("{}@0", name.as_str().unwrap()),
        json!([{ "name": name, "time": 0, "bytes": 99 }]),
    );
    report_progress(
        &mut it,
        &parse(json!({ "request": request, "backups": backups, "retentionError": "denied" })),
    );
    let status = reconcile(&mut it);
    assert!(
        status["retentionError"] == "denied" && status["lastSuccessTime"].is_string(),
        "{status}"
    );
}

#[test]
fn an_invalid_resource_follows_its_last_applied_spec_even_if_that_was_never_ready() {
    let mut it = requested();
    it.resource["spec"]["tls"] = json!({ "issuer": "Operator", "altNames": ["new.test"] });
    it.observed.objects = it
        .desired()
        .build(&Stage::default())
        .into_iter()
        .filter(|object| matches!(object, Object::ConfigMap(_)))
        .collect();
    cut(&mut it, 1523);
    for pod in ["us-0", "us-1", "us-2"] {
        it.stop(pod);
    }
    reconcile(&mut it);
    assert!(it.resource["status"]["internal"]["stableSpec"].is_null());
    let desired = it.desired();
    let maintenance = |it: &Scenario| {
        let kind = crate::kinds()
            .iter()
            .find(|kind| kind.names().kind == "GeoStore")?;
        kind.maintenance(&it.resource, &desired.env, &it.observed, NOW)
    };
    it.resource["spec"]["backup"]["schedule"] = json!("never");
    it.resource["spec"]["tls"]["altNames"] = json!(["?"]);
    let work = maintenance(&it).unwrap();
    assert_eq!(work.certificates[0], desired.certificates()[0]);
    assert_eq!((work.actions.len(), work.config_maps.len()), (3, 0));
    for object in &mut it.observed.objects {
        if let Object::ConfigMap(map) = object {
            let files = map.data.as_mut().unwrap();
            *files.get_mut("backup.json").unwrap() = "outdated".into();
        }
    }
    assert_eq!(maintenance(&it).unwrap().config_maps.len(), 2);
    it.resource["spec"]["paused"] = json!(true);
    assert!(maintenance(&it).is_none());
}

/// Gives the members these volumes in turn (`-`: not ready), and returns the last status.
fn with_volumes(it: &mut Scenario, steps: &[&str]) -> Value {
    for step in steps {
        let ids = step.chars().filter(|id| *id != ' ');
        for ((pod, response), id) in it.observed.members.iter_mut().zip(ids) {
            let status = response.status.as_mut().unwrap();
            status.incarnation = id.into();
            status.ready = id != '-';
            let labels = json!({ crate::OWNER_UID: it.resource["metadata"]["uid"] });
            let claim = parse(json!({ "metadata": { "uid": pod, "labels": labels } }));
            it.observed.claims.insert(format!("data-{pod}"), claim);
        }
        reconcile(it);
    }
    it.resource["status"].clone()
}

#[test]
fn data_is_reset_only_if_no_region_kept_a_copy() {
    let cases: [(u8, &[&str], bool); 7] = [
        (3, &["--- ---", "aaa aaa"], false),
        (3, &["bbb aaa", "bbb bbb"], false),
        (3, &["bbb ---", "bbb aaa"], false),
        (3, &["bba bba"], false),
        (2, &["bba bba"], true),
        (3, &["bbb bbb"], true),
        (3, &["bbb ---", "bbb bbb"], true),
    ];
    for (factor, steps, is_reset) in cases {
        let mut it = requested();
        for region in 0..2 {
            it.resource["spec"]["regions"][region]["replicationFactor"] = json!(factor);
        }
        with_volumes(&mut it, &["aaa aaa"]);
        let reset = with_volumes(&mut it, steps)["data"]["reset"].clone();
        assert_eq!(
            reset["heldBackups"] == json!(["old"]),
            is_reset,
            "{steps:?}"
        );
    }
}

#[test]
fn a_reset_under_an_invalid_spec_is_reported_and_makes_backups_suspect() {
    let mut it = requested();
    with_volumes(&mut it, &["aaa aaa"]);
    let mut invalid = it.resource.clone();
    invalid["spec"]["backup"]["schedule"] = json!("never");
    invalid["status"]["backup"]["requested"].take();
    with_volumes(&mut it, &["bbb bbb"]);
    let kind = crate::kinds()
        .iter()
        .find(|it| it.names().kind == "GeoStore");
    let work = kind
        .unwrap()
        .maintenance(&invalid, &it.desired().env, &it.observed, NOW)
        .unwrap();
    let mut status = quorate_api::Status::default();
    work.report_reset(&mut status);
    assert_eq!(status.conditions[0].type_, "DataReset");
    assert_eq!(work.events[0].reason.name(), "DataReset");
    assert!(is_suspect_backup(
        &work.backup.unwrap().requested.unwrap().name
    ));
}
