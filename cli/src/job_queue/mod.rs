//! `quorate jobs`: submits and inspects the jobs of a JobQueue through its HTTP API.

mod args;
mod array;
mod backfill;
mod cancel;
mod download;
mod failures;
mod follow;
mod frames;
mod inputs;
mod logs;
mod nodes;
mod records;
mod selection;
mod submit;
mod submit_args;

use anyhow::{Result, ensure};
use http::Method;
use quorate_kind_clients::job_queue::client::{Client, is_workflow, path_of};
use quorate_kind_clients::job_queue::show::{self, Columns, table};
use quorate_kind_clients::table::printable;
use quorate_net_client::http::escape;
use quorate_resource_client::ResourceClient;
use serde_json::{Value, json};

use crate::output::print;
pub(crate) use args::JobsArgs;
use args::{BackfillArgs, CronName, Format, Id, Ids, JobsCommand, NodeName};
use submit::Submitted;
use submit_args::SubmitArgs;

/// Runs a subcommand. After a job that did not succeed, the process exits with that job's code.
pub(crate) async fn jobs(host: Result<ResourceClient>, args: JobsArgs) -> Result<()> {
    let has_csv = matches!(
        args.command,
        JobsCommand::Usage { .. } | JobsCommand::Chargeback { .. } | JobsCommand::Audit
    );
    ensure!(
        has_csv || args.output != Format::Csv,
        "-o csv applies only to `usage`, `chargeback` and `audit`"
    );
    Command {
        client: Client::new(host, &args.target)
            .await?
            .with_warnings(crate::warn),
        format: args.output,
    }
    .run(args.command)
    .await
}

/// Appends the query parameters that have a value.
fn with_query(path: &str, parameters: &[(&str, Option<String>)]) -> String {
    let mut path = path.to_owned();
    for (name, value) in parameters {
        let separator = if path.contains('?') { '&' } else { '?' };
        path.extend(
            value
                .iter()
                .map(|value| format!("{separator}{name}={}", escape(value))),
        );
    }
    path
}

fn details(document: &Value) -> String {
    show::details(document, crate::invocation::command())
}

struct Command {
    client: Client,
    format: Format,
}

impl Command {
    async fn run(&self, command: JobsCommand) -> Result<()> {
        let client = &self.client;
        match command {
            JobsCommand::Submit(args) => self.submit(&args).await,
            JobsCommand::Get { id: Some(id), .. } => self.print(&client.find(id).await?, details),
            JobsCommand::Get {
                workflows,
                workflow,
                state,
                name,
                limit,
                ..
            } => {
                let (path, columns) = match (workflows, workflow) {
                    (true, _) => ("workflows", show::WORKFLOWS),
                    (false, Some(_)) => ("jobs", show::WORKFLOW_JOBS),
                    (false, None) => ("jobs", show::JOBS),
                };
                let filter = [
                    ("state", state),
                    ("name", name),
                    ("workflow", workflow.map(|id| id.to_string())),
                ];
                self.list(
                    &with_query(&format!("{path}?limit={limit}"), &filter),
                    columns,
                )
                .await
            }
            JobsCommand::Logs(args) => {
                ensure!(self.format == Format::Text, "a log has no other format");
                logs::logs(client, &args).await
            }
            JobsCommand::Download { selection, to } => {
                let to = to.unwrap_or_else(|| format!("job-{}", selection.id).into());
                let archives = download::download(client, &selection, &to).await?;
                self.print(&archives, |_| format!("downloaded to {}\n", to.display()))
            }
            JobsCommand::Wait(Id { id }) => self.wait(&client.find(id).await?).await,
            JobsCommand::Explain(Id { id }) => {
                let path = format!("jobs/{}/explain", self.job(id).await?);
                self.print(&client.get(&path).await?, show::explanation)
            }
            JobsCommand::Cancel { ids, backfill } => self.cancel(ids, backfill).await,
            JobsCommand::Suspend(ids) => self.change_all(ids, "suspend", None).await,
            JobsCommand::Resume(ids) => self.change_all(ids, "resume", None).await,
            JobsCommand::Rerun { ids, from } => self.change_all(ids, "rerun", from).await,
            JobsCommand::Crons { delete: None } => self
                .print(&client.get("crons").await?, |page| {
                    show::crons(&page["items"])
                }),
            JobsCommand::Crons { delete: Some(name) } => {
                let path = format!("crons/{}", escape(&name));
                let cron = client
                    .json(Method::DELETE, &path, &Value::Null, None)
                    .await?;
                self.print(&cron, |_| format!("cron job {name} deleted\n"))
            }
            JobsCommand::PauseCron(cron) => self.change_cron(cron, "pause").await,
            JobsCommand::ResumeCron(cron) => self.change_cron(cron, "resume").await,
            JobsCommand::Trigger {
                cron,
                param,
                detach,
                idempotency_key,
            } => {
                let path = format!("crons/{}/trigger", escape(cron.name));
                let body = json!({ "parameters": Value::from_iter(param) });
                let run = client.post_once(&path, &body, idempotency_key).await?;
                self.wait_or_detach(&run, detach).await
            }
            JobsCommand::Backfill(args) => self.backfill(&args).await,
            JobsCommand::Top => self.top().await,
            JobsCommand::Cordon(node) => self.change_node(node, "cordon", false).await,
            JobsCommand::Uncordon(node) => self.change_node(node, "uncordon", false).await,
            JobsCommand::Drain {
                node,
                timeout,
                detach,
            } => {
                let timeout = ("timeoutSeconds", timeout.map(|it| it.to_string()));
                self.change_node(node, &with_query("drain", &[timeout]), !detach)
                    .await
            }
            JobsCommand::Chargeback { month } => {
                let path = with_query("usage/chargeback", &[("month", month)]);
                self.report(&path, show::chargeback).await
            }
            JobsCommand::Usage { records: true } => {
                self.records("usage/records", show::USAGE_RECORDS).await
            }
            JobsCommand::Usage { .. } => {
                self.report("usage", |items| table(show::USAGE, items))
                    .await
            }
            JobsCommand::Audit => self.records("audit", show::AUDIT).await,
        }
    }

    fn print(&self, document: &Value, text: impl FnOnce(&Value) -> String) -> Result<()> {
        print(&if self.format == Format::Json {
            printable(&format!("{document:#}\n"))
        } else {
            text(document)
        })
    }

    fn print_row(&self, document: &Value, columns: Columns) -> Result<()> {
        self.print(document, |document| table(columns, &json!([document])))
    }

    async fn submit(&self, args: &SubmitArgs) -> Result<()> {
        // A task that waited for its own workflow would never end.
        let is_own_workflow = args
            .workflow
            .is_some_and(|id| std::env::var("QUORATE_WORKFLOW_ID") == Ok(id.to_string()));
        match submit::submit(&self.client, args).await? {
            Submitted::Cron(cron) => self.print_row(&cron, show::CRONS),
            Submitted::Run(run) => {
                self.wait_or_detach(&run, args.detach || is_own_workflow)
                    .await
            }
        }
    }

    async fn backfill(&self, args: &BackfillArgs) -> Result<()> {
        let mut runs = backfill::submit(&self.client, args).await?;
        if args.detach {
            return self.print(&runs, backfill::ids);
        }
        let failed = backfill::follow_runs(&self.client, &mut runs).await?;
        self.print(&runs, |runs| table(backfill::RUNS, &runs["items"]))?;
        ensure!(
            failed.is_empty(),
            "some runs did not succeed; `{} jobs rerun {}` repeats them",
            crate::invocation::command(),
            failed.join(" ")
        );
        Ok(())
    }

    async fn job(&self, id: u64) -> Result<u64> {
        ensure!(
            !is_workflow(&self.client.find(id).await?),
            "{id} is a workflow; `{} jobs get {id}` lists its jobs",
            crate::invocation::command()
        );
        Ok(id)
    }

    async fn list(&self, path: &str, columns: Columns) -> Result<()> {
        let page = self.client.get(path).await?;
        self.print(&page, |page| table(columns, &page["items"]))?;
        if page["more"] == true {
            eprintln!("Older ones are not shown; raise --limit.");
        }
        Ok(())
    }

    async fn cancel(&self, ids: Vec<u64>, backfill: Option<String>) -> Result<()> {
        let result = match (&backfill, &ids[..]) {
            (Some(name), _) => cancel::backfill(&self.client, name).await?,
            (None, [id]) => return self.change(*id, "cancel", None).await,
            (None, _) => cancel::all(&self.client, &ids).await?,
        };
        for document in &result.items {
            self.print(document, show::status)?;
        }
        for cancel::Failure { id, message } in &result.errors {
            eprintln!("{id}: {}", printable(message));
        }
        let failures = result.errors.len();
        let total = failures + result.items.len();
        ensure!(failures == 0, "cannot cancel {failures} of {total}");
        if let Some(name) = backfill.filter(|_| total == 0) {
            eprintln!("Cron job {name} has no unfinished backfill.");
        }
        Ok(())
    }

    /// A failure for one ID does not stop the others.
    async fn change_all(&self, Ids { ids }: Ids, verb: &str, from: Option<String>) -> Result<()> {
        let mut failures = 0;
        for id in &ids {
            match self.change(*id, verb, from.clone()).await {
                Err(error) if ids.len() > 1 => {
                    eprintln!("{id}: {}", printable(&format!("{error:#}")));
                    failures += 1;
                }
                other => other?,
            }
        }
        ensure!(failures == 0, "cannot {verb} {failures} of {}", ids.len());
        Ok(())
    }

    async fn change(&self, id: u64, verb: &str, from: Option<String>) -> Result<()> {
        let document = self.client.find(id).await?;
        ensure!(
            from.is_none() || is_workflow(&document),
            "--from needs a workflow, and {id} is a job"
        );
        let path = with_query(&format!("{}/{verb}", path_of(&document)), &[("from", from)]);
        self.print(&self.client.post(&path, &Value::Null).await?, show::status)
    }

    async fn change_cron(&self, CronName { name }: CronName, verb: &str) -> Result<()> {
        let path = format!("crons/{}/{verb}", escape(name));
        self.print_row(&self.client.post(&path, &Value::Null).await?, show::CRONS)
    }

    async fn change_node(&self, name: NodeName, action: &str, waits: bool) -> Result<()> {
        let mut node = nodes::change(&self.client, &name.node, action).await?;
        if waits {
            node = nodes::wait_until_drained(&self.client, node).await?;
        }
        self.print_row(&node, show::NODES)
    }

    async fn wait_or_detach(&self, document: &Value, detaches: bool) -> Result<()> {
        if detaches {
            return self.print(document, |document| format!("{}\n", document["id"]));
        }
        self.wait(document).await
    }

    async fn wait(&self, document: &Value) -> Result<()> {
        eprint!("{}", show::status(document));
        let is_text = self.format == Format::Text;
        let finished = follow::follow(&self.client, document, is_text).await?;
        if is_text && !is_workflow(document) {
            eprint!(
                "{}{}",
                show::file_notes(&finished, crate::invocation::command()),
                show::status(&finished)
            );
        } else {
            self.print(&finished, details)?;
            if is_text {
                eprint!("{}", failures::summary(&self.client, &finished).await);
            }
        }
        if finished["state"] != "Succeeded" {
            if finished["state"] == "Failed"
                && let Some(file) = inputs::unsent_file(&finished["spec"])
            {
                eprintln!("The local file {file:?} was not sent; --input sends it with the job.");
            }
            std::process::exit(finished["exitCode"].as_i64().unwrap_or(1).clamp(1, 255) as i32);
        }
        Ok(())
    }

    async fn top(&self) -> Result<()> {
        let sections = [
            ("tenants", show::TENANTS),
            ("queues", show::QUEUES),
            ("nodes", show::NODES),
        ];
        let mut document = json!({});
        for (path, _) in sections {
            document[path] = self.client.get(path).await?["items"].take();
        }
        self.print(&document, |document| {
            sections
                .map(|(path, columns)| table(columns, &document[path]))
                .join("\n")
        })
    }

    async fn report(&self, path: &str, text: fn(&Value) -> String) -> Result<()> {
        if self.format == Format::Csv {
            let path = with_query(path, &[("format", Some("csv".into()))]);
            return print(&self.client.text(&path).await?);
        }
        self.print(&self.client.get(path).await?, |page| text(&page["items"]))
    }

    async fn records(&self, path: &str, columns: Columns) -> Result<()> {
        if self.format == Format::Csv {
            return records::print_csv(&self.client, path).await;
        }
        let page = records::collect(&self.client, path).await?;
        self.print(&page, |page| table(columns, &page["items"]))
    }
}
