//! Tests of the Cache's HTTP API against a real storage engine.

use axum::body::Body;
use axum::response::Response;
use http_body_util::BodyExt;
use quorate_server_base::health::Heartbeat;
use quorate_server_base::metrics::Registry;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use super::*;
use crate::data::{Metrics, Options, Running, job_channel, start};

const LIMITS: Limits = Limits {
    clients: 4,
    key: 16,
    value: 1 << 20,
    request: 2 << 20,
    output: 1 << 20,
};

struct Member {
    routes: Router,
    data: DataHandle,
    running: Running,
    stop: CancellationToken,
}

impl Member {
    async fn start(password: Option<&str>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (data, jobs) = job_channel();
        let options = Options {
            client_memory: crate::data::private_memory(),
            snapshots: None,
            cluster: None,
            jobs,
            engine: quorate_cache_core::Settings {
                password: password.map(|password| password.as_bytes().to_vec()),
                ..quorate_cache_core::Settings::default()
            },
            limits: LIMITS,
            rss: None,
            acl: None,
            overlap: Default::default(),
            backends: Default::default(),
            tls: None,
            heartbeat: Heartbeat::default(),
            metrics: Metrics::new(&Registry::new()).unwrap(),
        };
        let stop = CancellationToken::new();
        let running = start(listener, options, stop.clone()).unwrap();
        let api = Api::new(data.clone(), None, LIMITS, ("http", 7070));
        Self {
            routes: api.routes(),
            data,
            running,
            stop,
        }
    }

    async fn request(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> Response {
        let request = ::http::Request::builder().method(method).uri(path);
        let request = headers.iter().fold(request, |request, (name, value)| {
            request.header(*name, *value)
        });
        let request = request.body(Body::from(body.to_owned())).unwrap();
        self.routes.clone().oneshot(request).await.unwrap()
    }

    async fn status(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> u16 {
        self.request(method, path, headers, body)
            .await
            .status()
            .as_u16()
    }

    async fn stop(self) {
        self.stop.cancel();
        drop((self.routes, self.data));
        self.running.join().await.unwrap();
    }
}

fn header(response: &Response, name: &str) -> String {
    let value = response.headers().get(name);
    value.map_or_else(String::new, |value| value.to_str().unwrap().to_owned())
}

async fn text(response: Response) -> String {
    let body = response.into_body().collect().await.unwrap().to_bytes();
    String::from_utf8(body.to_vec()).unwrap()
}

async fn document(response: Response) -> Value {
    serde_json::from_str(&text(response).await).unwrap()
}

#[tokio::test]
async fn a_key_is_written_read_and_deleted() {
    let member = Member::start(None).await;
    let written = member
        .request("PUT", "/cache/a/b?ttlMs=60000", &[], "hello")
        .await;
    assert_eq!(written.status(), 204);
    let tag = header(&written, "etag");
    let read = member.request("GET", "/cache/a/b", &[], "").await;
    assert_eq!(
        (read.status().as_u16(), header(&read, "etag")),
        (200, tag.clone())
    );
    let ttl: u64 = header(&read, "quorate-ttl-ms").parse().unwrap();
    assert!((1..=60_000).contains(&ttl), "{ttl}");
    assert_eq!(text(read).await, "hello");
    let had = [("if-none-match", tag.as_str())];
    assert_eq!(member.status("GET", "/cache/a/b", &had, "").await, 304);
    assert_eq!(member.status("DELETE", "/cache/a/b", &[], "").await, 204);
    assert_eq!(member.status("DELETE", "/cache/a/b", &[], "").await, 404);
    assert_eq!(member.status("GET", "/cache/a/b", &[], "").await, 404);
    member.stop().await;
}

#[tokio::test]
async fn writes_can_be_conditional() {
    let member = Member::start(None).await;
    let nothing = [("if-none-match", "*")];
    assert_eq!(member.status("PUT", "/cache/k", &nothing, "1").await, 204);
    assert_eq!(member.status("PUT", "/cache/k", &nothing, "2").await, 412);
    let tag = header(&member.request("GET", "/cache/k", &[], "").await, "etag");
    let this = [("if-match", tag.as_str())];
    assert_eq!(member.status("PUT", "/cache/k", &this, "2").await, 204);
    assert_eq!(member.status("DELETE", "/cache/k", &this, "").await, 412);
    assert_eq!(
        text(member.request("GET", "/cache/k", &[], "").await).await,
        "2"
    );
    member.stop().await;
}

#[tokio::test]
async fn only_one_client_gets_the_lease() {
    let member = Member::start(None).await;
    let path = "/cache/k?leaseMs=5000";
    let first = member.request("GET", path, &[], "").await;
    let token = header(&first, "quorate-lease");
    assert_eq!(first.status(), 404);
    let second = member.request("GET", path, &[], "").await;
    assert_eq!(header(&second, "quorate-lease"), "");
    let wait: u64 = header(&second, "quorate-lease-wait-ms").parse().unwrap();
    assert!((1..=5000).contains(&wait), "{wait}");
    let fill = format!("/cache/k?lease={token}&ttlMs=60000");
    assert_eq!(member.status("PUT", &fill, &[], "fetched").await, 204);
    assert_eq!(member.status("PUT", &fill, &[], "late").await, 409);
    let third = member.request("GET", path, &[], "").await;
    assert_eq!(header(&third, "quorate-lease"), "");
    assert_eq!(text(third).await, "fetched");
    member.stop().await;
}

#[tokio::test]
async fn operations_of_a_batch_succeed_or_fail_each_by_itself() {
    let member = Member::start(None).await;
    member.status("PUT", "/cache/a", &[], "1").await;
    let body = json!({ "operations": [
        { "get": { "key": "YQ==" } },
        { "put": { "key": "Yg==", "value": "Mg==", "ttlMs": 60000 } },
        { "get": { "key": "Yg==" } },
        { "delete": { "key": "Yw==" } },
    ] });
    let response = member
        .request("POST", "/cache:batch", &[], &body.to_string())
        .await;
    let response = document(response).await;
    let results = response["results"].as_array().unwrap();
    let statuses: Vec<_> = results.iter().map(|result| &result["status"]).collect();
    assert_eq!(statuses, [200, 204, 200, 404]);
    assert_eq!(
        (&results[0]["value"], &results[2]["value"]),
        (&json!("MQ=="), &json!("Mg=="))
    );
    let long = json!({ "operations": [{ "get": { "key": "YWFhYWFhYWFhYWFhYWFhYWFhYWE=" } }] });
    let refused = member
        .request("POST", "/cache:batch", &[], &long.to_string())
        .await;
    assert_eq!(document(refused).await["field"], "operations[0].get.key");
    member.stop().await;
}

#[tokio::test]
async fn errors_name_the_invalid_field() {
    let member = Member::start(None).await;
    for (method, path, status, field) in [
        ("GET", "/cache/", 400, "key"),
        ("GET", "/cache/aaaaaaaaaaaaaaaaa", 414, "key"),
        ("GET", "/cache/a?ttl=1", 400, "ttl"),
        ("GET", "/cache/a?earlyMs=1", 400, "earlyMs"),
        ("PUT", "/cache/a?ttlMs=0", 400, "ttlMs"),
        ("GET", "/hot-keys?requests=many", 400, "requests"),
        ("POST", "/cache/a", 405, ""),
        ("GET", "/cluster", 404, ""),
        ("GET", "/nowhere", 404, ""),
    ] {
        let refused = member.request(method, path, &[], "").await;
        assert_eq!(refused.status(), status, "{method} {path}");
        let problem = document(refused).await;
        assert_eq!(problem["field"].as_str().unwrap_or(""), field, "{problem}");
    }
    let large = "x".repeat(LIMITS.value + 1);
    assert_eq!(member.status("PUT", "/cache/a", &[], &large).await, 413);
    member.stop().await;
}

#[tokio::test]
async fn a_body_is_read_only_where_there_is_room_for_its_copies() {
    let member = Member::start(None).await;
    let less =
        |context: &mut JobContext<'_>| context.command([b"CONFIG", b"SET", b"maxmemory", b"4mb"]);
    member.data.run(less).await.unwrap();
    for (length, status) in [(600 << 10, 507), (500 << 10, 204), (500 << 10, 204)] {
        let body = "x".repeat(length);
        assert_eq!(member.status("PUT", "/cache/a", &[], &body).await, status);
    }
    let get = json!({ "get": { "key": "YQ==" } });
    let batch = |count| json!({ "operations": vec![&get; count] }).to_string();
    let response = member.request("POST", "/cache:batch", &[], &batch(1)).await;
    assert_eq!(document(response).await["results"][0]["status"], 507);
    for count in [0, 1001] {
        let response = member
            .request("POST", "/cache:batch", &[], &batch(count))
            .await;
        assert_eq!(document(response).await["field"], "operations");
    }
    member.stop().await;
}

#[tokio::test]
async fn requests_require_the_password() {
    let member = Member::start(Some("sesame")).await;
    let anonymous = member.request("GET", "/cache/a", &[], "").await;
    assert_eq!(anonymous.status(), 401);
    assert!(header(&anonymous, "www-authenticate").starts_with("Basic"));
    assert_eq!(member.status("GET", "/hot-keys", &[], "").await, 401);
    for (authorization, status) in [
        ("Basic ZGVmYXVsdDpzZXNhbWU=", 204),
        ("Basic OnNlc2FtZQ==", 204),
        ("Basic ZGVmYXVsdDp3cm9uZw==", 401),
        ("Bearer sesame", 204),
        ("Bearer wrong", 401),
        ("Digest sesame", 400),
    ] {
        let actual = member
            .status("PUT", "/cache/a", &[("authorization", authorization)], "1")
            .await;
        assert_eq!(actual, status, "{authorization}");
    }
    member.stop().await;
}

#[test]
fn moved_becomes_a_redirect() {
    let api = Api::new(job_channel().0, None, LIMITS, ("http", 7070));
    let uri: Uri = "/cache/a%20b?leaseMs=5".parse().unwrap();
    for (fragment, there) in [
        (
            "MOVED 7 m-1.peers:6379",
            "http://m-1.peers:7070/cache/a%20b?leaseMs=5",
        ),
        (
            "MOVED 7 ::1:6379",
            "http://[::1]:7070/cache/a%20b?leaseMs=5",
        ),
    ] {
        let refused = api.to_http_error(JobError::Command(fragment.into()), &uri);
        assert_eq!(refused.error.problem.status, 307);
        assert_eq!(refused.header.unwrap().1, there);
    }
    let refused = api.to_http_error(
        JobError::Command("CLUSTERDOWN The primary has no lease".into()),
        &uri,
    );
    assert_eq!(refused.error.problem.status, 503);
}
