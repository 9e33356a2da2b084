//! Tests of the HTTP API against a running broker.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use quorate_kafka::apis::{MetadataRequest, MetadataRequestTopic};
use quorate_store::MemFs;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::*;
use crate::data::tests::Member;

struct TestServer {
    member: Member,
    address: SocketAddr,
}

impl TestServer {
    fn start() -> Self {
        let member = Member::start(&MemFs::default());
        let broker_handle = member.running.broker.clone();
        let routes = Api::new(broker_handle, 0, ("http", 7070))
            .routes(tokio::sync::watch::Sender::new(None));
        let listener = member.runtime.block_on(TcpListener::bind("127.0.0.1:0"));
        let listener = listener.unwrap();
        let address = listener.local_addr().unwrap();
        member
            .runtime
            .spawn(async move { axum::serve(listener, routes).await });
        Self { member, address }
    }

    /// Sends a request and returns the status and the JSON body.
    fn request(&self, request: &str) -> (u16, Value) {
        self.send(request, &Value::Null)
    }

    fn send(&self, request: &str, body: &Value) -> (u16, Value) {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let mut stream = TcpStream::connect(self.address).unwrap();
        let head = format!(
            "{request} HTTP/1.1\r\nhost: a\r\nconnection: close\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(head.as_bytes()).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        (status, serde_json::from_str(body).unwrap_or_default())
    }

    fn get(&self, path: &str) -> Value {
        let (status, document) = self.request(&format!("GET {path}"));
        assert_eq!(status, 200, "{document}");
        document
    }
}

#[test]
fn records_are_returned_as_text_or_base64_within_limits() {
    let server = TestServer::start();
    let long = vec![b'x'; 100_000];
    server
        .member
        .write(&["grüße\n".as_bytes(), &[0, 255], &long]);
    let all = server.get("/topics/t/records");
    let here = &all["partitions"][0];
    assert_eq!(
        (&here["start"], &here["end"], &here["next"]),
        (&json!(0), &json!(3), &json!(3))
    );
    let records = &here["records"];
    assert_eq!(
        (&records[0]["key"], &records[0]["value"]),
        (&Value::Null, &json!("grüße\n"))
    );
    assert_eq!(records[1]["value"], json!({ "base64": "AP8=" }));
    let shown = records[2]["value"].as_str().unwrap();
    assert_eq!(
        (shown.len(), &records[2]["valueBytes"]),
        (64 << 10, &json!(100_000))
    );
    let one = server.get("/topics/t/records?partition=0&from=1&limit=1");
    let here = &one["partitions"][0];
    assert_eq!(
        (&here["records"][0]["offset"], &here["next"]),
        (&json!(1), &json!(2))
    );
    assert_eq!(here["records"].as_array().map(Vec::len), Some(1));
    server.member.stop();
}

#[test]
fn a_request_has_a_limited_number_of_records() {
    let server = TestServer::start();
    server.member.write(&[]);
    for (count, status) in [(50_000, 200), (50_001, 400)] {
        let body = json!({ "records": vec![json!({}); count] });
        assert_eq!(server.send("POST /topics/t/records", &body).0, status);
    }
    server.member.stop();
}

#[test]
fn a_body_is_reserved_before_it_arrives() {
    use quorate_server_base::client_memory::{Use, global};

    let server = TestServer::start();
    server.member.write(&[]);
    for (path, length, reserved) in [
        ("/topics/t/records", 1_000_000, 2_000_000),
        ("/subjects/s/versions", 250_000, 4_000_000),
    ] {
        let mut stream = TcpStream::connect(server.address).unwrap();
        let head = format!(
            "POST {path} HTTP/1.1\r\nhost: a\r\ncontent-type: application/json\r\n\
             expect: 100-continue\r\ncontent-length: {length}\r\n\r\n"
        );
        stream.write_all(head.as_bytes()).unwrap();
        let mut status = [0; 12];
        stream.read_exact(&mut status).unwrap();
        assert_eq!(&status, b"HTTP/1.1 100");
        assert!(global().used(Use::Request) >= reserved, "{path}");
    }
    server.member.stop();
}

#[test]
fn records_are_decoded_with_their_schemas() {
    let server = TestServer::start();
    let avro = r#"{"type": "record", "name": "R", "fields":
        [{"name": "z", "type": "int"}, {"name": "a", "type": "string"}]}"#;
    let protobuf = "syntax = 'proto3'; message A { int32 a = 1; } \
        message B { message C { string c = 1; } }";
    for (format, schema) in [("AVRO", avro), ("PROTOBUF", protobuf), ("JSON", "{}")] {
        let body = json!({ "schemaType": format, "schema": schema });
        server.send(&format!("POST /subjects/{format}/versions"), &body);
    }
    server.member.write(&[
        b"\0\0\0\0\x01\x0e\x02x",
        b"\0\0\0\0\x02\x00\x08\x07",
        b"\0\0\0\0\x02\x04\x02\x00\x0a\x01x",
        b"\0\0\0\0\x03[1]",
        b"\0\0\0\0\x01\x0e",
        b"\0\0\0\0\x09",
        b"plain",
    ]);
    let mut page = server.get("/topics/t/records?decode=true");
    let records = page["partitions"][0]["records"].take();
    let decoded = |index: usize, field: &str| records[index]["decodedValue"][field].as_str();
    assert_eq!(
        [0, 1, 2, 3].map(|index| decoded(index, "text").unwrap()),
        [r#"{"z": 7, "a": "x"}"#, "a: 7", r#"c: "x""#, "[1]"]
    );
    assert_eq!(decoded(1, "schemaType"), Some("PROTOBUF"));
    assert_eq!(decoded(4, "error"), Some("it ends too early"));
    assert!(decoded(5, "error").unwrap().contains("no such schema"));
    assert_eq!(records[6].get("decodedValue"), None);
    let undecoded = server.get("/topics/t/records").to_string();
    assert!(!undecoded.contains("decoded"));
    server.member.stop();
}

#[test]
fn topics_and_groups_are_listed_and_errors_name_the_field() {
    let server = TestServer::start();
    server.member.write(&[b"a"]);
    let line =
        json!({ "name": "t", "partitions": 1, "replicas": 3, "lagging": 0, "leaderless": 0 });
    assert_eq!(server.get("/topics"), json!({ "topics": [line] }));
    let partition = json!({ "partition": 0, "leader": 0, "replicas": [0], "inSync": [0], "start": 0, "end": 1 });
    let topic = json!({ "name": "t", "settings": {}, "partitions": [partition] });
    assert_eq!(server.get("/topics/t"), topic);
    assert_eq!(server.get("/groups"), json!({ "groups": [] }));
    for (request, status, field) in [
        ("GET /topics/u", 404, Value::Null),
        ("GET /topics/u/records", 404, Value::Null),
        ("GET /topics/t/records?limit=0", 400, json!("limit")),
        ("GET /topics/t/records?partition=1", 400, json!("partition")),
        ("GET /topics/t/records?offset=1", 400, json!("offset")),
        ("GET /groups/g", 404, Value::Null),
        ("GET /nothing", 404, Value::Null),
        ("PUT /topics/t", 405, Value::Null),
    ] {
        let (found, problem) = server.request(request);
        assert_eq!((found, &problem["field"]), (status, &field), "{request}");
    }
    server.member.stop();
}

#[test]
fn posted_records_are_appended_or_rejected_together() {
    let server = TestServer::start();
    server.member.write(&[b"a"]);
    let post = |body| server.send("POST /topics/t/records", &body);
    assert_eq!(
        post(json!({ "records": [{ "value": "b" }, { "value": 1 }] })).0,
        400
    );
    assert_eq!(post(json!({ "partition": 1, "records": [{}] })).0, 400);
    let written = post(json!({ "records": [{ "key": "k", "value": { "base64": "Yg==" } }] }));
    assert_eq!(written, (200, json!({ "partition": 0, "offset": 1 })));
    assert_eq!(
        server.get("/topics/t/records")["partitions"][0]["records"][1]["value"],
        "b"
    );
    server.member.stop();
}

#[test]
fn the_registry_assigns_ids_once_and_deletes_in_two_steps() {
    let server = TestServer::start();
    let register = |subject: &str, schema: &str| {
        server
            .send(
                &format!("POST /subjects/{subject}/versions"),
                &json!({ "schema": schema }),
            )
            .1
    };
    for (subject, schema, id) in [
        ("a", "\"int\"", 1),
        ("a", " \"int\" ", 1),
        ("b", "\"int\"", 1),
        ("a", "\"long\"", 2),
    ] {
        assert_eq!(register(subject, schema)["id"], id);
    }
    for (schema, code) in [("\"string\"", 409), ("\"nothing\"", 42201)] {
        assert_eq!(register("a", schema)["error_code"], code);
    }
    assert_eq!(
        server.request("DELETE /subjects/a?permanent=true").1["error_code"],
        40405
    );
    assert_eq!(server.request("DELETE /subjects/a").1, json!([1, 2]));
    assert_eq!(server.get("/subjects"), json!(["b"]));
    assert_eq!(server.get("/schemas/ids/2")["schema"], "\"long\"");
    server.request("DELETE /subjects/a?permanent=true");
    assert_eq!(server.request("GET /schemas/ids/2").1["error_code"], 40403);
    assert_eq!(register("a", "\"string\"")["id"], 3);
    server.member.stop();
}

#[test]
fn the_registry_works_after_a_client_has_auto_created_its_topic() {
    let server = TestServer::start();
    let request = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic::named("_schemas")]),
        ..Default::default()
    };
    let response = server
        .member
        .running
        .broker
        .request(0, Default::default(), 9, &request);
    let response = server.member.runtime.block_on(response).unwrap();
    assert_eq!(response.topics[0].partitions.len(), 1);
    let registered = server.send("POST /subjects/a/versions", &json!({ "schema": "\"int\"" }));
    assert_eq!(registered.1["id"], 1, "{registered:?}");
    server.member.stop();
}

#[test]
fn the_registry_takes_the_paths_and_fields_that_confluent_does() {
    let server = TestServer::start();
    let body = json!({ "schema": "\"int\"", "subject": "a", "id": -1, "version": 1 });
    assert_eq!(server.send("POST /subjects/a/versions/", &body).1["id"], 1);
    for body in [
        json!({ "schema": "\"long\"", "id": 9 }),
        json!({ "schema": "\"long\"", "ruleSet": {} }),
    ] {
        assert_eq!(
            server.send("POST /subjects/a/versions", &body).1["error_code"],
            42205
        );
    }
    for change in [
        json!({ "compatibility": "FULL" }),
        json!({ "normalize": true }),
    ] {
        assert_eq!(server.send("PUT /config/p", &change), (200, change));
    }
    for (path, expected) in [
        ("/", json!({})),
        ("/subjects/", json!(["a"])),
        ("/subjects/?subjectPrefix=b", json!([])),
        ("/subjects/a/versions", json!([1])),
        ("/config/", json!({ "compatibilityLevel": "BACKWARD" })),
        (
            "/config/p",
            json!({ "compatibilityLevel": "FULL", "normalize": true }),
        ),
        ("/mode/a", json!({ "mode": "READWRITE" })),
    ] {
        assert_eq!(server.get(path), expected, "{path}");
    }
    for (path, expected) in [
        ("p/versions", [1, 1]),
        ("q/versions", [1, 2]),
        ("r/versions?normalize=true", [1, 1]),
    ] {
        let versions = ["bool a = 1; bool b = 2;", "bool b = 2; bool a = 1;"].map(|fields| {
            let text = format!("syntax = 'proto3'; message M {{ {fields} }}");
            let body = json!({ "schemaType": "PROTOBUF", "schema": text });
            server.send(&format!("POST /subjects/{path}"), &body).1["version"].take()
        });
        assert_eq!(versions, expected, "{path}");
    }
    server.member.stop();
}

#[test]
fn a_faulty_protobuf_schema_gets_422() {
    let server = TestServer::start();
    for (fields, expected) in [
        ("map<string, string> tags = 1;", 200),
        (
            "repeated TagsEntry tags = 1; message TagsEntry { option map_entry = true; string key = 1; int32 count = 3; }",
            422,
        ),
    ] {
        let text = format!("syntax = 'proto3'; message Order {{ {fields} }}");
        let body = json!({ "schemaType": "PROTOBUF", "schema": text });
        assert_eq!(server.send("POST /subjects/a/versions", &body).0, expected);
    }
    assert_eq!(server.get("/subjects/a/versions"), json!([1]));
    server.member.stop();
}

#[test]
fn the_registry_serves_a_descriptor_as_text() {
    let server = TestServer::start();
    let (descriptor, text) = (
        "CgdkZWZhdWx0IgMKAU0=",
        "syntax = \"proto2\";\nmessage M {\n}\n",
    );
    for sent in [descriptor, text] {
        let body = json!({ "schemaType": "PROTOBUF", "schema": sent });
        let (_, version) = server.send("POST /subjects/a/versions", &body);
        assert_eq!(
            (&version["id"], &version["schema"]),
            (&json!(1), &json!(sent))
        );
    }
    assert_eq!(server.get("/schemas/ids/1")["schema"], text);
    assert_eq!(
        server.get("/schemas/ids/1?format=serialized")["schema"],
        descriptor
    );
    server.member.stop();
}

#[test]
fn topics_are_created_compacted_and_deleted() {
    let server = TestServer::start();
    for (body, status, field) in [
        (json!({ "name": "a" }), 201, None),
        (json!({ "name": "a" }), 409, None),
        (json!({ "name": "a b" }), 400, Some("name")),
        (
            json!({ "name": "b", "partitions": 0 }),
            400,
            Some("partitions"),
        ),
        (json!({ "name": "b", "replicas": 2 }), 400, Some("replicas")),
        (
            json!({ "name": "b", "settings": { "x": "1" } }),
            400,
            Some("settings"),
        ),
        (
            json!({ "name": "b", "settings": { "cleanup.policy": "compact" } }),
            201,
            None,
        ),
    ] {
        let (found, problem) = server.send("POST /topics", &body);
        assert_eq!(
            (found, problem["field"].as_str()),
            (status, field),
            "{body}"
        );
    }
    let salvages = [(0, true), (0, false), (99, true)].map(|(partition, accepts)| {
        let body = json!({ "partition": partition, "acceptDataLoss": accepts });
        server.send("POST /topics/a/salvage", &body).0
    });
    assert_eq!(salvages, [409, 400, 400]);
    let requests = [
        "POST /topics/a/compact",
        "POST /topics/b/compact",
        "DELETE /topics/a",
        "DELETE /topics/a",
    ];
    assert_eq!(
        requests.map(|it| server.request(it).0),
        [409, 202, 204, 404]
    );
    server.member.stop();
}

#[test]
fn a_cursor_commits_its_records_and_a_repeated_poll_returns_the_same() {
    let server = TestServer::start();
    let long = "c".repeat(100_000);
    server.member.write(&[b"a", b"b", long.as_bytes()]);
    let poll = |cursor: &Value| {
        let (status, mut page) = server.send(
            "POST /groups/g/poll",
            &json!({ "topics": ["t"], "limit": 1, "cursor": cursor }),
        );
        assert_eq!(status, 200, "{page}");
        (page["records"][0]["value"].clone(), page["cursor"].take())
    };
    let (value, first) = poll(&Value::Null);
    let (none, other) = poll(&Value::Null);
    assert_eq!((value, none), (json!("a"), Value::Null));
    assert_eq!(poll(&first).0, "b");
    let (value, second) = poll(&first);
    assert_eq!(value, "b");
    assert_eq!(
        server
            .send("POST /groups/g/leave", &json!({ "cursor": second }))
            .0,
        204
    );
    assert_eq!(poll(&other).0, long);
    for (body, status) in [
        (json!({ "topics": ["t"], "cursor": second }), 409),
        (json!({ "topics": ["t"], "cursor": "AAAA" }), 400),
        (json!({ "topics": ["t"], "limit": 0 }), 400),
        (json!({ "topics": ["u"] }), 404),
    ] {
        assert_eq!(
            server.send("POST /groups/g/poll", &body).0,
            status,
            "{body}"
        );
    }
    server.send(
        "POST /groups/h/poll",
        &json!({ "topics": ["t"], "autoOffsetReset": "latest" }),
    );
    assert_eq!(
        ["/groups/g", "/groups/h"].map(|it| server.get(it)["partitions"][0]["next"].take()),
        [2, 3]
    );
    server.member.stop();
}
