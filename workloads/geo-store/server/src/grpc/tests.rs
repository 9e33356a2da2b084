//! Tests of the gRPC service against a real one-member store.

use axum::http::HeaderMap;
use http_body_util::BodyExt;
use quorate_geo_store_core::proto::FILE_DESCRIPTOR_SET;
use quorate_geo_store_core::proto::v1::operation::{self, Kind};
use quorate_grpc::tools::{self, HealthReporter};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use super::*;
use crate::testing::TestMember;

struct Client {
    routes: Router,
    stop: CancellationToken,
    _member: TestMember,
}

impl Client {
    async fn start() -> Self {
        let (member, stop) = (TestMember::start().await, CancellationToken::new());
        let routes = router(Service::new(member.handle.clone(), stop.clone()));
        Self {
            routes,
            stop,
            _member: member,
        }
    }

    async fn open(&self, method: &str, message: impl Message) -> Result<Body, Code> {
        let request = Request::post(format!("/{SERVICE}/{method}"))
            .body(Body::from(unary::prefixed(&message)));
        let response = self.routes.clone().oneshot(request.unwrap()).await.unwrap();
        match code(response.headers()) {
            Some(code) => Err(code),
            None => Ok(response.into_body()),
        }
    }

    async fn call<M: Message + Default>(
        &self,
        method: &str,
        message: impl Message,
    ) -> Result<M, Code> {
        let mut body = self.open(method, message).await?;
        let message = next(&mut body).await;
        assert_eq!(next::<()>(&mut body).await, Err(Code::Ok));
        message
    }

    async fn execute(&self, key: &'static str, kind: Kind) -> Result<v1::outcome::Kind, Code> {
        let message = v1::ExecuteRequest {
            key: key.into(),
            operations: operations(kind),
            ..Default::default()
        };
        let mut response: v1::ExecuteResponse = self.call("Execute", message).await?;
        assert!(!response.session.is_empty());
        Ok(response.outcomes.remove(0).kind.unwrap())
    }
}

fn code(headers: &HeaderMap) -> Option<Code> {
    Status::from_header_map(headers).map(|status| status.code())
}

/// The next message of a response, or the status in its trailers.
async fn next<M: Message + Default>(body: &mut Body) -> Result<M, Code> {
    match body.frame().await.unwrap().unwrap().into_data() {
        Ok(data) => Ok(M::decode(&data[5..]).unwrap()),
        Err(trailers) => Err(code(trailers.trailers_ref().unwrap()).unwrap()),
    }
}

fn operations(kind: Kind) -> Vec<v1::Operation> {
    vec![v1::Operation {
        path: Vec::new(),
        kind: Some(kind),
    }]
}

fn increment(by: i64) -> Kind {
    Kind::Increment(operation::Increment {
        by,
        ..Default::default()
    })
}

fn counter(value: i64) -> v1::Counter {
    v1::Counter {
        kind: Some(v1::counter::Kind::Value(value)),
    }
}

#[tokio::test]
async fn unary_calls_return_outcomes_and_status_codes() {
    let client = Client::start().await;
    let entries = [5, i64::MAX, 3].map(|by| v1::batch_request::Entry {
        key: "n".into(),
        operations: operations(increment(by)),
    });
    let batch = v1::BatchRequest {
        requests: entries.into(),
        ..Default::default()
    };
    let v1::BatchResponse { results, session } = client.call("Batch", batch).await.unwrap();
    assert_eq!(
        results[1].error.as_ref().unwrap().code(),
        v1::error::Code::Overflow
    );
    assert_eq!(
        results[2].outcomes[0].kind,
        Some(v1::outcome::Kind::Counter(counter(8)))
    );
    assert_eq!(
        client.execute("n", increment(i64::MAX)).await,
        Err(Code::OutOfRange)
    );
    let add = Kind::Add(operation::Add {
        r#type: 0,
        elements: vec!["a".into()],
    });
    assert_eq!(
        client.execute("n", add).await,
        Err(Code::FailedPrecondition)
    );
    let scan = |session| {
        client.call::<v1::ScanResponse>(
            "Scan",
            v1::ScanRequest {
                session,
                ..Default::default()
            },
        )
    };
    assert_eq!(
        scan(format!("{session}AAAA")).await,
        Err(Code::InvalidArgument)
    );
    let page = scan(session).await.unwrap();
    assert_eq!((page.keys.len(), page.cursor), (1, 0));
    assert_eq!(
        client.call("Divergence", ()).await,
        Ok(v1::DivergenceResponse::default())
    );
}

#[tokio::test]
async fn context_of_a_read_replaces_its_siblings() {
    let client = Client::start().await;
    let r#type = v1::DataType::MvRegister.into();
    let set = |value: &'static str, context| {
        Kind::Set(operation::Set {
            r#type,
            value: value.into(),
            context,
            timestamp_ms: None,
        })
    };
    let siblings = async || match client.execute("k", Kind::Get(Default::default())).await {
        Ok(v1::outcome::Kind::Item(v1::Item {
            value: Some(v1::item::Value::Siblings(siblings)),
            ..
        })) => siblings,
        other => panic!("{other:?}"),
    };
    for value in ["a", "b"] {
        client
            .execute("k", set(value, String::new()))
            .await
            .unwrap();
    }
    let read = siblings().await;
    assert_eq!(read.values.len(), 2);
    client.execute("k", set("c", read.context)).await.unwrap();
    assert_eq!(siblings().await.values, ["c"]);
}

#[tokio::test]
async fn watch_streams_changes_until_shutdown() {
    let client = Client::start().await;
    let watch = v1::WatchRequest {
        key: "n".into(),
        ..Default::default()
    };
    let mut body = client.open("Watch", watch).await.unwrap();
    let mut item = async || next(&mut body).await.map(|it: v1::WatchResponse| it.item);
    assert_eq!(item().await, Ok(None));
    client.execute("n", increment(2)).await.unwrap();
    assert_eq!(
        item().await.unwrap().unwrap().value,
        Some(v1::item::Value::Counter(counter(2)))
    );
    client.stop.cancel();
    assert_eq!(item().await, Err(Code::Unavailable));
}

#[tokio::test]
async fn reflection_lists_the_service() {
    let request = Request::post("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo");
    // `list_services`
    let request = request
        .body(Body::from(&b"\0\0\0\0\x03\x3a\x01*"[..]))
        .unwrap();
    let routes = tools::routes(&HealthReporter::new(), FILE_DESCRIPTOR_SET).unwrap();
    let body = routes
        .oneshot(request)
        .await
        .unwrap()
        .collect()
        .await
        .unwrap();
    assert!(String::from_utf8_lossy(&body.to_bytes()).contains(SERVICE));
}
