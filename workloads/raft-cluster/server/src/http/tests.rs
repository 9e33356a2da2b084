//! Tests of RaftCluster's HTTP API against a fake Raft group: which requests reach the group, and which are rejected first.
//! Process tests cover writes to a real group.

use axum::body::Body;
use axum::response::Response;
use http_body_util::BodyExt;
use proptest::prelude::*;
use proptest::sample::Index;
use quorate_multi_raft_core::{Outcome, Write};
use quorate_raft_cluster_core::{
    Applied, Command, CommandResponse, Condition, Expect, Operation, OperationResult, Verdict,
};
use quorate_server_base::config::{Loaded, Program, load_from};
use tower::ServiceExt;

use super::*;
use crate::fake_group::FakeGroup;

fn settings() -> MemberSettings {
    let flags = [
        "m",
        "--cluster=c",
        "--name=a-0",
        "--data-dir=/d",
        "--bind-address=127.1.0.1",
        "--peer-address=a-0.a:7071",
    ];
    let limits = [
        "--max-key-bytes=8",
        "--max-value-bytes=16",
        "--max-batch-operations=2",
        "--max-page-entries=50",
    ];
    let arguments = flags.iter().chain(&limits).map(Into::into).collect();
    match load_from(
        Program {
            name: "m",
            version: "1",
            about: "",
        },
        arguments,
        &|_| None,
    )
    .unwrap()
    {
        Loaded::Run(settings) => settings,
        Loaded::Print(text) => panic!("{text}"),
    }
}

/// Sends one request. Returns the response, its body, and the requests that the group received.
async fn send(
    request: ::http::Request<Body>,
    replies: Vec<Reply>,
) -> (Response<()>, String, Vec<Request>) {
    let script = FakeGroup::replying(replies);
    let routes = Api::new(
        script.clone(),
        settings(),
        crate::replica::Replica::new(Default::default(), Default::default()),
    )
    .routes();
    let (head, body) = routes.oneshot(request).await.unwrap().into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    let requests = std::mem::take(&mut *script.requests.lock().unwrap());
    (
        Response::from_parts(head, ()),
        String::from_utf8(body.to_vec()).unwrap(),
        requests,
    )
}

fn request(
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> ::http::Request<Body> {
    let mut request = ::http::Request::builder().method(method).uri(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.body(Body::from(body.to_owned())).unwrap()
}

fn applied(previous: &[u64]) -> Reply {
    let results = previous
        .iter()
        .map(|previous| OperationResult {
            previous: *previous,
        })
        .collect();
    let response = CommandResponse {
        revision: 7,
        verdict: Some(Verdict::Applied(Applied { results })),
    };
    Reply::Outcome {
        index: 1,
        outcome: Outcome::Response(response.to_bytes()),
    }
}

fn command(requests: &[Request]) -> (Command, Option<(u64, u64)>) {
    match requests {
        [Request::Write(Write { session, command })] => {
            (Command::decode(&command[..]).unwrap(), *session)
        }
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn an_import_refuses_what_could_not_be_written_again() {
    use prost::Message;
    use quorate_etcd_proto::{Event, ImportRequest, KeyValue};

    for (key, value_bytes, field) in [
        ("12345678", 1, None),
        ("123456789", 1, Some("maxKeyBytes")),
        ("a", settings().max_batch_bytes, Some("maxBatchBytes")),
    ] {
        let kv = Some(KeyValue {
            key: key.into(),
            value: vec![0; value_bytes].into(),
            ..KeyValue::default()
        });
        let step = ImportRequest {
            events: vec![Event {
                kv,
                ..Event::default()
            }],
            ..ImportRequest::default()
        };
        let step = request("POST", "/kv:import", &[], "").map(|_| Body::from(step.encode_to_vec()));
        let (_, body, requests) = send(step, vec![]).await;
        assert_eq!(requests.is_empty(), field.is_some(), "{body}");
        assert!(
            field.is_none_or(|field| body.contains(field) && body.contains(key)),
            "{body}"
        );
    }
}

#[tokio::test]
async fn a_put_is_a_command() {
    let headers = [
        ("if-match", "\"3\""),
        ("quorate-session", "5"),
        ("quorate-seq", "2"),
    ];
    let (response, body, requests) = send(
        request("PUT", "/kv/a%2Fb/%FF", &headers, "value"),
        vec![applied(&[3])],
    )
    .await;
    assert_eq!((response.status().as_u16(), body.as_str()), (200, ""));
    assert_eq!(
        (
            &response.headers()["etag"],
            &response.headers()["quorate-revision"]
        ),
        (&"\"7\"".parse().unwrap(), &"7".parse().unwrap())
    );
    let key = Bytes::from_static(b"a/b/\xff");
    let expected = Command::single(
        vec![Condition {
            key: key.clone(),
            expect: Expect::Revision(3),
        }],
        Operation::Put {
            ttl: None,
            key,
            value: Bytes::from_static(b"value"),
        },
    );
    assert_eq!(command(&requests), (expected, Some((5, 2))));
}

#[tokio::test]
async fn a_write_is_refused_for_its_level_only_after_a_read_index() {
    let too_new = || {
        Reply::Refused(Refused::TooNew {
            needed: 2,
            level: 1,
        })
    };
    for (replies, status) in [
        (vec![too_new(), Reply::Ready, applied(&[0])], 201),
        (vec![too_new(), Reply::Ready, too_new()], 409),
        (vec![too_new(), Reply::Unknown], 503),
    ] {
        let (response, _, requests) = send(request("PUT", "/kv/a?ttl=9", &[], ""), replies).await;
        assert_eq!(response.status(), status);
        let operations = command(&requests[..1]).0.operations;
        assert!(matches!(operations[0], Operation::Put { ttl: Some(9), .. }));
    }
}

#[tokio::test]
async fn a_delete_is_a_command() {
    let (response, _, requests) = send(
        request("DELETE", "/kv/a", &[("if-none-match", "*")], ""),
        vec![applied(&[3])],
    )
    .await;
    assert_eq!(
        (
            response.status().as_u16(),
            &response.headers()["quorate-revision"]
        ),
        (204, &"7".parse().unwrap())
    );
    let key = Bytes::from_static(b"a");
    let condition = Condition {
        key: key.clone(),
        expect: Expect::Missing,
    };
    assert_eq!(
        command(&requests),
        (
            Command::single(vec![condition], Operation::Delete { key }),
            None
        )
    );
}

#[tokio::test]
async fn a_batch_is_a_command() {
    let body = r#"{"conditions": [{"key": "YQ==", "exists": false}, {"key": "Yg==", "revision": 4}],
                   "operations": [{"put": {"key": "YQ==", "value": "/w=="}}, {"delete": {"key": "Yg=="}}]}"#;
    let (response, response_body, requests) = send(
        request("POST", "/kv:batch", &[], body),
        vec![applied(&[0, 4])],
    )
    .await;
    assert_eq!(response.status(), 200);
    assert_eq!(
        response_body,
        r#"{"revision":7,"results":[{"existed":false},{"existed":true,"previousRevision":4}]}"#
    );
    let (a, b) = (Bytes::from_static(b"a"), Bytes::from_static(b"b"));
    let expected = Command {
        conditions: vec![
            Condition {
                key: a.clone(),
                expect: Expect::Missing,
            },
            Condition {
                key: b.clone(),
                expect: Expect::Revision(4),
            },
        ],
        operations: vec![
            Operation::Put {
                ttl: None,
                key: a,
                value: Bytes::from_static(b"\xff"),
            },
            Operation::Delete { key: b },
        ],
        single: false,
    };
    assert_eq!(command(&requests), (expected, None));
}

#[tokio::test]
async fn invalid_requests_never_reach_the_group() {
    let put = r#"{"put": {"key": "YQ==", "value": ""}}"#;
    let table = [
        ("PUT", "/kv/", &[][..], "".into(), 400, "key"),
        ("PUT", "/kv/%zz", &[], "".into(), 400, "key"),
        ("PUT", "/kv/a?ttl=0", &[], "".into(), 400, "ttl"),
        (
            "PUT",
            "/kv/a",
            &[("if-match", "W/\"1\"")],
            "".into(),
            400,
            "if-match",
        ),
        (
            "PUT",
            "/kv/a",
            &[("if-none-match", "\"1\"")],
            "".into(),
            400,
            "if-none-match",
        ),
        (
            "PUT",
            "/kv/a",
            &[("quorate-session", "1")],
            "".into(),
            400,
            "quorate-seq",
        ),
        ("PUT", "/kv/123456789", &[], "".into(), 414, "key"),
        ("PUT", "/kv/a", &[], "x".repeat(17), 413, "body"),
        (
            "PUT",
            "/kv/a",
            &[("content-length", "17")],
            "".into(),
            413,
            "body",
        ),
        (
            "GET",
            "/kv/a?consistency=maybe",
            &[],
            "".into(),
            400,
            "consistency",
        ),
        (
            "GET",
            "/kv/a",
            &[("if-none-match", "\"1\", 2")],
            "".into(),
            400,
            "if-none-match",
        ),
        ("GET", "/kv?limit=0", &[], "".into(), 400, "limit"),
        ("GET", "/kv?limit=51", &[], "".into(), 400, "limit"),
        ("GET", "/kv?prefix=123456789", &[], "".into(), 414, "prefix"),
        ("POST", "/kv:batch", &[], "[".into(), 400, "body"),
        ("POST", "/kv:batch", &[], "{}".into(), 400, "operations"),
        ("POST", "/kv:batch", &[], "{} {}".into(), 400, "body"),
        (
            "POST",
            "/kv:batch",
            &[("if-match", "*")],
            "{}".into(),
            400,
            "if-match",
        ),
        (
            "POST",
            "/kv:batch",
            &[],
            format!(r#"{{"operations": [{put}, {put}]}}"#),
            400,
            "operations[1].put.key",
        ),
        (
            "POST",
            "/kv:batch",
            &[],
            format!(r#"{{"operations": [{put}, {put}, {put}]}}"#),
            400,
            "operations",
        ),
        (
            "POST",
            "/kv:batch",
            &[],
            r#"{"operations": [{"delete": {"key": "="}}]}"#.into(),
            400,
            "operations[0].delete.key",
        ),
        (
            "POST",
            "/kv:batch",
            &[],
            r#"{"operations": [{"delete": {"key": ""}}]}"#.into(),
            400,
            "operations[0].delete.key",
        ),
        (
            "POST",
            "/kv:batch",
            &[],
            r#"{"operations": [{"delete": {"key": "MTIzNDU2Nzg5"}}]}"#.into(),
            414,
            "operations[0].delete.key",
        ),
        ("POST", "/kv:batch", &[], "[[], []]".into(), 400, "body"),
        (
            "POST",
            "/kv:batch",
            &[],
            r#"{"conditions": [["YQ==", 1, null]]}"#.into(),
            400,
            "conditions[0]",
        ),
        (
            "POST",
            "/kv:batch",
            &[],
            r#"{"operations": [{"put": ["YQ==", "YQ=="]}]}"#.into(),
            400,
            "operations[0].put",
        ),
        (
            "POST",
            "/kv:batch",
            &[],
            r#"{"operations": [{"put": {"key": "YQ=="}}]}"#.into(),
            400,
            "operations[0].put.value",
        ),
        (
            "POST",
            "/kv:batch",
            &[],
            r#"{"conditions": [{"key": "YQ=="}]}"#.into(),
            400,
            "conditions[0]",
        ),
        (
            "POST",
            "/kv:batch",
            &[],
            r#"{"condition": []}"#.into(),
            400,
            "condition",
        ),
        (
            "POST",
            "/sessions",
            &[],
            r#"{"lifetimeMs": 1}"#.into(),
            400,
            "lifetimeMs",
        ),
        ("POST", "/sessions", &[], "{".into(), 400, "body"),
        ("POST", "/sessions", &[], "[1000]".into(), 400, "body"),
        (
            "POST",
            "/sessions",
            &[],
            r#"{"lifetime": 1}"#.into(),
            400,
            "lifetime",
        ),
        (
            "POST",
            "/sessions",
            &[],
            r#"{"lifetimeMs": "1"}"#.into(),
            400,
            "lifetimeMs",
        ),
        ("DELETE", "/sessions/x", &[], "".into(), 400, "session"),
        ("DELETE", "/sessions/%FF", &[], "".into(), 400, "session"),
    ];
    for (method, path, headers, body, status, field) in table {
        let name = format!("{method} {path} {headers:?} {body}");
        let (response, response_body, requests) =
            send(request(method, path, headers, &body), vec![]).await;
        assert_eq!(
            response.headers()["content-type"],
            "application/problem+json",
            "{name}: {response_body}"
        );
        let problem: quorate_wire::Problem = serde_json::from_str(&response_body).unwrap();
        assert_eq!(
            (problem.status, problem.field.as_deref()),
            (status, Some(field)),
            "{name}: {response_body}"
        );
        assert_eq!(
            (response.status().as_u16(), requests),
            (status, vec![]),
            "{name}"
        );
    }
}

/// Valid requests, as a basis for mutation.
const VALID_REQUESTS: [(&str, &str, &str); 6] = [
    ("GET", "/kv/a?consistency=stale", ""),
    ("GET", "/kv?prefix=a&limit=3", ""),
    ("PUT", "/kv/a", "value"),
    ("DELETE", "/kv/a%2F", ""),
    (
        "POST",
        "/kv:batch",
        r#"{"operations": [{"put": {"key": "YQ==", "value": ""}}]}"#,
    ),
    ("POST", "/sessions", r#"{"lifetimeMs": 1000}"#),
];
const HEADERS: [&str; 4] = [
    "if-match",
    "if-none-match",
    "quorate-session",
    "quorate-seq",
];

proptest! {
    #[test]
    fn any_bytes_are_answered(
        which in 0..VALID_REQUESTS.len(),
        damage in prop::collection::vec((any::<Index>(), any::<u8>()), 0..4),
        header in prop::sample::select(&HEADERS[..]),
        value in "[ -~]{0,8}",
    ) {
        let (method, path, body) = VALID_REQUESTS[which];
        let mut bytes = [path, body].concat().into_bytes();
        for (at, byte) in damage {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        let (path, body) = bytes.split_at(path.len());
        let request = ::http::Request::builder()
            .method(method)
            .uri(path)
            .header(header, value)
            .body(Body::from(body.to_vec()));
        // hyper would reject a request that cannot be built.
        if let Ok(request) = request {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            let (answer, body, _) = runtime.block_on(send(request, vec![]));
            prop_assert_ne!(answer.status(), 500, "{}", body);
        }
    }
}

#[tokio::test]
async fn a_value_too_large_in_a_batch_is_named() {
    let value = "A".repeat(24);
    let body = format!(r#"{{"operations": [{{"put": {{"key": "YQ==", "value": "{value}"}}}}]}}"#);
    let (response, response_body, _) = send(request("POST", "/kv:batch", &[], &body), vec![]).await;
    assert!(
        response.status() == 413
            && response_body.contains("operations[0].put.value")
            && response_body.contains("max-value-bytes"),
        "{response_body}"
    );
}

#[tokio::test]
async fn reads_wait_for_read_index() {
    let (response, _, requests) = send(request("GET", "/kv/a", &[], ""), vec![Reply::Ready]).await;
    assert_eq!(
        (response.status().as_u16(), requests),
        (404, vec![Request::Read])
    );
    let (response, body, requests) =
        send(request("GET", "/kv?prefix=a", &[], ""), vec![Reply::Ready]).await;
    assert_eq!(
        (response.status().as_u16(), body.as_str(), requests),
        (200, r#"{"revision":0,"entries":[]}"#, vec![Request::Read])
    );
    assert_eq!(response.headers()["quorate-revision"], "0");
    assert!(!response.headers().contains_key(MAX_AGE));
}

#[tokio::test]
async fn a_stale_read_states_its_age() {
    let sent = Some(Duration::from_millis(1000));
    let (response, _, requests) = send(
        request("GET", "/kv?consistency=stale", &[], ""),
        vec![Reply::Stale { sent }],
    )
    .await;
    assert_eq!(
        (&response.headers()[MAX_AGE], requests),
        (&"501".parse().unwrap(), vec![Request::StaleRead])
    );
    let (response, ..) = send(
        request("GET", "/kv?consistency=stale", &[], ""),
        vec![Reply::Stale { sent: None }],
    )
    .await;
    assert!(
        response.status() == 200 && !response.headers().contains_key(MAX_AGE),
        "no bound, no header"
    );
}

#[tokio::test]
async fn a_refusal_of_a_stale_read_states_its_age_too() {
    let sent = Some(Duration::from_millis(1000));
    let (response, response_body, _) = send(
        request("GET", "/kv/a?consistency=stale", &[], ""),
        vec![Reply::Stale { sent }],
    )
    .await;
    assert_eq!(
        (response.status().as_u16(), &response.headers()[MAX_AGE]),
        (404, &"501".parse().unwrap())
    );
    assert!(response_body.contains("no-such-key"), "{response_body}");
}

#[tokio::test]
async fn sessions_are_opened_and_closed() {
    let opened = Reply::Outcome {
        index: 1,
        outcome: Outcome::Opened {
            session: 9,
            lifetime_ms: 60_000,
        },
    };
    let (response, body, requests) =
        send(request("POST", "/sessions", &[], ""), vec![opened]).await;
    assert_eq!(
        (response.status().as_u16(), body.as_str()),
        (201, r#"{"id":"9","lifetimeMs":60000}"#)
    );
    assert_eq!(
        (&response.headers()["location"], requests),
        (
            &"/sessions/9".parse().unwrap(),
            vec![Request::OpenSession {
                lifetime_ms: 60_000
            }]
        )
    );
    let closed = Reply::Outcome {
        index: 1,
        outcome: Outcome::Closed,
    };
    let (response, _, requests) =
        send(request("DELETE", "/sessions/9", &[], ""), vec![closed]).await;
    assert_eq!(
        (response.status().as_u16(), requests),
        (204, vec![Request::CloseSession { session: 9 }])
    );
}

#[tokio::test]
async fn an_unknown_outcome_is_504_of_a_write_and_503_of_a_read() {
    let (response, response_body, _) =
        send(request("PUT", "/kv/a", &[], ""), vec![Reply::Unknown]).await;
    assert!(
        response.status() == 504
            && response_body.contains("https://quorate.dev/problems/outcome-unknown"),
        "{response_body}"
    );
    let (response, ..) = send(request("GET", "/kv/a", &[], ""), vec![Reply::Unknown]).await;
    assert!(response.status() == 503 && response.headers().contains_key("retry-after"));
}

#[tokio::test]
async fn other_paths_and_methods_are_problems_too() {
    for (method, path, status) in [
        ("GET", "/", 404),
        ("POST", "/kv/a", 405),
        ("PUT", "/kv", 405),
        ("GET", "/sessions", 405),
    ] {
        let (response, response_body, _) = send(request(method, path, &[], ""), vec![]).await;
        assert_eq!(
            response.status().as_u16(),
            status,
            "{method} {path}: {response_body}"
        );
        assert_eq!(
            response.headers()["content-type"],
            "application/problem+json"
        );
    }
}
