//! Tests the translation between HTTP and the core's API, on a store with scripted responses.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_kv_store_core::api::{
    Error, Item, Operation, Page, ReadLevel, Request, Response, Stamp,
};
use quorate_kv_store_core::keys::{Class, table_key};
use quorate_server_base::client_memory;
use serde_json::{Value, json};
use tower::ServiceExt;

use super::{Config, Store, context, routes};
use crate::range_list::RangeList;
use crate::read_budget::ReadBudget;

const STAMP: Stamp = Stamp { time: 9, origin: 2 };
/// Checks `a` and `b`, deletes `c` and puts `a`.
const BATCH: &str = r#"{"conditions": [{"key": "YQ==", "version": 4}, {"key": "Yg==", "version": 0}],
    "operations": [{"delete": {"key": "Yw=="}}, {"put": {"key": "YQ==", "value": "dg=="}}]}"#;

#[derive(Default)]
struct Script {
    responses: VecDeque<Result<Response, Error>>,
    requests: Vec<Request>,
    range_pages: Vec<(usize, usize)>,
    failures: usize,
}

impl Store for Arc<Mutex<Script>> {
    fn request(&self, request: Request) -> BoxFuture<'_, Result<Response, Error>> {
        let mut script = self.lock().unwrap();
        script.requests.push(request);
        Box::pin(std::future::ready(
            script.responses.pop_front().unwrap_or(Err(Error::ReadOnly)),
        ))
    }

    fn ranges(&self, offset: usize, limit: usize) -> BoxFuture<'_, Result<RangeList, Error>> {
        self.lock().unwrap().range_pages.push((offset, limit));
        Box::pin(std::future::ready(Ok(RangeList::default())))
    }

    fn record(&self, _: crate::metrics::Class, failed: bool, _: Duration) {
        self.lock().unwrap().failures += usize::from(failed);
    }
}

struct Fixture {
    script: Arc<Mutex<Script>>,
    router: Router,
}

impl Fixture {
    fn new(responses: impl IntoIterator<Item = Result<Response, Error>>) -> Self {
        let script = Arc::new(Mutex::new(Script {
            responses: responses.into_iter().collect(),
            ..Script::default()
        }));
        let config = Config {
            tables: [("locks".into(), Class::Strong)].into(),
            replication_factor: 3,
            max_value_bytes: 4,
            max_pending_requests: 8,
            request_timeout: Duration::MAX,
            reads: ReadBudget::new(client_memory::global().clone(), Duration::ZERO),
        };
        Self {
            router: routes(script.clone(), config),
            script,
        }
    }

    /// `head` is the method, the path and any `name:value` headers, separated by spaces.
    async fn send(&self, head: &str, body: impl AsRef<[u8]>) -> http::Response<Value> {
        let words: Vec<_> = head.split(' ').collect();
        let mut request = http::Request::builder().method(words[0]).uri(words[1]);
        for (name, value) in words[2..].iter().filter_map(|it| it.split_once(':')) {
            request = request.header(name, value);
        }
        let request = request.body(Body::from(body.as_ref().to_vec())).unwrap();
        let (head, body) = self
            .router
            .clone()
            .oneshot(request)
            .await
            .unwrap()
            .into_parts();
        let body = to_bytes(body, usize::MAX).await.unwrap();
        http::Response::from_parts(head, serde_json::from_slice(&body).unwrap_or_default())
    }

    fn requests(&self) -> Vec<Request> {
        std::mem::take(&mut self.script.lock().unwrap().requests)
    }
}

fn key(name: &str) -> Bytes {
    table_key(Class::Mixed, "default", name.as_bytes())
}

fn item(name: &str) -> Item {
    Item {
        key: key(name),
        value: "v".into(),
        version: 0,
        expires_at_ms: None,
        stamp: STAMP,
    }
}

#[tokio::test]
async fn a_refusal_names_the_field_and_reaches_no_range() {
    let api = Fixture::new([]);
    for (head, body, field) in [
        ("GET /kv/", "", "key"),
        ("GET /kv/a?table=other", "", "table"),
        ("GET /kv/a?consistency=stale", "", "consistency"),
        ("GET /kv/a?r=1", "", "r"),
        ("GET /kv/a?consistency=eventual&r=4", "", "r"),
        ("GET /kv?limit=0", "", "limit"),
        ("GET /kv?reverse=1", "", "reverse"),
        ("PUT /kv/a?consistency=eventual&w=0", "", "w"),
        ("PUT /kv/a?consistency=local&w=2", "", "w"),
        (
            "PUT /kv/a?consistency=eventual&if-version=1",
            "",
            "if-version",
        ),
        ("PUT /kv/a?consistency=local&table=locks", "", "consistency"),
        ("PUT /kv/a?ttl=0", "", "ttl"),
        ("PUT /kv/a?ttl=18446744073709551615", "", "ttl"),
        ("PUT /kv/a if-none-match:*", "", "if-none-match"),
        ("PUT /kv/a quorate-context:7", "", "quorate-context"),
        ("PUT /kv/a", "12345", "body"),
        ("DELETE /kv/a?ttl=1", "", "ttl"),
        ("POST /kv:batch?consistency=eventual", BATCH, "consistency"),
        (
            "POST /kv:batch",
            &BATCH.replace("Yg", "YQ"),
            "conditions[1].key",
        ),
        (
            "POST /kv:batch",
            &BATCH.replace("Yw", "YQ"),
            "operations[1].put.key",
        ),
        (
            "POST /kv:batch",
            &BATCH.replace("dg", "AAAAAAAAdg"),
            "operations[1].put.value",
        ),
        ("POST /kv:read", r#"{"keys": [""]}"#, "keys[0]"),
    ] {
        let response = api.send(head, body).await;
        assert!(response.status().is_client_error(), "{head}");
        assert_eq!(response.body()["field"], field, "{head}");
    }
    assert_eq!(api.requests(), []);
}

#[tokio::test]
async fn quorums_default_to_a_majority() {
    let api = Fixture::new([]);
    for (query, level) in [
        ("", ReadLevel::Strong),
        ("consistency=eventual", ReadLevel::Eventual { r: 2 }),
        ("consistency=eventual&r=3", ReadLevel::Eventual { r: 3 }),
        ("consistency=local", ReadLevel::Local),
    ] {
        api.send(&format!("GET /kv/a?{query}"), "").await;
        assert_eq!(
            api.requests(),
            [Request::Get {
                key: key("a"),
                level
            }]
        );
    }
    for (query, w) in [("eventual", 2), ("eventual&w=3", 3), ("local", 1)] {
        api.send(&format!("DELETE /kv/a?consistency={query}"), "")
            .await;
        assert!(matches!(&api.requests()[0], Request::EventualWrite(it) if it.w == w));
    }
}

#[tokio::test]
async fn the_context_of_a_pending_or_deleted_value_reaches_the_next_write() {
    for item in [Some(item("a")), None] {
        let api = Fixture::new([Ok(Response::Item {
            item,
            context: STAMP,
            fence: 0,
        })]);
        let read = api.send("GET /kv/a?consistency=local", "").await;
        assert!(!read.headers().contains_key("quorate-version"));
        let (seen, older) = (
            read.headers()[context::HEADER].to_str().unwrap(),
            context::encode(Stamp::default()),
        );
        for level in ["eventual", "strong"] {
            api.send(
                &format!("PUT /kv/a?consistency={level} quorate-context:{seen},{older}"),
                "v",
            )
            .await;
        }
        let [_, Request::EventualWrite(eventual), Request::Batch(strong)] = &api.requests()[..]
        else {
            panic!("unexpected requests");
        };
        assert_eq!([eventual.context, strong.context], [Some(STAMP); 2]);
    }
}

#[tokio::test]
async fn a_batch_has_one_operation_per_key_and_names_the_failed_condition() {
    let api = Fixture::new([Err(Error::ConditionFailed {
        index: 1,
        version: 7,
    })]);
    let response = api.send("POST /kv:batch", BATCH).await;
    assert_eq!(response.body()["field"], "conditions[1]");
    let expected = [
        Operation::put(key("a"), "v".into()).when(4),
        Operation::check(key("b"), 0),
        Operation::delete(key("c")),
    ];
    assert!(matches!(&api.requests()[0], Request::Batch(it) if it.operations == expected));
}

#[tokio::test]
async fn only_server_errors_count_as_failures() {
    for (error, status, failures) in [
        (Error::Invalid(String::new()), 400, 0),
        (
            Error::ConditionFailed {
                index: 0,
                version: 0,
            },
            412,
            0,
        ),
        (Error::TooLarge(String::new()), 413, 0),
        (Error::Busy(String::new()), 429, 1),
        (Error::Unavailable(String::new()), 503, 1),
        (Error::Unknown(String::new()), 504, 1),
    ] {
        let api = Fixture::new([Err(error)]);
        assert_eq!(api.send("PUT /kv/a", "v").await.status(), status);
        assert_eq!(api.script.lock().unwrap().failures, failures);
    }
}

#[tokio::test]
async fn an_interrupted_read_is_unavailable() {
    let api = Fixture::new([Err(Error::Unknown(String::new()))]);
    assert_eq!(api.send("GET /kv/a", "").await.status(), 503);
}

#[tokio::test]
async fn a_page_is_filled_across_ranges() {
    let pages = [
        (vec![item("a")], "b"),
        (vec![], "c"),
        (vec![item("c")], "d"),
    ];
    for (end, next) in [("z", json!("ZA==")), ("d", Value::Null)] {
        let api = Fixture::new(pages.clone().map(|(items, resume)| {
            Ok(Response::Page(Page {
                items,
                resume: Some(key(resume)),
            }))
        }));
        let page = api
            .send(&format!("GET /kv?limit=2&end={end}"), "")
            .await
            .into_body();
        assert_eq!(page["entries"][1]["key"], "Yw==");
        assert_eq!(page["next"], next);
        let Request::Scan(last, _) = api.requests().remove(2) else {
            panic!("not a scan")
        };
        assert_eq!(
            (last.start, last.end, last.max_items),
            (key("c"), key(end), 1)
        );
    }
    let empty = Fixture::new([]).send("GET /kv?prefix=a&start=b", "").await;
    assert_eq!(*empty.body(), json!({ "entries": [] }));
}

#[tokio::test]
async fn a_malformed_batch_is_refused_or_valid() {
    let (api, mut rng) = (Fixture::new([]), fastrand::Rng::with_seed(1));
    for _ in 0..2000 {
        let mut body = BATCH.as_bytes().to_vec();
        for _ in 0..rng.u8(1..4) {
            body[rng.usize(..BATCH.len())] = rng.u8(..);
        }
        let status = api.send("POST /kv:batch", body).await.status();
        match api.requests().pop() {
            Some(request) => request.validate().unwrap(),
            None => assert!(status.is_client_error()),
        }
    }
}

#[tokio::test]
async fn a_page_of_ranges_is_bounded() {
    let api = Fixture::new([]);
    for (query, status) in [("", 200), ("?offset=7&limit=2", 200), ("?limit=101", 400)] {
        let response = api.send(&format!("GET /v1/ranges{query}"), "").await;
        assert_eq!(response.status(), status, "{query}");
    }
    assert_eq!(api.script.lock().unwrap().range_pages, [(0, 100), (7, 2)]);
}
