//! Validates the files, Secrets and volumes that a job uses.

use std::collections::BTreeSet;

use quorate_wire::job_queue::Tenant;

use super::job::{JobSpec, SecretKeyRef, check_variable};
use crate::error::{Error, Result, require};

const MAX_PATH_BYTES: usize = 1024;
const MAX_OUTPUT_PATTERNS: usize = 64;

/// The names by which the scheduler matches jobs with the mounts of workers.
pub(crate) fn mount_names<'a>(
    secrets: impl IntoIterator<Item = &'a String>,
    volumes: &[String],
) -> BTreeSet<String> {
    let secrets = secrets.into_iter().map(|name| format!("secret/{name}"));
    secrets
        .chain(volumes.iter().map(|name| format!("volume/{name}")))
        .collect()
}

fn check_path(field: &str, path: &str) -> Result<()> {
    require(
        (1..=MAX_PATH_BYTES).contains(&path.len()) && !path.contains('\0'),
        field,
        format_args!("a path must have 1 to {MAX_PATH_BYTES} bytes, without NUL"),
    )?;
    require(
        path.starts_with('/') || !path.split('/').any(|part| part == ".."),
        field,
        format_args!("{path:?} must stay within the job's folder, without \"..\""),
    )
}

impl JobSpec {
    /// The Secrets in `secrets` and `secretEnv`.
    pub fn secret_names(&self) -> BTreeSet<&String> {
        self.secret_env
            .values()
            .map(|it| &it.secret)
            .chain(&self.secrets)
            .collect()
    }

    /// What its worker must have mounted. A Pod has mounts of its own.
    pub(super) fn worker_mounts(&self) -> BTreeSet<String> {
        if self.image.is_some() {
            return BTreeSet::new();
        }
        mount_names(self.secret_names(), &self.volumes)
    }

    pub(super) fn check_files(&self) -> Result<()> {
        if let Some(path) = &self.working_dir {
            check_path("workingDir", path)?;
        }
        let is_digest =
            |it: &String| it.len() == 64 && it.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f'));
        require(
            self.input_archive.as_ref().is_none_or(is_digest),
            "inputArchive",
            "must be a SHA-256 digest in lowercase hexadecimal",
        )?;
        let patterns = self.outputs.as_deref().unwrap_or_default();
        require(
            patterns.len() <= MAX_OUTPUT_PATTERNS,
            "outputs",
            format_args!("may have at most {MAX_OUTPUT_PATTERNS} entries"),
        )?;
        for pattern in patterns {
            check_path("outputs", pattern)?;
            require(
                !pattern.starts_with('/'),
                "outputs",
                format_args!("{pattern:?} must be relative to the job's folder"),
            )?;
            glob::Pattern::new(pattern).map_err(|error| {
                Error::invalid("outputs", format!("{pattern:?}: {}", error.msg))
            })?;
        }
        Ok(())
    }

    pub(super) fn check_secret_env(&self) -> Result<()> {
        for (name, SecretKeyRef { key, .. }) in &self.secret_env {
            check_variable("secretEnv", name)?;
            require(
                !self.env.contains_key(name),
                "secretEnv",
                format_args!("{name} is also in env"),
            )?;
            // The rule of Kubernetes, which also makes the key safe as a file name.
            let is_key = (1..=253).contains(&key.len())
                && key != "."
                && !key.starts_with("..")
                && key
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
            require(
                is_key,
                "secretEnv",
                format_args!("{key:?} is not a valid key of a Secret"),
            )?;
        }
        Ok(())
    }

    pub(crate) fn check_grants(&self, tenant: &Tenant) -> Result<()> {
        let check = |field, name: &String, granted: &[String]| {
            require(
                granted.contains(name),
                field,
                format_args!(
                    "{name:?} is not one of {granted:?}, which spec.tenants grants to this tenant"
                ),
            )
        };
        for reference in self.secret_env.values() {
            check("secretEnv", &reference.secret, &tenant.secrets)?;
        }
        for (field, names, granted) in [
            ("secrets", &self.secrets, &tenant.secrets),
            ("volumes", &self.volumes, &tenant.volumes),
        ] {
            for (index, name) in names.iter().enumerate() {
                check(field, name, granted)?;
                require(
                    !names[..index].contains(name),
                    field,
                    format_args!("{name:?} is listed twice"),
                )?;
            }
        }
        Ok(())
    }
}
