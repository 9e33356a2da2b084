//! Members as bound clients. They get the password in their own overlap Secret, without a restart.

use k8s_openapi::api::core::v1::PodSpec;
use quorate_api::{LoadedBinding, UsedResource};
use quorate_wire::UpstreamLogin;

use super::state::State;
use crate::DependencyReader;
use crate::binding::ca_digest;

/// The variable with the addresses and the security settings of the members' connections.
pub(crate) const CONNECTIONS_VARIABLE: &str = "QUORATE_CONNECTIONS";

/// Whether a pod has restarted with the connections in its pool's current environment.
pub(super) fn has_connections_of(pod: &PodSpec, environment: &[(&str, String)]) -> bool {
    let mut specified = environment.iter();
    let wanted = specified.find(|(name, _)| *name == CONNECTIONS_VARIABLE);
    wanted.is_none_or(|(_, wanted)| connections(pod) == Some(wanted.as_str()))
}

fn connections(pod: &PodSpec) -> Option<&str> {
    pod.containers.iter().find_map(|container| {
        let mut variables = container.env.iter().flatten();
        let variable = variables.find(|it| it.name == CONNECTIONS_VARIABLE);
        // A pod that the operator of 0.6.0 made has a flag.
        let mut args = container.args.iter().flatten();
        (variable.and_then(|it| it.value.as_deref()))
            .or_else(|| args.find_map(|it| it.strip_prefix("--connections=")))
    })
}

/// The resource that a pool's members connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Upstream {
    pub plural: &'static str,
    /// Without `loaded`.
    pub used: UsedResource,
    pub servers: Vec<String>,
    pub ca_secret: Option<String>,
    pub has_certificate: bool,
    /// The Secret with the password of the members' generated user.
    pub generated_secret: Option<String>,
}

impl Upstream {
    /// The login for the members, and what they have loaded once they have it.
    pub(super) fn resolve(
        &self,
        reader: &mut DependencyReader<'_>,
    ) -> (Option<UpstreamLogin>, LoadedBinding) {
        let resource = reader.get(self.plural, &self.used.name);
        let secret = resource.and_then(|it| it["status"]["overlap"]["secretName"].as_str());
        // An anonymous client has not moved over, whatever the revision.
        let secret = secret.filter(|_| self.used.user.is_some() || self.has_certificate);
        let state = secret.map_or_else(State::default, |name| State::read(name, reader));
        let login = self.used.user.as_ref().and_then(|user| {
            Some(UpstreamLogin {
                servers: self.servers.clone(),
                user: user.clone(),
                password: state.password(user)?.clone(),
            })
        });
        let loaded = LoadedBinding {
            overlap_revision: state.revision,
            tls: self.ca_secret.is_some(),
            ca_digest: self.ca_secret.as_deref().map(ca_digest),
        };
        (login, loaded)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_pod_with_other_connections_has_not_loaded_the_binding() {
        let environment = [(CONNECTIONS_VARIABLE, "new".to_owned())];
        let variable = |value| json!([{ "name": CONNECTIONS_VARIABLE, "value": value }]);
        for (container, expected) in [
            (json!({ "name": "m", "env": variable("new") }), true),
            (json!({ "name": "m", "env": variable("old") }), false),
            (json!({ "name": "m", "args": ["--connections=new"] }), true),
            (json!({ "name": "m" }), false),
        ] {
            let pod: PodSpec = from_value(json!({ "containers": [container] })).unwrap();
            assert_eq!(has_connections_of(&pod, &environment), expected, "{pod:?}");
        }
    }
}
