//! Checks that each running member can connect to each other one, and that each pod of the bound
//! client can connect and log in to each member. `docs/operate/tls.md` and `authentication.md` promise both.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use quorate_plan::{Action, admin_secret_name};
use quorate_statefulset_model::{is_ready, is_terminating};

use super::client::Client;
use super::endpoint::{Endpoint, log_in, overlap};
use super::mounts::{Mounts, requires_secret};
use crate::operator::cluster::{Cluster, NAME, condition_of};
use crate::operator::settings::{password_secret, wanted_ca, wants_client_tls};

/// The ports on which members call each other.
const PEER_PORTS: [&str; 2] = ["peer", "bus"];

#[derive(Clone, Debug, Default)]
pub(super) struct Connections {
    /// By pod name.
    pub mounts: BTreeMap<String, Mounts>,
    pub client: Client,
    /// Something that the check reads has changed since it last ran.
    is_changed: bool,
    /// The members that were unready while a change of their files was due, until they have it. The
    /// operator does not wait for them.
    late: BTreeSet<String>,
    auth: Auth,
}

/// What the manual promises about logins at the moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Auth {
    /// Nothing, until the resource has settled. It is new, or `auth` was removed or rolled back,
    /// or was added while there was no StatefulSet. None of these has an overlap.
    #[default]
    Unsettled,
    Off,
    TurningOn,
    /// Members also refuse anonymous clients.
    On,
}

impl Connections {
    /// Mounts a pod's volumes unless it has them. Returns whether its process can start.
    pub fn start(&mut self, cluster: &Cluster, pod: &str) -> bool {
        self.is_changed = true;
        let uid = &cluster.processes[pod].pod_uid;
        if self.mounts.get(pod).is_none_or(|it| it.pod_uid != *uid) {
            let Some(mounts) = Mounts::new(cluster, pod) else {
                return false;
            };
            self.mounts.insert(pod.to_owned(), mounts);
        }
        let (mounts, file) = (&self.mounts[pod], "QUORATE_ALLOWED_PEERS_FILE");
        let has_peers = mounts.variable(file).is_none() || mounts.file(file).is_some();
        has_peers && mounts.file("QUORATE_CONFIG").is_some()
    }

    /// Advances the kubelets and the client by one tick.
    pub fn step(&mut self, cluster: &mut Cluster) {
        if cluster.api.is_deleting() {
            return;
        }
        self.mounts
            .retain(|pod, it| cluster.has_pod(pod, &it.pod_uid));
        for (pod, mounts) in &mut self.mounts {
            self.is_changed |= mounts.step(cluster, pod);
            if mounts.is_stale() && !is_ready(&cluster.api.pods[pod]) {
                self.late.insert(pod.clone());
            }
        }
        self.late
            .retain(|pod| self.mounts.get(pod).is_some_and(Mounts::is_stale));
        if !cluster.user.has_client {
            return;
        }
        self.is_changed |= self.client.step(cluster);
        self.track_auth(cluster);
        // A change of TLS takes effect at once on a resource that has never served.
        let has_served = !cluster.api.resource["status"]["stable"].is_null();
        if has_served && std::mem::take(&mut self.is_changed) {
            cluster.check(self.check(cluster).map_err(|why| format!("{why:#}")));
        }
    }

    fn track_auth(&mut self, cluster: &Cluster) {
        let status = &cluster.api.resource["status"];
        let is_rolled_back = status["rollout"]["progress"]["phase"] == "RolledBack";
        let is_open = |spec: &str| spec.contains(r#""anonymous":true"#);
        let is_stable_open = status["internal"]["stableSpec"]
            .as_str()
            .is_some_and(is_open);
        let has_auth = password_secret(cluster).is_some() && !(is_rolled_back && is_stable_open);
        let has_set = || {
            let sets = cluster.kind.set_names(NAME);
            cluster.api.sets.contains_key(&sets[0])
        };
        self.auth = match self.auth {
            Auth::On | Auth::TurningOn if !has_auth => Auth::Unsettled,
            Auth::Off | Auth::TurningOn if has_auth && !has_set() => Auth::Unsettled,
            Auth::Off if has_auth => Auth::TurningOn,
            unchanged => unchanged,
        };
        let ready = condition_of(status, "Ready");
        if !self.is_auth_settled()
            && ready["status"] == "True"
            && ready["observedGeneration"] == cluster.api.generation()
            && self.check_settled(cluster).is_ok()
        {
            self.auth = if has_auth { Auth::On } else { Auth::Off };
        }
    }

    pub fn is_auth_settled(&self) -> bool {
        matches!(self.auth, Auth::On | Auth::Off)
    }

    fn running<'a>(&'a self, cluster: &'a Cluster) -> impl Iterator<Item = (&'a str, &'a Mounts)> {
        let pods = self.mounts.iter().map(|(pod, it)| (pod.as_str(), it));
        pods.filter(|(pod, _)| cluster.running(pod).is_some())
    }

    fn check(&self, cluster: &Cluster) -> Result<()> {
        for (server, mounts) in self.running(cluster) {
            if !mounts.has_port("client") {
                continue;
            }
            let endpoint = Endpoint::of(mounts);
            for (pod, own) in self.running(cluster).filter(|(pod, _)| *pod != server) {
                let is_peer = |port: &&str| own.has_port(port) && mounts.has_port(port);
                let result =
                    if own.variable("QUORATE_TOKEN_DIR").is_some() && !own.has_port("client") {
                        // A JobQueue's worker has a token instead of a certificate.
                        Endpoint::of(own).connect(&endpoint)
                    } else if own.has_port("client") && PEER_PORTS.iter().any(is_peer) {
                        Endpoint::of(own).connect_as_peer(&endpoint)
                    } else {
                        Ok(())
                    };
                result.with_context(|| format!("{pod} cannot connect to {server}"))?;
            }
            ensure!(
                self.auth != Auth::On || log_in(mounts, None).is_err(),
                "{server} accepts anonymous clients"
            );
            for pod in &self.client.pods {
                let connected = pod.endpoint().connect(&Endpoint::of_client_ports(mounts));
                connected.with_context(|| format!("a bound client cannot connect to {server}"))?;
                if self.auth != Auth::Unsettled && !self.late.contains(server) {
                    let principal = pod.principal();
                    log_in(mounts, pod.password().map(|it| (principal.as_str(), it)))
                        .with_context(|| format!("a bound client cannot log in to {server}"))?;
                }
            }
        }
        Ok(())
    }

    /// Checks that the members and the client use what the spec asks for, and accept nothing else.
    pub fn check_settled(&self, cluster: &Cluster) -> Result<()> {
        ensure!(self.client.is_rolled_out(), "the client is restarting");
        let files = password_secret(cluster).and_then(|it| cluster.secrets.files(it));
        let password = files.and_then(|it| it.into_values().next());
        let client = &self.client.pods[0];
        ensure!(
            client.password() == password.as_deref(),
            "the client has an old password"
        );
        let wanted = wanted_ca(&cluster.user);
        let has_wanted_ca = |endpoint: Endpoint<'_>| {
            let mut trusted = endpoint.trusted.lines();
            endpoint.dials_tls && trusted.all(|ca| ca.starts_with(wanted))
        };
        let wants_tls = wants_client_tls(&cluster.user);
        if wants_tls {
            ensure!(has_wanted_ca(client.endpoint()), "the client has old CAs");
        } else {
            ensure!(!client.endpoint().dials_tls, "the client still uses TLS");
        }
        for (pod, mounts) in self.running(cluster) {
            let (endpoint, overlap) = (Endpoint::of(mounts), overlap(mounts));
            ensure!(!mounts.is_stale(), "{pod} has old files");
            ensure!(has_wanted_ca(endpoint), "{pod} has old CAs");
            if mounts.has_port("client") {
                ensure!(!endpoint.accepts_plaintext, "{pod} accepts plaintext peers");
                ensure!(
                    Endpoint::of_client_ports(mounts).accepts_plaintext != wants_tls,
                    "{pod} treats plaintext clients against the spec"
                );
                ensure!(
                    log_in(mounts, None).is_ok() == password.is_none(),
                    "{pod} treats anonymous clients against the spec"
                );
                let mut others = overlap.passwords.values().flatten();
                ensure!(
                    others.all(|it| Some(it) == password.as_ref()),
                    "{pod} accepts an old password"
                );
            }
        }
        Ok(())
    }

    /// The operator must reach the member that it calls, and keep the Secrets that pods require.
    pub fn check_action(&self, cluster: &Cluster, action: &Action) -> Result<()> {
        match action {
            Action::AdminRequest { pod, .. } if cluster.running(pod).is_some() => {
                let tls = cluster.kind.tls_state(&cluster.api.resource);
                let name = admin_secret_name(&cluster.api.pods[pod], tls.secret());
                let files = name.map(|it| cluster.secrets.files(it).context("its Secret is gone"));
                let files = files.transpose()?;
                let file = |key: &str| Some(files.as_ref()?[key].as_str());
                Endpoint::client(file("ca.crt"), file("tls.crt"))
                    .connect_as_peer(&Endpoint::of(&self.mounts[pod]))
                    .with_context(|| format!("the operator cannot connect to {pod}"))
            }
            Action::DeleteObject { kind, name, .. } if *kind == "Secret" => {
                for (pod, it) in cluster.api.pods.iter().filter(|it| !is_terminating(it.1)) {
                    let requires = it.spec.iter().any(|spec| requires_secret(spec, name));
                    ensure!(!requires, "{name} is deleted, although {pod} requires it");
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}
