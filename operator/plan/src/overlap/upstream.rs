//! Members as bound clients. They get the password in their own overlap Secret, without a restart.

use quorate_api::{LoadedBinding, UsedResource};
use quorate_wire::UpstreamLogin;

use super::state::State;
use crate::DependencyReader;
use crate::binding::ca_digest;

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
