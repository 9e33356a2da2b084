//! `quorate jobs`: submits and inspects the jobs of a JobQueue through its HTTP API.

mod args;
mod follow;
mod submit;

use anyhow::{Result, ensure};
use http::Method;
use quorate_kind_clients::job_queue::client::{Client, is_workflow, path_of};
use quorate_kind_clients::job_queue::show::{self, Columns, list, table};
use quorate_local::Control;
use quorate_net_client::http::escape;
use serde_json::{Value, json};

use crate::output::print;
pub(crate) use args::JobsArgs;
use args::{Format, Id, JobsCommand};

/// Runs a subcommand. After a job that did not succeed, the process exits with that job's code.
pub(crate) async fn jobs(control: Result<Control>, args: JobsArgs) -> Result<()> {
    let has_csv = matches!(args.command, JobsCommand::Usage { .. } | JobsCommand::Audit);
    ensure!(
        has_csv || args.output != Format::Csv,
        "-o csv applies only to `usage` and `audit`"
    );
    Command {
        client: Client::new(control, &args.target).await?,
        format: args.output,
    }
    .run(args.command)
    .await
}

struct Command {
    client: Client,
    format: Format,
}

impl Command {
    async fn run(&self, command: JobsCommand) -> Result<()> {
        let client = &self.client;
        match command {
            JobsCommand::Submit(args) => match submit::submit(client, &args).await? {
                cron if args.cron.is_some() => {
                    self.print(&cron, |cron| table(show::CRONS, &json!([cron])))
                }
                document if args.detach => {
                    self.print(&document, |document| format!("{}\n", document["id"]))
                }
                document => self.wait(&document).await,
            },
            JobsCommand::Get { id: Some(id), .. } => {
                self.print(&client.find(id).await?, show::details)
            }
            JobsCommand::Get {
                workflows,
                state,
                limit,
                ..
            } => {
                let (path, columns) = if workflows {
                    ("workflows", show::WORKFLOWS)
                } else {
                    ("jobs", show::JOBS)
                };
                let state = state
                    .map(|state| format!("&state={}", escape(&state)))
                    .unwrap_or_default();
                self.list(&format!("{path}?limit={limit}{state}"), columns)
                    .await
            }
            JobsCommand::Logs { id, follow } => {
                ensure!(self.format == Format::Text, "a log has no other format");
                follow::print_log(client, self.job(id).await?, follow).await
            }
            JobsCommand::Wait(Id { id }) => self.wait(&client.find(id).await?).await,
            JobsCommand::Explain(Id { id }) => self.print(
                &client
                    .get(&format!("jobs/{}/explain", self.job(id).await?))
                    .await?,
                show::explanation,
            ),
            JobsCommand::Cancel(Id { id }) => self.change(id, "cancel").await,
            JobsCommand::Suspend(Id { id }) => self.change(id, "suspend").await,
            JobsCommand::Resume(Id { id }) => self.change(id, "resume").await,
            JobsCommand::Rerun(Id { id }) => self.change(id, "rerun").await,
            JobsCommand::Crons { delete: None } => self.list("crons", show::CRONS).await,
            JobsCommand::Crons { delete: Some(name) } => {
                let cron = client
                    .json(
                        Method::DELETE,
                        &format!("crons/{}", escape(&name)),
                        &Value::Null,
                        None,
                    )
                    .await?;
                self.print(&cron, |_| format!("cron job {name} deleted\n"))
            }
            JobsCommand::Top => self.top().await,
            JobsCommand::Usage { records: true } => {
                self.records("usage/records", show::USAGE_RECORDS).await
            }
            JobsCommand::Usage { .. } if self.format == Format::Csv => {
                print(&client.text("usage?format=csv").await?)
            }
            JobsCommand::Usage { .. } => self.list("usage", show::USAGE).await,
            JobsCommand::Audit => self.records("audit", show::AUDIT).await,
        }
    }

    fn print(&self, document: &Value, text: impl FnOnce(&Value) -> String) -> Result<()> {
        print(&if self.format == Format::Json {
            format!("{document:#}\n")
        } else {
            text(document)
        })
    }

    async fn job(&self, id: u64) -> Result<u64> {
        ensure!(
            !is_workflow(&self.client.find(id).await?),
            "{id} is a workflow; `quorate jobs get {id}` lists its jobs"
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

    async fn change(&self, id: u64, verb: &str) -> Result<()> {
        let path = path_of(&self.client.find(id).await?);
        self.print(
            &self
                .client
                .post(&format!("{path}/{verb}"), &Value::Null)
                .await?,
            show::status,
        )
    }

    async fn wait(&self, document: &Value) -> Result<()> {
        eprint!("{}", show::status(document));
        let is_text = self.format == Format::Text;
        let finished = follow::follow(&self.client, document, is_text).await?;
        match is_text && !is_workflow(document) {
            true => eprint!("{}", show::status(&finished)),
            false => self.print(&finished, show::details)?,
        }
        if finished["state"] != "Succeeded" {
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

    /// Prints all pages.
    async fn records(&self, path: &str, columns: Columns) -> Result<()> {
        let (mut after, mut items) = (Some(0), Vec::new());
        while let Some(sequence) = after {
            let path = format!("{path}?limit=1000&after={sequence}");
            if self.format == Format::Csv {
                let csv = self.client.text(&format!("{path}&format=csv")).await?;
                let (_, rows) = csv.split_once('\n').unwrap_or_default();
                print(if sequence == 0 { &csv } else { rows })?;
                after = rows
                    .lines()
                    .last()
                    .and_then(|row| row.split(',').next()?.parse().ok());
            } else {
                let page = self.client.get(&path).await?;
                items.extend_from_slice(list(&page["items"]));
                after = list(&page["items"])
                    .last()
                    .and_then(|item| item["sequence"].as_u64());
            }
        }
        if self.format == Format::Csv {
            Ok(())
        } else {
            self.print(&json!({ "items": items }), |page| {
                table(columns, &page["items"])
            })
        }
    }
}
