//! Tests the local runtime of `quorate up` with the test-only custom resources. The pods' processes only sleep; the test serves
//! fake status and admin endpoints at their addresses.
//!
//! `quorate up` re-executes this binary as the launcher, so the test has its own `main`.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::future::ready;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::{Duration, Instant};

use axum::body::Bytes;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::serve::Listener;
use axum::{Json, Router};
use fastrand::Rng;
use k8s_openapi::api::core::v1::Secret;
use quorate_certificates::{Credentials, Pem, crypto_provider};
use quorate_local::{
    Images, Node, ObjectKey, Options, ResourceTypes, RunMode, StateDir, Up, exec_member,
};
use quorate_plan::testing::{self, FakeMembers};
use quorate_plan::{APP, AnyKind};
use quorate_wire::GroupRequest;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::sign::SingleCertAndKey;
use tokio_rustls::server::TlsStream;

const LAUNCH: &str = "launch";

/// The name of every resource.
const NAME: &str = "demo";

/// Longer than any machine needs.
const TIMEOUT: Duration = Duration::from_secs(120);

const ADMIN_PORT: u16 = 7072;
const HEALTH_PORT: u16 = 7073;

static TYPES: LazyLock<ResourceTypes> = LazyLock::new(|| ResourceTypes::of(&testing::KINDS));

fn main() {
    let arguments: Vec<_> = std::env::args_os().collect();
    if let [_, launch, folder] = arguments.as_slice()
        && launch == LAUNCH
    {
        let (code, message) = exec_member(Path::new(folder));
        eprintln!("{message}");
        std::process::exit(code);
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(a_host_runs_the_kinds_that_it_is_given());
    println!("test a_host_runs_the_kinds_that_it_is_given ... ok");
}

async fn a_host_runs_the_kinds_that_it_is_given() {
    let folder = tempfile::tempdir().unwrap();
    let programs = folder.path().join("programs");
    for kind in ["herd", "duo"] {
        write_program(&programs.join(format!("quorate-{kind}")));
    }
    let document = |kind: &str, spec: Value| {
        let metadata = json!({ "name": NAME });
        json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })
    };
    let (mut up, _notices) = Up::start(Options {
        types: &TYPES,
        dir: StateDir::create(&folder.path().join("state")).unwrap(),
        images: Images::new(BTreeMap::new(), Some(programs), OsString::new()),
        launcher: vec![std::env::current_exe().unwrap(), LAUNCH.into()],
        allow_copy: false,
        insecure: false,
        documents: vec![
            document("Herd", json!({ "members": 2, "version": "1" })),
            document(
                "Duo",
                json!({ "controllers": 3, "workers": 1, "version": "1" }),
            ),
        ],
    })
    .unwrap();
    assert_eq!(up.refused(), <[String; 0]>::default());
    let mut world = World::default();
    world.until_all_run(up.node(), "1").await;
    for kind in testing::KINDS {
        let upgraded = up.node().store.edit(&key(kind), None, None, |resource| {
            resource["spec"]["version"] = json!("2");
            resource["metadata"]["generation"] = json!(2);
        });
        upgraded.unwrap();
    }
    world.until_all_run(up.node(), "2").await;
    up.shut_down(RunMode::Kill);
    up.wait().await.unwrap();
}

fn write_program(path: &Path) {
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, "#!/bin/sh\nexec sleep infinity\n").unwrap();
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).unwrap();
}

fn key(kind: &dyn AnyKind) -> ObjectKey {
    ObjectKey::new(&kind.names().plural, "default", NAME)
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// The fake members of a resource, shared with their HTTP servers.
type Shared = Arc<Mutex<FakeMembers>>;

/// The fake members of all resources.
#[derive(Default)]
struct World {
    /// By the name that marks the objects of their kind.
    members: BTreeMap<&'static str, Shared>,
    /// The UID and HTTP servers of each running pod, by name.
    serving: BTreeMap<String, (String, JoinSet<()>)>,
}

impl World {
    /// Waits until every resource is as specified, at this version.
    async fn until_all_run(&mut self, node: &Node, version: &str) {
        let started_at = Instant::now();
        let runs = |resource: &Value| {
            let status = &resource["status"];
            let mut conditions = status["conditions"].as_array().into_iter().flatten();
            status["observedGeneration"] == resource["metadata"]["generation"]
                && status["currentVersion"] == version
                && conditions
                    .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
        };
        loop {
            let resources = node.resources().into_iter().map(|(_, resource)| resource);
            let resources: Vec<_> = resources.collect();
            assert_eq!(resources.len(), testing::KINDS.len());
            if resources.iter().all(runs) {
                return;
            }
            assert!(started_at.elapsed() < TIMEOUT, "{resources:#?}");
            for kind in testing::KINDS {
                self.step(node, kind).await;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Starts and stops fake members to match the pods' processes, and advances their group's clock.
    async fn step(&mut self, node: &Node, kind: &'static dyn AnyKind) {
        let members = self
            .members
            .entry(kind.kind_names().app)
            .or_insert_with(|| {
                let resource = node.store.get(&key(kind)).unwrap();
                let cluster = text(&resource["metadata"]["uid"]);
                let mut made =
                    FakeMembers::new(kind, kind.example().voters, "default", NAME, &cluster);
                made.group.is_idle = true;
                Arc::new(Mutex::new(made))
            });
        let running = running(node, kind);
        let before: Vec<_> = members.lock().unwrap().running().cloned().collect();
        for pod in before {
            let uid = running.get(&pod).map(|pod| text(&pod["metadata"]["uid"]));
            if self.serving.get(&pod).map(|(uid, _)| uid) != uid.as_ref() {
                members.lock().unwrap().hand_over(&pod);
                members.lock().unwrap().stop(&pod);
                let (_, mut server_tasks) = self.serving.remove(&pod).unwrap();
                server_tasks.shutdown().await;
            }
        }
        for (name, pod) in running {
            if self.serving.contains_key(&name) {
                continue;
            }
            let claim =
                ObjectKey::new("persistentvolumeclaims", "default", &format!("data-{name}"));
            let keeps = node.store.get(&claim).unwrap_or_else(|| pod.clone());
            let disk = text(&keeps["metadata"]["uid"]);
            let version = text(&pod["metadata"]["labels"]["app.kubernetes.io/version"]);
            let fresh = Rng::new().u64(1..);
            members.lock().unwrap().start(&name, &disk, &version, fresh);
            let address = text(&pod["status"]["podIP"]).parse().unwrap();
            let server_tasks = serve(members, &name, address, acceptor(node, kind)).await;
            let uid = text(&pod["metadata"]["uid"]);
            self.serving.insert(name, (uid, server_tasks));
        }
        members.lock().unwrap().step(&mut Rng::new()).unwrap();
    }
}

/// The pods of a kind that have a process, by name.
fn running(node: &Node, kind: &dyn AnyKind) -> BTreeMap<String, Value> {
    let mut pods = node.store.list("pods", None);
    pods.retain(|pod| {
        let state = &pod["status"]["containerStatuses"][0]["state"];
        pod["metadata"]["labels"][APP] == kind.kind_names().app && state["running"].is_object()
    });
    let named = pods
        .into_iter()
        .map(|pod| (text(&pod["metadata"]["name"]), pod));
    named.collect()
}

/// Mutual TLS with the certificate that the operator has issued.
fn acceptor(node: &Node, kind: &dyn AnyKind) -> TlsAcceptor {
    let tls = kind.tls_state(&node.store.get(&key(kind)).unwrap());
    let secret: Secret = node
        .store
        .get_as("secrets", "default", tls.secret().unwrap())
        .unwrap();
    let data = secret.data.unwrap();
    let credentials = Credentials::read(Pem {
        certificate: &data["tls.crt"].0,
        key: &data["tls.key"].0,
        authority: &data["ca.crt"].0,
    })
    .unwrap();
    let config = ServerConfig::builder_with_provider(crypto_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(credentials.clients)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(credentials.own)));
    Arc::new(config).into()
}

struct TlsListener(TcpListener, TlsAcceptor);

impl Listener for TlsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        loop {
            let (stream, address) = self.0.accept().await.unwrap();
            // The operator may give up a request during the handshake.
            if let Ok(stream) = self.1.accept(stream).await {
                return (stream, address);
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<Self::Addr> {
        self.0.local_addr()
    }
}

/// Serves a fake member until the set is dropped.
async fn serve(members: &Shared, pod: &str, address: IpAddr, tls: TlsAcceptor) -> JoinSet<()> {
    let (members, pod) = (Arc::clone(members), pod.to_owned());
    let handler = move |method: Method, uri: Uri, body: Bytes| {
        let mut members = members.lock().unwrap();
        ready(answer(&mut members, &pod, &method, uri.path(), &body))
    };
    let router = Router::new().fallback(handler);
    let admin = TlsListener(TcpListener::bind((address, ADMIN_PORT)).await.unwrap(), tls);
    let admin = axum::serve(admin, router.clone());
    let health = axum::serve(
        TcpListener::bind((address, HEALTH_PORT)).await.unwrap(),
        router,
    );
    let mut server_tasks = JoinSet::new();
    server_tasks.spawn(async move { admin.await.unwrap() });
    server_tasks.spawn(async move { health.await.unwrap() });
    server_tasks
}

fn answer(
    members: &mut FakeMembers,
    pod: &str,
    method: &Method,
    path: &str,
    body: &[u8],
) -> Response {
    let Some(document) = members.status(pod) else {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    };
    match (method, path) {
        (&Method::GET, "/readyz") if !document.ready => {
            StatusCode::SERVICE_UNAVAILABLE.into_response()
        }
        (&Method::GET, _) => Json(document).into_response(),
        _ => {
            let (path, body) = (
                path.trim_start_matches("/admin/"),
                serde_json::from_slice(body).unwrap(),
            );
            let Some(request) = GroupRequest::parse(path, &body) else {
                assert!(members.handle_kind_request(path, &body), "{path}");
                return Json(json!({})).into_response();
            };
            match members.handle_request(pod, &request) {
                Ok(()) => Json(json!({})).into_response(),
                Err(refused) => (StatusCode::CONFLICT, format!("{refused:?}")).into_response(),
            }
        }
    }
}
