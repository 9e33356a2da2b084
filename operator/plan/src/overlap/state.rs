//! The steps of a change of credentials. No type here has `Debug`, to keep passwords out of messages.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::core::ObjectMeta;
use quorate_wire::{Overlap, UpstreamLogin};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::DependencyReader;

/// The key that members read.
pub(crate) const FILE: &str = "overlap.json";
/// The key that the operator reads.
const STATE: &str = "state.json";

/// The content of the overlap Secret. The default stands for a missing one. Times are Unix seconds.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct State {
    pub revision: i64,
    pub(super) anonymous: Option<Anonymous>,
    /// By principal.
    pub(super) logins: BTreeMap<String, Passwords>,
    pub(super) upstream: Option<UpstreamLogin>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Anonymous {
    pub since: i64,
    pub is_in_bindings: bool,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Passwords {
    /// The one in the user's Secret.
    current: String,
    /// Either `current` or one of `replaced`.
    in_bindings: String,
    /// Those that a client may still hold, and when each was replaced.
    replaced: BTreeMap<String, i64>,
}

impl State {
    pub fn read(secret: &str, reader: &mut DependencyReader<'_>) -> Self {
        let text = reader.secret_text(secret, STATE).ok();
        // A Secret that was edited beyond parsing is rewritten, like one that was deleted.
        text.and_then(|text| serde_json::from_str(&text).ok())
            .unwrap_or_default()
    }

    pub fn has_anonymous_bindings(&self) -> bool {
        self.anonymous.is_some_and(|it| it.is_in_bindings)
    }

    /// The password for bindings, which every member accepts.
    pub fn password(&self, principal: &str) -> Option<&String> {
        Some(&self.logins.get(principal)?.in_bindings)
    }

    /// The principals that have a replaced password.
    pub(super) fn rotating(&self) -> BTreeSet<String> {
        let logins = self.logins.iter().filter(|(_, it)| !it.replaced.is_empty());
        logins.map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn are_bindings_current(&self) -> bool {
        !self.has_anonymous_bindings()
            && self.logins.values().all(|it| it.in_bindings == it.current)
    }

    /// Step 1: members are to accept this password too.
    pub(super) fn accept(&mut self, principal: &str, password: &str, now: i64) {
        let login = self.logins.entry(principal.into()).or_insert(Passwords {
            current: password.into(),
            in_bindings: password.into(),
            replaced: BTreeMap::new(),
        });
        login
            .replaced
            .entry(login.in_bindings.clone())
            .or_insert(now);
        login.replaced.remove(password);
        login.current = password.into();
    }

    /// Step 2, once all members have loaded this revision.
    pub(super) fn update_bindings(&mut self) {
        if let Some(anonymous) = &mut self.anonymous {
            anonymous.is_in_bindings = false;
        }
        for login in self.logins.values_mut() {
            login.in_bindings.clone_from(&login.current);
        }
    }

    /// Step 3, once the principal's clients have loaded this revision.
    pub(super) fn end(&mut self, principal: &str) {
        if let Some(login) = self.logins.get_mut(principal) {
            login.replaced.clear();
        }
    }

    /// Ends what was replaced at or before `limit`. Returns whether there was any.
    pub(super) fn expire(&mut self, limit: i64) -> bool {
        let before = self.clone();
        self.anonymous.take_if(|it| it.since <= limit);
        for login in self.logins.values_mut() {
            login.replaced.retain(|_, since| *since > limit);
            if !login.replaced.contains_key(&login.in_bindings) {
                login.in_bindings.clone_from(&login.current);
            }
        }
        *self != before
    }

    pub(super) fn is_empty(&self) -> bool {
        self.anonymous.is_none() && self.logins.is_empty() && self.upstream.is_none()
    }

    pub(super) fn secret(&self, metadata: ObjectMeta) -> Secret {
        let passwords = self.logins.iter().map(|(name, it)| {
            let all = it.replaced.keys().chain([&it.current]);
            (name.clone(), all.cloned().collect())
        });
        let file = Overlap {
            revision: self.revision,
            allows_anonymous: self.anonymous.is_some(),
            passwords: passwords.collect(),
            upstream: self.upstream.clone(),
        };
        let data = [(FILE, json!(file)), (STATE, json!(self))];
        let data = data.map(|(key, it)| (key.to_owned(), ByteString(it.to_string().into())));
        Secret {
            metadata,
            data: Some(data.into()),
            ..Secret::default()
        }
    }
}
