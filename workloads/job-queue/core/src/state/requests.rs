//! Authorises, dispatches and audits the requests of the API. Another tenant's object is reported as missing.

use serde_json::{Value, json};

use super::State;
use super::describe::{job_document, job_summary};
use super::jobs::Submission;
use super::workflow_documents::cron_document;
use crate::api::{Caller, Filter, Request};
use crate::error::{Error, Result};
use crate::job::{Job, WorkflowId};
use crate::scheduler::JobId;
use crate::spec::{JobSpec, WorkflowSpec};

fn submitter(caller: &Caller) -> Result<&str> {
    match caller {
        Caller::Tenant(tenant) => Ok(tenant),
        Caller::Admin(_) => Err(Error::invalid(
            "Authorization",
            "a submission needs a tenant's token, not the administrator's",
        )),
    }
}

fn cron_owner(caller: &Caller) -> Result<&str> {
    caller
        .tenant()
        .ok_or_else(|| Error::invalid("tenant", "must name the owner of the cron job"))
}

/// The caller's name in the audit log.
fn actor(caller: &Caller) -> String {
    match caller {
        Caller::Tenant(tenant) => format!("tenants/{tenant}"),
        Caller::Admin(_) => "admin".to_owned(),
    }
}

impl State {
    /// Handles a request. The response may be sent only after the next batch is committed.
    pub fn handle(&mut self, caller: &Caller, request: Request) -> Result<Value> {
        let actor = actor(caller);
        Ok(match request {
            Request::SubmitJob(spec, key) => self.handle_job_submission(caller, *spec, key)?,
            Request::ChangeJob(id, verb) => {
                let tenant = self.visible_job(caller, id)?.tenant.clone();
                self.change_job(id, verb)?;
                self.audit(&tenant, &actor, &verb.to_string(), format!("jobs/{id}"));
                job_document(self.job(id))
            }
            Request::Cancel(ids) => self.cancel_ids(caller, ids)?,
            Request::GetJob(id) => job_document(self.visible_job(caller, id)?),
            Request::ExplainJob(id) => self.explanation(self.visible_job(caller, id)?),
            Request::ListJobs(filter) => self.list_jobs(caller, &filter),
            Request::SubmitWorkflow(spec, key) => {
                self.handle_workflow_submission(caller, spec, key)?
            }
            Request::AddTasks(id, spec) => {
                let tenant = submitter(caller).and(self.workflow_owner(caller, id))?;
                self.add_tasks(id, spec)?;
                self.audit(&tenant, &actor, "addTasks", format!("workflows/{id}"));
                self.workflow_document(id)
            }
            Request::ChangeWorkflow(id, verb) => {
                let tenant = self.workflow_owner(caller, id)?;
                self.change_workflow(id, verb)?;
                self.audit(
                    &tenant,
                    &actor,
                    &verb.to_string(),
                    format!("workflows/{id}"),
                );
                self.workflow_document(id)
            }
            Request::RerunWorkflowFrom(id, task) => {
                let tenant = self.workflow_owner(caller, id)?;
                self.rerun_workflow(id, Some(&task))?;
                self.audit(&tenant, &actor, "rerun", format!("workflows/{id}"));
                self.workflow_document(id)
            }
            Request::GetWorkflow(id) => self
                .workflow_owner(caller, id)
                .map(|_| self.workflow_document(id))?,
            Request::ListWorkflows(filter) => self.list_workflows(caller, &filter),
            Request::PutCron(name, spec) => {
                let cron = self.put_cron(submitter(caller)?, &name, *spec)?;
                self.audit(&cron.tenant, &actor, "put", format!("crons/{name}"));
                cron_document(&cron)
            }
            Request::DeleteCron(name) => {
                let tenant = cron_owner(caller)?;
                let cron = self.delete_cron(tenant, &name)?;
                self.audit(tenant, &actor, "delete", format!("crons/{name}"));
                cron_document(&cron)
            }
            Request::PauseCron(name, is_paused) => {
                let cron = self.pause_cron(cron_owner(caller)?, &name, is_paused)?;
                let action = if is_paused { "pause" } else { "resume" };
                self.audit(&cron.tenant, &actor, action, format!("crons/{name}"));
                cron_document(&cron)
            }
            Request::TriggerCron(name, trigger, key) => {
                self.trigger_cron(cron_owner(caller)?, &actor, &name, trigger, key)?
            }
            Request::BackfillCron(name, backfill, key) => {
                self.backfill_cron(cron_owner(caller)?, &actor, &name, &backfill, key)?
            }
            Request::CancelBackfill(name) => {
                let ids = self.unfinished_backfill_runs(cron_owner(caller)?, &name)?;
                self.cancel_all(caller, ids)
            }
            Request::ListCrons => {
                json!({ "items": Value::from_iter(self.rows.crons.values().filter(|cron| caller.sees(&cron.tenant)).map(cron_document)) })
            }
            Request::ListTenants => json!({ "items": self.tenant_documents(caller) }),
            Request::ListQueues => json!({ "items": self.queue_documents(caller) }),
            Request::ListNodes => json!({ "items": self.node_documents(caller) }),
            Request::GetUsage => json!({ "items": self.usage_documents(caller) }),
            Request::ChangeNode(name, verb, timeout) => {
                self.change_node(caller, &name, verb, timeout)?
            }
            Request::GetChargeback(month) => self.chargeback(caller, month.as_deref())?,
            Request::GetRecordStart(journal) => self.record_start(caller, journal).into(),
            Request::SyncDeliveries(results) => self.sync_deliveries(results),
        })
    }

    fn handle_job_submission(
        &mut self,
        caller: &Caller,
        spec: JobSpec,
        key: Option<String>,
    ) -> Result<Value> {
        let tenant = submitter(caller)?;
        let idempotency = match self.deduplicate(tenant, key, &spec)? {
            Submission::Repeated(id) => return self.handle(caller, Request::GetJob(id)),
            Submission::New(idempotency) => idempotency,
        };
        let job = self.admit(tenant, spec)?;
        let id = self.enqueue(Job { idempotency, ..job })?;
        self.audit(tenant, &actor(caller), "submit", format!("jobs/{id}"));
        Ok(job_document(self.job(id)))
    }

    fn handle_workflow_submission(
        &mut self,
        caller: &Caller,
        spec: WorkflowSpec,
        key: Option<String>,
    ) -> Result<Value> {
        let tenant = submitter(caller)?;
        let id = match self.deduplicate(tenant, key, &spec)? {
            Submission::Repeated(id) => return self.handle(caller, Request::GetWorkflow(id)),
            Submission::New(idempotency) => self.submit_workflow(tenant, spec, idempotency)?,
        };
        self.audit(tenant, &actor(caller), "submit", format!("workflows/{id}"));
        Ok(self.workflow_document(id))
    }

    pub(super) fn visible_job(&self, caller: &Caller, id: JobId) -> Result<&Job> {
        let job = self
            .rows
            .jobs
            .get(&id)
            .filter(|job| caller.sees(&job.tenant));
        job.map(Box::as_ref)
            .ok_or_else(|| Error::NotFound(format!("job {id}")))
    }

    fn workflow_owner(&self, caller: &Caller, id: WorkflowId) -> Result<String> {
        let workflow = self
            .rows
            .workflows
            .get(&id)
            .filter(|workflow| caller.sees(&workflow.tenant));
        workflow
            .map(|workflow| workflow.tenant.clone())
            .ok_or_else(|| Error::NotFound(format!("workflow {id}")))
    }

    fn list_jobs(&self, caller: &Caller, filter: &Filter) -> Value {
        let matches = |job: &&Job| {
            caller.sees(&job.tenant)
                && filter.matches_name(&job.spec.name)
                && filter.state.is_none_or(|state| state == job.shown_state())
                && filter
                    .queue
                    .as_ref()
                    .is_none_or(|queue| *queue == job.spec.queue)
                && filter
                    .workflow
                    .is_none_or(|id| job.task.as_ref().is_some_and(|task| task.workflow == id))
                && filter.before.is_none_or(|id| job.id < id)
        };
        let mut jobs: Vec<&Job> = Vec::new();
        if let Some(since) = filter.since {
            for (_, tenant) in self.tenants.iter().filter(|(name, _)| caller.sees(name)) {
                let changed = tenant
                    .by_revision
                    .range(since.saturating_add(1)..)
                    .map(|(_, id)| self.job(*id));
                jobs.extend(changed.filter(matches).take(filter.limit + 1));
            }
            jobs.sort_by_key(|job| job.revision);
        } else {
            let older = self
                .rows
                .jobs
                .range(..filter.before.unwrap_or(JobId::MAX))
                .rev();
            jobs.extend(
                older
                    .map(|(_, job)| &**job)
                    .filter(matches)
                    .take(filter.limit + 1),
            );
        }
        let has_more = jobs.len() > filter.limit;
        jobs.truncate(filter.limit);
        let last = jobs.last().filter(|_| has_more && filter.since.is_some());
        let revision = last.map_or(self.rows.counters.revision, |job| job.revision);
        json!({ "items": Value::from_iter(jobs.into_iter().map(job_summary)), "more": has_more, "revision": revision })
    }

    fn list_workflows(&self, caller: &Caller, filter: &Filter) -> Value {
        let older = self
            .rows
            .workflows
            .range(..filter.before.unwrap_or(WorkflowId::MAX))
            .rev();
        let mut found = older.filter(|(id, workflow)| {
            caller.sees(&workflow.tenant)
                && filter.matches_name(&workflow.name)
                && filter
                    .state
                    .is_none_or(|state| state == self.workflow_state(**id))
        });
        let items: Value = found
            .by_ref()
            .take(filter.limit)
            .map(|(id, _)| self.workflow_summary(*id))
            .collect();
        json!({ "items": items, "more": found.next().is_some() })
    }
}
