//! Tests of the stores' clients against a fake S3 store on a loopback port.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use quorate_wire::BackupLocation;
use serde_json::{Value, json};

use super::fake::{FakeS3, Fault};
use super::{StoreCredentials, Timeouts, connect};
use crate::tests::{error_of, write};
use crate::{BackupStore, Bucket};

fn location(mut fields: Value) -> BackupLocation {
    fields["prefix"] = json!("p");
    serde_json::from_value(fields).unwrap()
}

fn variables(pairs: &[(&str, &str)]) -> StoreCredentials {
    StoreCredentials::read(|name| Some(pairs.iter().find(|it| it.0 == name)?.1.into()))
}

/// With a scheme, the store is virtual-hosted and behind a proxy.
fn with_s3(
    proxied_scheme: Option<&str>,
    timeouts: Timeouts,
    test: impl FnOnce(&BackupStore, &FakeS3),
) {
    let (runtime, fake) = (tokio::runtime::Runtime::new().unwrap(), FakeS3::start());
    let (_context, port) = (runtime.enter(), fake.port);
    let endpoint = match proxied_scheme {
        Some(scheme) => format!("{scheme}://localhost:{port}/"),
        None => format!("http://127.0.0.1:{port}"),
    };
    let bucket = location(json!({ "s3": {
        "bucket": "bucket", "endpoint": endpoint, "region": "test", "virtualHosted": proxied_scheme.is_some(),
    } }));
    let lookup = |name: &str| match name {
        "AWS_ACCESS_KEY_ID" | "AWS_SECRET_ACCESS_KEY" => Some("test".into()),
        "HTTPS_PROXY" | "http_proxy" => {
            proxied_scheme.map(|_| format!("http://me:p%40ss@127.0.0.1:{port}\n"))
        }
        StoreCredentials::CA => Some(fake.certificate.clone()),
        _ => None,
    };
    let objects = connect(&bucket, &StoreCredentials::read(lookup), timeouts).unwrap();
    test(&BackupStore::new(objects, "p").unwrap(), &fake);
}

fn back_up_twice_and_prune(store: &BackupStore) {
    write(store, "1-own", (0, 1), 100);
    write(store, "2-own", (0, 1), 100);
    store.prune("-own", 1, "2-own", &[]).unwrap();
    assert_eq!(Vec::from_iter(store.names().unwrap()), ["2-own"]);
}

#[test]
fn a_store_may_require_checksums_and_lack_bulk_deletion() {
    with_s3(None, Timeouts::DEFAULT, |store, _| {
        back_up_twice_and_prune(store)
    });
}

#[test]
fn a_virtual_hosted_store_is_reached_through_a_proxy() {
    for scheme in ["http", "https"] {
        with_s3(Some(scheme), Timeouts::DEFAULT, |store, fake| {
            back_up_twice_and_prune(store);
            for request in fake.requests() {
                assert_eq!(
                    request.headers["host"],
                    format!("bucket.localhost:{}", fake.port)
                );
                let is_for_proxy = scheme == "http" || request.method == "CONNECT";
                assert_eq!(request.target.contains("localhost"), is_for_proxy);
                assert_eq!(
                    request
                        .headers
                        .get("proxy-authorization")
                        .map(String::as_str),
                    is_for_proxy.then_some("Basic bWU6cEBzcw==")
                );
            }
        });
    }
}

#[test]
fn a_refusing_proxy_is_named_after_a_few_attempts() {
    with_s3(Some("https"), Timeouts::DEFAULT, |store, fake| {
        fake.inject(|_| Some(Fault::Status(407)));
        let error = error_of(store, "a");
        assert!(error.contains("proxy http://127.0.0.1"), "{error}");
        assert!(fake.requests().len() <= 6);
    });
}

fn upload_survives_503_for(outage: Duration) {
    with_s3(None, Timeouts::DEFAULT, |store, fake| {
        let mut since = None;
        fake.inject(move |request| {
            (request.method == "PUT" && since.get_or_insert_with(Instant::now).elapsed() < outage)
                .then_some(Fault::Status(503))
        });
        back_up_twice_and_prune(store);
    });
}

#[test]
fn an_upload_survives_seconds_of_503() {
    upload_survives_503_for(Duration::from_secs(3));
}

#[test]
#[ignore = "takes a minute: make soak PART=recovery"]
fn an_upload_survives_a_minute_of_503() {
    upload_survives_503_for(Duration::from_secs(61));
}

#[test]
fn a_stalled_request_of_any_method_is_retried() {
    let timeouts = Timeouts {
        stall: Duration::from_millis(500),
        ..Timeouts::DEFAULT
    };
    with_s3(None, timeouts, |store, fake| {
        let mut seen = BTreeSet::new();
        fake.inject(move |request| seen.insert(request.method.clone()).then_some(Fault::Stall));
        back_up_twice_and_prune(store);
    });
}

#[test]
fn a_download_resumes_after_its_retry_time_while_it_advances() {
    let timeouts = Timeouts {
        retry: Duration::ZERO,
        ..Timeouts::DEFAULT
    };
    with_s3(None, timeouts, |store, fake| {
        let reset_after = |bytes| {
            fake.inject(move |it| it.target.ends_with(".data").then_some(Fault::Reset(bytes)))
        };
        reset_after(20_000);
        write(store, "a", (0, 1), 50_000);
        assert!(
            fake.requests()
                .iter()
                .any(|it| it.headers.contains_key("range"))
        );
        reset_after(0);
        error_of(store, "a");
        assert!(!store.summaries("").unwrap()[0].failed_verification);
    });
}

#[test]
fn a_failed_read_is_not_taken_for_a_missing_backup() {
    with_s3(None, Timeouts::DEFAULT, |store, fake| {
        write(store, "a", (0, 1), 1);
        fake.inject(|it| it.target.ends_with(".json").then_some(Fault::Status(403)));
        let error = format!("{:#}", store.summaries("").unwrap_err());
        assert!(
            error.contains("cannot read backup a") && error.contains("403"),
            "{error}"
        );
    });
}

#[test]
fn a_locked_backup_is_reported_and_older_ones_are_deleted() {
    with_s3(None, Timeouts::DEFAULT, |store, fake| {
        for name in ["1", "2", "3"] {
            write(store, name, (0, 1), 1);
        }
        fake.inject(|it| {
            (it.method == "DELETE" && it.target.contains("/2/")).then_some(Fault::Status(403))
        });
        assert_eq!(
            store.prune("", 1, "3", &[]).unwrap_err().to_string(),
            "cannot delete the old backup 2"
        );
        assert_eq!(Vec::from_iter(store.names().unwrap()), ["2", "3"]);
    });
}

/// The `s3`, `gcs` or `azure` block of a store at this port of loopback.
fn on_loopback(cloud: &str, port: u16) -> BackupLocation {
    location(json!({ cloud: {
        "bucket": "bucket", "region": "test", "account": "account", "container": "bucket",
        "endpoint": format!("http://127.0.0.1:{port}"),
    } }))
}

#[test]
fn empty_azure_directories_are_deleted_and_never_taken_for_backups() {
    let (runtime, fake) = (tokio::runtime::Runtime::new().unwrap(), FakeS3::start());
    let _context = runtime.enter();
    let credentials = variables(&[("AZURE_STORAGE_ACCOUNT_KEY", "a2V5")]);
    let store = BackupStore::in_bucket(&on_loopback("azure", fake.port), &credentials).unwrap();
    let left_over = (0..20).map(|at| format!("0{at}-own"));
    for name in left_over.chain(["0-other".into(), "3-own".into()]) {
        fake.add_directory(format!("p/{name}"));
    }
    assert_eq!(store.summaries("-own").unwrap().len(), 0);
    assert_eq!(fake.requests().len(), 1);
    back_up_twice_and_prune(&store);
    let folders = Vec::from_iter(store.folders().unwrap());
    assert_eq!(folders, ["0-other", "2-own", "3-own"]);
}

/// No client is returned, so nothing is sent anywhere.
#[test]
fn keys_and_workload_identity_never_stand_in_for_each_other() {
    let identities = [
        ("AWS_WEB_IDENTITY_TOKEN_FILE", "token"),
        ("AWS_ROLE_ARN", "role"),
        ("AZURE_FEDERATED_TOKEN_FILE", "token"),
        ("AZURE_CLIENT_ID", "client"),
        ("AZURE_TENANT_ID", "tenant"),
    ];
    let keys = [
        ("AWS_ACCESS_KEY_ID", "hunter2"),
        ("GOOGLE_SERVICE_ACCOUNT_KEY", "\"hunter2\""),
        ("AZURE_STORAGE_SAS_TOKEN", "hunter2"),
    ];
    for (cloud, workload_identity, given, expected) in [
        ("s3", false, &identities[..], "lack AWS_ACCESS_KEY_ID"),
        ("gcs", false, &identities, "lack GOOGLE_SERVICE_ACCOUNT_KEY"),
        ("azure", false, &identities, "exactly one of AZURE_"),
        ("s3", true, &[], "no AWS identity"),
        ("s3", true, &identities[..1], "lack AWS_ROLE_ARN"),
        ("azure", true, &[], "no Azure identity"),
        ("s3", true, &keys, "remove AWS_ACCESS_KEY_ID"),
        ("gcs", true, &keys, "remove GOOGLE_SERVICE_ACCOUNT_KEY"),
        ("azure", true, &keys, "remove AZURE_STORAGE_SAS_TOKEN"),
        ("gcs", false, &keys, "must be the JSON key"),
        ("azure", false, &keys, "must be a query string"),
    ] {
        let location = BackupLocation {
            workload_identity,
            ..on_loopback(cloud, 1)
        };
        let error = connect(&location, &variables(given), Timeouts::DEFAULT).unwrap_err();
        let error = format!("{error:#}");
        assert!(
            error.contains(expected) && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn a_google_store_needs_only_the_xml_api_to_delete() {
    let fake = FakeS3::start();
    let key = json!({ "disable_oauth": true, "private_key": "", "private_key_id": "", "client_email": "" });
    let credentials = variables(&[("GOOGLE_SERVICE_ACCOUNT_KEY", &key.to_string())]);
    let bucket = Bucket::new(&on_loopback("gcs", fake.port), &credentials).unwrap();
    bucket.delete("a").await.unwrap();
    let methods = Vec::from_iter(fake.requests().into_iter().map(|it| it.method));
    assert_eq!(methods, ["DELETE"]);
}

#[test]
fn a_rotated_secret_applies_within_one_backup() {
    let (runtime, fake) = (tokio::runtime::Runtime::new().unwrap(), FakeS3::start());
    let (_context, secret) = (runtime.enter(), tempfile::tempdir().unwrap());
    let key_id = secret.path().join("AWS_ACCESS_KEY_ID");
    std::fs::write(&key_id, "old").unwrap();
    std::fs::write(secret.path().join("AWS_SECRET_ACCESS_KEY"), "secret").unwrap();
    let credentials = StoreCredentials::of_member(Some(secret.path()));
    let timeouts = Timeouts {
        secret: Duration::ZERO,
        ..Timeouts::DEFAULT
    };
    let objects = connect(&on_loopback("s3", fake.port), &credentials, timeouts).unwrap();
    // The old key ends once the upload has begun.
    let mut is_rotated = false;
    fake.inject(move |request| {
        if is_rotated && !request.headers["authorization"].contains("Credential=new/") {
            return Some(Fault::Status(403));
        }
        if !is_rotated && request.target.contains("uploads") {
            std::fs::write(&key_id, "new").unwrap();
            is_rotated = true;
        }
        None
    });
    write(&BackupStore::new(objects, "p").unwrap(), "a", (0, 1), 100);
    let requests = fake.requests();
    assert!(requests[0].headers["authorization"].contains("Credential=old/"));
    assert!(requests.last().unwrap().headers["authorization"].contains("Credential=new/"));
}

#[tokio::test]
async fn an_error_omits_the_credentials_that_the_store_quotes() {
    let fake = FakeS3::start();
    fake.inject(|_| Some(Fault::Quote));
    let credentials = variables(&[
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_SECRET_ACCESS_KEY", "key"),
        ("AWS_SESSION_TOKEN", "hunter2-token"),
        ("AZURE_STORAGE_SAS_TOKEN", "sv=1&sig=hunter2%2Bsignature"),
    ]);
    for cloud in ["s3", "azure"] {
        let bucket = Bucket::new(&on_loopback(cloud, fake.port), &credentials).unwrap();
        let error = bucket.names().await.unwrap_err().to_string();
        assert!(
            error.contains("Rejected") && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn an_error_does_not_quote_a_shared_access_signature() {
    let fake = FakeS3::start();
    fake.inject(|_| Some(Fault::Status(403)));
    let credentials = variables(&[("AZURE_STORAGE_SAS_TOKEN", "?sv=1&sig=hunter2")]);
    let bucket = Bucket::new(&on_loopback("azure", fake.port), &credentials).unwrap();
    let put = |size| bucket.put("a", size, Box::pin(futures::stream::empty()));
    let errors = [
        bucket.names().await.err(),
        bucket.get("a", 0).await.err(),
        bucket.delete("a").await.err(),
        put(0).await.err(),
        put(9 << 20).await.err(),
    ];
    for error in errors.map(|it| it.unwrap().to_string()) {
        assert!(
            error.contains("403") && !error.contains("hunter2"),
            "{error}"
        );
    }
    assert!(
        fake.requests()
            .iter()
            .all(|it| it.target.contains("sig=hunter2"))
    );
}
