//! Tests of tokens and key rotation, against an issuer on loopback.

use std::sync::Mutex;

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use axum::Router;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use http::StatusCode;
use serde_json::{Value, json};

use super::*;

const NEVER: Duration = Duration::from_hours(1);
const SOON: Duration = Duration::from_millis(20);

fn key_pair(id: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[id; 32]).unwrap()
}

fn signed(key: u8, header: &Value, claims: &Value) -> String {
    let message = [header, claims]
        .map(|it| BASE64.encode(it.to_string()))
        .join(".");
    let signature = key_pair(key).sign(message.as_bytes());
    format!("{message}.{}", BASE64.encode(signature))
}

fn header(key: u8) -> Value {
    json!({ "alg": "EdDSA", "kid": key.to_string() })
}

fn in_seconds(seconds: i64) -> Value {
    json!(jiff::Timestamp::now().as_second() + seconds)
}

fn claims() -> Value {
    json!({ "iss": "idp", "aud": ["other", "kafka"], "exp": in_seconds(600), "sub": "1", "azp": "app" })
}

fn token(key: u8) -> String {
    signed(key, &header(key), &claims())
}

#[derive(Default)]
struct Served {
    /// `None` while the server fails.
    key: Option<u8>,
    requests: usize,
}

/// Starts a server with key 1, and an issuer that follows it.
async fn start(
    refresh_interval: Duration,
    min_interval: Duration,
) -> (Arc<Issuer>, Arc<Mutex<Served>>) {
    let served = Arc::new(Mutex::new(Served {
        key: Some(1),
        requests: 0,
    }));
    let shared = Arc::clone(&served);
    let respond = move || {
        let mut served = shared.lock().unwrap();
        served.requests += 1;
        let keys = served.key.map(|id| {
            let x = BASE64.encode(key_pair(id).public_key());
            let key = json!({ "kty": "OKP", "crv": "Ed25519", "kid": id.to_string(), "x": x });
            json!({ "keys": [{ "kty": "future" }, key] }).to_string()
        });
        std::future::ready(keys.ok_or(StatusCode::SERVICE_UNAVAILABLE))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let settings = OauthSettings {
        oauth_issuer: Some("idp".into()),
        oauth_jwks_url: Some(format!("http://{}/", listener.local_addr().unwrap())),
        oauth_audience: Some("kafka".into()),
        oauth_principal_claim: Some("azp".into()),
        oauth_ca_file: None,
    };
    tokio::spawn(axum::serve(listener, Router::new().fallback(respond)).into_future());
    let schedule = Schedule {
        refresh_interval,
        min_interval,
        grace_period: SOON,
    };
    (Issuer::start(&settings, schedule).unwrap().unwrap(), served)
}

async fn rejection(issuer: &Issuer, token: &str) -> String {
    match issuer.verify(token).await {
        Err(TokenError::Invalid(reason)) => reason,
        other => format!("{other:?}"),
    }
}

async fn eventually(holds: impl AsyncFn() -> bool) {
    let wait = async {
        while !holds().await {
            sleep(SOON).await;
        }
    };
    timeout(Duration::from_mins(1), wait).await.unwrap();
}

#[tokio::test]
async fn a_token_needs_the_signature_and_every_claim() {
    let (issuer, _) = start(NEVER, SOON).await;
    let verified = issuer.verify(&token(1)).await.unwrap();
    assert_eq!(verified.user, "app");
    assert!((500_000..=600_000).contains(&verified.lifetime));
    for (claim, value, expected) in [
        ("iss", json!("other"), "issuer is not idp"),
        ("iss", Value::Null, "no valid claim iss"),
        ("aud", json!("other"), "audience is not kafka"),
        ("aud", Value::Null, "no valid claim aud"),
        ("exp", in_seconds(-1), "has expired"),
        ("exp", Value::Null, "no valid claim exp"),
        ("nbf", in_seconds(300), "not valid yet"),
        ("azp", json!(""), "no user name in the claim azp"),
        ("azp", json!(["app"]), "no user name in the claim azp"),
    ] {
        let mut claims = claims();
        claims[claim] = value;
        let reason = rejection(&issuer, &signed(1, &header(1), &claims)).await;
        assert!(reason.contains(expected), "{claims}: {reason}");
    }
    for (key, header, expected) in [
        (2, header(1), "signature is invalid"),
        (
            1,
            json!({ "alg": "none", "kid": "1" }),
            "not a JSON Web Token",
        ),
        (
            1,
            json!({ "alg": "HS256", "kid": "1" }),
            "not a JSON Web Token",
        ),
        (1, json!({ "alg": "ES256", "kid": "1" }), "has no key"),
    ] {
        let reason = rejection(&issuer, &signed(key, &header, &claims())).await;
        assert!(reason.contains(expected), "{header}: {reason}");
    }
    let without_key_id = signed(1, &json!({ "alg": "EdDSA" }), &claims());
    issuer.verify(&without_key_id).await.unwrap();
}

#[tokio::test]
async fn the_first_token_of_a_new_key_is_accepted_and_unknown_keys_share_downloads() {
    let (issuer, served) = start(NEVER, SOON).await;
    issuer.verify(&token(1)).await.unwrap();
    served.lock().unwrap().key = Some(2);
    issuer.verify(&token(2)).await.unwrap();

    let logins = (0..50).map(|_| {
        let issuer = Arc::clone(&issuer);
        async move { rejection(&issuer, &token(1)).await }
    });
    for reason in tokio::task::JoinSet::from_iter(logins).join_all().await {
        assert!(reason.contains("has no key"), "{reason}");
    }
    assert!(served.lock().unwrap().requests < 10);
}

#[tokio::test]
async fn an_unknown_key_causes_no_download_before_the_least_interval() {
    let (issuer, served) = start(NEVER, NEVER).await;
    issuer.verify(&token(1)).await.unwrap();
    assert!(timeout(10 * SOON, issuer.verify(&token(2))).await.is_err());
    assert_eq!(served.lock().unwrap().requests, 1);
}

#[tokio::test]
async fn known_keys_outlast_an_outage_and_end_when_they_are_withdrawn() {
    let (issuer, served) = start(SOON, SOON).await;
    issuer.verify(&token(1)).await.unwrap();
    served.lock().unwrap().key = None;
    eventually(async || issuer.problem().is_some_and(|it| it.contains("503"))).await;
    issuer.verify(&token(1)).await.unwrap();
    assert_eq!(
        issuer.verify(&token(2)).await,
        Err(TokenError::KeysUnavailable)
    );

    served.lock().unwrap().key = Some(2);
    eventually(async || issuer.problem().is_none()).await;
    assert!(rejection(&issuer, &token(1)).await.contains("has no key"));
}
