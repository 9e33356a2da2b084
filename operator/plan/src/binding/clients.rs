//! Bound clients: the resources whose pods the operator connects to another resource. Each reports
//! in `status.uses` which binding its pods have loaded.

use quorate_api::{LoadedBinding, UsedResource};
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::Login;
use crate::digest::short;
use crate::{AnyKind, kinds};

/// One use of a resource by another.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BoundClient {
    /// As `WebApp shop`.
    pub name: String,
    /// Whether its pods are Quorate's own members.
    pub has_members: bool,
    pub used: UsedResource,
}

impl BoundClient {
    /// The kinds that can be bound clients.
    pub fn kinds() -> impl Iterator<Item = &'static dyn AnyKind> {
        let all = kinds().iter().copied();
        all.filter(|kind| !kind.has_members() || kind.reference().is_some())
    }

    /// The uses of `server` in the status of `client`. Both are a kind and a name.
    pub fn find(
        client: (&dyn AnyKind, &str),
        status: &Value,
        server: (&dyn AnyKind, &str),
    ) -> Vec<Self> {
        let uses = status["uses"].as_array().into_iter().flatten();
        uses.filter(|it| it["kind"] == server.0.names().kind && it["name"] == server.1)
            .filter_map(|it| {
                Some(Self {
                    name: format!("{} {}", client.0.names().kind, client.1),
                    has_members: client.0.has_members(),
                    used: UsedResource::deserialize(it).ok()?,
                })
            })
            .collect()
    }

    /// `None` if it sends no password: members have no default user.
    pub(crate) fn login(&self) -> Option<Login<'_>> {
        let application = self
            .name
            .split_once(' ')
            .filter(|_| self.used.access.is_some());
        (!self.has_members || self.used.user.is_some() || application.is_some()).then_some(Login {
            application,
            user: self.used.user.as_deref(),
            tenant: self.used.tenant.as_deref(),
            region: None,
            allows_super_user: self.has_members,
            last_host: None,
        })
    }
}

/// The names of the clients that have a pod without a current binding.
pub(crate) fn lagging<'a>(
    clients: impl IntoIterator<Item = &'a BoundClient>,
    is_current: impl Fn(&LoadedBinding) -> bool,
) -> Vec<&'a str> {
    let clients = clients.into_iter();
    let lagging = clients.filter(|it| !it.used.loaded.as_ref().is_some_and(&is_current));
    let mut names: Vec<_> = lagging.map(|it| it.name.as_str()).collect();
    names.dedup();
    names
}

/// See [`LoadedBinding::ca_digest`].
pub(crate) fn ca_digest(bundle: &str) -> String {
    short(Sha256::new_with_prefix(bundle.trim()))
}
