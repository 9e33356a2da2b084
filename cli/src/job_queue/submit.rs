//! `quorate jobs submit`: builds the request from flags or a file.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use http::Method;
use quorate_job_queue_formats::yaml;
use quorate_kind_clients::job_queue::client::{Client, is_workflow};
use quorate_kind_clients::job_queue::show::noun;
use quorate_net_client::http::escape;
use serde_json::{Value, json};

use super::array::JobArray;
use super::inputs;
use super::submit_args::{JobFlags, SubmitArgs};
use crate::manifest::input;

/// The schedulers' limit on a request.
const MAX_FILE_BYTES: usize = 4 << 20;

/// The document of what was created.
pub(super) enum Submitted {
    /// A job or a workflow.
    Run(Value),
    Cron(Value),
}

pub(super) async fn submit(client: &Client, args: &SubmitArgs) -> Result<Submitted> {
    let document = match &args.file {
        Some(file) => read(file).with_context(|| input::name(file))?,
        None => from_flags(&args.job),
    };
    let (mut spec, cron) = split_cron(document, args)?;
    if !args.after.is_empty() {
        ensure!(
            spec["after"].is_null(),
            "--after cannot be combined with `after` in the file"
        );
        spec["after"] = json!(args.after);
    }
    if let Some(array) = &args.array {
        spec = to_array(spec, array, args)?;
    }
    set_parameters(&mut spec, &args.param)?;
    let base = args.file.as_deref().and_then(Path::parent);
    inputs::upload(
        client,
        &mut spec,
        base.unwrap_or(Path::new("")),
        &args.exclude,
    )
    .await?;
    if let Some((name, mut cron)) = cron {
        let field = noun(&spec);
        cron[field] = spec;
        let path = format!("crons/{}", escape(name));
        return client
            .json(Method::PUT, &path, &cron, None)
            .await
            .map(Submitted::Cron);
    }
    Ok(Submitted::Run(match args.workflow {
        Some(id) => client.post(&format!("workflows/{id}/tasks"), &spec).await?,
        None => client.submit(&spec, args.idempotency_key.clone()).await?,
    }))
}

fn take(object: &mut Value, field: &str) -> Option<Value> {
    object.as_object_mut()?.remove(field)
}

/// Separates the job or workflow from the name and the other fields of its cron job, if any.
fn split_cron(mut document: Value, args: &SubmitArgs) -> Result<(Value, Option<(String, Value)>)> {
    let (spec, mut cron) = match (take(&mut document, "job"), take(&mut document, "workflow")) {
        (Some(job), None) if job.is_object() && !is_workflow(&job) => (job, document),
        (None, Some(workflow)) if is_workflow(&workflow) => (workflow, document),
        (None, None) if document.get("schedule").is_none() => {
            if args.cron.is_none() {
                ensure!(
                    args.time_zone.is_none(),
                    "--time-zone needs --cron or a cron file"
                );
                return Ok((document, None));
            }
            (document, json!({}))
        }
        _ => bail!(
            "a cron file needs `name`, `schedule`, and either `job` or a `workflow` with `tasks`"
        ),
    };
    ensure!(
        args.workflow.is_none() && args.idempotency_key.is_none(),
        "--workflow and --idempotency-key do not apply to a cron file"
    );
    for (name, _) in &args.param {
        ensure!(
            cron["timeParameters"].get(name).is_none(),
            "--param {name}: the schedule sets it; `{} jobs trigger` overrides it for one run",
            crate::invocation::command()
        );
    }
    for (field, flag) in [("schedule", &args.cron), ("timeZone", &args.time_zone)] {
        if let Some(value) = flag {
            cron[field] = value.as_str().into();
        }
    }
    let name = take(&mut cron, "name").unwrap_or_else(|| spec["name"].clone());
    let name = name.as_str().filter(|name| !name.is_empty());
    let name = name.context("a cron job needs a name: use --name, or `name` in its file")?;
    Ok((spec, Some((name.to_owned(), cron))))
}

/// A job array is a workflow with one fan-out task.
fn to_array(mut task: Value, array: &JobArray, args: &SubmitArgs) -> Result<Value> {
    ensure!(
        !is_workflow(&task),
        "--array needs a job; in a workflow, give a task `items`"
    );
    if task["name"].is_null() {
        task["name"] = "array".into();
    }
    task["items"] = json!(array.items);
    if let Some(limit) = array.parallelism {
        task["parallelism"] = limit.into();
    }
    if let Some(count) = args.tolerated_failures {
        task["toleratedFailures"] = count.into();
    }
    if args.fail_fast {
        task["failFast"] = true.into();
    }
    let mut workflow = json!({ "name": task["name"] });
    // These apply once to the array, not to each item.
    for field in ["webhooks", "after"] {
        if let Some(value) = take(&mut task, field) {
            workflow[field] = value;
        }
    }
    workflow["tasks"] = json!([task]);
    Ok(workflow)
}

/// Only declared parameters can be set, so that a typo does not run with the default.
fn set_parameters(spec: &mut Value, values: &[(String, String)]) -> Result<()> {
    for (name, value) in values {
        let declared = spec.get_mut("parameters").and_then(Value::as_object_mut);
        let declared =
            declared.context("--param needs a workflow with `parameters`; a job takes --env")?;
        ensure!(
            declared.contains_key(name),
            "--param {name}: the workflow's parameters are {:?}",
            Vec::from_iter(declared.keys())
        );
        declared[name] = value.as_str().into();
    }
    Ok(())
}

fn read(file: &Path) -> Result<Value> {
    let bytes = input::read(file, MAX_FILE_BYTES + 1)?;
    ensure!(
        bytes.len() <= MAX_FILE_BYTES,
        "it is larger than {MAX_FILE_BYTES} bytes"
    );
    let spec = yaml::read(&input::decode(&bytes)?).map_err(anyhow::Error::msg)?;
    ensure!(
        spec.is_object(),
        "it must hold one job, workflow or cron job"
    );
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
        ("workingDir", json!(flags.working_dir)),
        ("inputs", json!(flags.input)),
        ("outputs", json!(flags.outputs)),
        ("secrets", json!(flags.secret)),
        ("secretEnv", flags.secret_env.iter().cloned().collect()),
        ("volumes", json!(flags.volume)),
        ("webhooks", json!(flags.webhook)),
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
    // An older scheduler refuses a field that it does not know, even an empty one.
    let unset = [Value::Null, json!([]), json!({})];
    fields
        .into_iter()
        .filter(|(_, value)| !unset.contains(value))
        .collect()
}
