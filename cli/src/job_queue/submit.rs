//! `quorate jobs submit`: builds the request from flags or a file.

use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};
use http::Method;
use quorate_kind_clients::job_queue::client::Client;
use quorate_net_client::http::escape;
use serde_json::{Value, json};

use super::args::{JobFlags, SubmitArgs};
use crate::manifest::input;

/// The schedulers' limit on a request.
const MAX_FILE_BYTES: usize = 4 << 20;

/// Returns the document of the job, workflow or cron job.
pub(super) async fn submit(client: &Client, args: &SubmitArgs) -> Result<Value> {
    let spec = match &args.file {
        Some(file) => read(file).with_context(|| input::name(file))?,
        None => from_flags(&args.job),
    };
    if let Some(schedule) = &args.cron {
        let name = spec["name"]
            .as_str()
            .context("--cron needs a job with a name")?;
        return client
            .json(
                Method::PUT,
                &format!("crons/{}", escape(name)),
                &json!({ "schedule": schedule, "job": spec }),
                None,
            )
            .await;
    }
    match args.workflow {
        Some(id) => client.post(&format!("workflows/{id}/tasks"), &spec).await,
        None => client.submit(&spec, args.idempotency_key.clone()).await,
    }
}

fn read(file: &Path) -> Result<Value> {
    let bytes = input::read(file, MAX_FILE_BYTES + 1)?;
    ensure!(
        bytes.len() <= MAX_FILE_BYTES,
        "it is larger than {MAX_FILE_BYTES} bytes"
    );
    let text = input::decode(&bytes)?;
    let options =
        serde_saphyr::options! { emit_comments: false, with_snippet: false, strict_booleans: true };
    let spec = serde_json::from_str(&text)
        .or_else(|_| serde_saphyr::from_str_with_options(&text, options));
    let spec: Value = spec.map_err(|error| anyhow!("invalid YAML: {error}"))?;
    ensure!(spec.is_object(), "it must hold one job or workflow");
    Ok(spec)
}

fn from_flags(flags: &JobFlags) -> Value {
    let common = [
        ("cpu", &flags.cpu),
        ("memory", &flags.memory),
        ("gpu", &flags.gpu),
    ];
    let common = common
        .into_iter()
        .filter_map(|(name, amount)| Some((name.to_owned(), amount.clone()?)));
    let fields = [
        ("name", json!(flags.name)),
        ("command", json!(flags.command)),
        ("image", json!(flags.image)),
        ("queue", json!(flags.queue)),
        ("priorityClass", json!(flags.priority)),
        ("resources", common.chain(flags.resource.clone()).collect()),
        ("replicas", json!(flags.replicas)),
        ("retries", json!(flags.retries)),
        ("timeoutSeconds", json!(flags.timeout)),
        ("deadlineSeconds", json!(flags.deadline)),
        ("env", flags.env.iter().cloned().collect()),
        ("nodeSelector", flags.selector.iter().cloned().collect()),
        (
            "tolerations",
            flags
                .tolerate
                .iter()
                .map(|key| json!({ "key": key }))
                .collect(),
        ),
    ];
    fields
        .into_iter()
        .filter(|(_, value)| !value.is_null())
        .collect()
}
