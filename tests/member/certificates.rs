//! Tests of RaftCluster members with TLS.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_server_base::tls::Tls;
use quorate_wire::{Bootstrap, MemberStatus, Role};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};

use crate::client::send_over;
use crate::cluster::{Cluster, DEADLINE, leads};

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority() -> Authority {
    let mut params = CertificateParams::new(vec![]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Writes a certificate for `host`, its key and the trusted CAs to a folder.
fn issue(dir: &Path, host: &str, issuer: &Authority, trusted: &[&Authority]) {
    std::fs::create_dir_all(dir).unwrap();
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(vec![host.to_owned()])
        .unwrap()
        .signed_by(&key, issuer)
        .unwrap();
    std::fs::write(dir.join("tls.crt"), certificate.pem()).unwrap();
    std::fs::write(dir.join("tls.key"), key.serialize_pem()).unwrap();
    std::fs::write(
        dir.join("ca.crt"),
        trusted
            .iter()
            .map(|authority| authority.pem())
            .collect::<String>(),
    )
    .unwrap();
}

#[tokio::test]
async fn clients_get_tls_and_the_admin_listener_demands_a_certificate() {
    let mut cluster = Cluster::prepare(1, &[]);
    let (ours, other) = (authority(), authority());
    let root = cluster.root.path().to_owned();
    for (name, host, issuer, trusted) in [
        ("member", "m-0.peers.test", &ours, &[&ours][..]),
        ("operator", "operator.test", &ours, &[&ours]),
        // A client that trusts the member, but whose certificate the member does not trust.
        ("untrusted", "untrusted.test", &other, &[&ours, &other]),
    ] {
        issue(&root.join(name), host, issuer, trusted);
    }
    let tls = |name: &str| Arc::new(Tls::load(root.join(name)).unwrap());
    let (operator, untrusted) = (tls("operator"), tls("untrusted"));
    let member = &mut cluster.members[0];
    member
        .flags
        .push(format!("--tls-dir={}", root.join("member").display()));
    member.start();
    let status = member
        .wait_until("the member serves its status", |_| true)
        .await;
    assert!(!status.insecure);

    let body = serde_json::to_vec(&Bootstrap {
        group: 1,
        incarnation: status.incarnation,
    })
    .unwrap();
    let json = [("content-type", "application/json")];
    let bootstrap = async |tls: &Arc<Tls>| {
        send_over(
            member.at(7072),
            Some((tls, "m-0.peers.test")),
            "POST",
            "/admin/bootstrap",
            &json,
            body.clone(),
        )
        .await
    };
    assert!(
        bootstrap(&untrusted).await.is_err(),
        "a certificate from another CA must be rejected"
    );
    // The log names the fix.
    member
        .wait_logged(&["must present a certificate signed by the CA"])
        .await;
    assert_eq!(bootstrap(&operator).await.unwrap().status, 200);
    member.wait_until("the member is the leader", leads).await;

    let put = async |tls| send_over(member.at(7070), tls, "PUT", "/kv/a", &[], "v").await;
    assert_eq!(
        put(Some((&untrusted, "m-0.peers.test")))
            .await
            .unwrap()
            .status,
        201,
        "clients need no certificate"
    );
    assert_eq!(put(None).await.unwrap().problem(), "tls-required");
}

#[tokio::test]
async fn plaintext_clients_leave_the_admin_listener_closed() {
    let mut cluster = Cluster::prepare(1, &["--client-tls-mode=disable"]);
    let (ca, dir) = (authority(), cluster.root.path().join("tls"));
    issue(&dir, "m-0.peers.test", &ca, &[&ca]);
    let tls = Arc::new(Tls::load(&dir).unwrap());
    let member = &mut cluster.members[0];
    member.flags.push(format!("--tls-dir={}", dir.display()));
    member.start();
    let status = member
        .wait_until("the member serves its status", |_| true)
        .await;
    assert!(!status.insecure);

    let body = serde_json::to_vec(&Bootstrap {
        group: 1,
        incarnation: status.incarnation,
    })
    .unwrap();
    let json = [("content-type", "application/json")];
    let admin = member.at(7072);
    let bootstrap = |tls| send_over(admin, tls, "POST", "/admin/bootstrap", &json, body.clone());
    assert!(bootstrap(None).await.is_err());
    let response = bootstrap(Some((&tls, "m-0.peers.test"))).await;
    assert_eq!(response.unwrap().status, 200);
    member.wait_until("the member is the leader", leads).await;

    let put = send_over(member.at(7070), None, "PUT", "/kv/a", &[], "v").await;
    assert_eq!(put.unwrap().status, 201);
    let foreign = [("host", "other.example")];
    let get = send_over(member.at(7070), None, "GET", "/kv/a", &foreign, "").await;
    assert_eq!(get.unwrap().problem(), "foreign-host");
}

#[tokio::test]
async fn tls_members_form_a_group_and_reload_certificates() {
    let mut cluster = Cluster::prepare(2, &[]);
    let (old, new) = (authority(), authority());
    let root = cluster.root.path().to_owned();
    let host = |at: usize| format!("m-{at}.peers.test");
    for (at, member) in cluster.members.iter_mut().enumerate() {
        let dir = root.join(format!("tls-{at}"));
        issue(&dir, &host(at), &old, &[&old]);
        member.flags.push(format!("--tls-dir={}", dir.display()));
        member.start();
    }
    issue(&root.join("operator"), "operator.test", &old, &[&old]);
    let operator = Arc::new(Tls::load(root.join("operator")).unwrap());
    let mut ids = vec![];
    for member in &cluster.members {
        ids.push(
            member
                .wait_until("the member serves its status", |_| true)
                .await
                .incarnation,
        );
    }
    let first = &cluster.members[0];
    let json = [("content-type", "application/json")];
    let admin = async |path: &str, body: serde_json::Value| {
        let tls = Some((&operator, "m-0.peers.test"));
        let body = serde_json::to_vec(&body).unwrap();
        let response = send_over(first.at(7072), tls, "POST", path, &json, body).await;
        assert_eq!(
            response.as_ref().unwrap().status,
            200,
            "{path}: {response:?}"
        );
    };
    let bootstrap = Bootstrap {
        group: 1,
        incarnation: ids[0].clone(),
    };
    let bootstrap = serde_json::to_value(&bootstrap).unwrap();
    admin("/admin/bootstrap", bootstrap).await;
    let status = first.wait_until("the member is the leader", leads).await;
    let index = status.groups[0].configuration.index;
    let add = serde_json::json!({"configurationIndex": index, "id": ids[1], "name": "m-1", "address": "m-1.peers.test:7071"});
    admin("/admin/members", add).await;
    let has_caught_up_learner = |status: &MemberStatus| {
        let mut groups = status.groups.iter();
        groups.any(|group| group.role == Role::Learner && group.caught_up)
    };
    let second = &cluster.members[1];
    second
        .wait_until("the learner catches up over TLS", has_caught_up_learner)
        .await;

    for at in 0..2 {
        issue(&root.join(format!("tls-{at}")), &host(at), &new, &[&new]);
    }
    issue(&root.join("client"), "client.test", &new, &[&new]);
    let client = Arc::new(Tls::load(root.join("client")).unwrap());
    // The client trusts only the new CA, so a write through each member shows that both reloaded their files.
    for (at, member) in cluster.members.iter().enumerate() {
        let started = Instant::now();
        loop {
            let tls = Some((&client, &*host(at)));
            match send_over(member.at(7070), tls, "PUT", "/kv/a", &[], "v").await {
                Ok(response) if response.status.is_success() => break,
                other => assert!(started.elapsed() < DEADLINE, "{other:?}"),
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}
