//! The variables that a pod takes from Secrets and ConfigMaps under `quorate up`.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ConfigMap, EnvFromSource, EnvVarSource, Secret};

use crate::store::Store;

type Variables = BTreeMap<String, String>;

/// The Secrets and ConfigMaps of one namespace.
pub(crate) struct EnvSources<'a> {
    pub store: &'a Store,
    pub namespace: &'a str,
}

impl EnvSources<'_> {
    /// The variables of an `envFrom` entry.
    pub fn all(&self, source: &EnvFromSource) -> anyhow::Result<Variables> {
        let (kind, name, optional, data) = match (&source.secret_ref, &source.config_map_ref) {
            (Some(it), None) => ("Secret", &it.name, it.optional, self.secret(&it.name)),
            (None, Some(it)) => (
                "ConfigMap",
                &it.name,
                it.optional,
                self.config_map(&it.name),
            ),
            _ => anyhow::bail!("envFrom: each entry needs either secretRef or configMapRef"),
        };
        self.require(data.is_some(), optional, &format!("{kind} `{name}`"))?;
        let prefix = source.prefix.as_deref().unwrap_or_default();
        Ok(data
            .into_iter()
            .flatten()
            .map(|(key, value)| (format!("{prefix}{key}"), value))
            .collect())
    }

    /// The value of a `secretKeyRef` or `configMapKeyRef`; `None` if it is optional and missing.
    pub fn value(&self, source: &EnvVarSource) -> anyhow::Result<Option<String>> {
        let (kind, name, key, optional, data) =
            match (&source.secret_key_ref, &source.config_map_key_ref) {
                (Some(it), None) => (
                    "Secret",
                    &it.name,
                    &it.key,
                    it.optional,
                    self.secret(&it.name),
                ),
                (None, Some(it)) => (
                    "ConfigMap",
                    &it.name,
                    &it.key,
                    it.optional,
                    self.config_map(&it.name),
                ),
                _ => anyhow::bail!(
                    "env: valueFrom needs one of secretKeyRef, configMapKeyRef and fieldRef"
                ),
            };
        let value = data.and_then(|mut data| data.remove(key));
        self.require(
            value.is_some(),
            optional,
            &format!("{kind} `{name}` with the key `{key}`"),
        )?;
        Ok(value)
    }

    fn require(&self, exists: bool, optional: Option<bool>, what: &str) -> anyhow::Result<()> {
        anyhow::ensure!(
            exists || optional == Some(true),
            "there is no {what} in namespace {}; add it with `quorate apply -f FILE`",
            self.namespace
        );
        Ok(())
    }

    fn secret(&self, name: &str) -> Option<Variables> {
        let secret: Secret = self.store.get_as("secrets", self.namespace, name)?;
        let data = secret.data.into_iter().flatten();
        Some(
            data.map(|(key, value)| (key, String::from_utf8_lossy(&value.0).into_owned()))
                .collect(),
        )
    }

    fn config_map(&self, name: &str) -> Option<Variables> {
        let map: ConfigMap = self.store.get_as("configmaps", self.namespace, name)?;
        Some(map.data.unwrap_or_default())
    }
}
