//! Tests of the RateLimiter's HTTP, Envoy and Redis front ends, without sockets.

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use prost::Message;
use quorate_member_runtime::resp::Handler;
use quorate_rate_limiter_core::ring::Command;
use quorate_resp::{Limits, Parser};
use quorate_server_base::metrics::Registry;
use quorate_wire::rate_limiter::RuleSet;
use serde_json::{Value, json};
use tower::ServiceExt;

use crate::admission::{AdmissionMetrics, Services};
use crate::api::Api;
use crate::batch::proto::{RateLimitBatchRequest, RateLimitBatchResponse};
use crate::counter_store::CounterStore;
use crate::limiter::Limiter;
use crate::metrics::Metrics;
use crate::proto::rate_limit_descriptor::{Entry, RateLimitOverride};
use crate::proto::rate_limit_response::Code;
use crate::proto::{
    RateLimitDescriptor, RateLimitRequest, RateLimitResponse, UInt32Value, UInt64Value, Unit,
};
use crate::redis::commands::Session;
use crate::rule_store::RuleStore;

const RULES: &str = r#"[
    {"name": "tenant", "by": ["tenant"], "limit": 3, "unit": "Hour"},
    {"name": "user", "by": ["tenant", "user"], "limit": 2, "unit": "Hour"},
    {"name": "trial", "by": ["user"], "limit": 1, "unit": "Hour", "mode": "Shadow"}
]"#;

fn limiter() -> Arc<Limiter> {
    limiter_and_rules().0
}

fn rules(version: u64, rules: &str) -> RuleSet {
    RuleSet::read(&format!(r#"{{"version": {version}, "rules": {rules}}}"#)).unwrap()
}

fn limiter_and_rules() -> (Arc<Limiter>, Arc<RuleStore>) {
    limiter_with(rules(1, RULES))
}

fn limiter_with(set: RuleSet) -> (Arc<Limiter>, Arc<RuleStore>) {
    let metrics = Metrics::new(&Registry::new()).unwrap();
    let ledger = (Arc::new(CounterStore::new(1000)), 1000);
    let rule_store = RuleStore::new(set, (1, 2), metrics.clone());
    let rule_store = Arc::new(rule_store);
    let limiter = Limiter::new(Arc::clone(&rule_store), ledger, None, services(), metrics);
    (Arc::new(limiter), rule_store)
}

fn services() -> Arc<Services> {
    Services::new(
        "a-0",
        None,
        AdmissionMetrics::new(&Registry::new()).unwrap(),
    )
}

fn router(limiter: &Arc<Limiter>, has_headers: bool) -> axum::Router {
    let limiter = Arc::clone(limiter);
    let envoy = crate::envoy::Envoy::new(Arc::clone(&limiter), has_headers);
    let admission = Arc::new(quorate_server_base::http::admission::Admission::new(
        8,
        1 << 20,
    ));
    let api = Api {
        limiter,
        name: "a-0".into(),
        admission: Arc::clone(&admission),
        max_request_bytes: 1 << 16,
    };
    api.routes()
        .merge(crate::grpc::rate_limit_routes(envoy, admission, 1 << 16))
}

async fn post(limiter: &Arc<Limiter>, path: &str, body: Value) -> (u16, ::http::HeaderMap, Value) {
    let request = ::http::Request::post(path).body(Body::from(body.to_string()));
    let response = router(limiter, false).oneshot(request.unwrap()).await;
    let (head, body) = response.unwrap().into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap();
    let body = serde_json::from_slice(&body).unwrap();
    (head.status.as_u16(), head.headers, body)
}

#[tokio::test]
async fn http_check_reports_remaining_quota() {
    let limiter = limiter();
    let check = json!({ "descriptor": { "tenant": "t", "user": "u" } });
    let (status, headers, body) = post(&limiter, "/api/v1/check", check.clone()).await;
    assert_eq!((status, &body["allowed"]), (200, &json!(true)), "{body}");
    assert_eq!(body["rules"][1]["remaining"], 1);
    assert_eq!(
        headers["ratelimit-policy"],
        r#""tenant";q=3;w=3600, "user";q=2;w=3600"#
    );
    assert_eq!(
        headers["ratelimit"],
        r#""tenant";r=2;t=1200, "user";r=1;t=1800"#
    );
    // The shadow rule is over limit, and the request is still allowed.
    let (status, _, body) = post(&limiter, "/api/v1/check", check.clone()).await;
    assert_eq!((status, &body["rules"][2]["allowed"]), (200, &json!(false)));
    let (status, headers, body) = post(&limiter, "/api/v1/check", check.clone()).await;
    assert_eq!(status, 429, "{body}");
    assert_eq!(body["type"], "https://quorate.dev/problems/quota-exceeded");
    assert!(
        body["detail"].as_str().unwrap().contains("rule user"),
        "{body}"
    );
    assert_eq!(headers["retry-after"], "1800");
    let (status, _, body) = post(&limiter, "/api/v1/explain", check).await;
    let reported = (&body["rules"][0]["decidedBy"], &body["rules"][0]["sharing"]);
    assert_eq!((status, reported), (200, (&json!("a-0"), &json!("Owner"))));
    // The refused request consumed none of the tenant's quota.
    assert_eq!(body["rules"][0]["remaining"], 1, "{body}");
}

#[tokio::test]
async fn limited_keys_name_the_rule_and_the_values_that_select_the_counter() {
    let limiter = limiter();
    let check = json!({ "descriptor": { "tenant": "t", "user": "u", "path": "/" } });
    for path in ["check", "check", "check", "explain"] {
        post(&limiter, &format!("/api/v1/{path}"), check.clone()).await;
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "token").unwrap();
    let token = quorate_server_base::auth::Authenticator::password(Some(file.path())).unwrap();
    let admin = |token| crate::limited_keys::http::routes(Arc::clone(&limiter), token);
    let get = async |routes: axum::Router, bearer: &str| {
        let request = ::http::Request::get("/api/v1/limited-keys");
        let request = request.header("authorization", format!("Bearer {bearer}"));
        routes
            .oneshot(request.body(Body::empty()).unwrap())
            .await
            .unwrap()
    };
    assert_eq!(get(router(&limiter, false), "token").await.status(), 404);
    assert_eq!(get(admin(None), "token").await.status(), 403);
    assert_eq!(get(admin(token.clone()), "password").await.status(), 401);
    let body = to_bytes(get(admin(token), "token").await.into_body(), usize::MAX).await;
    assert_eq!(
        serde_json::from_slice::<Value>(&body.unwrap()).unwrap()["keys"],
        json!([
            { "rule": "trial", "descriptor": { "user": "u" }, "refused": 2 },
            { "rule": "user", "descriptor": { "tenant": "t", "user": "u" }, "refused": 1 },
        ])
    );
}

#[tokio::test]
async fn legacy_headers_report_the_tightest_rule() {
    let limiter = limiter();
    let check = json!({ "descriptor": { "tenant": "t", "user": "u" } });
    let (_, headers, _) = post(&limiter, "/api/v1/check", check.clone()).await;
    assert!(!headers.contains_key("x-ratelimit-limit"));
    let path = "/api/v1/check?headers=X-RateLimit";
    for (status, remaining, reset) in [(200, 0, 3600), (429, 0, 3600)] {
        let (outcome, headers, _) = post(&limiter, path, check.clone()).await;
        let reported = crate::headers::LEGACY_HEADERS.map(|name| headers[name].to_str().unwrap());
        let expected = [2, remaining, reset].map(|number: u64| number.to_string());
        assert_eq!((outcome, reported.map(str::to_owned)), (status, expected));
    }
    let (status, _, body) = post(&limiter, "/api/v1/check?headers=all", check).await;
    assert_eq!((status, &body["field"]), (400, &json!("headers")));
}

#[tokio::test]
async fn checks_of_a_batch_are_decided_one_by_one() {
    let limiter = limiter();
    let check = |user: &str| json!({ "descriptor": { "tenant": "t", "user": user } });
    let checks = json!({ "checks": [check("a"), check("a"), check("a"), check("b"), check("c")] });
    let (_, _, body) = post(&limiter, "/api/v1/check:batch", checks).await;
    let allowed = (0..5).map(|at| body["results"][at]["allowed"].as_bool().unwrap());
    let allowed: Vec<_> = allowed.collect();
    assert_eq!(allowed, [true, true, false, true, false]);
    let bad = json!({ "checks": [check("a"), { "cost": -1 }] });
    let (status, _, body) = post(&limiter, "/api/v1/check:batch", bad).await;
    assert_eq!((status, &body["field"]), (400, &json!("checks[1].cost")));
}

#[tokio::test]
async fn rule_reload_keeps_the_counters_of_unchanged_rules() {
    let (limiter, rule_store) = limiter_and_rules();
    let check = json!({ "descriptor": { "tenant": "t", "user": "u" } });
    let names = async || {
        let (status, _, body) = post(&limiter, "/api/v1/check", check.clone()).await;
        let rules = body["rules"].as_array().cloned().unwrap_or_default();
        let reported = rules
            .iter()
            .map(|rule| format!("{} {}", rule["name"], rule["remaining"]));
        (status, reported.collect::<Vec<_>>())
    };
    assert_eq!(
        names().await.1,
        [r#""tenant" 2"#, r#""user" 1"#, r#""trial" 0"#]
    );
    let next = r#"[{"name": "tenant", "by": ["tenant"], "limit": 3, "unit": "Hour"}, {"name": "user", "by": ["user"], "limit": 2, "unit": "Hour"}]"#;
    rule_store.apply(rules(2, next));
    assert_eq!(names().await.1, [r#""tenant" 1"#, r#""user" 1"#]);
    // An older version is ignored.
    rule_store.apply(rules(1, "[]"));
    assert_eq!(names().await.1, [r#""tenant" 0"#, r#""user" 0"#]);
    assert_eq!(names().await.0, 429);
}

#[test]
fn the_members_agree_on_the_latest_rules_that_any_of_them_has() {
    let (_, rule_store) = limiter_and_rules();
    let text = |set: &RuleSet| serde_json::to_string(set).unwrap();
    let command = |version| {
        let text = text(&rules(version, RULES));
        Some(Command::Rules { version, text })
    };
    let agree =
        |set: RuleSet| rule_store.sync_with_group(Some((set.version, text(&set).as_bytes())));
    assert_eq!(rule_store.sync_with_group(None), command(1));
    assert_eq!(agree(rules(1, RULES)), None);
    // Newer rules from the group take effect here too.
    assert_eq!(agree(rules(3, "[]")), None);
    assert_eq!(rule_store.snapshot().version, 3);
    // The file's rules take effect only once the group stores them.
    rule_store.stage(rules(4, RULES));
    assert_eq!(rule_store.sync_with_group(Some((3, b""))), command(4));
    assert_eq!(rule_store.snapshot().version, 3);
    // Rules that this build cannot parse.
    assert_eq!(
        rule_store.sync_with_group(Some((5, br#"{"version": 5, "rules": [{}]}"#))),
        None
    );
    assert_eq!(
        (
            rule_store.snapshot().version,
            rule_store.problem().is_some()
        ),
        (3, true)
    );
}

fn descriptor(entries: &[(&str, &str)]) -> RateLimitDescriptor {
    let entry = |(key, value): &(&str, &str)| Entry {
        key: (*key).into(),
        value: (*value).into(),
    };
    RateLimitDescriptor {
        entries: entries.iter().map(entry).collect(),
        ..RateLimitDescriptor::default()
    }
}

/// Calls `ShouldRateLimit` through the listener's routes.
async fn should_rate_limit(
    limiter: &Arc<Limiter>,
    domain: &str,
    descriptors: Vec<RateLimitDescriptor>,
) -> Result<RateLimitResponse, String> {
    let message = RateLimitRequest {
        domain: domain.into(),
        descriptors,
        hits_addend: 0,
    };
    let path = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit";
    call(limiter, path, &message).await
}

async fn call<R: Message + Default>(
    limiter: &Arc<Limiter>,
    path: &str,
    message: &impl Message,
) -> Result<R, String> {
    let message = message.encode_to_vec();
    let mut body = vec![0];
    body.extend((message.len() as u32).to_be_bytes());
    body.extend(message);
    let request = ::http::Request::post(path)
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Body::from(body));
    let response = router(limiter, true).oneshot(request.unwrap()).await;
    let (head, body) = response.unwrap().into_parts();
    if let Some(grpc_message) = head.headers.get("grpc-message") {
        return Err(grpc_message.to_str().unwrap().to_owned());
    }
    let body = to_bytes(body, usize::MAX).await.unwrap();
    Ok(R::decode(&body[5..]).unwrap())
}

#[tokio::test]
async fn requests_of_a_batch_are_answered_as_if_each_had_come_alone() {
    let limiter = limiter();
    let path = "/quorate.ratelimiter.v1.RateLimitBatchService/ShouldRateLimit";
    let request = |domain: &str, user: &str| RateLimitRequest {
        domain: domain.into(),
        descriptors: vec![descriptor(&[("tenant", "t"), ("user", user)])],
        hits_addend: 0,
    };
    let both = |second: &str| RateLimitBatchRequest {
        requests: vec![
            request("shop", "u"),
            request(second, "u"),
            request("shop", "v"),
        ],
    };
    let refused = call::<RateLimitBatchResponse>(&limiter, path, &both("")).await;
    assert!(refused.unwrap_err().contains("domain"));
    // The rejected batch consumed nothing.
    for expected in [[1, 0, 0], [0, 0, 0]] {
        let reply: RateLimitBatchResponse = call(&limiter, path, &both("shop")).await.unwrap();
        let left = reply.responses.iter();
        let left: Vec<_> = left.map(|it| it.statuses[0].limit_remaining).collect();
        assert_eq!(left, expected);
    }
}

#[tokio::test]
async fn envoy_gets_a_status_for_each_descriptor() {
    let limiter = limiter();
    let both = || {
        vec![
            descriptor(&[("tenant", "t"), ("user", "u")]),
            descriptor(&[("path", "/")]),
        ]
    };
    for (remaining, code) in [(1, Code::Ok), (0, Code::Ok), (0, Code::OverLimit)] {
        let reply = should_rate_limit(&limiter, "shop", both()).await.unwrap();
        assert_eq!(reply.overall_code(), code);
        assert_eq!(reply.statuses.len(), 2);
        let (of_user, of_path) = (&reply.statuses[0], &reply.statuses[1]);
        assert_eq!((of_user.code(), of_user.limit_remaining), (code, remaining));
        let limit = of_user.current_limit.as_ref().unwrap();
        assert_eq!(
            (limit.name.as_str(), limit.requests_per_unit, limit.unit()),
            ("user", 2, Unit::Hour)
        );
        assert_eq!((of_path.code(), &of_path.current_limit), (Code::Ok, &None));
        assert_eq!(reply.response_headers_to_add[0].key, "ratelimit");
        let reported = format!("{:?}", reply.dynamic_metadata.unwrap());
        assert!(
            reported.contains(r#""tenant=t""#) && reported.contains(r#""shop""#),
            "{reported}"
        );
    }
}

#[tokio::test]
async fn envoy_override_hits_addend_and_negative_hits_work() {
    let limiter = limiter();
    let of = |hits, is_negative_hits| RateLimitDescriptor {
        limit: Some(RateLimitOverride {
            requests_per_unit: 5,
            unit: Unit::Year.into(),
            unit_multiplier: None,
        }),
        hits_addend: Some(UInt64Value { value: hits }),
        is_negative_hits,
        ..descriptor(&[("tenant", "t")])
    };
    for (hits, is_negative, code, remaining) in [
        (4, false, Code::Ok, 1),
        (2, false, Code::OverLimit, 1),
        (3, true, Code::Ok, 4),
        (0, false, Code::Ok, 4),
        (2, false, Code::Ok, 2),
    ] {
        let reply = should_rate_limit(&limiter, "shop", vec![of(hits, is_negative)])
            .await
            .unwrap();
        let reported = (reply.overall_code(), reply.statuses[0].limit_remaining);
        assert_eq!(reported, (code, remaining), "{hits}");
    }
}

#[tokio::test]
async fn invalid_envoy_requests_are_rejected() {
    let limiter = limiter();
    let one = || vec![descriptor(&[("tenant", "t")])];
    for (domain, descriptors, word) in [
        ("", one(), "domain"),
        ("shop", vec![], "descriptors"),
        ("shop", vec![descriptor(&[("a", "b"); 65])], "64"),
    ] {
        let outcome = should_rate_limit(&limiter, domain, descriptors)
            .await
            .unwrap_err();
        assert!(outcome.contains(word), "{outcome}");
    }
}

#[tokio::test]
async fn cl_throttle_uses_the_limit_in_the_command() {
    let limiter = limiter();
    let mut session = Session::new(&limiter, None);
    let mut parser = Parser::new(Limits::default());
    let mut output = Vec::new();
    let input =
        b"CL.THROTTLE a 1 60 3600\r\ncl.throttle a 1 60 3600 1\r\nCL.THROTTLE a 1 60 3600\r\n\
        CL.THROTTLE a 1 60 3600 9\r\nCL.THROTTLE a x 60 3600\r\nCL.THROTTLE a\r\nPING\r\nPI";
    let processed = session.process(&mut parser, input, &mut output).await;
    assert_eq!(processed, input.len() - 2);
    let output = String::from_utf8(output).unwrap();
    let replies: Vec<_> = output.split("*5\r\n").collect();
    assert_eq!(replies[1], ":0\r\n:2\r\n:1\r\n:-1\r\n:60\r\n");
    assert_eq!(replies[2], ":0\r\n:2\r\n:0\r\n:-1\r\n:120\r\n");
    assert_eq!(replies[3], ":1\r\n:2\r\n:0\r\n:60\r\n:120\r\n");
    assert!(
        replies[4].starts_with(":1\r\n:2\r\n:0\r\n:-1\r\n:120\r\n-ERR burst"),
        "{output}"
    );
    assert!(output.ends_with("\r\n+PONG\r\n"), "{output}");
}

#[tokio::test]
async fn redis_clients_must_authenticate() {
    let limiter = limiter();
    for way in [
        "auth secret",
        "AUTH default secret",
        "HELLO 2 AUTH default secret SETNAME me",
        "HELLO 3 SETNAME auth AUTH default secret",
    ] {
        let mut session = Session::new(&limiter, Some(Arc::new(|given| given == Some(b"secret"))));
        for (line, begins) in [
            ("CL.THROTTLE a 9 60 3600", "-NOAUTH"),
            ("HELLO 3", "-NOAUTH"),
            ("HELLO 3 AUTH default", "-NOAUTH"),
            ("HELLO 3 AUTH default secrets", "-WRONGPASS"),
            ("AUTH secre", "-WRONGPASS"),
            ("AUTH other secret", "-WRONGPASS"),
            ("PING", "-NOAUTH"),
            (way, ""),
            ("CL.THROTTLE a 9 60 3600", "*5"),
        ] {
            let (mut parser, mut output) = (Parser::new(Limits::default()), Vec::new());
            let input = format!("{line}\r\n");
            session
                .process(&mut parser, input.as_bytes(), &mut output)
                .await;
            let output = String::from_utf8(output).unwrap();
            assert!(output.starts_with(begins), "{way}, {line}: {output}");
        }
    }
}

fn monthly(version: u64, limit: u32) -> RuleSet {
    let rule = json!([{ "name": "monthly", "limit": limit, "unit": "Month" }]);
    rules(version, &rule.to_string())
}

#[tokio::test]
async fn editing_a_limit_keeps_the_usage() {
    let (limiter, rule_store) = limiter_with(monthly(1, 10));
    for (version, limit, expected) in [(1, 10, 10), (2, 5, 0), (3, 20, 10), (4, 10, 0)] {
        rule_store.apply(monthly(version, limit));
        let checks = json!({ "checks": vec![json!({}); 30] });
        let (_, _, body) = post(&limiter, "/api/v1/check:batch", checks).await;
        let results = body["results"].as_array().unwrap().iter();
        let allowed = results.filter(|it| it["allowed"] == true).count();
        assert_eq!(allowed, expected, "limit {limit}");
    }
}

#[test]
fn a_member_that_starts_after_an_edit_gets_the_counter_keys_from_the_group() {
    let key = |rule_store: &RuleStore| {
        let core_descriptor = quorate_rate_limiter_core::Descriptor {
            domain: "",
            entries: &[],
            cost: 1,
            action: quorate_rate_limiter_core::Action::Consume,
            limit_override: None,
        };
        rule_store
            .snapshot()
            .rules
            .counter_ops(&[core_descriptor])
            .ops[0]
            .key
    };
    let original = key(&limiter_with(monthly(1, 10)).1);
    let mut stored = (1, serde_json::to_string(&monthly(1, 10)).unwrap());
    for (next, limit) in [(2, 20), (3, 5)] {
        // Each member starts with the edited file, and knows no earlier limit.
        let [proposer, other] = [(); 2].map(|()| limiter_with(monthly(next, limit)).1);
        let command = proposer.sync_with_group(Some((stored.0, stored.1.as_bytes())));
        let Some(Command::Rules { version, text }) = command else {
            unreachable!("{command:?}");
        };
        stored = (version, text);
        for rule_store in [proposer, other] {
            assert_eq!(
                rule_store.sync_with_group(Some((version, stored.1.as_bytes()))),
                None
            );
            assert_eq!(
                (rule_store.snapshot().version, key(&rule_store)),
                (next, original)
            );
        }
    }
}

#[tokio::test]
async fn descriptors_that_share_a_counter_are_charged_once_and_both_get_its_status() {
    let limiter = limiter();
    for (code, remaining) in [
        (Code::Ok, 2),
        (Code::Ok, 1),
        (Code::Ok, 0),
        (Code::OverLimit, 0),
    ] {
        let both = vec![
            descriptor(&[("tenant", "t")]),
            descriptor(&[("tenant", "t"), ("special", "s")]),
        ];
        let reply = should_rate_limit(&limiter, "shop", both).await.unwrap();
        let statuses = reply.statuses.iter();
        let statuses: Vec<_> = statuses.map(|it| (it.code(), it.limit_remaining)).collect();
        assert_eq!(statuses, [(code, remaining); 2]);
    }
}

#[tokio::test]
async fn an_override_may_span_several_units() {
    let limiter = limiter();
    let with = |value| {
        vec![RateLimitDescriptor {
            limit: Some(RateLimitOverride {
                requests_per_unit: 5,
                unit: Unit::Second.into(),
                unit_multiplier: Some(UInt32Value { value }),
            }),
            ..descriptor(&[("tenant", "t")])
        }]
    };
    let reply = should_rate_limit(&limiter, "shop", with(10)).await.unwrap();
    let limit = reply.statuses[0].current_limit.as_ref().unwrap();
    let multiplier = limit.unit_multiplier.as_ref().map(|it| it.value);
    assert_eq!((limit.unit(), multiplier), (Unit::Second, Some(10)));
    let error = should_rate_limit(&limiter, "shop", with(0))
        .await
        .unwrap_err();
    assert!(error.contains("unit_multiplier"), "{error}");
}

#[tokio::test]
async fn capacity_rejections_are_exported_under_both_names() {
    let registry = Registry::new();
    let metrics = Metrics::new(&registry).unwrap();
    let rule_store = Arc::new(RuleStore::new(rules(1, RULES), (1, 2), metrics.clone()));
    let store = (Arc::new(CounterStore::new(100)), 100);
    let limiter = Arc::new(Limiter::new(rule_store, store, None, services(), metrics));
    let mut rejected = 0;
    for tenant in 0..1000 {
        let body = json!({ "descriptor": { "tenant": tenant.to_string() } });
        rejected += u32::from(post(&limiter, "/api/v1/check", body).await.0 != 200);
    }
    assert!(rejected > 0);
    let text = quorate_server_base::metrics::text(&registry).unwrap();
    let line = format!("\nquorate_rate_limiter_capacity_rejections_total {rejected}\n");
    assert!(text.contains(&line), "{line}: {text}");
}
