//! Tests of the error responses of a RaftCluster member's admin API.

use serde_json::json;

use crate::client::send;
use crate::cluster::Cluster;

#[tokio::test]
async fn a_single_member_cannot_transfer_leadership() {
    let cluster = Cluster::group(1, &[]).await;
    let response = cluster.members[0]
        .admin("/admin/leader", &serde_json::json!({}))
        .await;
    assert_eq!(
        (response.status.as_u16(), response.problem().as_str()),
        (409, "no-successor")
    );
    assert!(
        response
            .status_and_body()
            .1
            .contains("no target for the leadership transfer"),
        "{response:?}"
    );
}

#[tokio::test]
async fn an_invalid_admin_request_names_the_bad_field() {
    let cluster = Cluster::group(1, &[]).await;
    let member = &cluster.members[0];
    let add = |address: &str| json!({"configurationIndex": 1, "id": "00000000000000ff", "name": "m-9", "address": address});
    let long = format!("{}:7071", "a".repeat(254));
    let table = [
        ("members", add("m-9.peers.test"), "address"),
        ("members", add("http://m-9.peers.test:7071"), "address"),
        ("members", add("m-9.peers.test:0"), "address"),
        ("members", add("127.0.0.1:7071"), "address"),
        ("members", add(&long), "address"),
        (
            "members",
            json!({"configurationIndex": 1, "id": "00000000000000ff", "name": "m 9", "address": "a.b:1"}),
            "name",
        ),
        ("members", json!({"configurationIndex": 1}), "id"),
        (
            "members",
            json!([1, "00000000000000ff", "m-9", "a.b:1"]),
            "body",
        ),
        ("bootstrap", json!({"group": "1"}), "group"),
        (
            "bootstrap",
            json!({"group": 2, "incarnation": "00000000000000ff"}),
            "group",
        ),
        ("leader", json!({"too": "x"}), "too"),
        ("leader", json!({"to": "x"}), "to"),
        // The released alias of `quarantine`.
        ("quarantine", json!({"incarnation": "x"}), "incarnation"),
        ("quarantine", json!({"incarnation": "x"}), "incarnation"),
        (
            "members/00000000000000ff/remove",
            json!({}),
            "configurationIndex",
        ),
        ("members/%FF/remove", json!({"configurationIndex": 1}), "id"),
    ];
    for (path, body, field) in table {
        let response = member.admin(&format!("/admin/{path}"), &body).await;
        assert_eq!(
            (response.status.as_u16(), response.problem().as_str()),
            (400, "bad-request"),
            "{path} {body}: {response:?}"
        );
        assert_eq!(
            response.json()["field"],
            field,
            "{path} {body}: {response:?}"
        );
    }
    let send_request = async |method: &str, path: &str, headers: &[(&str, &str)], body: &str| {
        send(member.at(7072), method, path, headers, body.to_owned())
            .await
            .unwrap()
    };
    for path in ["/admin/leader", "/admin/snapshot"] {
        let untyped = send_request("POST", path, &[], "{}").await;
        assert_eq!(untyped.json()["field"], "content-type", "{untyped:?}");
    }
    let json = [("content-type", "application/json; charset=utf-8")];
    let large = send_request("POST", "/admin/leader", &json, &" ".repeat(65 << 10)).await;
    assert_eq!(
        (large.status.as_u16(), large.problem().as_str()),
        (413, "too-large")
    );
    let member_id = member.status().await.unwrap().incarnation;
    let request = json!({"incarnation": member_id});
    let response = member.admin("/admin/quarantine", &request).await;
    assert_eq!(
        (response.status.as_u16(), response.problem().as_str()),
        (409, "not-set-aside")
    );
    let not_found = send_request("GET", "/kv/a", &[], "").await;
    assert_eq!(not_found.problem(), "no-such-path");
    assert!(
        not_found.status_and_body().1.contains("/admin/members"),
        "{not_found:?}"
    );
    let how = send_request("PUT", "/admin/members", &[], "").await;
    assert_eq!(how.problem(), "no-such-method");
    assert_eq!(how.header("allow"), "GET,HEAD,POST");
}
