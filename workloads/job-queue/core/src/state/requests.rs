//! Authorises, dispatches and audits the requests of the API. Another tenant's object is reported as missing.

use std::borrow::Cow;

use serde_json::{Value, json};

use super::describe::job_document;
use super::jobs::Submission;
use super::workflow_documents::cron_document;
use super::{Search, State};
use crate::api::{Caller, Request};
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

fn run_now(search: Search) -> Result<Value> {
    let (page, _) = search.run().map_err(|_| Error::NotLeader)?;
    Ok(page)
}

impl State {
    /// Begins a request if it is a listing. Unlike [`Self::handle`], it reads no index from disk.
    pub fn search(&self, caller: &Caller, request: &Request) -> Option<Search> {
        match request {
            Request::ListJobs(filter) => Some(self.search_jobs(caller, filter.clone())),
            Request::ListWorkflows(filter) => Some(self.search_workflows(caller, filter.clone())),
            _ => None,
        }
    }

    /// Handles a request. The response may be sent only after the next batch is committed.
    pub fn handle(&mut self, caller: &Caller, request: Request) -> Result<Value> {
        let actor = actor(caller);
        Ok(match request {
            Request::SubmitJob(spec, key) => self.handle_job_submission(caller, *spec, key)?,
            Request::ChangeJob(id, verb) => {
                let tenant = self.visible_job(caller, id)?.tenant.clone();
                self.change_job(id, verb)?;
                self.audit(&tenant, &actor, &verb.to_string(), format!("jobs/{id}"));
                job_document(&*self.existing_job(id)?)
            }
            Request::Cancel(ids) => self.cancel_ids(caller, ids)?,
            Request::GetJob(id) => job_document(&*self.visible_job(caller, id)?),
            Request::ExplainJob(id) => self.explanation(&*self.visible_job(caller, id)?),
            Request::ListJobs(filter) => run_now(self.search_jobs(caller, filter))?,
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
                self.find_workflow_document(id)?
            }
            Request::RerunWorkflowFrom(id, task) => {
                let tenant = self.workflow_owner(caller, id)?;
                self.rerun_workflow(id, Some(&task))?;
                self.audit(&tenant, &actor, "rerun", format!("workflows/{id}"));
                self.workflow_document(id)
            }
            Request::GetWorkflow(id) => self
                .workflow_owner(caller, id)
                .and_then(|_| self.find_workflow_document(id))?,
            Request::ListWorkflows(filter) => run_now(self.search_workflows(caller, filter))?,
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

    pub(super) fn existing_job(&self, id: JobId) -> Result<Cow<'_, Job>> {
        self.visible_job(&Caller::Admin(None), id)
    }

    pub(super) fn visible_job(&self, caller: &Caller, id: JobId) -> Result<Cow<'_, Job>> {
        let job = self.find_job(id).filter(|job| caller.sees(&job.tenant));
        job.ok_or_else(|| Error::NotFound(format!("job {id}")))
    }

    fn workflow_owner(&self, caller: &Caller, id: WorkflowId) -> Result<String> {
        let recent = self.rows.workflows.get(&id).map(|it| it.tenant.clone());
        recent
            .or_else(|| Some(self.archived_workflow(id)?.workflow.tenant))
            .filter(|tenant| caller.sees(tenant))
            .ok_or_else(|| Error::NotFound(format!("workflow {id}")))
    }

    /// The document of a workflow from memory or from the archive.
    pub(super) fn find_workflow_document(&self, id: WorkflowId) -> Result<Value> {
        if self.rows.workflows.contains_key(&id) {
            return Ok(self.workflow_document(id));
        }
        self.archived_workflow_document(id)
            .ok_or_else(|| Error::NotFound(format!("workflow {id}")))
    }
}
