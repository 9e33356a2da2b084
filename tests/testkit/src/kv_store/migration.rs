//! The guide to moving a DynamoDB application, as a test for both hosts.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::aws::aws_command;
use crate::command::output;
use crate::python::{conda_prefix, python_path};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// The installed tools: OpenTofu with the AWS provider, and moto as the endpoint to import from.
pub struct Migration {
    tofu: String,
    python: String,
}

impl Migration {
    /// Downloads the tools, unless they are cached.
    pub fn install() -> Result<Self> {
        Ok(Self {
            tofu: conda_prefix(
                "opentofu-aws-1",
                &["opentofu=1.11.5", "terraform-provider-aws=6.46.0"],
            )?,
            python: python_path(
                "moto-server-5.2.8",
                &[
                    "moto[dynamodb]==5.2.8",
                    "boto3==1.45.16",
                    "flask",
                    "flask-cors",
                ],
            )?,
        })
    }

    /// The spec of the KvStore `demo`.
    pub fn spec() -> Value {
        json!({
            "dynamodb": { "strictValidation": true, "encryptedVolumes": true },
            "ranges": { "splitBytes": 131_072, "mergeBytes": 0 },
        })
    }

    /// `processes` has each member's process ID, and `quorate` is the command for the host.
    pub fn run(
        &self,
        resource: &Value,
        http_url: &str,
        processes: &BTreeMap<String, i32>,
        quorate: &Command,
    ) -> Result<()> {
        let folder = tempfile::tempdir()?;
        for file in ["main.tf", "kvstore.tf", "kvstore_override.tf"] {
            std::fs::copy(
                format!("{ROOT}/../../examples/kv-store/orders/{file}"),
                folder.path().join(file),
            )?;
        }
        // With no other method of installation, OpenTofu contacts no registry.
        let provider = output(Command::new("find").arg(&self.tofu).args([
            "-name",
            "terraform-provider-aws_*",
            "-printf",
            "%h",
        ]))?;
        let config = folder.path().join("tofurc");
        let overrides = format!(r#"dev_overrides {{ "hashicorp/aws" = "{provider}" }}"#);
        std::fs::write(&config, format!("provider_installation {{ {overrides} }}"))?;

        let endpoints = &resource["status"]["endpoints"]["dynamodb"];
        let words = std::iter::once(quorate.get_program()).chain(quorate.get_args());
        let store = json!({
            "dynamodb": endpoints,
            "http": http_url,
            "processes": processes,
            "quorate": Vec::from_iter(words.map(|word| word.to_string_lossy())),
            "tofu": format!("{}/bin/tofu", self.tofu),
        });
        let status = aws_command("python3", endpoints[0].as_str().context("no endpoint")?)
            .arg(format!("{ROOT}/src/kv_store/migration.py"))
            .arg(store.to_string())
            .envs(
                quorate
                    .get_envs()
                    .filter_map(|(name, value)| Some((name, value?))),
            )
            .env("PYTHONPATH", &self.python)
            .env("TF_CLI_CONFIG_FILE", config)
            .env("CHECKPOINT_DISABLE", "1")
            .current_dir(&folder)
            .status()?;
        ensure!(status.success(), "the migration failed: {status}");
        Ok(())
    }
}
